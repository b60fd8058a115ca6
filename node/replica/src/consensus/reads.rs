//! What the leader answers from its state, without a log entry.

use quorate_limits::{
    Attempt, AttemptKind, Attempted, ClusterTime, Command, Enforcement, Outcome, ReservationOutcome, StateMachine,
};

/// Like [`StateMachine::evaluate`], but it also denies the attempts of blocked clients.
pub(super) fn evaluate(state: &StateMachine, now: ClusterTime, command: &Command) -> Outcome {
    match command {
        Command::Reservation(command)
            if let Some((attempt, AttemptKind::Immediate | AttemptKind::Waiting)) = command.attempt() =>
        {
            let denial = blocked(state, now, attempt).map(ReservationOutcome::Attempted);
            denial.map_or(Outcome::Rematch, Outcome::Reservation)
        }
        _ => state.evaluate(now, command),
    }
}

/// A block denies an attempt whatever its options are, unless it repeats one that was admitted. Only the leader knows that.
fn blocked(state: &StateMachine, now: ClusterTime, attempt: &Attempt) -> Option<Attempted> {
    if attempt.key.is_some_and(|key| state.is_answered(key)) {
        return None;
    }
    let revision = attempt.revision;
    let mut charges = attempt.charges.clone();
    if attempt.partial {
        charges.iter_mut().for_each(|charge| charge.hits = charge.hits.min(1));
    }
    let Outcome::Decided(decision) = state.evaluate(now, &Command::Decide { revision, charges: charges.clone() })
    else {
        return None;
    };
    let rules = state.rules();
    let is_enforced = |id| rules.policy(id).is_some_and(|policy| policy.enforcement == Enforcement::Enforce);
    let policies = charges.iter().flat_map(|charge| charge.counters.iter().map(|_| charge.policy));
    let is_blocked =
        policies.zip(&decision.limits).any(|(id, it)| it.exceeded && it.blocked_seconds > 0 && is_enforced(id));
    let stands = is_blocked && !state.denial_writes(now, &charges, &decision);
    stands.then_some(Attempted { revision, decision, hits: 0, reservation: None, is_queued: false })
}
