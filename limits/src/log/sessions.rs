//! Sessions ensure that a part counts once, however often it is sent. Each keeps the results of its latest parts, and
//! answers a repeated part with them.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::base::codec;
use crate::log::command::{Run, Sequence, SessionId};
use crate::log::outcome::{Decision, LimitLabel, Outcome, ReservationOutcome};
use crate::log::part_outcome::{EncodedOutcomes, OutcomeEncoder, PartOutcome};

/// Number of results kept for each session, and how far behind the highest sequence a part may still arrive.
pub const RESULTS_KEPT: u64 = 64;

/// Maximum number of outcomes and limit states that a session keeps: about 3 MiB of usual decisions. Beyond it the oldest
/// results are dropped early, and their parts can no longer be sent again.
pub const KEPT_STATES_MAX: u64 = 1 << 18;

/// Maximum number of sessions. No cluster has more members than that.
pub const SESSIONS_MAX: usize = 1024;

#[derive(Clone, Debug, Default)]
pub(crate) struct Sessions {
    open: BTreeMap<SessionId, Session>,
    /// The highest number of a session that each node's latest run has opened.
    numbers: BTreeMap<u64, u64>,
    /// The latest known run of each node. Shared with readers outside the state machine.
    runs: Arc<BTreeMap<u64, Run>>,
}

#[derive(Clone, Debug)]
struct Session {
    node: u64,
    highest: Sequence,
    /// The results up to this sequence are no longer known.
    floor: Sequence,
    results: BTreeMap<Sequence, KeptResult>,
    /// The number of outcomes and limit states in `results`.
    states: u64,
}

#[derive(Clone, Debug)]
struct KeptResult {
    outcomes: EncodedOutcomes,
    states: u64,
    /// Made when the hash of the state is needed. Most results are dropped before.
    digest: OnceLock<u128>,
}

/// The result of a part while its commands are applied.
pub(crate) struct NewResult {
    outcomes: OutcomeEncoder,
    states: u64,
}

impl NewResult {
    pub fn with_capacity(commands: usize) -> Self {
        Self { outcomes: OutcomeEncoder::with_capacity(commands), states: 0 }
    }

    pub fn push(&mut self, outcome: &Outcome) {
        self.states += states_of(outcome);
        self.outcomes.push(outcome);
    }

    /// Adds an [`Outcome::Decided`] without a copy of its decision.
    pub fn push_decision(&mut self, decision: &Decision) {
        self.states += states_of_decision(decision);
        self.outcomes.push_decision(decision);
    }
}

impl KeptResult {
    fn from_stored(outcomes: EncodedOutcomes) -> Self {
        let states = outcomes.iter().map(|outcome| states_of(&outcome)).sum();
        Self { states, digest: OnceLock::new(), outcomes }
    }

    fn digest(&self) -> u128 {
        *self.digest.get_or_init(|| {
            let mut hasher = SipHasher13::new();
            self.outcomes.iter().for_each(|outcome| hash_outcome(&outcome, &mut hasher));
            hasher.finish128().as_u128()
        })
    }
}

impl Sessions {
    /// Opens a session under a random id, and ends any earlier one of the node.
    pub fn open(&mut self, node: u64, run: Run, session: SessionId) -> PartOutcome {
        self.stale_or_open(node, run, session).unwrap_or_else(|| self.insert(node, run, session))
    }

    /// Answers a part that opens a session under a random id, once sessions are numbered. It may be a late copy, so it
    /// opens nothing.
    pub fn refuse_unnumbered(&self, node: u64, session: SessionId) -> PartOutcome {
        self.already_open(node, session).unwrap_or(PartOutcome::UnknownSession)
    }

    /// Opens a numbered session, and ends any earlier one of the node. A number that this run has already used opens
    /// nothing, because its session has ended and the results are forgotten.
    pub fn open_numbered(&mut self, node: u64, run: Run, number: u64) -> PartOutcome {
        let session = SessionId::of(node, run, number);
        if let Some(answer) = self.stale_or_open(node, run, session) {
            return answer;
        }
        let is_same_run = self.runs.get(&node) == Some(&run);
        #[cfg(feature = "testing")]
        let is_same_run = is_same_run && !crate::bugs::REOPENED_SESSIONS.get();
        if is_same_run && self.numbers.get(&node).is_some_and(|highest| number <= *highest) {
            return PartOutcome::UnknownSession;
        }
        let outcome = self.insert(node, run, session);
        if outcome == PartOutcome::Done {
            self.numbers.insert(node, number);
        }
        outcome
    }

    /// The answer if this run started from an older state of the node's disk, or if the session is already open.
    fn stale_or_open(&self, node: u64, run: Run, session: SessionId) -> Option<PartOutcome> {
        match self.runs.get(&node) {
            Some(latest) if run.is_older_than(*latest) => Some(PartOutcome::StaleDisk { latest: *latest }),
            _ => self.already_open(node, session),
        }
    }

    /// The answer if a session with this id is already open: the same part came again, or two nodes generated the same
    /// id.
    fn already_open(&self, node: u64, session: SessionId) -> Option<PartOutcome> {
        let open = self.open.get(&session)?;
        Some(if open.node == node { PartOutcome::Done } else { PartOutcome::UnknownSession })
    }

    fn insert(&mut self, node: u64, run: Run, session: SessionId) -> PartOutcome {
        if !self.runs.contains_key(&node) && self.runs.len() >= SESSIONS_MAX {
            return PartOutcome::UnknownSession;
        }
        if self.runs.get(&node) != Some(&run) {
            Arc::make_mut(&mut self.runs).insert(node, run);
            self.numbers.remove(&node);
        }
        self.open.retain(|_, open| open.node != node);
        self.open.insert(session, Session { node, highest: 0, floor: 0, results: BTreeMap::new(), states: 0 });
        PartOutcome::Done
    }

    /// The answer to a part that must not be applied; `None` if the part is new. Then apply it and [`keep`](Self::keep)
    /// its result.
    pub fn answer(&self, session: SessionId, sequence: Sequence) -> Option<PartOutcome> {
        let Some(session) = self.open.get(&session) else { return Some(PartOutcome::UnknownSession) };
        if sequence <= session.floor {
            return Some(PartOutcome::SequenceTooOld);
        }
        session.results.get(&sequence).map(|kept| PartOutcome::Applied(kept.outcomes.clone()))
    }

    /// Keeps the result of a part, and returns it.
    pub fn keep(&mut self, session: SessionId, sequence: Sequence, result: NewResult) -> EncodedOutcomes {
        let outcomes = result.outcomes.finish();
        let Some(session) = self.open.get_mut(&session) else { return outcomes };
        let kept = KeptResult { outcomes: outcomes.clone(), states: result.states, digest: OnceLock::new() };
        session.states += kept.states;
        session.results.insert(sequence, kept);
        session.highest = session.highest.max(sequence);
        session.floor = session.floor.max(session.highest.saturating_sub(RESULTS_KEPT));
        while let Some(oldest) = session.results.first_entry() {
            if *oldest.key() > session.floor && session.states <= KEPT_STATES_MAX {
                break;
            }
            session.floor = session.floor.max(*oldest.key());
            session.states -= oldest.remove().states;
        }
        outcomes
    }

    /// The node that opened a session.
    pub fn node(&self, session: SessionId) -> Option<u64> {
        Some(self.open.get(&session)?.node)
    }

    pub fn runs(&self) -> &Arc<BTreeMap<u64, Run>> {
        &self.runs
    }

    /// Ends the sessions and forgets the runs of all nodes that are not members.
    pub fn retain(&mut self, members: &BTreeSet<u64>) {
        self.open.retain(|_, session| members.contains(&session.node));
        self.numbers.retain(|node, _| members.contains(node));
        if self.runs.keys().any(|node| !members.contains(node)) {
            Arc::make_mut(&mut self.runs).retain(|node, _| members.contains(node));
        }
    }

    /// Feeds all sessions to a state hash. Linear in the number of kept results, not in their size.
    pub fn hash(&self, hasher: &mut SipHasher13) {
        hasher.write_u64(self.open.len() as u64);
        for (id, session) in &self.open {
            for word in [id.0, session.node, session.highest, session.floor, session.results.len() as u64] {
                hasher.write_u64(word);
            }
            for (sequence, kept) in &session.results {
                hasher.write_u64(*sequence);
                hasher.write(&kept.digest().to_le_bytes());
            }
        }
        for (node, run) in &*self.runs {
            for word in [*node, run.boot, run.name] {
                hasher.write_u64(word);
            }
        }
        // Empty below the feature level that introduced them, so that the hash there is unchanged.
        for (node, number) in &self.numbers {
            for word in [*node, *number] {
                hasher.write_u64(word);
            }
        }
    }

    pub fn to_stored(&self) -> StoredSessions {
        let open = self.open.iter().map(|(id, session)| StoredSession {
            id: *id,
            node: session.node,
            highest: session.highest,
            floor: session.floor,
            results: session.results.iter().map(|(sequence, kept)| (*sequence, kept.outcomes.clone())).collect(),
        });
        StoredSessions { open: open.collect(), runs: Arc::clone(&self.runs) }
    }

    /// The highest session number of each node. Snapshots contain them from version 2 on.
    pub fn numbers(&self) -> &BTreeMap<u64, u64> {
        &self.numbers
    }

    pub fn from_stored(stored: StoredSessions, numbers: BTreeMap<u64, u64>) -> Result<Self, &'static str> {
        if stored.open.len() > SESSIONS_MAX || stored.runs.len() > SESSIONS_MAX {
            return Err("too many sessions");
        }
        let mut open = BTreeMap::new();
        for StoredSession { id, node, highest, floor, results } in stored.open {
            let results: BTreeMap<_, _> =
                results.into_iter().map(|(sequence, outcomes)| (sequence, KeptResult::from_stored(outcomes))).collect();
            let states = results.values().map(|kept| kept.states).sum();
            if results.len() as u64 > RESULTS_KEPT || states > KEPT_STATES_MAX {
                return Err("more results than a session keeps");
            }
            open.insert(id, Session { node, highest, floor, results, states });
        }
        Ok(Self { open, numbers, runs: stored.runs })
    }
}

fn states_of(outcome: &Outcome) -> u64 {
    match outcome {
        Outcome::Decided(decision) | Outcome::Reservation(ReservationOutcome::AlreadyReported(decision)) => {
            states_of_decision(decision)
        }
        Outcome::Reservation(ReservationOutcome::Attempted(attempted)) => states_of_decision(&attempted.decision),
        Outcome::Reservation(ReservationOutcome::Repeated(repeated)) => {
            1 + repeated.labels.iter().map(LimitLabel::bytes).sum::<u64>() / 32
        }
        Outcome::Lock(outcome) => 1 + outcome.text_bytes() / 32,
        _ => 1,
    }
}

fn states_of_decision(decision: &Decision) -> u64 {
    1 + decision.limits.len() as u64
}

fn hash_outcome(outcome: &Outcome, hasher: &mut SipHasher13) {
    match outcome {
        Outcome::Decided(decision) => {
            hasher.write_u64(decision.limits.len() as u64 * 2 + u64::from(decision.admitted));
            for limit in &decision.limits {
                hasher.write_u64(limit.remaining);
                hasher.write_u64(limit.reset_ns);
                hasher.write_u64(limit.retry_ns);
                hasher.write_u64(u64::from(limit.exceeded));
            }
        }
        other => hasher.write(&codec::encode(other)),
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredSessions {
    open: Vec<StoredSession>,
    runs: Arc<BTreeMap<u64, Run>>,
}

#[derive(Serialize, Deserialize)]
struct StoredSession {
    id: SessionId,
    node: u64,
    highest: Sequence,
    floor: Sequence,
    results: Vec<(Sequence, EncodedOutcomes)>,
}

#[cfg(test)]
mod tests;
