//! What a node decides without the log: it admits from a lease, or repeats a denial.

use quorate_limits::{
    ClusterTime, Command, Decision, LimitState, Matched, Outcome, Request, ReservationId, Rules, StateMachine,
};
use quorate_node_platform::Platform;

use crate::admission::Limiter;

/// A node denies a request by itself only if the request would still be denied after this time: 50 ms.
const DENIED_NS_MIN: u64 = 50_000_000;

impl<P: Platform> Limiter<P> {
    /// Decides a request if a lease covers it, or if it was denied before and still is.
    pub(super) fn decide_here(&self, rules: &Rules, request: &Request, matched: &Matched) -> Option<Decision> {
        self.admit_from_lease(rules, request, matched).or_else(|| self.repeat_denial(matched))
    }

    fn admit_from_lease(&self, rules: &Rules, request: &Request, matched: &Matched) -> Option<Decision> {
        let admitted = matched.is_leased.then(|| self.leases.admit(matched, || lease_id::<P>(rules, request)))??;
        #[cfg(feature = "testing")]
        self.consensus.state().read(|state| {
            let step =
                crate::probe::Step::Leased { reservation: admitted.0, hits: matched.charges[0].hits.unsigned_abs() };
            crate::probe::show(&step, state);
        });
        Some(admitted.1)
    }

    fn repeat_denial(&self, matched: &Matched) -> Option<Decision> {
        if !self.recent_denials.may_contain(matched) || !self.freshness.is_recent() {
            return None;
        }
        // This node's clock may be a little behind the leader's, so it does not decide the last moments.
        let lasts = |limit: &LimitState| !limit.exceeded || limit.retry_ns > DENIED_NS_MIN;
        self.denial_without_entry(matched).filter(|decision| decision.limits.iter().all(lasts))
    }

    /// The denial of a request by this node's own state, if that would deny it.
    pub(super) fn own_denial(&self, matched: &Matched) -> Option<Decision> {
        self.own_denial_if(matched, |_, _, _| true)
    }

    /// The same, unless the denial changes an account, for example by writing its event. Only the log can do that.
    fn denial_without_entry(&self, matched: &Matched) -> Option<Decision> {
        self.own_denial_if(matched, |state, now, denial| !state.denial_writes(now, &matched.charges, denial))
    }

    fn own_denial_if(
        &self,
        matched: &Matched,
        is_wanted: impl FnOnce(&StateMachine, ClusterTime, &Decision) -> bool,
    ) -> Option<Decision> {
        let command = Command::Decide { revision: matched.revision, charges: matched.charges.clone() };
        let now = self.consensus.clock().now();
        // While a batch is applied, it is faster to have the request decided than to wait.
        self.consensus.state().try_read(|state| match state.evaluate(now, &command) {
            Outcome::Decided(decision) if !decision.admitted && is_wanted(state, now, &decision) => Some(decision),
            _ => None,
        })?
    }

    /// Whether this node would deny all of these requests. If the leader confirms that, nothing has to be written. So
    /// clients that go on after they have used up their quota cost little.
    pub(super) fn would_deny(&self, matched: &[Matched]) -> bool {
        matched.iter().all(|matched| self.recent_denials.may_contain(matched))
            && matched.iter().all(|matched| self.denial_without_entry(matched).is_some())
    }
}

pub fn lease_id<P: Platform>(rules: &Rules, request: &Request) -> ReservationId {
    ReservationId(rules.id_in(&request.domain, P::random()))
}
