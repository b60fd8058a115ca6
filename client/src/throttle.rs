//! Limits how often a warning is logged. Most causes repeat with each request, and no kind may hide another.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const WARN_EVERY: Duration = Duration::from_mins(1);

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
pub(crate) struct Throttle(Mutex<BTreeMap<Warning, Instant>>);

impl Throttle {
    /// Whether the caller logs this warning now.
    pub fn is_due(&self, warning: Warning) -> bool {
        let mut logged = self.0.lock();
        let is_due = logged.get(&warning).is_none_or(|at| at.elapsed() >= WARN_EVERY);
        if is_due {
            logged.insert(warning, Instant::now());
        }
        is_due
    }
}
