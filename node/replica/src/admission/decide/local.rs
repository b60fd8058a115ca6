//! What a node decides without the log: it admits from a lease, or repeats a denial.

use quorate_limits::{
    ClusterTime, Command, Decision, LimitState, Matched, Outcome, Policy, Request, ReservationId, Rules, StateMachine,
};
use quorate_node_platform::Platform;

use super::action::Action;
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
        // While a batch is applied, it is faster to have the request decided than to wait.
        let now = self.consensus.clock().now();
        let denial = self.consensus.state().try_read(|state| denial_without_entry(state, now, matched))?;
        denial.filter(|decision| decision.limits.iter().all(lasts))
    }

    /// The denial of a request by this node's own state, if that would deny it.
    pub(super) fn own_denial(&self, matched: &Matched) -> Option<Decision> {
        let now = self.consensus.clock().now();
        self.consensus.state().read(|state| denial(state, now, matched))
    }

    /// Whether this node would deny all of these requests. If the leader confirms that, nothing has to be written. So
    /// clients that go on after they have used up their quota cost little. The leader confirms only blocks for attempts.
    pub(super) fn would_deny(&self, action: Action<'_>, rules: &Rules, matched: &[Matched]) -> bool {
        let was_denied = |matched| self.recent_denials.may_contain(matched);
        // A block may have started at another node.
        let is_candidate = |matched| (action.decides() && was_denied(matched)) || has_lockout(rules, matched);
        if !matched.iter().all(is_candidate) {
            return false;
        }
        let now = self.consensus.clock().now();
        let state = self.consensus.state();
        matched.iter().all(|matched| {
            let read = |state: &StateMachine| denial_without_entry(state, now, matched);
            // The requests of a blocked client must not reach the log just because they contend for the state.
            let waits = was_denied(matched) && has_lockout(rules, matched);
            let denial = if waits { state.read(read) } else { state.try_read(read).flatten() };
            denial.is_some_and(|it| action.decides() || it.limits.iter().any(|limit| limit.blocked_seconds > 0))
        })
    }
}

fn has_lockout(rules: &Rules, matched: &Matched) -> bool {
    matched.charges.iter().any(|charge| rules.policy(charge.policy).is_some_and(Policy::has_lockout))
}

fn denial(state: &StateMachine, now: ClusterTime, matched: &Matched) -> Option<Decision> {
    match state.evaluate(now, &Command::Decide { revision: matched.revision, charges: matched.charges.clone() }) {
        Outcome::Decided(decision) if !decision.admitted => Some(decision),
        _ => None,
    }
}

/// A denial that starts no block and changes no account. Only the log can do that.
fn denial_without_entry(state: &StateMachine, now: ClusterTime, matched: &Matched) -> Option<Decision> {
    denial(state, now, matched).filter(|denial| !state.denial_writes(now, &matched.charges, denial))
}

pub fn lease_id<P: Platform>(rules: &Rules, request: &Request) -> ReservationId {
    ReservationId(rules.id_in(&request.domain, P::random()))
}
