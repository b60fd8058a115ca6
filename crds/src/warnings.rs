//! `status.warnings` of policies, overrides and bindings.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::conditions::MESSAGE_CHARS_MAX;

pub const WARNINGS_MAX: usize = 8;

/// Something in an accepted object that may not work as intended.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, KubeSchema)]
pub struct StatusWarning {
    /// The kind of warning, in one stable word.
    ///
    /// `AccountsRetired`: the last edit of the policy has retired accounts, removed `accounts` or `overflowTo`, or
    /// lowered `keepPeriods`; or the policy looks like a renamed one with a `Balance`.
    ///
    /// `CountsNothing`: no policy counts the binding's requests.
    ///
    /// `DeniesEverything`: the binding reserves more than a limit ever admits.
    ///
    /// `PartlyHidden`: another override takes precedence for some requests, or for some time.
    ///
    /// `SlotsNeedReservations`: only reservations take slots of the policy's `Concurrency` limit.
    ///
    /// `OverridesStopApplying`: the last edit of the policy has made overrides invalid.
    ///
    /// `DisplacesPolicy`: another extension policy, or its `extProc`, has no effect on a route of the binding.
    ///
    /// `PlainConnections`: the cluster offers TLS, and the binding's gateway does not use it yet.
    ///
    /// `Unverified`: the operator cannot read something that could break a route of the binding.
    ///
    /// `LikelyMistake`: anything else.
    ///
    /// Later versions may add reasons.
    #[schemars(length(min = 1, max = 64))]
    pub reason: String,
    /// What is affected, and what to do. The wording may change.
    #[schemars(length(max = MESSAGE_CHARS_MAX))]
    pub message: String,
}

/// The reasons that this version knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarningReason {
    LikelyMistake,
    AccountsRetired,
    OverridesStopApplying,
    CountsNothing,
    DeniesEverything,
    PartlyHidden,
    SlotsNeedReservations,
    DisplacesPolicy,
    PlainConnections,
    Unverified,
}

impl WarningReason {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::LikelyMistake => "LikelyMistake",
            Self::AccountsRetired => "AccountsRetired",
            Self::OverridesStopApplying => "OverridesStopApplying",
            Self::CountsNothing => "CountsNothing",
            Self::DeniesEverything => "DeniesEverything",
            Self::PartlyHidden => "PartlyHidden",
            Self::SlotsNeedReservations => "SlotsNeedReservations",
            Self::DisplacesPolicy => "DisplacesPolicy",
            Self::PlainConnections => "PlainConnections",
            Self::Unverified => "Unverified",
        }
    }
}

impl StatusWarning {
    /// Truncates a message that the schema would refuse.
    pub fn new(reason: WarningReason, message: &str) -> Self {
        Self { reason: reason.as_str().to_owned(), message: message.chars().take(MESSAGE_CHARS_MAX).collect() }
    }

    /// Whether it describes an edit, and so cannot be computed again from the resource.
    pub fn is_about_an_edit(&self) -> bool {
        self.is(WarningReason::AccountsRetired) || self.is(WarningReason::OverridesStopApplying)
    }

    pub fn is(&self, reason: WarningReason) -> bool {
        self.reason == reason.as_str()
    }
}
