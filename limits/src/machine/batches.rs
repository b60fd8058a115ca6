//! Applies a batch: what has expired, then its parts, then the sweep.

use std::collections::BTreeSet;

use super::StateMachine;
use super::long_work::{LongWork, run};
use super::parts::STRETCH;
use super::sweep::SWEEP_BATCH;
use crate::accounts::refresh_terms;
use crate::base::codec::{CodecError, TakeResult, behind_version, decode_with, take};
use crate::base::time::ClusterTime;
use crate::log::command::{Batch, Command, Part};
use crate::log::decoding::{PartHead, take_commands, take_part_head};
use crate::log::part_outcome::PartOutcome;

/// About how many reservations learn of their owner's renewal with each batch.
const RENEWED_MAX: usize = 256;

/// A batch of which some parts are applied.
struct OpenBatch {
    counters_before: u64,
    keyspaces_before: (u32, usize),
    /// The domains whose policies have changed.
    touched: BTreeSet<String>,
    /// See [`StateMachine::takes_long`].
    ended_counters: usize,
    outcomes: Vec<PartOutcome>,
}

impl StateMachine {
    /// Applies a batch. Returns one outcome for each part, in order.
    ///
    /// Time first advances to the batch's stamp, if that is later. The cost is linear in the batch's commands, except
    /// for a change of policies, which iterates over all policies of the domains that it changes.
    pub fn apply(&mut self, batch: &Batch) -> Vec<PartOutcome> {
        self.apply_and_sweep(batch, SWEEP_BATCH)
    }

    /// Like [`apply`](Self::apply), but looks for expired counters only as it creates new ones, which makes batches of one request
    /// much faster. Replicas must not use it, because their bytes would differ from those of the others.
    pub fn apply_unreplicated(&mut self, batch: &Batch) -> Vec<PartOutcome> {
        self.apply_and_sweep(batch, 0)
    }

    fn apply_and_sweep(&mut self, batch: &Batch, sweep_steps: u64) -> Vec<PartOutcome> {
        let mut open = self.open_batch(batch.stamp);
        open.outcomes = batch.parts.iter().map(|part| self.apply_part(part, &mut open.touched)).collect();
        self.close_batch(&open, sweep_steps);
        open.outcomes
    }

    /// Like [`apply`](Self::apply), for the bytes of a batch. Its commands are decoded a few at a time, because thousands of
    /// them would not stay in the processor's cache.
    ///
    /// # Errors
    /// As for [`Batch::decode`]. The machine may have applied a part of the batch, so its counters are
    /// [released](Self::release_counters).
    pub fn apply_encoded(&mut self, batch: &[u8], long_work: LongWork) -> Result<Vec<PartOutcome>, CodecError> {
        let read = decode_with(behind_version(batch, "batch")?, "batch", |bytes| self.apply_parts(bytes, long_work));
        let open = read.inspect_err(|_| drop(self.release_counters()))?;
        run(long_work, !open.touched.is_empty(), || self.close_batch(&open, SWEEP_BATCH));
        Ok(open.outcomes)
    }

    fn apply_parts(&mut self, bytes: &mut &[u8], long_work: LongWork) -> TakeResult<OpenBatch> {
        let mut open = self.open_batch(take(bytes)?);
        let mut stretch = Vec::<Command>::new();
        for _ in 0..take::<usize>(bytes)? {
            let (session, sequence, count) = match take_part_head(bytes)? {
                PartHead::Commands { session, sequence, count } => (session, sequence, count),
                PartHead::Other(part) => {
                    // A new feature level converts whole tables.
                    let is_long = matches!(*part, Part::RaiseFeatureLevel(_));
                    run(long_work, is_long, || open.outcomes.push(self.apply_part(&part, &mut open.touched)));
                    continue;
                }
            };
            // Each command takes a byte or more, so a damaged count allocates little.
            let mut part = self.open_part(session, sequence, count.min(bytes.len()));
            for first in (0..count).step_by(STRETCH) {
                take_commands(bytes, STRETCH.min(count - first), &mut stretch)?;
                if let Ok(part) = &mut part {
                    let is_long = self.takes_long(&stretch, &mut open.ended_counters);
                    run(long_work, is_long, || self.apply_stretch(part, &stretch, &mut open.touched));
                }
            }
            open.outcomes.push(part.map_or_else(|answer| answer, |part| self.close_part(part)));
        }
        Ok(open)
    }

    fn open_batch(&mut self, stamp: ClusterTime) -> OpenBatch {
        let date_before = self.state.date.estimate(self.state.now);
        self.state.now = self.state.now.max(stamp);
        #[cfg(feature = "testing")]
        if crate::bugs::TIME_WITHOUT_MAX.get() {
            self.state.now = stamp;
        }
        self.lock_events.clear();
        self.recalled_leases.clear();
        self.has_only_decided = true;
        self.state.locks.advance(self.state.now, &mut self.lock_events);
        self.expire_overrides(date_before);
        if self.state.table.has_ended_use(self.state.now) {
            self.end_kept_use();
        }
        self.ledger().expire();
        // Also ends waits whose time is over, which must not block the requests of this batch.
        self.called_waiters =
            if self.state.level.calls_waiters_before_batch() { self.call_waiters() } else { Vec::new() };
        OpenBatch {
            counters_before: self.state.counters.len(),
            keyspaces_before: self.state.keyspaces.version(),
            touched: BTreeSet::new(),
            ended_counters: 0,
            outcomes: Vec::new(),
        }
    }

    fn close_batch(&mut self, batch: &OpenBatch, sweep_steps: u64) {
        self.update_rules(&batch.touched);
        // Once for each batch, because it visits all policies.
        if self.state.keyspaces.version() != batch.keyspaces_before {
            self.state.index_domains();
        }
        self.state.reservations.apply_renewals(RENEWED_MAX);
        let called = self.call_waiters();
        self.called_waiters.extend(called);
        if self.state.level.remembers_terms() {
            refresh_terms(&mut self.state);
        }
        if self.state.statements.survey.is_running() {
            super::survey::advance(&mut self.state);
        }
        let created = self.state.counters.len().saturating_sub(batch.counters_before);
        self.sweep(batch.outcomes.is_empty(), created, sweep_steps);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::level::LATEST;
    use crate::log::command::PolicyChange;
    use crate::log::outcome::Outcome;
    use crate::policy::Owner;
    use crate::testing::{World, client, policy};

    fn decisions(world: &mut World, count: usize) -> Part {
        let commands = (0..count).map(|at| world.command(&client(&(at % 7).to_string(), 1))).collect();
        world.part(commands)
    }

    #[test]
    fn bytes_have_the_effect_of_their_batch_also_with_long_and_repeated_parts() {
        let mut world = World::new(vec![policy("p")]);
        world.raise(LATEST);
        let mut other = StateMachine::decode(&world.bytes()).unwrap();
        let [long, exact, empty] = [2 * STRETCH + 1, STRETCH, 0].map(|count| decisions(&mut world, count));
        let batch = world.batch(vec![long.clone(), empty, long, Part::SetDate(Some(1)), exact]);
        let outcomes = other.apply_encoded(&batch.encode(), |step| step()).unwrap();
        assert!(matches!(&outcomes[2], PartOutcome::Applied(again) if again.count() == 2 * STRETCH + 1));
        assert_eq!(outcomes, world.machine.apply(&batch));
        assert_eq!(other.freeze().encode(), world.bytes());
    }

    #[test]
    fn machine_answers_nothing_after_a_damaged_batch() {
        let mut world = World::new(vec![policy("p")]);
        let part = decisions(&mut world, STRETCH + 1);
        let read = world.command(&client("0", 0));
        let bytes = world.batch(vec![part]).encode();
        let error = world.machine.apply_encoded(&bytes[..bytes.len() - 1], |step| step()).unwrap_err();
        assert!(matches!(error, CodecError::Malformed { what: "batch", .. }), "{error}");
        assert!(!world.machine.has_counters());
        assert_eq!(world.machine.evaluate(ClusterTime(world.now), &read), Outcome::Rematch);
    }

    #[test]
    fn changes_of_policies_and_of_the_feature_level_are_long_work_and_decisions_are_not() {
        let mut world = World::new(vec![policy("p")]);
        let part = decisions(&mut world, 1000);
        assert_eq!(world.long_steps(vec![part]), 0);
        let put = world.part(vec![Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![policy("q")]))]);
        assert_eq!(world.long_steps(vec![put]), 2, "the change, and the index of its domain");
        assert_eq!(world.long_steps(vec![Part::RaiseFeatureLevel(LATEST)]), 1);
    }
}
