//! The replicated state machine: the only way to change the replicated state.

pub mod accounts;
#[cfg(any(test, feature = "testing"))]
mod audit;
mod bindings;
mod date;
pub mod restore;
pub mod restored_holders;
mod sets;
pub mod snapshot;
mod sweep;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::base::level::Level;
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::client_names::ClientNames;
use crate::decide::Writes;
use crate::keys;
use crate::locks::{Acquired, LockCommand, LockEvent, LockName, LockOutcome, LockQuery, LockStatus};
use crate::log::command::{
    Batch, Charge, Command, CounterId, Part, PolicyChange, RequestKey, ReservationCommand, ReservationId, Run,
    Sequence, SessionId,
};
use crate::log::keys::KeyReply;
use crate::log::outcome::{CountersMax, Outcome, PolicyConflict, PolicyOutcome, ReservationOutcome};
use crate::log::overrides::{OverrideOutcome, OverrideRefusal};
use crate::log::part_outcome::PartOutcome;
use crate::log::sessions::NewResult;
use crate::members::Members;
use crate::policy::costs::Costs;
use crate::policy::staging::{StagedChanges, StagedOutcome, StagingCommand};
use crate::policy::{Owner, PolicyId};
use crate::reservations::Ledger;
use crate::state::ReplicatedState;
use crate::tables::matcher::Rules;
use crate::tables::policy_table::PolicyTable;
use crate::tables::reservation_table::LiveReservation;

/// About how many reservations learn of their owner's renewal with each batch.
const RENEWED_MAX: usize = 256;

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

    pub(crate) fn from_state(mut state: ReplicatedState) -> Self {
        state.index_domains();
        let rules = Arc::new(Rules::new(
            &state.settings,
            Arc::clone(&state.table),
            (&state.overrides, &state.bindings),
            (state.date, state.level),
        ));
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
        self.expire_overrides();
        if self.state.table.has_ended_use(self.state.now) {
            self.end_kept_use();
        }
        self.ledger().expire();
        // Also ends waits whose time is over, which must not block the requests of this batch.
        self.called_waiters =
            if self.state.level.calls_waiters_before_batch() { self.call_waiters() } else { Vec::new() };
        let (counters_before, keyspaces_before) = (self.state.counters.len(), self.state.keyspaces.version());
        let mut touched = BTreeSet::new();
        let outcomes = batch.parts.iter().map(|part| self.apply_part(part, &mut touched)).collect();
        self.update_rules(&touched);
        // Once for each batch, because it visits all policies.
        if self.state.keyspaces.version() != keyspaces_before {
            self.state.index_domains();
        }
        self.state.reservations.apply_renewals(RENEWED_MAX);
        let called = self.call_waiters();
        self.called_waiters.extend(called);
        self.sweep(batch.parts.is_empty(), self.state.counters.len().saturating_sub(counters_before));
        outcomes
    }

    /// Replaces the rules if the policies of the `touched` domains, the overrides, the bindings or the date have changed.
    fn update_rules(&mut self, touched: &BTreeSet<String>) {
        let (ReplicatedState { table, overrides, bindings, date, level, .. }, rules) = (&self.state, &self.rules);
        let known = (rules.revision(), rules.overrides().revision(), rules.cluster_date(), rules.level());
        if !touched.is_empty() || known != (table.revision(), overrides.revision(), date, *level) {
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
            Command::Decide { revision, charges } => {
                context.decide_or_recall(*revision, charges, &mut Writes::default(), &mut Vec::new())
            }
            Command::Reset { revision, charges } => context.outdated(*revision, charges).unwrap_or(Outcome::Reset),
            Command::ChangePolicies(change) => {
                let (mut table, bytes_max) = (PolicyTable::clone(&self.state.table), self.state.table_bytes_max());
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

    /// When the next reservation frees slots or gives hits back, or the next override expires. That takes an entry, so the
    /// leader should write one then.
    pub fn next_expiry(&self) -> Option<ClusterTime> {
        let of_overrides = self.state.overrides.next_expiry().and_then(|date| self.state.date.time_of(date));
        self.state.reservations.next_expiry().into_iter().chain(of_overrides).min()
    }

    /// The counters in the reservations that a batch would end. Applying it takes time for each, although the batch is small.
    pub fn ended_counters(&self, batch: &Batch) -> usize {
        let reservations = &self.state.reservations;
        let counters = |command: &Command| match command {
            Command::Reservation(
                ReservationCommand::Settle { reservation, .. }
                | ReservationCommand::SettleCosts { reservation, .. }
                | ReservationCommand::GiveUp { reservation, .. }
                | ReservationCommand::Release(reservation),
            ) => reservations.get(*reservation).map_or(0, |reservation| reservation.charges.len()),
            Command::Lock(LockCommand::ReleaseOwner { domain, owner }) => {
                reservations.owners.charges(&self.rules.owner_key(domain, owner))
            }
            _ => 0,
        };
        let parts = batch.parts.iter().filter(|_| reservations.len() > 0);
        parts
            .map(
                |part| if let Part::Commands { commands, .. } = part { commands.iter().map(counters).sum() } else { 0 },
            )
            .sum()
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

    fn apply_part(&mut self, part: &Part, touched: &mut BTreeSet<String>) -> PartOutcome {
        match part {
            // The removed node may have sent the part before it was removed.
            Part::OpenSession { node, .. } | Part::OpenNumberedSession { node, .. }
                if self.state.members.is_removed(*node) =>
            {
                PartOutcome::UnknownSession
            }
            Part::OpenSession { node, run, session } if !self.state.level.numbers_sessions() => {
                self.state.sessions.open(*node, *run, *session)
            }
            Part::OpenSession { node, session, .. } => self.state.sessions.refuse_unnumbered(*node, *session),
            Part::OpenNumberedSession { node, run, number } if self.state.level.numbers_sessions() => {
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
                    let ReplicatedState { settings, table, overrides, bindings, date, level, .. } = &self.state;
                    self.rules =
                        Arc::new(Rules::new(settings, Arc::clone(table), (overrides, bindings), (*date, *level)));
                }
                PartOutcome::Done
            }
            Part::RaiseFeatureLevel(level) => {
                self.state.raise(Level(*level));
                PartOutcome::Done
            }
            Part::SetDate(offset_ns) => {
                self.set_date(*offset_ns);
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
        let mut result = NewResult::with_capacity(commands.len());
        for stretch in commands.chunks(WARMED) {
            let charges = || stretch.iter().flat_map(charges_of);
            self.state.counters.warm(charges().flat_map(|charge| charge.counters.iter().copied()));
            if self.state.register.opened > 0 {
                let of_accounts = charges().filter(|charge| charge.resolved.spending.is_some());
                self.state.counters.warm_extensions(of_accounts.flat_map(|charge| charge.counters.iter().copied()));
            }
            if let Some(Command::Key(_)) = stretch.first() {
                let key = |command: &Command| if let Command::Key(it) = command { it.operation.key() } else { None };
                self.state.counters.warm(stretch.iter().filter_map(key));
            }
            if !self.state.overrides.is_empty() {
                self.state.overrides.warm(charges().map(|charge| charge.resolved.overridden));
            }
            for command in stretch {
                result.push(&self.apply_command(node, command, touched));
            }
        }
        PartOutcome::Applied(self.state.sessions.keep(session, sequence, result))
    }

    fn apply_command(&mut self, node: u64, command: &Command, touched: &mut BTreeSet<String>) -> Outcome {
        match command {
            Command::Decide { revision, charges } => self.ledger().decide(*revision, charges),
            Command::Reset { revision, charges } => self.ledger().reset(*revision, charges),
            Command::ChangePolicies(change) => Outcome::Policies(self.change_policies(change, touched)),
            Command::ClientName(command) => Outcome::ClientName(self.state.client_names.apply(command)),
            Command::Staging(command) => self.stage(command, touched),
            Command::Lock(_) if !self.state.level.has_reservations() => Outcome::Lock(LockOutcome::NotYet),
            Command::Reservation(_) if !self.state.level.has_reservations() => {
                Outcome::Reservation(ReservationOutcome::NotYet)
            }
            Command::Lock(_) if self.must_await_age(command) => Outcome::Lock(LockOutcome::NotYet),
            Command::Reservation(_) if self.must_await_age(command) => Outcome::Reservation(ReservationOutcome::NotYet),
            Command::Reservation(command) => {
                let outcome = self.apply_to_reservations(node, command);
                self.note_slot_grant(command, &outcome);
                outcome
            }
            Command::Lock(command) => {
                let outcome = self.apply_to_locks(node, command);
                self.note_lock_grant(command, &outcome);
                Outcome::Lock(outcome)
            }
            Command::ChangeOverrides(_) if !self.state.level.has_override_objects() => {
                Outcome::Overrides(OverrideOutcome::Refused(OverrideRefusal::NotYet))
            }
            Command::ChangeOverrides(change) => {
                let (overrides, moment) = self.state.overrides_now();
                Outcome::Overrides(overrides.change(change, moment))
            }
            Command::ChangeBindings(change) => Outcome::Bindings(self.change_bindings(change)),
            Command::Key(_) if !self.state.level.has_keyspaces() => Outcome::Key(KeyReply::NotYet),
            Command::Key(command) => Outcome::Key(keys::apply(&mut self.state, command)),
            Command::Account(command) => crate::accounts::apply(&mut self.state, command),
            Command::SetCountersMax(max) => {
                if self.state.level.can_set_counters_max() && Settings::COUNTERS_MAX_RANGE.contains(max) {
                    self.state.settings.counters_max = *max;
                }
                Outcome::CountersMax(CountersMax(self.state.settings.counters_max))
            }
        }
    }

    fn ledger(&mut self) -> Ledger<'_> {
        Ledger { state: &mut self.state, writes: &mut self.writes, recalled: &mut self.recalled_leases }
    }

    fn apply_to_reservations(&mut self, node: u64, command: &ReservationCommand) -> Outcome {
        let mut ledger = self.ledger();
        Outcome::Reservation(match *command {
            ReservationCommand::Attempt(ref attempt) => return ledger.attempt(node, attempt),
            ReservationCommand::Lease(ref lease) => return ledger.lease(lease),
            ReservationCommand::Settle { reservation, hits } => {
                ledger.settle(reservation, Some(hits), &Costs::default())
            }
            ReservationCommand::SettleCosts { .. } if !ledger.state.level.has_accounts() => ReservationOutcome::NotYet,
            ReservationCommand::SettleCosts { reservation, hits, ref costs } => ledger.settle(reservation, hits, costs),
            ReservationCommand::Renew { reservation, ttl_ns } => ledger.renew(reservation, ttl_ns),
            ReservationCommand::Release(reservation) => ledger.release(reservation),
            ReservationCommand::GiveUp { reservation, place } => ledger.give_up(reservation, place),
            ReservationCommand::ReturnLease { reservation, used } => ledger.return_lease(reservation, used),
            ReservationCommand::Find(reservation) => self.find(reservation, self.state.now),
        })
    }

    fn find(&self, id: ReservationId, now: ClusterTime) -> ReservationOutcome {
        let left_ns = self.state.reservations.left_ns(id, now);
        left_ns.map_or(ReservationOutcome::Unknown, |left_ns| ReservationOutcome::Live { left_ns })
    }

    /// A command for an owner applies to its reservations too.
    fn apply_to_locks(&mut self, node: u64, command: &LockCommand) -> LockOutcome {
        let now = self.state.now;
        let mut outcome = self.state.locks.apply(node, command, now, &mut self.lock_events);
        if let LockCommand::RenewOwner { domain, owner, .. } | LockCommand::ReleaseOwner { domain, owner } = command
            && let LockOutcome::Owner(status) = &mut outcome
        {
            let owner = self.rules.owner_key(domain, owner);
            if let LockCommand::RenewOwner { ttl_ns, .. } = command {
                self.ledger().renew_owned(&owner, *ttl_ns);
            }
            status.add(&self.state.reservations.owners.status(&owner, now));
            if let LockCommand::ReleaseOwner { .. } = command {
                self.ledger().release_owned(&owner);
            }
        }
        outcome
    }

    /// The waiting requests that can have their slots now.
    fn call_waiters(&mut self) -> Vec<ReservationId> {
        let ReplicatedState { now, reservations, locks, slot_queues, .. } = &mut self.state;
        let (now, index) = (*now, &reservations.charges);
        let paused_until = locks.pause().until;
        let usage = |counter| {
            if now < paused_until {
                // More than any limit.
                return (u64::MAX / 2, Some(paused_until));
            }
            (index.slots_in_use(counter, now), index.slot_ends(counter, now).next())
        };
        slot_queues.call(now, usage, |node| locks.is_heard(node, now))
    }

    fn change_policies(&mut self, change: &PolicyChange, touched: &mut BTreeSet<String>) -> PolicyOutcome {
        let (bytes_max, before) = (self.state.table_bytes_max(), Arc::clone(&self.state.table));
        let table = Arc::make_mut(&mut self.state.table);
        let outcome = table.change(change, bytes_max, touched);
        if self.state.level.has_variants() {
            table.record_edits(&before, self.state.now);
        }
        if self.state.level.has_accounts() {
            table.record_books(&before, self.state.now);
        }
        if self.state.level.keeps_use_of_deleted_policies() {
            table.keep_deleted(&before, self.state.now);
        }
        self.state.index_domains();
        if self.revision() != before.revision() {
            self.state.overrides.follow_policies(&self.state.table, self.state.now);
        }
        outcome
    }

    /// Changes no revision, because no request matches these policies.
    #[cold]
    fn end_kept_use(&mut self) {
        Arc::make_mut(&mut self.state.table).end_kept_use(self.state.now);
        self.state.index_domains();
    }

    fn stage(&mut self, command: &StagingCommand, touched: &mut BTreeSet<String>) -> Outcome {
        let (now, is_reached) = (self.state.now, self.state.level.stages_policies());
        let staging = Arc::make_mut(&mut self.state.staging);
        match command {
            StagingCommand::StageOverrides { .. }
            | StagingCommand::StageBindings { .. }
            | StagingCommand::Commit { .. }
                if !self.state.level.commits_sets_whole() =>
            {
                Outcome::Staged(StagedOutcome::NotYet)
            }
            StagingCommand::StageOverrides { set, piece, put, delete } => {
                let changes = StagedChanges::Overrides(put.into(), delete.into());
                Outcome::Staged(staging.stage_changes(*set, *piece, &changes, now))
            }
            StagingCommand::StageBindings { set, piece, put, delete } => {
                let changes = StagedChanges::Bindings(put.into(), delete.into());
                Outcome::Staged(staging.stage_changes(*set, *piece, &changes, now))
            }
            StagingCommand::Commit { owner, set, pieces, prune } => {
                let staged = staging.take_whole(*set, *pieces, now);
                self.commit_set(*owner, staged, *prune, touched)
            }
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
}

fn charges_of(command: &Command) -> &[Charge] {
    match command {
        Command::Decide { charges, .. } => charges.as_slice(),
        Command::Reservation(ReservationCommand::Attempt(attempt)) => attempt.charges.as_slice(),
        Command::Reservation(ReservationCommand::Lease(lease)) => lease.charges.as_slice(),
        Command::Reset { .. }
        | Command::ChangePolicies(_)
        | Command::ChangeOverrides(_)
        | Command::ChangeBindings(_)
        | Command::ClientName(_)
        | Command::Staging(_)
        | Command::Lock(_)
        | Command::Reservation(_)
        | Command::Key(_)
        | Command::Account(_)
        | Command::SetCountersMax(_) => &[],
    }
}

#[cfg(test)]
mod tests;
