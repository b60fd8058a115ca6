//! Remembers when the grace time of policies or overrides ends, so that they become `Stalled` although nothing else
//! happens. Their status has its start, so a new task finds it when it checks them for the first time.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::jiff::Timestamp;
use quorate_crds::conditions::Grace;
use quorate_limits::PolicyName;

/// Resources by the Unix second at which they are due. One whose problem has ended is still returned, once.
#[derive(Debug, Default)]
pub struct GraceTimers(BTreeMap<i64, BTreeSet<PolicyName>>);

impl GraceTimers {
    /// `now` is the time at which the resource was checked. If its grace time had ended by then and it is not `Stalled`,
    /// its state is unknown, and only an event changes that.
    pub fn set(&mut self, name: &PolicyName, grace: Grace, now: Timestamp) {
        if let Some(end) = grace.end().filter(|end| *end > now.as_second()) {
            self.0.entry(end).or_default().insert(name.clone());
        }
    }

    pub fn take_due(&mut self, now: Timestamp) -> impl Iterator<Item = PolicyName> + use<> {
        let later = self.0.split_off(&(now.as_second() + 1));
        std::mem::replace(&mut self.0, later).into_values().flatten()
    }
}

/// The time for a status. In tests it follows tokio's virtual time.
pub fn now() -> Timestamp {
    let now = Timestamp::now();
    if cfg!(test) {
        let virtual_now = tokio::time::Instant::now().into_std();
        let real = std::time::Instant::now();
        return now + virtual_now.saturating_duration_since(real) - real.saturating_duration_since(virtual_now);
    }
    now
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::policies::{at, name};

    #[test]
    fn resource_is_due_once_when_its_grace_time_ends() {
        let mut timers = GraceTimers::default();
        for second in [10, 20] {
            timers.set(&name("shop/waits"), Grace::Running { since: 10 }, at(second).0);
        }
        timers.set(&name("shop/stalled"), Grace::Over { since: 10 }, at(20).0);
        timers.set(&name("shop/unknown"), Grace::Running { since: 0 }, at(60).0);
        let due = [69, 70, 500].map(|second| timers.take_due(at(second).0).collect::<Vec<_>>());
        assert_eq!(due, [vec![], vec![name("shop/waits")], vec![]]);
    }
}
