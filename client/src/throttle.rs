//! Limits how often a warning is logged. Most causes repeat with each request, and no kind may hide another.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const WARN_EVERY: Duration = Duration::from_mins(1);
/// How many unmatched domains are remembered. Nodes refuse long names.
const DOMAINS_MAX: usize = 100;

/// A kind of warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Warning {
    OpenByClient,
    OpenByPolicy,
    DeniedByClient,
    HookPanicked,
    UnusedCosts,
    UnusedHits,
    UncountedUnits,
    UnrecordedReport,
    FurtherUnmatchedDomain,
    RefundedTurn,
    SettlementRefused,
    SettlementTooLate,
    SettlementUnanswered,
    SettlementInterrupted,
    NoRefund,
    RenewalRefused,
    UncountableRequest,
    MisconfiguredLayer,
    TokenFile,
    AuthoritiesFile,
    MissingAddress,
    ProxyAddress,
}

/// When each kind of warning was last logged.
#[derive(Debug, Default)]
pub(crate) struct Throttle {
    logged: Mutex<BTreeMap<Warning, Instant>>,
    unmatched_domains: Mutex<BTreeSet<String>>,
}

impl Throttle {
    /// Whether the caller logs this warning now.
    pub fn is_due(&self, warning: Warning) -> bool {
        let mut logged = self.logged.lock();
        let is_due = logged.get(&warning).is_none_or(|at| at.elapsed() >= WARN_EVERY);
        if is_due {
            logged.insert(warning, Instant::now());
        }
        is_due
    }

    /// Like [`is_due`](Self::is_due), for a warning that is logged only once.
    pub fn is_first(&self, warning: Warning) -> bool {
        self.logged.lock().insert(warning, Instant::now()).is_none()
    }

    /// Once for each domain. Those beyond [`DOMAINS_MAX`] share one warning a minute.
    pub fn is_due_for_unmatched(&self, domain: &str) -> bool {
        let mut domains = self.unmatched_domains.lock();
        if domains.contains(domain) {
            false
        } else if domains.len() < DOMAINS_MAX {
            domains.insert(domain.to_owned())
        } else {
            self.is_due(Warning::FurtherUnmatchedDomain)
        }
    }
}
