//! The replicated state machine: the only way to change the replicated state.

pub mod accounts;
#[cfg(any(test, feature = "testing"))]
mod audit;
mod batches;
mod bindings;
mod commands;
mod date;
mod denials;
pub mod long_work;
mod parts;
mod policies;
pub mod restore;
pub mod restored_holders;
mod sets;
pub mod snapshot;
mod statements;
mod survey;
mod sweep;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::client_names::ClientNames;
use crate::decide::{Writes, outcome_of};
use crate::keys;
use crate::locks::{Acquired, LockCommand, LockEvent, LockName, LockOutcome, LockQuery, LockStatus};
use crate::log::command::{Command, CounterId, RequestKey, ReservationCommand, ReservationId, Run};
use crate::log::outcome::Outcome;
use crate::members::Members;
use crate::policy::PolicyId;
use crate::state::ReplicatedState;
use crate::tables::matcher::Rules;
use crate::tables::policy_table::PolicyTable;
use crate::tables::reservation_table::LiveReservation;

/// The longest time between two entries while the pass over accounts or the survey is running.
const PASS_PAUSE_NS: u64 = 10_000_000;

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
    has_only_decided: bool,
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

    pub(crate) fn from_state(mut state: ReplicatedState) -> Self {
        state.index_domains();
        let rules = Arc::new(Rules::new(
            &state.settings,
            Arc::clone(&state.table),
            (&state.overrides, &state.bindings),
            (state.date, state.level),
        ));
        let lock_events = Vec::new();
        let called_waiters = Vec::new();
        let recalled_leases = Vec::new();
        Self {
            state,
            rules,
            writes: Writes::default(),
            lock_events,
            called_waiters,
            recalled_leases,
            has_only_decided: false,
        }
    }

    /// Replaces the rules if the policies of the `touched` domains, the overrides, the bindings or the date have changed.
    fn update_rules(&mut self, touched: &BTreeSet<String>) {
        let ReplicatedState { table, overrides, bindings, date, level, .. } = &self.state;
        let rules = &self.rules;
        let known = (rules.revision(), rules.overrides().revision(), rules.cluster_date(), rules.level());
        let has_other_history = rules.overrides().history().sum() != overrides.history().sum();
        if !touched.is_empty() || has_other_history || known != (table.revision(), overrides.revision(), date, *level) {
            self.rules = Arc::new(rules.updated(Arc::clone(table), touched, (overrides, bindings), (*date, *level)));
        }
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
    /// It is [`Outcome::Rematch`] for a command that cannot be evaluated, as for all once the counters are released.
    pub fn evaluate(&self, now: ClusterTime, command: &Command) -> Outcome {
        if !self.has_counters() {
            return Outcome::Rematch;
        }
        let context = self.state.decision_context(now.max(self.state.now));
        match command {
            Command::Decide { revision, charges } => outcome_of(|it| {
                context.decide_or_recall((*revision, charges), (&mut Writes::default(), &mut Vec::new()), it)
            }),
            Command::Reset { revision, charges } => context.outdated(*revision, charges).unwrap_or(Outcome::Reset),
            Command::ChangePolicies(change) => {
                let mut table = PolicyTable::clone(&self.state.table);
                let bytes_max = self.state.table_bytes_max();
                Outcome::Policies(table.change(change, bytes_max, &mut BTreeSet::new()))
            }
            Command::ClientName(command) => Outcome::ClientName(self.state.client_names.evaluate(command)),
            Command::Lock(LockCommand::Read(query)) => {
                let now = now.max(self.state.now);
                let mut outcome = self.state.locks.query(now, query);
                if let (LockQuery::FindOwner { domain, owner }, LockOutcome::Owner(status)) = (query, &mut outcome) {
                    status.add(&self.state.reservations.owners.status(&self.rules.owner_key(domain, owner), now));
                }
                Outcome::Lock(outcome)
            }
            Command::Reservation(ReservationCommand::Find(reservation)) => {
                Outcome::Reservation(self.find(*reservation, now.max(self.state.now)))
            }
            // These cannot be evaluated by themselves.
            Command::ChangeOverrides(_)
            | Command::ChangeBindings(_)
            | Command::Staging(_)
            | Command::Lock(_)
            | Command::Reservation(_)
            | Command::Key(_)
            | Command::Account(_)
            | Command::SetCountersMax(_) => Outcome::Rematch,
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

    /// Whether the last batch had nothing but plain decisions, or was empty.
    pub fn has_only_decided(&self) -> bool {
        self.has_only_decided
    }

    /// The lock that a waiting request has got. Its time counts from now.
    pub fn granted_lock(&self, name: &LockName, ask: u64) -> Option<Acquired> {
        self.state.locks.granted(name, ask, self.state.now)
    }

    /// Whether an owner holds a lock with this token.
    pub fn is_lock_held(&self, name: &LockName, owner: &str, token: u64) -> bool {
        self.state.locks.is_held(name, owner, token)
    }

    /// Up to `max` of the wanted locks that are held, each with its domain, by domain and name.
    pub fn held_locks(
        &self,
        now: ClusterTime,
        is_wanted: impl Fn(&LockName) -> bool,
        max: usize,
    ) -> Vec<(Arc<str>, LockStatus)> {
        self.state.locks.held(now.max(self.state.now), is_wanted, max)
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
        let mut status = self.state.locks.owner_summary(&(Arc::clone(domain), Arc::clone(owner)), now);
        status.add(&self.state.reservations.owners.status(&self.rules.owner_key(domain, owner), now));
        status.left_ns
    }

    /// When the next reservation frees slots or gives hits back, the next override expires, or a pass visits more
    /// counters. That takes an entry, so the leader should write one then.
    pub fn next_expiry(&self) -> Option<ClusterTime> {
        let of_overrides = self.state.overrides.next_expiry().and_then(|date| self.state.date.time_of(date));
        let has_pass = self.state.terms_pass.is_running() || self.state.statements.survey.is_running();
        let of_pass = has_pass.then(|| self.state.now.after(PASS_PAUSE_NS));
        self.state.reservations.next_expiry().into_iter().chain(of_overrides).chain(of_pass).min()
    }

    /// Whether a request with this key was admitted, so that its repetition charges nothing.
    pub fn is_answered(&self, key: RequestKey) -> bool {
        self.state.reservations.repeat(key, self.state.now).is_some()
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
        self.state.reservations.charges.leases()
    }

    /// The slots that all clients together use of each limit, by policy and the limit's name. Omits unused limits.
    pub fn slots_by_limit(&self, now: ClusterTime) -> BTreeMap<(PolicyId, Arc<str>), u64> {
        self.state.reservations.charges.slots_by_limit(now)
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
        self.state.level.0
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

    /// Number of keys in memory. They are part of the [`counters`](Self::counters).
    pub fn keys(&self) -> u64 {
        self.state.keyspaces.ids().iter().map(|id| self.state.counters.weights.of(*id).own).sum()
    }

    /// How much of its share of the counters the fullest policy or domain of keys uses, in millionths. Its new clients or keys are refused
    /// from a million on.
    pub fn fullest_share_ppm(&self) -> u64 {
        let context = self.state.decision_context(self.state.now);
        let used = |(own, room): (u64, u64)| own.saturating_mul(1_000_000) / (own + room).max(1);
        let policies =
            self.state.table.rows().map(|(id, _)| (self.state.counters.weights.of(id).own, context.room(id)));
        let keys = self.state.keyspaces.hashes().map(|hash| keys::domain_weight(&self.state, hash));
        policies.chain(keys.map(|weight| (weight.own, context.room_for_weight(weight)))).map(used).max().unwrap_or(0)
    }

    /// A hash of the whole state, the same on all nodes that applied the same batches. It detects corruption and bugs,
    /// not forgery. A call costs about 20 ns for each policy, staged piece, kept result and counter.
    pub fn state_hash(&self) -> u128 {
        self.state.hash()
    }
}

#[cfg(test)]
mod tests;
