//! Reads accounts and events in two steps. The first copies a bounded number of references while the state is locked. The
//! second decodes them, and needs no lock.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::load;
use super::lookup::ids_of;
use crate::base::codec;
use crate::base::date::Date;
use crate::base::time::ClusterTime;
use crate::log::accounts::{AccountPeriod, Adjustment, Event, EventCursor};
use crate::log::command::CounterId;
use crate::policy::conditions::value_of;
use crate::policy::{Policy, PolicyId, PolicyName};
use crate::state::ReplicatedState;
use crate::tables::accounts::{Account, AccountClock, Book, DatePeaks, OpenCharges, StoredAdjustment, Tally};
use crate::tables::algorithm::CounterValue;
use crate::tables::counters::CounterKind;
use crate::tables::policy_table::{PolicyRow, PolicyTable};

/// How many counters one page visits, and how many accounts it takes.
const VISITED_MAX: usize = 8192;
const ACCOUNTS_MAX: usize = 256;
/// How many of its latest adjustments a client's page has.
const ADJUSTMENTS_MAX: usize = 100;
/// How many encoded bytes a page of events has, besides its last one.
const EVENTS_BYTES_MAX: usize = 256 << 10;

/// The order of all periods of a policy. It has no meaning, but never changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccountPosition {
    pub account: [u8; 16],
    pub period: u32,
}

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
    table: Arc<PolicyTable>,
    times: (ClusterTime, Date),
    peaks: DatePeaks,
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
            table: Arc::clone(&state.table),
            times: (clock.now, clock.today),
            peaks: clock.peaks.clone(),
            open: clock.open.clone(),
        }
    }

    pub(crate) fn starting_at(state: &ReplicatedState, name: &PolicyName, from: AccountPosition) -> Option<Self> {
        let found @ (policy, _) = state.table.find_accounts(name, state.now)?;
        let (mut page, mut listed) = (Self::empty(state, found), Vec::new());
        for (visited, (shard, counter)) in state.counters.from(CounterId(from.account)).enumerate() {
            if visited == VISITED_MAX || listed.len() == ACCOUNTS_MAX {
                page.next = Some(AccountPosition { account: counter.id.0, period: 0 });
                break;
            }
            if counter.policy() == policy && counter.kind() == CounterKind::Account {
                listed.push((shard, counter));
            }
        }
        state.counters.warm_extensions(listed.iter().map(|(_, counter)| counter.id));
        page.accounts = listed.into_iter().map(|(shard, counter)| (counter.id, shard.value(counter))).collect();
        Some(page)
    }

    pub(crate) fn of_client(state: &ReplicatedState, name: &PolicyName, client: &[(String, String)]) -> Option<Self> {
        let found @ (policy, row) = state.table.find_accounts(name, state.now)?;
        let mut page = Self::empty(state, found);
        for ids in ids_of(state, row, client) {
            let Some((account, _)) = ids.into_iter().find_map(|id| load(state, policy, id)) else { continue };
            let id = account.id;
            page.accounts.extend(state.counters.get(id, policy).map(|value| (id, value)));
            page.adjustments.extend(adjustments_of(state, policy, &account).take(ADJUSTMENTS_MAX));
        }
        page.adjustments.sort_by_key(|adjustment| std::cmp::Reverse(adjustment.at));
        page.adjustments.truncate(ADJUSTMENTS_MAX);
        Some(page)
    }

    /// It may have been deleted.
    pub fn policy(&self) -> &Arc<Policy> {
        &self.policy.1
    }

    fn books(&self) -> impl Iterator<Item = &Book> {
        self.table.row(self.policy.0).into_iter().flat_map(|row| row.books.kept(self.times.0))
    }

    /// The `countBy` keys of the policy, and then those that only its earlier accounts have.
    pub fn keys(&self) -> Vec<String> {
        distinct(self.books().flat_map(|book| &book.keys).map(String::as_str))
    }

    /// The names of the limits that have accounts: first the policy's present ones, in their order.
    pub fn names(&self) -> Vec<String> {
        distinct(self.books().map(|book| &*book.name))
    }

    /// Whether these keys name one client, of the policy as it is or as it was.
    pub fn identifies(&self, client: &[(String, String)]) -> bool {
        self.books().any(|book| book.keys.iter().all(|key| value_of(client, key).is_some()))
    }

    /// The periods of its accounts, those of each in the order of time. Only a page that is not one client's is in the order
    /// of the positions.
    pub fn periods(&self, span: PeriodSpan) -> impl Iterator<Item = (AccountPosition, AccountPeriod)> {
        let ((now, today), row) = (self.times, self.table.row(self.policy.0));
        let clock = AccountClock { now, today, peaks: &self.peaks, open: &self.open };
        let accounts =
            self.accounts.iter().filter_map(move |(id, value)| Account::read(*id, value, &row?.books, clock));
        accounts.flat_map(move |(mut account, book)| {
            let tallies = match span {
                PeriodSpan::Open => self.open_period(&mut account, book, clock).into_iter().collect(),
                PeriodSpan::Ended { after, by } => {
                    let mut ended = account.ended(book, clock);
                    ended.retain(|tally| after.seconds() < tally.end && tally.end <= by.seconds());
                    ended
                }
            };
            let client = if tallies.is_empty() { Arc::default() } else { account.client(book) };
            tallies.into_iter().map(move |tally| {
                // An account has one open period, which must not be listed again if the next one begins between two pages.
                let period = if span == PeriodSpan::Open { 0 } else { tally.number };
                (
                    AccountPosition { account: account.id.0, period },
                    account.show(&tally, Arc::clone(&client), book, clock),
                )
            })
        })
    }

    /// A client that has used nothing in the present period has an empty one, unless its limit is gone.
    fn open_period(&self, account: &mut Account, book: &Book, clock: AccountClock<'_>) -> Option<Tally> {
        if let Some(calendar) = book.calendar.as_ref().filter(|_| account.has_ended(clock)) {
            if book.until.is_some() || self.table.is_kept(self.policy.0) {
                return None;
            }
            let is_exact = account.is_by(calendar);
            let present =
                if is_exact { calendar.bounds(clock.today) } else { account.estimate_period(calendar, clock) };
            account.enter((present, is_exact), calendar, book, clock);
        }
        Some(*account.newest())
    }
}

/// In the order of their first occurrence.
fn distinct<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    texts.filter(|text| seen.insert(*text)).map(ToOwned::to_owned).collect()
}

/// The newest first. An entry that has expired ends the list, also if a later adjustment has taken its id.
fn adjustments_of<'a>(
    state: &'a ReplicatedState,
    policy: PolicyId,
    account: &Account,
) -> impl Iterator<Item = Adjustment> + use<'a> {
    let (id, mut next) = (account.id, account.adjustments());
    std::iter::from_fn(move || {
        let (entry, count) = next?;
        let stored = StoredAdjustment::read(&state.counters.get(entry, policy)?, state.now)?;
        next = stored.previous;
        (stored.account == id && next.map_or(0, |(_, before)| before) + 1 == count).then_some(stored.shown)
    })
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
        self.encoded
            .iter()
            .zip(behind)
            .filter_map(|(bytes, cursor)| Some((codec::decode(bytes, "event").ok()?, cursor)))
    }
}
