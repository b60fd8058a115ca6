//! Reads accounts and events in two steps. The first copies a bounded number of references while the state is locked. The
//! second decodes them, and needs no lock.

use std::collections::BTreeMap;
use std::sync::Arc;

pub use super::lookup::AccountPosition;
use super::lookup::{distinct, ids_by_book, keys_of, visit};
use super::siblings::reserved_of;
use super::statement::{Cause, Completeness, Lost, Pending, Statement};
use super::trail::{adjustments_of, show_adjustment};
use super::{TermsSource, load, running_period, with_latest_keys};
use crate::base::date::Date;
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::log::accounts::{AccountPeriod, Adjustment, Event, EventCursor};
use crate::log::command::CounterId;
use crate::policy::conditions::value_of;
use crate::policy::{Policy, PolicyId, PolicyName};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountBook, AccountClock, DateRewinds, EndRange, OpenCharges};
use crate::tables::algorithm::CounterValue;
use crate::tables::counters::CounterKind;
use crate::tables::override_table::OverrideTable;
use crate::tables::policy_table::{PolicyRow, PolicyTable};
use crate::tables::statements::{KeyDigest, Statements, UnsettledPeriods, WantedKey};

/// How many of its latest adjustments a client's page has.
const ADJUSTMENTS_MAX: usize = 100;
/// How many encoded bytes a page of events has, besides its last one.
const EVENTS_BYTES_MAX: usize = 256 << 10;

/// Which periods to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeriodSpan {
    Open,
    /// Those whose end is later than `after`, and not later than `by`.
    Ended {
        after: Date,
        by: Date,
    },
}

/// Some accounts of one policy, as they were at one log entry.
pub struct AccountPage {
    /// Where the next page begins; `None` after the last.
    pub next: Option<AccountPosition>,
    /// Only for the page of one client: its latest adjustments, the newest first.
    pub adjustments: Vec<Adjustment>,
    policy: (PolicyId, Arc<Policy>),
    accounts: Vec<(CounterId, CounterValue)>,
    /// What reservations need of the balances among them.
    reserved_credit: BTreeMap<CounterId, u64>,
    /// Only for the page of one client: its counters from before `accounts`.
    running: Vec<(AccountPosition, AccountPeriod)>,
    /// Whether it has all accounts that its list selects.
    is_of_one_client: bool,
    /// The keys by which its list selects clients, and the secret of their digests.
    wanted: Vec<WantedKey>,
    secret: [u8; 16],
    level: Level,
    table: Arc<PolicyTable>,
    overrides: OverrideTable,
    statements: Arc<Statements>,
    unsettled: UnsettledPeriods,
    /// The ends of the periods that may not have stored their last plan yet.
    lagging: Option<EndRange>,
    times: (ClusterTime, Date),
    peaks: DateRewinds,
    open: OpenCharges,
}

impl AccountPage {
    fn empty(state: &ReplicatedState, (id, row): (PolicyId, &PolicyRow)) -> Self {
        let clock = state.account_clock();
        Self {
            next: None,
            adjustments: Vec::new(),
            policy: (id, Arc::clone(&row.policy)),
            accounts: Vec::new(),
            reserved_credit: BTreeMap::new(),
            running: Vec::new(),
            is_of_one_client: false,
            wanted: Vec::new(),
            secret: state.settings.secret,
            level: state.level,
            table: Arc::clone(&state.table),
            overrides: state.overrides.clone(),
            statements: Arc::clone(&state.statements),
            unsettled: state.reservations.charges.unsettled.clone(),
            lagging: state.plan_lag.get().map(|lag| lag.ends(clock)),
            times: (clock.now, clock.today),
            peaks: clock.peaks.clone(),
            open: clock.open.clone(),
        }
    }

    pub(crate) fn starting_at(state: &ReplicatedState, name: &PolicyName, from: AccountPosition) -> Option<Self> {
        let found @ (policy, _) = state.table.find_accounts(name, state.now)?;
        let (listed, next) = visit(state, policy, CounterKind::Account, from);
        let values = listed.into_iter().map(|(shard, counter)| (counter.id, shard.value(counter)));
        let accounts = values.map(|(id, value)| (id, with_latest_keys(state, policy, id, value))).collect();
        Some(Self { next, accounts, ..Self::empty(state, found) }.with_reserved_credit(state))
    }

    /// The period that has the reservations may be on another page.
    fn with_reserved_credit(mut self, state: &ReplicatedState) -> Self {
        let policy = self.policy.0;
        if self.books().any(|book| book.reserves_in(state.level).is_some()) && self.unsettled.has_any(policy) {
            let balances = self.accounts.iter().filter_map(|(id, _)| load(state, policy, *id));
            let reserved = balances.map(|(account, _)| (account.id, reserved_of(state, policy, &account)));
            self.reserved_credit = reserved.filter(|(_, amount)| *amount > 0).collect();
        }
        self
    }

    pub(crate) fn of_client(state: &ReplicatedState, name: &PolicyName, client: &[(String, String)]) -> Option<Self> {
        let found @ (policy, row) = state.table.find_accounts(name, state.now)?;
        let mut page = Self::empty(state, found).judged_for(client);
        page.is_of_one_client = page.is_whole(client);
        let corrupt = |id| Some((id, state.counters.get(id, policy).filter(Account::is_corrupt)?));
        for (book, ids) in ids_by_book(state, row, client) {
            if let Some((account, book)) = ids.into_iter().find_map(|id| load(state, policy, id)) {
                let id = account.id;
                let value = state.counters.get(id, policy);
                page.accounts.extend(value.map(|value| (id, with_latest_keys(state, policy, id, value))));
                let latest = adjustments_of(state, policy, &account).take(ADJUSTMENTS_MAX);
                page.adjustments.extend(latest.map(|stored| show_adjustment(state, stored, &account, book)));
            } else if let Some(found) = ids.into_iter().find_map(corrupt) {
                page.accounts.push(found);
            } else if state.level.has_statements() && book.opens_accounts() {
                page.running.extend(ids.into_iter().find_map(|id| {
                    let period = running_period(state, policy, book, id, client)?;
                    Some((AccountPosition { account: id.0, period: 0 }, period))
                }));
            }
        }
        page.adjustments.sort_by_key(|adjustment| std::cmp::Reverse(adjustment.at));
        page.adjustments.truncate(ADJUSTMENTS_MAX);
        Some(page.with_reserved_credit(state))
    }

    /// For a list that has only clients with these values: the deletion of another leaves it [complete](Self::completeness).
    #[must_use]
    pub fn judged_for(mut self, client: &[(String, String)]) -> Self {
        let wanted = client.iter().map(|(key, value)| WantedKey {
            as_given: KeyDigest::of(&self.secret, key, value),
            as_counted: KeyDigest::of(&self.secret, key, &self.policy().counted_value(key, value, self.level)),
        });
        self.wanted = wanted.collect();
        self
    }

    /// Whether any limit, or one with this name, overflows or once did.
    pub fn may_have_drawn(&self, name: Option<&str>) -> bool {
        self.books().any(|book| book.has_had_payer() && name.is_none_or(|name| name == &*book.name))
    }

    /// It may have been deleted.
    pub fn policy(&self) -> &Arc<Policy> {
        &self.policy.1
    }

    fn books(&self) -> impl Iterator<Item = &AccountBook> {
        self.table.row(self.policy.0).into_iter().flat_map(|row| row.books.kept(self.times.0))
    }

    /// The `countBy` keys of the policy, and then those that only its earlier accounts have.
    pub fn keys(&self) -> Vec<String> {
        keys_of(self.books())
    }

    /// The names of the limits that have accounts: first the policy's present ones, in their order.
    pub fn names(&self) -> Vec<String> {
        distinct(self.books().map(|book| &*book.name))
    }

    /// Whether these keys name one client, of the policy as it is or as it was.
    pub fn identifies(&self, client: &[(String, String)]) -> bool {
        self.books().any(|book| book.keys.iter().all(|key| value_of(client, key).is_some()))
    }

    /// Whether the page of this client has every period whose client has these values. Otherwise some accounts have further keys,
    /// and only a visit of all accounts finds them.
    pub fn is_whole(&self, client: &[(String, String)]) -> bool {
        let is_named = |book: &AccountBook| book.keys.iter().all(|key| value_of(client, key).is_some());
        self.books().filter(|book| has_keys(book, client)).all(is_named)
    }

    /// Whether a retired limit counts by all these keys, and maybe by more. False without any key.
    pub fn has_retired_with(&self, client: &[(String, String)]) -> bool {
        !client.is_empty() && self.books().any(|book| book.is_retired() && has_keys(book, client))
    }

    fn clock(&self) -> AccountClock<'_> {
        AccountClock { level: self.level, now: self.times.0, today: self.times.1, peaks: &self.peaks, open: &self.open }
    }

    fn is_lagging(&self, ends: EndRange) -> bool {
        self.lagging.is_some_and(|lagging| lagging.meets(ends))
    }

    /// Whether the list of a span is complete, for all limits or for those with this name. `None` for open periods, and below
    /// [`INVOICES`](crate::base::level::INVOICES). Only the page of one client disregards the reservations and
    /// the unknown keys of others.
    pub fn completeness(&self, span: PeriodSpan, name: Option<&str>) -> Option<Completeness> {
        let PeriodSpan::Ended { after, by } = span else { return None };
        let policy = self.policy.0;
        let clock = self.clock();
        let row = self.table.row(policy).filter(|_| self.level.has_statements())?;
        let ends = EndRange::between(after.seconds(), by.seconds());
        let statement = Statement { policy, row, name, keys: &self.wanted, ends };
        let grace = statement.grace(clock);
        let ended = EndRange::between(after.seconds(), by.seconds().min(clock.reached()));
        let is_unsettled = if self.is_of_one_client {
            let mut periods = self.periods(PeriodSpan::Ended { after, by: Date::from_seconds(ended.last) });
            // Meanwhile no period is final, with or without a reservation.
            let waits = grace.is_some() || self.is_lagging(ends);
            let is_reserved = |period: &AccountPeriod| !period.is_final && (!waits || period.reserved > 0);
            periods.any(|(_, period)| is_reserved(&period) && name.is_none_or(|name| name == &*period.name))
        } else {
            let first_unsettled = |book| self.statements.first_unsettled(&self.unsettled, policy, book, ended);
            statement.calendar_books().any(|book| first_unsettled(book).is_some())
        };
        let is_unknown = statement.calendar_books().any(|book| self.statements.lacks_earlier_periods(policy, book));
        let not_final = [
            grace,
            is_unsettled.then_some(Cause::Reservation),
            is_unknown.then_some(Cause::Upgrade),
            self.is_lagging(ends).then_some(Cause::PlanChange),
        ];
        let mut verdict = statement.lost(&self.statements, clock);
        if self.is_of_one_client && !self.has_lacked_keys(row, ends, name) {
            verdict.lost.retain(|reason| *reason != Lost::KeysUnknown);
        }
        verdict.pending.extend((by.seconds() > clock.reached()).then_some(Pending::NotEnded));
        verdict.pending.extend(not_final.iter().any(Option::is_some).then_some(Pending::NotFinal));
        verdict.causes.extend(not_final.into_iter().flatten());
        // An account that cannot be decoded has no rows, so the list must not look whole.
        if !verdict.lost.contains(&Lost::Dropped) && self.accounts.iter().any(|(_, value)| Account::is_corrupt(value)) {
            verdict.lost.insert(0, Lost::Dropped);
        }
        Some(verdict)
    }

    fn has_lacked_keys(&self, row: &PolicyRow, ends: EndRange, name: Option<&str>) -> bool {
        let accounts =
            self.accounts.iter().filter_map(|(id, value)| Account::read(*id, value, &row.books, self.clock()));
        let mut named = accounts.filter(|(_, book)| name.is_none_or(|name| name == &*book.name));
        named.any(|(account, _)| account.periods_that_lacked_keys().any(|tally| ends.contains(tally.end())))
    }

    /// The periods of its accounts, those of each in the order of time. Only a page that is not one client's is in the order
    /// of the positions.
    pub fn periods(&self, span: PeriodSpan) -> impl Iterator<Item = (AccountPosition, AccountPeriod)> {
        let row = self.table.row(self.policy.0);
        let clock = self.clock();
        let accounts =
            self.accounts.iter().filter_map(move |(id, value)| Account::read(*id, value, &row?.books, clock));
        let of_accounts = accounts.flat_map(move |(account, book)| match span {
            PeriodSpan::Open => self.open_period(account, book).into_iter().collect(),
            PeriodSpan::Ended { after, by } => {
                self.ended_periods(&account, book, EndRange::between(after.seconds(), by.seconds()))
            }
        });
        // Below `INVOICES` the books of a deleted policy do not say so.
        let is_deleted = self.table.is_kept(self.policy.0);
        of_accounts
            .map(move |(at, period)| (at, AccountPeriod { is_retired: period.is_retired || is_deleted, ..period }))
            .chain(self.running.iter().filter(move |_| span == PeriodSpan::Open).cloned())
    }

    fn ended_periods(
        &self,
        account: &Account,
        book: &AccountBook,
        ends: EndRange,
    ) -> Vec<(AccountPosition, AccountPeriod)> {
        let mut ended = account.ended(book, self.clock());
        ended.retain(|tally| ends.contains(tally.end()));
        let client = if ended.is_empty() { Arc::default() } else { account.client(book) };
        let shown = ended.iter().map(|tally| {
            let position = AccountPosition { account: account.id.0, period: tally.number() };
            let period = account.show(tally, Arc::clone(&client), book, self.clock());
            let is_final = period.is_final && !self.is_lagging(EndRange::only(tally.end()));
            (position, AccountPeriod { is_final, ..period })
        });
        shown.collect()
    }

    /// With the terms that apply now. A client that has used nothing in the present period has an empty one, unless its limit is
    /// gone.
    fn open_period(&self, mut account: Account, book: &AccountBook) -> Option<(AccountPosition, AccountPeriod)> {
        let row = self.table.row(self.policy.0)?;
        let clock = self.clock();
        if let Some(calendar) = book.calendar.as_ref().filter(|_| account.has_ended(clock)) {
            if book.until.is_some() || self.table.is_kept(self.policy.0) {
                return None;
            }
            let is_exact = account.is_by(calendar);
            let present =
                if is_exact { calendar.bounds(clock.today) } else { account.estimate_period(calendar, clock) };
            account.enter(present, is_exact, calendar, book, clock);
        }
        let terms = TermsSource { row, overrides: &self.overrides, level: self.level, after: None };
        let overridden = terms.refresh(&mut account, book, clock);
        let period = account.show(account.newest(), account.client(book), book, clock);
        let period = period.with_reserved_credit(self.reserved_credit.get(&account.id).copied().unwrap_or(0));
        // An account has one open period, which must not be listed again if the next one begins between two pages.
        Some((AccountPosition { account: account.id.0, period: 0 }, AccountPeriod { overridden, ..period }))
    }
}

fn has_keys(book: &AccountBook, client: &[(String, String)]) -> bool {
    client.iter().all(|(key, _)| book.keys.contains(key))
}

/// Some events of one namespace, the oldest first.
pub struct EventPage {
    /// The position of the first.
    pub from: EventCursor,
    /// Whether it has the newest.
    pub is_last: bool,
    encoded: Vec<Arc<[u8]>>,
}

impl EventPage {
    /// The error is the position of the oldest event, if some behind the cursor may be missing.
    pub(crate) fn after(
        state: &ReplicatedState,
        namespace: &str,
        cursor: Option<EventCursor>,
    ) -> Result<Self, EventCursor> {
        let [oldest, end] = state.events.span(&state.settings, namespace);
        let from = cursor.unwrap_or(oldest);
        if !(oldest..=end).contains(&from) {
            return Err(oldest);
        }
        let mut bytes = 0;
        let fitting = state.events.from(namespace, from.number).take_while(|event| {
            bytes += event.len();
            bytes - event.len() < EVENTS_BYTES_MAX
        });
        let encoded: Vec<_> = fitting.cloned().collect();
        Ok(Self { from, is_last: from.number + encoded.len() as u64 == end.number, encoded })
    }

    /// Each event, with the cursor behind it.
    pub fn events(&self) -> impl Iterator<Item = (Event, EventCursor)> {
        let behind = (self.from.number + 1..).map(|number| EventCursor { number, ..self.from });
        self.encoded.iter().zip(behind).filter_map(|(bytes, cursor)| Some((Event::decode(bytes)?, cursor)))
    }
}
