//! The ledger's checks of reservations, slots and leases.

use quorate_limits::feature_level::{EXACT_COMBINATIONS, ISOLATION};
use quorate_limits::{
    Algorithm, Charge, CounterId, Limit, PolicyId, ReservationCommand, ReservationId, ReservationOutcome, Settled,
};

use super::{CheckResult, Ledger, ensure};

/// How long after its end a reservation can be settled.
const SETTLED_WITHIN_NS: u64 = 60_000_000_000;
/// After more edits of a policy's limits than this, the documentation promises no refund.
const EDITS_MAX: usize = 16;

/// Hits that were charged until they are settled. Times are nanoseconds of cluster time.
#[derive(Clone)]
pub(super) struct Reserved {
    charge: Charge,
    level: u32,
    /// Whether its limit has been edited below [`ISOLATION`].
    has_early_edit: bool,
    /// How many edits of its token bucket came before it, from that level on.
    earlier_edits: usize,
    charged_at: u64,
    end: u64,
    settled: Option<Settled>,
}

impl Ledger {
    pub(super) fn reservation(&mut self, command: &ReservationCommand, outcome: &ReservationOutcome) -> CheckResult {
        match (command, outcome) {
            (
                ReservationCommand::Attempt(attempt) | ReservationCommand::WaitingAttempt(attempt),
                ReservationOutcome::Attempted(attempted),
            ) => {
                let first = self.matched_limits(&attempt.charges)?.into_iter().next();
                if let Some((limit, ..)) = first.filter(|(limit, ..)| limit.algorithm == Algorithm::Concurrency) {
                    self.counts.slots += u64::from(attempted.reservation.is_some());
                    self.counts.slot_waits += u64::from(attempted.is_queued);
                    return self.slots.attempted(attempt, attempted, limit.limit, self.now);
                }
                let (wanted, made) =
                    (attempt.reserve.map(|reserve| reserve.reservation), attempted.reservation.map(|(id, _)| id));
                if made.is_some() && wanted != made {
                    self.counts.repeated_requests += 1;
                    return ensure(made.is_some_and(|id| self.holds.contains_key(&id)), || {
                        format!("the answer names the reservation {made:?}, which does not exist")
                    });
                }
                self.decided(&attempt.charges, &attempted.decision)?;
                if let Some((id, left_ns)) = attempted.reservation {
                    self.counts.reservations += 1;
                    let (charge, end) = (attempt.charges[0].clone(), self.now + left_ns);
                    let earlier_edits = self.charges[&charge.counters[0]].edits();
                    let (level, charged_at) = (self.level, self.now);
                    let reserved = Reserved {
                        charge,
                        level,
                        has_early_edit: false,
                        earlier_edits,
                        charged_at,
                        end,
                        settled: None,
                    };
                    self.holds.insert(id, reserved);
                }
                Ok(())
            }
            (
                ReservationCommand::Attempt(_) | ReservationCommand::WaitingAttempt(_),
                ReservationOutcome::Repeated(first),
            ) => {
                self.counts.repeated_requests += 1;
                let made = first.attempted.reservation.map(|(id, _)| id);
                ensure(made.is_some_and(|id| self.holds.contains_key(&id)), || {
                    format!("the answer names the reservation {made:?}, which does not exist")
                })
            }
            (ReservationCommand::Settle { reservation, hits }, ReservationOutcome::Settled(settled)) => {
                self.settle(*reservation, *hits, *settled)
            }
            (ReservationCommand::Lease(lease), ReservationOutcome::Leased(leased)) => {
                if leased.hits > 0 {
                    self.counts.leases += 1;
                    let (limit, counter, _) = self.matched_limits(&lease.charges)?.remove(0);
                    let end = self.now + leased.ttl_ns;
                    self.leases.taken(lease.reservation, (limit, counter), lease.revision, (leased.hits, end));
                }
                Ok(())
            }
            (ReservationCommand::ReturnLease { reservation, used }, ReservationOutcome::Settled(_)) => {
                self.leases.returned(*reservation, *used)
            }
            // The lease was never taken, or ended long ago. Or not all members support leases yet. Or a request is repeated
            // whose reservation has ended, or a settlement is too late.
            (ReservationCommand::ReturnLease { .. }, ReservationOutcome::Unknown | ReservationOutcome::NotYet)
            | (ReservationCommand::Lease(_), ReservationOutcome::NotYet)
            | (ReservationCommand::Attempt(_) | ReservationCommand::WaitingAttempt(_), ReservationOutcome::Ended)
            | (ReservationCommand::Settle { .. }, ReservationOutcome::Unknown) => Ok(()),
            _ if self.slots.changed(command, outcome) => Ok(()),
            _ => Err(format!("unexpected outcome of {command:?}: {outcome:?}")),
        }
    }

    /// The limits of a policy have changed.
    pub(super) fn edit_reserved(&mut self, policy: PolicyId) {
        if self.level < ISOLATION {
            self.holds.values_mut().filter(|it| it.charge.policy == policy).for_each(|it| it.has_early_edit = true);
        }
    }

    /// Replaces the reserved hits by those that were used.
    fn settle(&mut self, reservation: ReservationId, used: u64, settled: Settled) -> CheckResult {
        let reserved =
            self.holds.get_mut(&reservation).ok_or_else(|| format!("{reservation:?} was settled, but never made"))?;
        if let Some(first) = reserved.settled.replace(settled) {
            return ensure(first == settled, || {
                format!("{reservation:?} was settled as {first:?}, and then as {settled:?}")
            });
        }
        let Reserved { charge, level, has_early_edit, earlier_edits, charged_at, .. } = reserved.clone();
        // Below this level the state does not record what a change of the policy was, so the upgrade cannot know it.
        let is_upgraded_since = level < EXACT_COMBINATIONS && self.level >= EXACT_COMBINATIONS;
        let (limit, counter, hits) = self.matched_limits(&[charge])?.remove(0);
        let (charges, more) = (self.charges.entry(counter).or_default(), used.cast_signed() - hits);
        let edits = charges.edits() - earlier_edits;
        // An early edit leaves no record of the rate that a bucket had before it.
        let may_lose_refund =
            (has_early_edit && (limit.algorithm == Algorithm::TokenBucket || is_upgraded_since)) || edits > EDITS_MAX;
        let refunded = if more > 0 {
            charges.add(&limit, self.level, (self.now, more));
            0
        } else if may_lose_refund && settled.refunded == 0 {
            0
        } else {
            charges.give_back(&limit, self.level, more.unsigned_abs(), (charged_at, earlier_edits), self.now)
        };
        ensure((settled.charged, settled.refunded) == (used, refunded), || {
            let algorithm = limit.algorithm;
            format!("{hits} hits of a {algorithm:?} were settled with {used}, so {refunded} go back: {settled:?}")
        })
    }

    /// The hits of a counter that can still be settled and still count. Neither a reset nor a refund may give them back.
    /// The product rounds the time of a charge up to a 32nd of the window.
    pub(super) fn kept(&self, limit: &Limit, counter: CounterId) -> u64 {
        let since = self.charges.get(&counter).map_or(self.now, |charges| charges.counts_since(limit, self.now));
        let open = self.holds.values().filter(|it| it.settled.is_none() && self.now < it.end + SETTLED_WITHIN_NS);
        let current = open.filter(|it| it.charged_at.next_multiple_of(limit.window_ns / 32) >= since);
        current.filter(|it| it.charge.counters.contains(&counter)).map(|it| it.charge.hits.unsigned_abs()).sum()
    }

    /// A node has restarted, left or stays down, and its clients no longer wait.
    pub fn node_is_gone(&mut self) {
        self.lock_queues.node_is_gone();
        self.slots.node_is_gone();
    }

    /// The number of locks, reservations and kept answers in memory.
    pub fn in_memory(&self) -> usize {
        self.in_memory
    }
}
