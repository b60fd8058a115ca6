//! The account of one client for one limit: when its periods begin, end and go.
//!
//! It is [stored] in that limit's counter, whose words are those of a [calendar window](calendar_window) for the newest period.
//! So an account takes the place of such a counter, and is one again when its book has ended.

mod credit;
mod editing;
mod grace;
mod keys;
mod leaps;
mod stored;

use std::sync::Arc;

pub(crate) use self::grace::PastTerms;
use self::stored::{Head, StoredAccount};
use super::open_charges::PeriodCharges;
use super::{AccountBook, AccountBooks, AccountClock, Lag, PeriodId, Tally, placing, saturated};
use crate::base::date::Date;
use crate::base::time::ClusterTime;
use crate::log::accounts::AccountPeriod;
use crate::log::command::CounterId;
use crate::log::spending::ClientValues;
use crate::policy::calendar::{Bounds, Calendar};
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords, calendar_window};

#[derive(Clone, Debug)]
pub(crate) struct Account {
    pub id: CounterId,
    stored: StoredAccount,
    /// The counter's first and third word. A `Balance` has the number of its book and 0.
    opened: u64,
    end_word: u64,
    /// Only if [a step back of the date](leaps) has moved the newest period.
    unmoved: Option<Box<leaps::Unmoved>>,
    /// Whether this copy has begun a period after the stored one.
    has_new_period: bool,
}

impl Account {
    /// An account with an unused `Balance`. For a calendar limit, [`Self::begin_first`] must follow.
    pub fn new(
        id: CounterId,
        book: &AccountBook,
        serial: u64,
        client: &ClientValues,
        limit: u64,
        clock: AccountClock<'_>,
    ) -> Self {
        let newest = Tally::first(clock.today.seconds(), limit);
        let head = Head { book: book.number, serial, newest, client_bytes: client.bytes(), ..Head::default() };
        let stored = StoredAccount::new(head, client, clock);
        Self { id, stored, opened: book.number, end_word: 0, unmoved: None, has_new_period: false }
    }

    /// Gives a new account its first period, and the hits of the `counter` that it replaces.
    pub fn begin_first(
        &mut self,
        bounds: Bounds,
        calendar: &Calendar,
        counter: Option<&CounterValue>,
        book: &AccountBook,
        clock: AccountClock<'_>,
    ) {
        let later = placing::reached_after(bounds, calendar, clock.reached());
        self.place(after_closings(later.unwrap_or(bounds), book, clock), later.is_some(), calendar, clock);
        self.leave_room_for_previous(0, book, clock);
        self.opened = clock.now.0;
        if let Some(&CounterValue { words: CounterWords([opened, used, _]), .. }) = counter.filter(|_| later.is_none())
        {
            let head = self.stored.head_mut();
            self.opened = opened;
            head.is_inherited = true;
            head.newest = head.newest.with_inherited(used);
        }
    }

    /// The account in a counter, whatever has become of its book. `None` for any other counter.
    #[inline(always)]
    pub fn decode(id: CounterId, value: &CounterValue) -> Option<Self> {
        let CounterLayout::Account(bytes) = &value.layout else { return None };
        let [opened, total, end_word] = value.words.0;
        Some(Self {
            id,
            stored: StoredAccount::decode(bytes, total)?,
            opened,
            end_word,
            unmoved: None,
            has_new_period: false,
        })
    }

    /// The account in a counter, with its book. `None` also if the book has ended, if the account has been idle for too long, or
    /// if it is an empty balance that was retired long ago.
    pub fn read<'a>(
        id: CounterId,
        value: &CounterValue,
        books: &'a AccountBooks,
        clock: AccountClock<'_>,
    ) -> Option<(Self, &'a AccountBook)> {
        let mut account = Self::decode(id, value)?;
        let book = books.get(account.head().book, clock.now)?;
        if clock.has_terms() {
            account.stored.add_terms();
        }
        if let Some(calendar) = &book.calendar {
            account.follow_date(book, calendar, clock);
        } else if book.has_faded(clock.now) && account.newest().left() == 0 && !account.has_reservations(clock) {
            return None;
        }
        if account.is_idle(book, books, clock) { None } else { Some((account, book)) }
    }

    /// Whether the sweep knows from the words alone that it must keep an account. It visits hundreds with each log entry.
    pub fn surely_stays(
        CounterWords([first, _, end_word]): CounterWords,
        books: &AccountBooks,
        clock: AccountClock<'_>,
    ) -> bool {
        if end_word == 0 {
            return books.get(first, clock.now).is_some_and(|book| !book.has_faded(clock.now));
        }
        clock.today.seconds() < calendar_window::next_end(end_word) && !clock.peaks.has_leaps()
    }

    /// Whether bytes from a snapshot are an account.
    pub fn is_valid(extension: &[u8]) -> bool {
        StoredAccount::is_valid(extension)
    }

    /// Whether a counter is marked as an account, but cannot be decoded. Snapshots are validated, so only a bug leads there. Such a
    /// counter is neither replaced nor swept, because that would lose a bill and lift a limit.
    #[cold]
    pub fn is_corrupt(value: &CounterValue) -> bool {
        matches!(&value.layout, CounterLayout::Account(bytes) if !Self::is_valid(bytes))
    }

    /// Debug builds check its invariants.
    pub fn store(mut self, book: &AccountBook) -> CounterValue {
        if self.unmoved.is_some() {
            self.unmove();
        }
        let words = CounterWords([self.opened, saturated(self.newest().total()), self.end_word]);
        CounterValue { words, layout: CounterLayout::Account(self.stored.encode(book)) }
    }

    fn head(&self) -> &Head {
        self.stored.head()
    }

    pub fn book_number(&self) -> u64 {
        self.head().book
    }

    pub fn is_in(&self, book: &AccountBook) -> bool {
        self.head().book == book.number
    }

    pub fn newest(&self) -> &Tally {
        &self.head().newest
    }

    /// Whether the newest period has taken over what a plain counter was charged at this time. The time alone does not show it,
    /// because all commands of a log entry have the same.
    pub fn has_inherited(&self, charged_at: ClusterTime) -> bool {
        self.head().is_inherited && self.opened <= charged_at.0
    }

    pub fn id_of(&self, tally: &Tally) -> PeriodId {
        PeriodId { account: self.head().serial, number: tally.number() }
    }

    pub fn newest_id(&self) -> PeriodId {
        self.id_of(self.newest())
    }

    /// The stored periods before the newest, even those that it no longer [keeps](Self::ended).
    pub fn older(&self) -> Vec<Tally> {
        self.stored.older()
    }

    /// A copy of a stored period.
    pub fn period(&self, period: PeriodId) -> Option<Tally> {
        if period == self.newest_id() {
            return Some(self.newest().clone());
        }
        self.stored.older().into_iter().find(|tally| self.id_of(tally) == period)
    }

    /// The counter of its latest adjustment, and how many it has had.
    pub fn adjustments(&self) -> Option<(CounterId, u64)> {
        self.head().adjustments
    }

    pub fn add_adjustment(&mut self, entry: CounterId) {
        let count = self.adjustments().map_or(1, |(_, count)| count + 1);
        self.stored.head_mut().adjustments = Some((entry, count));
    }

    /// What reservations have of one of its periods.
    pub fn open_charges<'a>(&self, tally: &Tally, clock: AccountClock<'a>) -> PeriodCharges<'a> {
        clock.open.in_period(self.id, self.id_of(tally))
    }

    fn can_be_settled(&self, tally: &Tally, clock: AccountClock<'_>) -> bool {
        clock.open.of(self.id, self.id_of(tally)).is_some()
    }

    /// Whether an ended period is not final yet.
    pub fn can_change(&self, tally: &Tally, book: &AccountBook, clock: AccountClock<'_>) -> bool {
        self.can_be_settled(tally, clock) || self.is_in_grace(tally, book, clock)
    }

    fn is_final(&self, tally: &Tally, book: &AccountBook, clock: AccountClock<'_>) -> bool {
        let has_ended = tally.number() != self.newest().number() || self.has_ended(clock);
        has_ended && !self.can_change(tally, book, clock)
    }

    /// Copies, the oldest first.
    pub fn stored_periods(&self) -> impl Iterator<Item = Tally> + use<> {
        self.stored.older().into_iter().chain([self.newest().clone()])
    }

    /// Whether it can be removed without a trace: it has no use, reservation or adjustment, and nobody has seen a final period of it.
    /// `was_reserved` says whether a period has had a reservation until this moment.
    pub fn is_unused(
        &self,
        book: &AccountBook,
        clock: AccountClock<'_>,
        was_reserved: impl Fn(PeriodId) -> bool,
    ) -> bool {
        let is_empty = |tally: &Tally| tally.total() == 0 && tally.drawn() == 0;
        let was_final = |tally: &Tally| self.is_final(tally, book, clock) && !was_reserved(self.id_of(tally));
        self.stored.is_provisional()
            && is_empty(self.newest())
            && self.adjustments().is_none()
            && !self.has_reservations(clock)
            && self.stored.has_valid_history()
            && self.stored_periods().all(|tally| is_empty(&tally) && !was_final(&tally))
    }

    fn has_reservations(&self, clock: AccountClock<'_>) -> bool {
        clock.open.has_any(self.id, self.head().serial)
    }

    /// Whether the newest period has ended.
    pub fn has_ended(&self, clock: AccountClock<'_>) -> bool {
        (1..=clock.latest_since(self.head().set_backs)).contains(&self.newest().end())
    }

    /// Whether the newest period had ended before a lag began.
    pub fn has_ended_before(&self, lag: &Lag) -> bool {
        lag.ended.includes(self.newest().end(), self.head().set_backs)
    }

    /// Whether its newest period has been over for `keepPeriods` of the policy's longest periods, by date and by cluster time.
    fn is_idle(&self, book: &AccountBook, books: &AccountBooks, clock: AccountClock<'_>) -> bool {
        let is_over = |seconds: u64| {
            clock.latest_since(self.head().set_backs) >= self.newest().end() + seconds
                && clock.now >= self.head().ends_at.after(Date::from_seconds(seconds).0)
        };
        self.has_ended(clock)
            && books.longest_period(clock.now).is_some_and(|longest| is_over(longest * u64::from(book.keep_periods)))
            && !self.has_reservations(clock)
            && !self.is_in_grace(self.newest(), book, clock)
    }

    /// The present period if the client's calendar and its offset from UTC have not changed, for callers without a request.
    pub fn estimate_period(&self, calendar: &Calendar, clock: AccountClock<'_>) -> Bounds {
        calendar_window::period_like(self.end_word, calendar, clock.today)
    }

    /// Whether the newest period got its end from this calendar.
    pub fn is_by(&self, calendar: &Calendar) -> bool {
        self.end_word == calendar_window::end_word(calendar_window::end_seconds(self.end_word), calendar)
    }

    /// The [first day](Calendar::starts_on) of the calendar that gave the newest period its end.
    pub fn starts_on(&self) -> u8 {
        calendar_window::starts_on(self.end_word)
    }

    /// Makes the newest period the one that is charged now. The client's calendar has the `present` bounds, exactly or
    /// [estimated](Self::estimate_period).
    pub fn enter(
        &mut self,
        present: Bounds,
        is_exact: bool,
        calendar: &Calendar,
        book: &AccountBook,
        clock: AccountClock<'_>,
    ) {
        let Bounds { start, end } = self.newest().bounds();
        if self.has_ended(clock) {
            self.begin_next(present, is_exact, calendar, book, clock);
        } else if self.head().is_end_estimated
            && is_exact
            && calendar.period.ends_alike(end, present.end)
            && present.end > clock.reached()
        {
            self.place(Bounds { start, end: present.end }, false, calendar, clock);
        }
    }

    fn begin_next(
        &mut self,
        present: Bounds,
        is_exact: bool,
        calendar: &Calendar,
        book: &AccountBook,
        clock: AccountClock<'_>,
    ) {
        if self.stored.is_provisional() && self.stored_periods().any(|tally| self.is_final(&tally, book, clock)) {
            self.stored.make_permanent();
        }
        self.has_new_period = true;
        let mut older = self.ended(book, clock);
        for tally in &mut older {
            let grace_set_backs = self.is_in_grace(tally, book, clock).then_some(self.head().set_backs);
            tally.age(grace_set_backs, self.can_be_settled(tally, clock));
        }
        self.stored.change_history(|history| history.older = older);
        let end = self.newest().end();
        let head = self.stored.head_mut();
        head.newest = head.newest.next();
        self.opened = clock.now.0;
        head.is_inherited = false;
        self.unmoved = None;
        let later = placing::reached_after(present, calendar, clock.reached());
        let (bounds, is_estimated) =
            placing::following(Some(end), later.unwrap_or(present), calendar.period, calendar.starts_on);
        let is_estimated = is_estimated || !is_exact || later.is_some();
        self.place(after_closings(bounds, book, clock), is_estimated, calendar, clock);
        self.leave_room_for_previous(end, book, clock);
    }

    fn place(&mut self, bounds: Bounds, is_estimated: bool, calendar: &Calendar, clock: AccountClock<'_>) {
        let head = self.stored.head_mut();
        head.newest.set_bounds(bounds);
        head.is_end_estimated = is_estimated;
        head.set_backs = clock.peaks.count;
        head.ends_at = clock.time_of(bounds.end);
        self.end_word = calendar_window::end_word(bounds.end, calendar);
    }

    /// The ended periods that it keeps, the oldest first.
    pub fn ended(&self, book: &AccountBook, clock: AccountClock<'_>) -> Vec<Tally> {
        let mut ended = self.stored.older();
        if self.has_ended(clock) {
            ended.push(self.newest().clone());
            ended.retain(|it| {
                it.is_kept_longer() || !self.is_too_old(it, book, clock) || self.can_change(it, book, clock)
            });
        }
        ended
    }

    /// Whether `keepPeriods` later periods have ended.
    pub fn is_too_old(&self, tally: &Tally, book: &AccountBook, clock: AccountClock<'_>) -> bool {
        let later = self.newest().number().wrapping_sub(tally.number());
        later.saturating_sub((!self.has_ended(clock)).into()) >= book.keep_periods.into()
    }

    /// The period that ends at this [minute](crate::LimitState::end_minute), unless it is final.
    pub fn changeable_period(&self, end_minute: u32, book: &AccountBook, clock: AccountClock<'_>) -> Option<PeriodId> {
        let is_it = |tally: &Tally| tally.end().div_ceil(60) == u64::from(end_minute);
        if is_it(self.newest()) && !self.has_ended(clock) {
            return Some(self.id_of(self.newest()));
        }
        let older = self.stored.older();
        let found =
            older.iter().chain([self.newest()]).find(|tally| is_it(tally) && self.can_change(tally, book, clock));
        found.map(|tally| self.id_of(tally))
    }

    /// The values of its client's keys.
    pub fn client_values(&self) -> ClientValues {
        self.stored.client()
    }

    /// Its client's keys and values.
    pub fn client(&self, book: &AccountBook) -> Arc<[(String, String)]> {
        book.keys.iter().cloned().zip(self.client_values().iter().map(ToOwned::to_owned)).collect()
    }

    /// One of its periods, for people. A balance lacks the [credit that is reserved](Self::reserved_credit) of it.
    pub fn show(
        &self,
        tally: &Tally,
        client: Arc<[(String, String)]>,
        book: &AccountBook,
        clock: AccountClock<'_>,
    ) -> AccountPeriod {
        let open = self.open_charges(tally, clock);
        let has_ended = tally.number() != self.newest().number() || self.has_ended(clock);
        let is_legacy =
            !clock.has_terms() || (has_ended && tally.soft().is_none() && clock.ended_at_level_4(tally.end()));
        let payer = book.reserves_in(clock.level).filter(|_| book.overflow_removed_by().is_none());
        let terms = (!is_legacy).then(|| tally.terms(self.keys(), has_ended, payer.is_some(), open));
        let reserved = tally.reserved(open);
        AccountPeriod {
            client,
            name: Arc::clone(&book.name),
            unit: book.unit.clone(),
            start: Date::from_seconds(tally.start()),
            end: (!tally.is_balance()).then(|| Date::from_seconds(tally.end())),
            limit: tally.covering_limit(),
            granted: tally.granted(),
            used: tally.used(open),
            reserved: reserved - payer.map_or(0, |_| tally.reserved_credit(reserved)),
            is_final: self.is_final(tally, book, clock),
            terms,
            is_retired: book.is_retired(),
            overridden: None,
        }
    }
}

/// The bounds of a new period in a book that was retired and has returned. Its closing would end the period at once.
fn after_closings(mut bounds: Bounds, book: &AccountBook, clock: AccountClock<'_>) -> Bounds {
    while let Some(closing) = book.closing(bounds.start, bounds.end, clock.today.seconds().max(clock.reached())) {
        bounds.start = closing;
    }
    bounds
}
