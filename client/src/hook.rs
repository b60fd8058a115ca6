//! What a client reports about each call, for the metrics of a service.

use std::sync::Arc;
use std::time::Duration;

use crate::{CodedError, Decision};

pub(crate) type Hook = Arc<dyn Fn(&Observation<'_>) + Send + Sync>;

/// A check, reservation or report that has ended; see [`ClientBuilder::observe`](crate::ClientBuilder::observe).
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Observation<'a> {
    /// Which method was called.
    pub operation: Operation,
    /// The domain of its policies.
    pub domain: &'a str,
    /// How long it took, with all attempts.
    pub duration: Duration,
    /// How it ended.
    pub outcome: Outcome<'a>,
}

/// A call that asks for a decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Operation {
    /// [`Client::check`](crate::Client::check), also through the layer.
    Check,
    /// [`Client::reserve`](crate::Client::reserve).
    Reserve,
    /// [`Client::report`](crate::Client::report).
    Report,
}

/// How a call ended.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Outcome<'a> {
    /// The cluster admitted or denied it.
    Decided(&'a Decision),
    /// The client admitted it after this error, because of [`OnUnavailable::Allow`](crate::OnUnavailable::Allow).
    OpenByClient(&'a CodedError),
    /// A node admitted it without a decision, because its policies fail open.
    OpenByPolicy(&'a Decision),
    /// The caller got this error, or a denial because of [`OnUnavailable::Deny`](crate::OnUnavailable::Deny).
    Failed(&'a CodedError),
    /// The caller dropped the future of a check or a report. A reservation continues, and has another outcome.
    Cancelled,
}

impl Operation {
    /// A label for metrics: `check`, `reserve` or `report`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Check => "check",
            Self::Reserve => "reserve",
            Self::Report => "report",
        }
    }
}

impl Outcome<'_> {
    /// A label for metrics: `admitted`, `denied`, `open_by_client`, `open_by_policy`, `failed` or `cancelled`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Decided(decision) if decision.admitted => "admitted",
            Self::Decided(_) => "denied",
            Self::OpenByClient(_) => "open_by_client",
            Self::OpenByPolicy(_) => "open_by_policy",
            Self::Failed(_) => "failed",
            Self::Cancelled => "cancelled",
        }
    }
}
