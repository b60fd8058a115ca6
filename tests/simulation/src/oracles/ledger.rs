//! Compares every step of every state machine with the other nodes and with the reference implementation.
//!
//! The ledger records each entry when the first node applies it, in the order of the log. A node that applies it later,
//! also after a restart, must find the same entry and reach the same outcomes and the same state.

use std::collections::{BTreeMap, BTreeSet};

use quorate_limits::encoded::{BATCH_BYTES_MAX, BATCH_BYTES_TARGET};
use quorate_limits::{
    Batch, CounterId, EncodedOutcomes, Owner, Part, PartOutcome, Policy, PolicyId, ReservationId, Sequence, SessionId,
    SetId, StateMachine,
};
use quorate_node_replica::probe::Step;
use quorate_node_storage::LogId;

pub use self::counts::LogCounts;
use self::holds::Reserved;
use super::date::DateCheck;
use super::leases::{self, LeaseLedger};
use super::locks::LockQueues;
use super::model::ModelCheck;
use super::names::RegisteredNames;
use super::overrides::OverrideVersions;
use super::reference;
use super::slots::SlotLedger;
use super::time::ClusterTimeCheck;

mod commands;
mod counts;
mod dates;
mod decisions;
mod holds;
mod policies;

/// The largest size of an entry's data before its parts.
const ENTRY_HEAD_BYTES_MAX: usize = 32;
/// The first two bytes of a payload that carries a batch: version and kind.
const PROPOSAL: [u8; 2] = [1, 1];

/// What a counter was charged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// The hits of admitted requests.
    pub admitted: u64,
    /// The number of denied requests.
    pub denied: u64,
}

struct AppliedEntry {
    at: LogId,
    payload: bytes::Bytes,
    outcomes: Vec<PartOutcome>,
    state_hash: u128,
}

/// The log as the first node to apply each entry saw it, and the state that follows from it.
#[derive(Default)]
pub struct Ledger {
    entries: Vec<AppliedEntry>,
    /// The highest stamp so far, which is cluster time.
    now: u64,
    /// The stamp of the current entry.
    stamp: u64,
    time: ClusterTimeCheck,
    dates: DateCheck,
    /// The revision at which the overrides were last compared with the model's.
    overrides_revision: u64,
    override_versions: OverrideVersions,
    first_outcomes: BTreeMap<(SessionId, Sequence), EncodedOutcomes>,
    policies: BTreeMap<PolicyId, (Owner, Policy)>,
    /// Deleted policies, and when their `keepUseFor` ends.
    kept: BTreeMap<PolicyId, (Policy, u64)>,
    /// The highest id of any policy so far.
    last_policy: u32,
    /// The staged pieces of policy sets.
    staged: BTreeMap<SetId, BTreeMap<u32, Vec<Policy>>>,
    names: RegisteredNames,
    holds: BTreeMap<ReservationId, Reserved>,
    lock_queues: LockQueues,
    slots: SlotLedger,
    /// The locks, reservations and kept answers in memory.
    in_memory: usize,
    leases: LeaseLedger,
    model: ModelCheck,
    charges: BTreeMap<CounterId, reference::Charges>,
    level: u32,
    tallies: BTreeMap<CounterId, Tally>,
    /// The policy of each counter in `charges`.
    policy_of: BTreeMap<CounterId, PolicyId>,
    members: BTreeSet<u64>,
    leaving: BTreeSet<u64>,
    counts: LogCounts,
}

/// The domain whose share of the counters a scenario fills.
pub const SHARES_DOMAIN: &str = "shares";

/// An error describes the violation.
type CheckResult = Result<(), String>;

fn ensure(condition: bool, violation: impl FnOnce() -> String) -> CheckResult {
    if condition { Ok(()) } else { Err(violation()) }
}

impl Ledger {
    /// What a counter has been charged so far.
    pub fn tally(&self, counter: CounterId) -> Tally {
        self.tallies.get(&counter).copied().unwrap_or_default()
    }

    /// All counters that were ever part of a decision.
    pub fn tallies(&self) -> impl Iterator<Item = (CounterId, Tally)> {
        self.tallies.iter().map(|(counter, tally)| (*counter, *tally))
    }

    /// Cluster time, in nanoseconds.
    pub fn now(&self) -> u64 {
        self.now
    }

    pub fn level(&self) -> u32 {
        self.level
    }

    pub fn leases(&self) -> &LeaseLedger {
        &self.leases
    }

    pub fn dates(&self) -> &DateCheck {
        &self.dates
    }

    pub fn dates_mut(&mut self) -> &mut DateCheck {
        &mut self.dates
    }

    pub fn overrides(&self) -> &OverrideVersions {
        &self.override_versions
    }

    /// Checks what nodes have admitted by themselves, at the end of a run.
    ///
    /// # Errors
    /// They have admitted too much, or too late.
    pub fn check_leases(&self) -> CheckResult {
        self.leases.check(self.time.fastest())
    }

    pub fn counts(&self) -> LogCounts {
        self.counts
    }

    /// Whether the members are exactly these, and none of them is being decommissioned.
    pub fn has_exactly(&self, ids: &BTreeSet<u64>) -> bool {
        self.members == *ids && self.leaving.is_empty()
    }

    pub fn has_member(&self, id: u64) -> bool {
        self.members.contains(&id)
    }

    /// Updates the members after a new entry. An id that has left must never come back.
    fn members(&mut self, state: &StateMachine) -> CheckResult {
        let members: BTreeSet<u64> = state.members().present().keys().copied().collect();
        let removed: BTreeSet<u64> = self.members.difference(&members).copied().collect();
        let added: Vec<u64> = members.difference(&self.members).copied().collect();
        let is_decommissioned = removed.iter().all(|id| self.leaving.contains(id));
        self.counts.removed_members += removed.len() as u64;
        self.counts.replaced_members += u64::from(!is_decommissioned);
        ensure(is_decommissioned || removed.len() == 1, || {
            format!("{removed:?} were removed together without being decommissioned")
        })?;
        ensure(removed.iter().all(|id| state.members().is_removed(*id)), || {
            format!("not all of {removed:?} are recorded as removed")
        })?;
        ensure(!added.iter().any(|id| state.members().is_removed(*id)), || {
            format!("a member of {added:?} was removed before")
        })?;
        if !removed.is_empty() {
            self.node_is_gone();
        }
        self.members = members;
        self.leaving = state.members().leaving().keys().copied().collect();
        Ok(())
    }

    /// The number of entries that at least one node has applied.
    pub fn len(&self) -> u64 {
        self.entries.len() as u64
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Sets the rates of the hosts' clocks, in thousandths, and the true date at the start.
    pub fn set_clocks(&mut self, rates: &[u64], first_date: u64) {
        self.dates = DateCheck::new(first_date, rates);
        self.counts.drifting = u64::from(rates.iter().any(|rate| *rate != rates[0]));
        self.time = ClusterTimeCheck::with_clock_rates(rates);
    }

    /// Checks and records a step. `elapsed_ns` is the true time since the start of the run. Returns the hash of the
    /// state if the step applied a new entry.
    ///
    /// # Errors
    /// If the step violates a guarantee.
    pub fn observe(&mut self, step: &Step<'_>, state: &StateMachine, elapsed_ns: u64) -> Result<Option<u128>, String> {
        match step {
            Step::Stamped(stamp) => {
                self.time.made(stamp.0, elapsed_ns);
                Ok(None)
            }
            Step::Leased { reservation, .. } if self.model.has_lease(*reservation) => Ok(None),
            Step::Leased { reservation, hits } => {
                self.counts.leased_requests += 1;
                let rules = state.rules();
                let revisions = rules.policies().filter(|(.., policy)| policy.domain == leases::DOMAIN);
                let revision = revisions.map(|(_, _, revision, _)| revision).max().unwrap_or(0);
                self.leases.used(*reservation, *hits, revision, elapsed_ns).map(|()| None)
            }
            Step::Installed(at) => self.installed(*at, state).map(|()| None),
            Step::Applied { at, payload, outcomes } => {
                let index = usize::try_from(at.index).unwrap();
                let state_hash = state.state_hash();
                if let Some(entry) = self.entries.get(index) {
                    return compare(entry, *at, payload, outcomes, state_hash).map(|()| None);
                }
                ensure(index == self.entries.len(), || {
                    format!(
                        "entry {at} was applied, but no node has applied the entries from {} on",
                        self.entries.len()
                    )
                })?;
                let term = self.entries.last().map_or(0, |entry| entry.at.term);
                ensure(term <= at.term, || format!("entry {at} follows one of term {term}"))?;
                self.counts.terms += u64::from(term < at.term);
                if term < at.term {
                    self.model.begin_term();
                }
                let (payload, outcomes) = (payload.clone(), outcomes.to_vec());
                if payload.starts_with(&PROPOSAL) {
                    let bytes = payload.len() - PROPOSAL.len();
                    let is_large = bytes > BATCH_BYTES_TARGET + ENTRY_HEAD_BYTES_MAX;
                    self.counts.large_entries += u64::from(is_large);
                    let batch = Batch::decode(&payload[2..]).map_err(|error| error.to_string())?;
                    ensure(bytes <= BATCH_BYTES_MAX && !(is_large && batch.parts.len() > 1), || {
                        format!("entry {at} has {bytes} bytes in {} parts", batch.parts.len())
                    })?;
                    self.batch(at.term, &batch, &outcomes).map_err(|what| format!("entry {at}: {what}"))?;
                }
                self.entries.push(AppliedEntry { at: *at, payload, outcomes, state_hash });
                self.members(state).map_err(|what| format!("entry {at}: {what}"))?;
                ensure(state.now().0 == self.now, || {
                    format!("entry {at}: cluster time went to {} ns instead of {} ns", state.now().0, self.now)
                })?;
                self.check_date_and_overrides(state).map_err(|what| format!("entry {at}: {what}"))?;
                self.in_memory = state.locks() + state.reservations();
                self.lock_queues.check(state).map_err(|what| format!("entry {at}: {what}"))?;
                Ok(Some(state_hash))
            }
        }
    }

    fn installed(&mut self, at: Option<LogId>, state: &StateMachine) -> CheckResult {
        let Some(at) = at else { return Ok(()) };
        self.counts.installed += 1;
        let entry = self.entries.get(usize::try_from(at.index).unwrap());
        let entry = entry.ok_or_else(|| format!("a snapshot reflects entry {at}, which no node has applied"))?;
        ensure(entry.at == at, || format!("a snapshot reflects entry {at}, others have applied {} there", entry.at))?;
        ensure(entry.state_hash == state.state_hash(), || format!("a snapshot at entry {at} contains another state"))
    }

    fn batch(&mut self, term: u64, batch: &Batch, outcomes: &[PartOutcome]) -> CheckResult {
        self.now = self.now.max(batch.stamp.0);
        self.time.entered(term, batch.stamp.0, self.now)?;
        self.leases.stamped(batch.stamp.0, self.time.made_at(batch.stamp.0));
        self.stamp = batch.stamp.0;
        self.model.advance(self.now);
        ensure(batch.parts.len() == outcomes.len(), || {
            "the number of outcomes differs from the number of parts".to_owned()
        })?;
        batch.parts.iter().zip(outcomes).try_for_each(|(part, outcome)| self.part(part, outcome))
    }

    fn part(&mut self, part: &Part, outcome: &PartOutcome) -> CheckResult {
        match (part, outcome) {
            (Part::Bootstrap { policies, .. }, PartOutcome::Done) => {
                if self.policies.is_empty() {
                    self.put(Owner::Builtin, policies);
                }
                Ok(())
            }
            (Part::OpenNumberedSession { .. }, _) => {
                self.node_is_gone();
                Ok(())
            }
            (Part::RaiseFeatureLevel(level), PartOutcome::Done) => {
                self.counts.upgraded += u64::from(self.level < *level && self.level > 0);
                self.level = self.level.max(*level);
                self.model.set_feature_level(self.level);
                Ok(())
            }
            (Part::SetDate(offset), _) => {
                self.set_date(*offset);
                Ok(())
            }
            (Part::Commands { session, sequence, commands }, PartOutcome::Applied(outcomes)) => {
                let name = (*session, *sequence);
                if let Some(first) = self.first_outcomes.get(&name) {
                    self.counts.resent += 1;
                    return ensure(first == outcomes, || {
                        format!("part {sequence} was sent again and had another outcome")
                    });
                }
                self.first_outcomes.insert(name, outcomes.clone());
                let outcomes = outcomes.to_vec();
                ensure(commands.len() == outcomes.len(), || {
                    "the number of outcomes differs from the number of commands".to_owned()
                })?;
                commands.iter().zip(&outcomes).try_for_each(|(command, outcome)| self.command(command, outcome))
            }
            _ => Ok(()),
        }
    }
}

fn compare(entry: &AppliedEntry, at: LogId, payload: &[u8], outcomes: &[PartOutcome], state_hash: u128) -> CheckResult {
    ensure(entry.at == at && entry.payload == payload, || {
        format!("entry {at} was applied where another node had applied {}, or its content differs", entry.at)
    })?;
    ensure(entry.outcomes == outcomes, || format!("entry {at} had other outcomes than on another node"))?;
    ensure(entry.state_hash == state_hash, || format!("entry {at} led to another state than on another node"))
}
