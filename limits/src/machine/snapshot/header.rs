//! The header of a snapshot: the whole state but its counters. Each version appends to that of the version before.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{SnapshotError, VERSIONS};
use crate::base::codec;
use crate::base::date::ClusterDate;
use crate::base::level::Level;
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::client_names::{ClientNames, StoredClientNames};
use crate::locks::{Locks, Pause, StoredLocks};
use crate::log::command::CounterId;
use crate::log::sessions::{Sessions, StoredSessions};
use crate::machine::restored_holders::RestoredHolders;
use crate::members::Members;
use crate::policy::PolicyId;
use crate::policy::staging::Staging;
use crate::state::{Origin, ReplicatedState};
use crate::tables::accounts::{
    AccountBooks, AccountRegister, BookAdditions, Events, PlanLag, SinceRaise, StoredEvents, TermsPass,
};
use crate::tables::binding_table::{BindingTable, StoredBindings};
use crate::tables::counters::Counters;
use crate::tables::edits::Edits;
use crate::tables::keyspaces::KeyspaceTable;
use crate::tables::override_table::{OverrideTable, StoredHistory, StoredOverrides};
use crate::tables::policy_table::{KeptUntil, PolicyTable, StoredTable};
use crate::tables::report_ids::{ReportIds, StoredReportIds};
use crate::tables::reservation_table::{ReservationAdditions, ReservationTable, StoredReservations, StoredSpendings};
use crate::tables::slot_queues::{SlotQueues, StoredSlotQueues};
use crate::tables::statements::{Deletions, StalePlans, Statements};
use crate::tables::withdrawals::{StoredWithdrawals, Withdrawals};

#[derive(Serialize, Deserialize)]
pub(super) struct Header {
    settings: Settings,
    now: ClusterTime,
    feature_level: u32,
    fast_sweep_steps: u64,
    cursor: CounterId,
    table: StoredTable,
    sessions: StoredSessions,
    members: Members,
    client_names: StoredClientNames,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct HeaderAdditions {
    session_numbers: BTreeMap<u64, u64>,
    staging: Arc<Staging>,
    locks: StoredLocks,
    reservations: StoredReservations,
    slot_queues: StoredSlotQueues,
    #[serde(skip)]
    exact: ExactAdditions,
    #[serde(skip)]
    edits: Vec<Edits>,
    #[serde(skip)]
    restored: RestoredHolders,
    #[serde(skip)]
    kept: KeptUntil,
    #[serde(skip)]
    accounts: AccountAdditions,
    #[serde(skip)]
    bindings: StoredBindings,
    #[serde(skip)]
    invoices: InvoiceAdditions,
    #[serde(skip)]
    replaced_member: Option<u64>,
    #[serde(skip)]
    deletions: Deletions,
    #[serde(skip)]
    history: StoredHistory,
    #[serde(skip)]
    withdrawals: StoredWithdrawals,
    #[serde(skip)]
    plan_lag: PlanLag,
    #[serde(skip)]
    stale_plans: BTreeMap<PolicyId, StalePlans>,
}

#[derive(Default, Serialize, Deserialize)]
struct InvoiceAdditions {
    book_additions: BTreeMap<PolicyId, Vec<BookAdditions>>,
    since_raise: Option<SinceRaise>,
    statements: Arc<Statements>,
    report_ids: StoredReportIds,
    terms_pass: TermsPass,
}

impl InvoiceAdditions {
    fn of(state: &ReplicatedState) -> Self {
        Self {
            book_additions: state.table.book_additions(),
            since_raise: state.register.peaks.since_raise,
            statements: Arc::clone(&state.statements),
            report_ids: state.report_ids.to_stored(),
            terms_pass: state.terms_pass.clone(),
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct AccountAdditions {
    books: BTreeMap<PolicyId, AccountBooks>,
    register: AccountRegister,
    spendings: StoredSpendings,
    events: StoredEvents,
}

#[derive(Default, Serialize, Deserialize)]
struct ExactAdditions {
    traceable_since: Vec<u64>,
    reservations: ReservationAdditions,
    pause: Pause,
    origin: Option<Origin>,
    date: ClusterDate,
    overrides: StoredOverrides,
    keyspaces: Arc<KeyspaceTable>,
}

impl Header {
    fn of(state: &ReplicatedState) -> Self {
        Self {
            settings: state.settings.clone(),
            now: state.now,
            feature_level: state.level.0,
            fast_sweep_steps: state.fast_sweep_steps,
            cursor: state.counters.cursor,
            table: state.table.to_stored(),
            sessions: state.sessions.to_stored(),
            members: state.members.clone(),
            client_names: state.client_names.to_stored(),
        }
    }

    /// The state with this header and these counters. The error says what is inconsistent.
    pub fn into_state(self, added: HeaderAdditions, mut counters: Counters) -> Result<ReplicatedState, &'static str> {
        counters.cursor = self.cursor;
        let mut table = PolicyTable::from_stored(self.table, added.kept)?;
        table.set_traceable_since(&added.exact.traceable_since);
        table.set_edits(added.edits);
        table.set_books(added.accounts.books, added.invoices.book_additions);
        let mut register = added.accounts.register;
        register.peaks.since_raise = added.invoices.since_raise;
        let mut statements = added.invoices.statements;
        Arc::make_mut(&mut statements).deletions = added.deletions;
        Arc::make_mut(&mut statements).stale_plans = added.stale_plans;
        let state = ReplicatedState {
            settings: self.settings,
            now: self.now,
            level: Level(self.feature_level),
            fast_sweep_steps: self.fast_sweep_steps,
            date: added.exact.date,
            table: Arc::new(table),
            overrides: OverrideTable::from_stored(added.exact.overrides, added.history, Level(self.feature_level))?,
            bindings: BindingTable::from_stored(added.bindings)?,
            sessions: Sessions::from_stored(self.sessions, added.session_numbers)?,
            members: Members::from_stored(self.members)?.with_replaced(added.replaced_member),
            client_names: ClientNames::from_stored(self.client_names)?,
            staging: Arc::new(Staging::from_stored(Arc::unwrap_or_clone(added.staging))?),
            locks: Locks::from_stored(added.locks, Level(self.feature_level), added.exact.pause)?,
            reservations: ReservationTable::from_stored(
                added.reservations,
                added.exact.reservations,
                added.accounts.spendings,
            )?,
            withdrawals: Withdrawals::from_stored(added.withdrawals),
            slot_queues: SlotQueues::from_stored(added.slot_queues)?,
            counters,
            register,
            events: Events::from_stored(added.accounts.events)?,
            statements,
            report_ids: ReportIds::from_stored(added.invoices.report_ids),
            terms_pass: added.invoices.terms_pass,
            plan_lag: added.plan_lag,
            keyspaces: added.exact.keyspaces,
            origin: added.exact.origin,
            awaits_age: false,
        };
        Ok(added.restored.add_to(state))
    }
}

pub(super) fn encode_header(state: &ReplicatedState, version: u8) -> Vec<u8> {
    let mut header = codec::encode(&Header::of(state));
    if version > VERSIONS[0] {
        let added = HeaderAdditions {
            session_numbers: state.sessions.numbers().clone(),
            staging: Arc::clone(&state.staging),
            locks: state.locks.to_stored(),
            reservations: state.reservations.to_stored(),
            slot_queues: state.slot_queues.to_stored(),
            ..HeaderAdditions::default()
        };
        header = codec::append(header, &added);
    }
    if version > VERSIONS[1] {
        let traceable_since = state.table.traceable_since();
        let reservations = state.reservations.additions();
        let pause = state.locks.pause();
        let origin = state.origin;
        let date = state.date;
        let overrides = state.overrides.to_stored();
        let keyspaces = Arc::clone(&state.keyspaces);
        header = codec::append(
            header,
            &ExactAdditions { traceable_since, reservations, pause, origin, date, overrides, keyspaces },
        );
    }
    if version > VERSIONS[2] {
        header = codec::append(header, &(state.table.edits(), RestoredHolders::of(state), state.table.kept_until()));
        let books = state.table.books();
        let register = state.register.clone();
        let spendings = state.reservations.spendings();
        let events = state.events.to_stored();
        header = codec::append(header, &AccountAdditions { books, register, spendings, events });
        header = codec::append(header, &state.bindings.to_stored());
    }
    if version > VERSIONS[3] {
        header = codec::append(header, &InvoiceAdditions::of(state));
    }
    if version > VERSIONS[4] {
        header = codec::append(header, &state.members.replaced());
        header = codec::append(header, &state.statements.deletions);
        header = codec::append(header, &state.overrides.history().to_stored());
        header = codec::append(header, &state.withdrawals.to_stored());
        header = codec::append(header, &(&state.plan_lag, &state.statements.stale_plans));
    }
    header
}

pub(super) fn decode_header(bytes: &[u8], version: u8) -> Result<(Header, HeaderAdditions), SnapshotError> {
    let unreadable = |_| SnapshotError::Content("the header cannot be read");
    let (header, mut rest): (Header, _) = postcard::take_from_bytes(bytes).map_err(unreadable)?;
    let mut added = HeaderAdditions::default();
    if version > VERSIONS[0] {
        (added, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
    }
    if version > VERSIONS[1] {
        (added.exact, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
    }
    if version > VERSIONS[2] {
        ((added.edits, added.restored, added.kept, added.accounts, added.bindings), rest) =
            postcard::take_from_bytes(rest).map_err(unreadable)?;
    }
    if version > VERSIONS[3] {
        (added.invoices, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
    }
    if version > VERSIONS[4] {
        (added.replaced_member, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
        (added.deletions, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
        (added.history, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
        (added.withdrawals, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
        ((added.plan_lag, added.stale_plans), rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
    }
    if rest.is_empty() { Ok((header, added)) } else { Err(SnapshotError::Content("extra bytes after the header")) }
}
