//! The replicated state: everything that the log determines, and that a snapshot contains.

use std::collections::BTreeMap;
use std::hash::Hasher;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::base::codec;
use crate::base::date::ClusterDate;
use crate::base::level::Level;
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::client_names::ClientNames;
use crate::decide::DecisionContext;
use crate::locks::Locks;
use crate::log::command::CounterId;
use crate::log::sessions::Sessions;
use crate::members::Members;
use crate::policy::Policy;
use crate::policy::staging::Staging;
use crate::tables::accounts::{AccountClock, AccountRegister, EditTime, Events, PlanLag, TermsPass};
use crate::tables::binding_table::BindingTable;
use crate::tables::counters::Counters;
use crate::tables::keyspaces::KeyspaceTable;
use crate::tables::override_table::{Moment, OverrideTable};
use crate::tables::policy_table::PolicyTable;
use crate::tables::report_ids::ReportIds;
use crate::tables::reservation_table::{ReservationTable, legacy};
use crate::tables::slot_queues::SlotQueues;
use crate::tables::statements::Statements;
use crate::tables::text_hash::domain_hash;
use crate::tables::withdrawals::Withdrawals;

/// The whole replicated state; by default that before the bootstrap. Clones share everything large.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReplicatedState {
    pub settings: Settings,
    pub now: ClusterTime,
    pub level: Level,
    /// Remaining steps of a faster sweep, which starts when a counter does not fit.
    pub fast_sweep_steps: u64,
    pub date: ClusterDate,
    pub table: Arc<PolicyTable>,
    pub overrides: OverrideTable,
    pub bindings: BindingTable,
    pub sessions: Sessions,
    pub members: Members,
    pub client_names: ClientNames,
    pub staging: Arc<Staging>,
    pub locks: Locks,
    pub reservations: ReservationTable,
    pub withdrawals: Withdrawals,
    pub slot_queues: SlotQueues,
    pub counters: Counters,
    pub register: AccountRegister,
    pub events: Events,
    pub statements: Arc<Statements>,
    pub report_ids: ReportIds,
    pub terms_pass: TermsPass,
    pub plan_lag: PlanLag,
    pub keyspaces: Arc<KeyspaceTable>,
    pub origin: Option<Origin>,
    /// See [`StateMachine::awaits_age`](crate::StateMachine::awaits_age).
    pub awaits_age: bool,
}

/// The backup from which a cluster was started.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub backup: u128,
    /// No node is ready until the cluster has had this many voters; 0 afterwards.
    pub awaited_voters: u64,
}

impl ReplicatedState {
    /// Raises the feature level, and converts what the new one keeps differently.
    pub fn raise(&mut self, level: Level) {
        if !self.level.traces_refunds() && level.traces_refunds() {
            Arc::make_mut(&mut self.table).set_traceable_since(&[]);
        }
        if !self.level.has_reservation_summaries() && level.has_reservation_summaries() {
            legacy::upgrade(&mut self.reservations, self.now);
        }
        if !self.level.has_variants() && level.has_variants() && self.counters.len() > 0 {
            Arc::make_mut(&mut self.table).inherit_counters(self.now, |row| self.overrides.varying_life_ns(row));
        }
        if !self.level.has_statements() && level.has_statements() {
            self.register.peaks.raise(self.date.estimate(self.now).unwrap_or_default());
            let time = EditTime::of(self.account_clock());
            Arc::make_mut(&mut self.table).raise_books(&time);
        }
        self.overrides.raise(level);
        if level > self.level {
            let had_history = self.level.remembers_former_plans();
            self.level = level;
            if !had_history {
                // Nothing is known of the time before, as if all policies were new.
                let (overrides, moment) = self.overrides_now();
                overrides.keep_replaced_policies(&PolicyTable::default(), moment);
            }
            if let Ok(locks) = Locks::from_stored(self.locks.to_stored(), level, self.locks.pause()) {
                self.locks = locks;
            }
        }
    }

    /// Must follow every change of the policies, and every batch that changes the keyspaces.
    pub fn index_domains(&mut self) {
        let table = &self.table;
        let keyspaces = &self.keyspaces;
        // Kept use stays in its domain's share, or deleting policies would let a domain take more.
        let mut kept = BTreeMap::<_, Vec<_>>::new();
        table.kept_rows().for_each(|(id, row)| kept.entry(&row.policy.domain).or_default().push(id));
        let only_kept = kept.keys().copied().filter(|name| table.domain(name).is_none());
        let domains = table.domains().chain(only_kept).map(|name| {
            let has_keys = !keyspaces.ids().is_empty();
            let keys = has_keys.then(|| keyspaces.ids_in_domain(domain_hash(&self.settings, name)));
            let in_force = table.domain(name).into_iter().flat_map(|(_, rows)| rows).map(|(id, _)| id);
            in_force.chain(kept.get(name).into_iter().flatten().copied()).chain(keys.into_iter().flatten())
        });
        self.counters.weights.set_domains(domains);
    }

    /// The overrides, and what they need to know when they change.
    pub fn overrides_now(&mut self) -> (&mut OverrideTable, Moment<'_>) {
        let reached = self.account_clock().reached();
        (
            &mut self.overrides,
            Moment { policies: &self.table, now: self.now, date: self.date.at(self.now), reached, level: self.level },
        )
    }

    /// Maximum size of all policies in bytes; older releases have no maximum.
    pub fn table_bytes_max(&self) -> u64 {
        if self.level.bounds_policy_bytes() { Policy::TABLE_BYTES_MAX } else { u64::MAX }
    }

    pub fn decision_context(&self, now: ClusterTime) -> DecisionContext<'_> {
        let level = self.level;
        let counters_max = self.settings.counters_max;
        let table = &*self.table;
        let counters = &self.counters;
        let reservations = &self.reservations;
        let queues = &self.slot_queues;
        let locks = &self.locks;
        let reserve = None;
        let place = None;
        DecisionContext {
            now,
            level,
            date: &self.date,
            table,
            overrides: &self.overrides,
            counters,
            register: &self.register,
            plan_lag: &self.plan_lag,
            reservations,
            queues,
            locks,
            reserve,
            place,
            forgoes_overdraft: false,
            secret: &self.settings.secret,
            counters_max,
        }
    }

    pub fn account_clock(&self) -> AccountClock<'_> {
        self.decision_context(self.now).account_clock()
    }

    /// How much of the maximum number of counters is unused.
    pub fn free_counters(&self) -> u64 {
        self.settings.counters_max.saturating_sub(self.counters.weight())
    }

    pub fn hash(&self) -> u128 {
        self.hash_of_rest().with(self.counters.sum())
    }

    /// The hash of everything but the counters, which take long with millions of them.
    pub fn hash_of_rest(&self) -> HashOfRest {
        let mut hasher = SipHasher13::new();
        hasher.write(&self.settings.secret);
        hasher.write_u64(self.settings.counters_max);
        hasher.write_u64(self.now.0);
        hasher.write_u32(self.level.0);
        hasher.write_u64(self.fast_sweep_steps);
        self.table.hash(&mut hasher);
        self.sessions.hash(&mut hasher);
        self.members.hash(&mut hasher);
        self.client_names.hash(&mut hasher);
        if self.level.stages_policies() {
            self.staging.hash(&mut hasher);
        }
        if self.level.has_reservations() {
            self.locks.hash(&mut hasher);
            hasher.write(&codec::encode(&self.reservations.to_stored()));
            self.slot_queues.hash(&mut hasher);
        }
        if self.level.has_snapshot_version_3() {
            hasher.write(&codec::encode(&(self.table.traceable_since(), self.reservations.additions())));
            hasher.write(&codec::encode(&(self.locks.pause(), self.origin, self.date, &self.keyspaces)));
            self.overrides.hash(&mut hasher);
        }
        if self.level.has_snapshot_version_4() {
            hasher.write(&codec::encode(&self.table.edits()));
            hasher.write(&codec::encode(&(self.awaits_age, self.locks.restored(), self.reservations.restored())));
            hasher.write(&codec::encode(&(self.table.books(), &self.register, self.reservations.spendings())));
            self.events.hash(&mut hasher);
        }
        if self.level.has_snapshot_version_5() {
            hasher.write(&codec::encode(&(self.table.book_additions(), self.register.peaks.since_raise)));
            hasher.write(&codec::encode(&(&self.statements, &self.terms_pass)));
            self.report_ids.hash(&mut hasher);
        }
        if self.level.records_deleted_clients() {
            hasher.write(&codec::encode(&self.statements.deletions));
        }
        if self.level.has_nonces() {
            hasher.write(&codec::encode(&self.withdrawals.to_stored()));
        }
        if self.level.catches_up_plans() {
            hasher.write(&codec::encode(&(&self.plan_lag, &self.statements.stale_plans)));
        }
        if !self.bindings.is_unused() {
            hasher.write(&codec::encode(&self.bindings.to_stored()));
        }
        hasher.write_u64(self.counters.len());
        HashOfRest { hasher, cursor: self.counters.cursor }
    }
}

/// A state's hash that lacks the counters.
pub(crate) struct HashOfRest {
    hasher: SipHasher13,
    cursor: CounterId,
}

impl HashOfRest {
    /// The hash of the whole state, with the sum of its counters' hashes.
    pub fn with(self, counters: u128) -> u128 {
        let Self { mut hasher, cursor } = self;
        hasher.write(&counters.to_le_bytes());
        hasher.write(&cursor.0);
        hasher.finish128().as_u128()
    }
}
