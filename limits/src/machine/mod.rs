//! The replicated state machine: the only way to change the replicated state.

pub mod snapshot;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::feature_level::{NUMBERED_SESSIONS, RESERVATIONS, STAGED_POLICIES};
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::client_names::ClientNames;
use crate::decide::Writes;
use crate::locks::{Acquired, LockCommand, LockEvent, LockName, LockOutcome, LockQuery};
use crate::log::command::{
    Batch, Command, CounterId, Part, PolicyChange, ReservationCommand, ReservationId, Run, Sequence, SessionId,
};
use crate::log::outcome::{Decision, Outcome, PartOutcome, PolicyConflict, PolicyOutcome, ReservationOutcome};
use crate::members::Members;
use crate::policy::staging::{StagedOutcome, StagingCommand};
use crate::policy::{Owner, PolicyId};
use crate::state::ReplicatedState;
use crate::tables::matcher::Rules;
use crate::tables::policy_table::PolicyTable;
use crate::tables::reservation_table::LiveReservation;

/// Each batch checks this many counters for expiry, whatever it contains.
const SWEEP_BATCH: u64 = 256;
/// It checks this many more for each counter that it creates. So there are at most about an eighth as many expired
/// counters as live ones.
const SWEEP_CREATED: u64 = 8;
/// An empty batch checks this many instead of [`SWEEP_BATCH`], because the node has nothing else to do.
const SWEEP_TICK: u64 = 4096;
/// After a counter did not fit, the sweep is faster by this many counters for each batch, until it has visited every
/// counter once.
const SWEEP_FAST: u64 = 16_384;

/// Number of commands whose counters are loaded into the processor's cache together.
const WARMED: usize = 64;

/// Applies batches to the replicated state of a cluster. The same batches, with the same memberships between them,
/// always give the same state, to the byte.
#[derive(Debug)]
pub struct StateMachine {
    pub(crate) state: ReplicatedState,
    rules: Arc<Rules>,
    /// Empty between decisions, and kept only to reuse its memory.
    writes: Writes,
    /// What the last batch has changed.
    lock_events: Vec<LockEvent>,
    called_waiters: Vec<ReservationId>,
    recalled_leases: Vec<CounterId>,
}

impl Default for StateMachine {
    /// The state before the bootstrap.
    fn default() -> Self {
        Self::new(Settings::default())
    }
}

impl StateMachine {
    /// The state at the bootstrap: no policies, no counters, time 0.
    pub fn new(settings: Settings) -> Self {
        Self::from_state(ReplicatedState { settings, ..ReplicatedState::default() })
    }

    pub(crate) fn from_state(state: ReplicatedState) -> Self {
        let rules = Arc::new(Rules::new(&state.settings, Arc::clone(&state.table)));
        let (lock_events, called_waiters, recalled_leases) = (Vec::new(), Vec::new(), Vec::new());
        Self { state, rules, writes: Writes::default(), lock_events, called_waiters, recalled_leases }
    }

    /// Applies a batch. Returns one outcome for each part, in order.
    ///
    /// Time first advances to the batch's stamp, if that is later. The cost is linear in the batch's commands, except
    /// for a change of policies, which iterates over all policies of the domains that it changes.
    pub fn apply(&mut self, batch: &Batch) -> Vec<PartOutcome> {
        self.state.now = self.state.now.max(batch.stamp);
        #[cfg(feature = "testing")]
        if crate::bugs::TIME_WITHOUT_MAX.get() {
            self.state.now = batch.stamp;
        }
        self.lock_events.clear();
        self.recalled_leases.clear();
        self.state.locks.advance(self.state.now, &mut self.lock_events);
        self.state.refund_ended_holds();
        let counters_before = self.state.counters.len();
        let mut touched = BTreeSet::new();
        let outcomes = batch.parts.iter().map(|part| self.apply_part(part, &mut touched)).collect();
        if !touched.is_empty() {
            self.rules = Arc::new(self.rules.updated(Arc::clone(&self.state.table), &touched));
        }
        self.called_waiters = self.state.call_waiting();
        self.sweep(batch.parts.is_empty(), self.state.counters.len().saturating_sub(counters_before));
        outcomes
    }

    /// Applies the members (Raft id and name, learners included) of a membership entry. Members that are missing from
    /// it are remembered as removed, their sessions end, and their runs are forgotten.
    pub fn set_members(&mut self, members: BTreeMap<u64, String>) {
        let nodes = members.keys().copied().collect();
        self.state.sessions.retain(&nodes);
        self.state.locks.retain_nodes(&nodes);
        self.state.members.set(members, self.state.now);
    }

    pub fn members(&self) -> &Members {
        &self.state.members
    }

    /// The outcome that a command would have at `now`, or at the machine's own time if that is later. Changes nothing.
    pub fn evaluate(&self, now: ClusterTime, command: &Command) -> Outcome {
        let context = self.state.decision_context(now.max(self.state.now));
        match command {
            Command::Decide { revision, charges } => {
                context.decide_or_recall(*revision, charges, &mut Writes::default(), &mut Vec::new())
            }
            Command::Reset { revision, charges } if context.is_current(*revision, charges) => Outcome::Reset,
            Command::ChangePolicies(change) => {
                let (mut table, bytes_max) = (PolicyTable::clone(&self.state.table), self.state.table_bytes_max());
                Outcome::Policies(table.change(change, bytes_max, &mut BTreeSet::new()))
            }
            Command::ClientName(command) => Outcome::ClientName(self.state.client_names.evaluate(command)),
            Command::Lock(LockCommand::Read(query)) => {
                let now = now.max(self.state.now);
                Outcome::Lock(self.with_reservations(query, self.state.locks.query(now, query), now))
            }
            Command::Reservation(ReservationCommand::Find(reservation)) => {
                Outcome::Reservation(self.state.live_hold(*reservation, now.max(self.state.now)))
            }
            // These cannot be evaluated by themselves.
            Command::Reset { .. } | Command::Staging(_) | Command::Lock(_) | Command::Reservation(_) => {
                Outcome::Rematch
            }
        }
    }

    /// The latest known run of each node, by Raft id. Returns the same `Arc` until one of them changes.
    pub fn runs(&self) -> &Arc<BTreeMap<u64, Run>> {
        self.state.sessions.runs()
    }

    /// The locks that the last batch has changed, in order. Empties the list.
    pub fn take_lock_events(&mut self) -> Vec<LockEvent> {
        std::mem::take(&mut self.lock_events)
    }

    /// The waiting requests for reservations that can have their slots since the last batch. Empties the list.
    pub fn take_called_waiters(&mut self) -> Vec<ReservationId> {
        std::mem::take(&mut self.called_waiters)
    }

    /// The counters whose leases must be returned, because a request in the last batch waits for them. Empties the list.
    pub fn take_recalled_leases(&mut self) -> Vec<CounterId> {
        std::mem::take(&mut self.recalled_leases)
    }

    /// The lock that a waiting request has got. Its time counts from now.
    pub fn granted_lock(&self, name: &LockName, ask: u64) -> Option<Acquired> {
        self.state.locks.granted(name, ask, self.state.now)
    }

    /// Whether an owner holds a lock with this token.
    pub fn is_lock_held(&self, name: &LockName, owner: &str, token: u64) -> bool {
        self.state.locks.is_held(name, owner, token)
    }

    /// Whether a request waits for a lock.
    pub fn is_queued(&self, name: &LockName, ask: u64) -> bool {
        self.state.locks.is_queued(name, ask)
    }

    /// When something for which somebody waits changes without a request; `None` if nothing does.
    pub fn next_awaited(&self) -> Option<ClusterTime> {
        [self.state.locks.next_awaited(), self.state.slot_queues.next_due()].into_iter().flatten().min()
    }

    /// None of an owner's locks and reservations ends sooner than this; 0 if it has none.
    pub fn owner_left_ns(&self, domain: &Arc<str>, owner: &Arc<str>, now: ClusterTime) -> u64 {
        let locks = self.state.locks.owner_summary(&(Arc::clone(domain), Arc::clone(owner)), now);
        let query = LockQuery::FindOwner { domain: Arc::clone(domain), owner: Arc::clone(owner) };
        match self.with_reservations(&query, LockOutcome::Owner(locks), now) {
            LockOutcome::Owner(status) => status.left_ns,
            _ => 0,
        }
    }

    /// Number of reservations and kept answers in memory.
    pub fn reservations(&self) -> usize {
        self.state.reservations.len()
    }

    /// Up to `max` reservations in force, from the next one that ends.
    pub fn live_reservations(&self, now: ClusterTime, max: usize) -> Vec<LiveReservation> {
        self.state.reservations.live(now).take(max).collect()
    }

    /// Number of leases that nodes have not returned yet.
    pub fn leases(&self) -> usize {
        self.state.reservations.leases()
    }

    /// The slots that all clients together use of each limit, by policy and the limit's name. Omits unused limits.
    pub fn slots_by_limit(&self, now: ClusterTime) -> BTreeMap<(PolicyId, Arc<str>), u64> {
        self.state.reservations.slots_by_limit(now)
    }

    /// A deliberate bug.
    #[cfg(feature = "testing")]
    pub fn forget_released_tokens(&mut self) {
        self.state.locks.forget_released_tokens();
    }

    /// Number of locks in memory.
    pub fn locks(&self) -> usize {
        self.state.locks.len()
    }

    pub fn client_names(&self) -> &ClientNames {
        &self.state.client_names
    }

    /// The current policies. A value that was returned earlier does not change.
    pub fn rules(&self) -> Arc<Rules> {
        Arc::clone(&self.rules)
    }

    /// The time of the last batch applied.
    pub fn now(&self) -> ClusterTime {
        self.state.now
    }

    /// The cluster's feature level; 0 at the bootstrap.
    pub fn feature_level(&self) -> u32 {
        self.state.feature_level
    }

    pub fn revision(&self) -> u64 {
        self.state.table.revision()
    }

    pub fn settings(&self) -> &Settings {
        &self.state.settings
    }

    /// Number of counters in memory, as [`Settings::counters_max`] limits them: one that takes more memory than others
    /// counts as several. Expired counters are included until a sweep drops them, some batches later.
    pub fn counters(&self) -> usize {
        usize::try_from(self.state.counters.weight()).unwrap_or(usize::MAX)
    }

    /// A hash of the whole state, the same on all nodes that applied the same batches. It detects corruption and bugs,
    /// not forgery. A call costs about 20 ns for each policy, staged piece, kept result and counter.
    pub fn state_hash(&self) -> u128 {
        self.state.hash()
    }

    fn apply_part(&mut self, part: &Part, touched: &mut BTreeSet<String>) -> PartOutcome {
        match part {
            // The removed node may have sent the part before it was removed.
            Part::OpenSession { node, .. } | Part::OpenNumberedSession { node, .. }
                if self.state.members.is_removed(*node) =>
            {
                PartOutcome::UnknownSession
            }
            Part::OpenSession { node, run, session } if !self.state.reaches(NUMBERED_SESSIONS) => {
                self.state.sessions.open(*node, *run, *session)
            }
            Part::OpenSession { node, session, .. } => self.state.sessions.refuse_unnumbered(*node, *session),
            Part::OpenNumberedSession { node, run, number } if self.state.reaches(NUMBERED_SESSIONS) => {
                let before = self.state.sessions.runs().get(node).copied();
                let outcome = self.state.sessions.open_numbered(*node, *run, *number);
                if outcome == PartOutcome::Done && before.is_some_and(|before| before != *run) {
                    self.state.locks.end_waits(*node, self.state.now, &mut self.lock_events);
                    self.state.slot_queues.end_waits(*node, self.state.now);
                }
                outcome
            }
            // No node sends it below this feature level.
            Part::OpenNumberedSession { .. } => PartOutcome::UnknownSession,
            Part::Commands { session, sequence, commands } => {
                self.apply_commands(*session, *sequence, commands, touched)
            }
            Part::Bootstrap { settings, policies } => {
                if !self.state.settings.is_bootstrapped() {
                    self.state.settings = settings.clone();
                    self.change_policies(&PolicyChange::Put(Owner::Builtin, policies.clone()), touched);
                    self.rules = Arc::new(Rules::new(&self.state.settings, Arc::clone(&self.state.table)));
                }
                PartOutcome::Done
            }
            Part::RaiseFeatureLevel(level) => {
                self.state.feature_level = self.state.feature_level.max(*level);
                PartOutcome::Done
            }
            Part::Decommission { node } => {
                PartOutcome::Decommission(self.state.members.decommission(*node, self.state.now))
            }
        }
    }

    fn apply_commands(
        &mut self,
        session: SessionId,
        sequence: Sequence,
        commands: &[Command],
        touched: &mut BTreeSet<String>,
    ) -> PartOutcome {
        if let Some(answer) = self.state.sessions.answer(session, sequence) {
            return answer;
        }
        let node = self.state.sessions.node(session).unwrap_or_default();
        // Only those who wait need to know it.
        if self.state.locks.len() > 0 || !self.state.slot_queues.is_empty() {
            self.state.locks.heard(node, self.state.now);
        }
        let mut outcomes = Vec::with_capacity(commands.len());
        for stretch in commands.chunks(WARMED) {
            self.state.counters.warm(stretch.iter().flat_map(counters_of));
            outcomes.extend(stretch.iter().map(|command| self.apply_command(node, command, touched)));
        }
        let outcomes = Arc::new(outcomes);
        self.state.sessions.keep(session, sequence, Arc::clone(&outcomes));
        PartOutcome::Applied(outcomes)
    }

    fn apply_command(&mut self, node: u64, command: &Command, touched: &mut BTreeSet<String>) -> Outcome {
        match command {
            Command::Decide { revision, charges } => {
                let context = self.state.decision_context(self.state.now);
                let outcome = context.decide_or_recall(*revision, charges, &mut self.writes, &mut self.recalled_leases);
                self.state.charge(charges, &outcome, &mut self.writes);
                outcome
            }
            Command::Reset { revision, charges } => {
                let context = self.state.decision_context(self.state.now);
                if !context.is_current(*revision, charges) {
                    return Outcome::Rematch;
                }
                if context.recall(charges.iter(), &mut self.recalled_leases) {
                    return Outcome::Recalled(Decision::default());
                }
                self.state.reset(charges);
                Outcome::Reset
            }
            Command::ChangePolicies(change) => Outcome::Policies(self.change_policies(change, touched)),
            Command::ClientName(command) => Outcome::ClientName(self.state.client_names.apply(command)),
            Command::Staging(command) => self.stage(command, touched),
            Command::Lock(_) if !self.state.reaches(RESERVATIONS) => Outcome::Lock(LockOutcome::NotYet),
            Command::Reservation(_) if !self.state.reaches(RESERVATIONS) => {
                Outcome::Reservation(ReservationOutcome::NotYet)
            }
            Command::Reservation(command) => {
                self.state.apply_hold(node, command, &mut self.writes, &mut self.recalled_leases)
            }
            Command::Lock(command) => {
                let outcome = self.state.locks.apply(node, command, self.state.now, &mut self.lock_events);
                let (domain, owner) = match command {
                    LockCommand::RenewOwner { domain, owner, .. } | LockCommand::ReleaseOwner { domain, owner } => {
                        (Arc::clone(domain), Arc::clone(owner))
                    }
                    _ => return Outcome::Lock(outcome),
                };
                let any = self.rules.domain_id(&domain);
                if let LockCommand::RenewOwner { ttl_ns, .. } = command {
                    self.state.renew_owned(any, &owner, *ttl_ns);
                }
                let outcome = self.with_reservations(
                    &LockQuery::FindOwner { domain, owner: Arc::clone(&owner) },
                    outcome,
                    self.now(),
                );
                if let LockCommand::ReleaseOwner { .. } = command {
                    self.state.release_owned(any, &owner);
                }
                Outcome::Lock(outcome)
            }
        }
    }

    /// Adds the reservations of an owner to what the locks report about it.
    fn with_reservations(&self, query: &LockQuery, outcome: LockOutcome, now: ClusterTime) -> LockOutcome {
        match (query, outcome) {
            (LockQuery::FindOwner { domain, owner }, LockOutcome::Owner(mut status)) => {
                let reservations = &self.state.reservations;
                let owned =
                    reservations.owned(self.rules.domain_id(domain), owner).filter_map(|id| reservations.get(id));
                for reservation in owned.filter(|reservation| reservation.ending.is_none()) {
                    status.add_reservation(reservation.is_live(now).then(|| reservation.end.0 - now.0));
                }
                LockOutcome::Owner(status)
            }
            (_, outcome) => outcome,
        }
    }

    fn change_policies(&mut self, change: &PolicyChange, touched: &mut BTreeSet<String>) -> PolicyOutcome {
        let bytes_max = self.state.table_bytes_max();
        Arc::make_mut(&mut self.state.table).change(change, bytes_max, touched)
    }

    fn stage(&mut self, command: &StagingCommand, touched: &mut BTreeSet<String>) -> Outcome {
        let (now, is_reached) = (self.state.now, self.state.reaches(STAGED_POLICIES));
        let staging = Arc::make_mut(&mut self.state.staging);
        match command {
            StagingCommand::Stage { .. } if !is_reached => Outcome::Staged(StagedOutcome::NotYet),
            StagingCommand::Stage { set, piece, policies } => {
                Outcome::Staged(staging.stage(*set, *piece, policies, now))
            }
            StagingCommand::ReplaceAll { owner, set, pieces } => {
                Outcome::Policies(match staging.take(*set, *pieces, now) {
                    Some(policies) => self.change_policies(&PolicyChange::ReplaceAll(*owner, policies), touched),
                    None => PolicyOutcome::Conflict(PolicyConflict::Incomplete),
                })
            }
        }
    }

    /// Drops expired counters and staged sets. `tick` is whether the batch was empty, and `created` the number of
    /// counters that it created.
    fn sweep(&mut self, tick: bool, created: u64) {
        let state = &mut self.state;
        if tick && !state.staging.is_empty() {
            Arc::make_mut(&mut state.staging).expire(state.now);
        }
        let fast_steps = state.fast_sweep_steps.min(SWEEP_FAST);
        state.fast_sweep_steps -= fast_steps;
        let steps = if tick { SWEEP_TICK } else { SWEEP_BATCH } + created.saturating_mul(SWEEP_CREATED) + fast_steps;
        let table = &state.table;
        state.counters.sweep(state.now, steps, |policy, algorithm| Some(table.row(policy)?.life_ns(algorithm)));
    }
}

fn counters_of(command: &Command) -> impl Iterator<Item = CounterId> {
    let charges = match command {
        Command::Decide { charges, .. } => charges.as_slice(),
        Command::Reservation(ReservationCommand::Attempt(attempt)) => attempt.charges.as_slice(),
        Command::Reservation(ReservationCommand::Lease(lease)) => lease.charges.as_slice(),
        Command::Reset { .. }
        | Command::ChangePolicies(_)
        | Command::ClientName(_)
        | Command::Staging(_)
        | Command::Lock(_)
        | Command::Reservation(_) => &[],
    };
    charges.iter().flat_map(|charge| charge.counters.iter().copied())
}

#[cfg(test)]
mod tests;
