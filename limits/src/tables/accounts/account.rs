//! The account of one client for one limit, as it is stored in that limit's counter.
//!
//! The counter's words are those of a [calendar window](calendar_window) for the newest period. So an account takes the place of
//! such a counter, and is one again when its book has ended. The extension has the [`Head`], and then the [`History`].
//! Most charges change only the second word, which has the newest period's total, and so encode and allocate nothing.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::closing::Return;
use super::{AccountClock, Book, Books, PeriodId, Tally, placing, saturated};
use crate::base::codec;
use crate::base::date::Date;
use crate::base::time::ClusterTime;
use crate::log::accounts::AccountPeriod;
use crate::log::command::CounterId;
use crate::log::spending::ClientValues;
use crate::policy::calendar::{Bounds, Calendar};
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords, calendar_window, extension_weight};

/// The encoded size that an account pays for in advance: that of its head, and of each ended period.
const HEAD_BYTES: usize = 80;
const PERIOD_BYTES: usize = 40;

/// What every decision reads.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Head {
    /// The first field, where [`CounterValue::weight`] reads it.
    weight: u64,
    book: u64,
    serial: u64,
    /// It is stored with only that part of its total that the counter's second word cannot hold.
    newest: Tally,
    /// [`DatePeaks::count`](super::DatePeaks::count) when the newest period got its end.
    set_backs: u32,
    /// The cluster time that this end had then. A date that is wrong for a while cannot move it.
    ends_at: ClusterTime,
    is_end_estimated: bool,
    /// Whether the newest period has taken over the hits of a plain counter.
    is_inherited: bool,
    client_bytes: usize,
    /// The latest adjustment, and how many there have been.
    adjustments: Option<(CounterId, u64)>,
}

/// What a decision only copies, unless it begins a period.
#[derive(Default, Serialize, Deserialize)]
struct History {
    client: ClientValues,
    /// The periods before the newest, the oldest first.
    older: Vec<Tally>,
}

#[derive(Clone, Debug)]
pub(crate) struct Account {
    pub id: CounterId,
    head: Head,
    /// The counter's first and third word. A `Balance` has the number of its book and 0.
    opened: u64,
    end_word: u64,
    /// The encoded [`History`] begins at this offset.
    history: (Arc<[u8]>, usize),
    /// Whether the bytes of `history` are still the whole extension.
    is_encoded: bool,
    /// The stored head and third word, if [a step back of the date](Self::follow_leaps) has moved the newest period.
    unmoved: Option<Box<(Head, u64)>>,
}

/// A step back of the date that has moved the newest period.
struct Move {
    undone: Option<Return>,
    /// The head and the third word.
    before: (Head, u64),
}

/// A period with only that part of its total that a counter's word cannot hold.
fn beyond_word(tally: Tally) -> Tally {
    Tally { total: tally.total - u128::from(saturated(tally.total)), ..tally }
}

impl Account {
    /// An account with an unused `Balance`. For a calendar limit, [`Self::begin_first`] must follow.
    pub fn new(
        id: CounterId,
        (book, serial): (&Book, u64),
        client: &ClientValues,
        limit: u64,
        clock: AccountClock<'_>,
    ) -> Self {
        let head = Head {
            weight: 0,
            book: book.number,
            serial,
            newest: Tally { start: clock.today.seconds(), limit, ..Tally::default() },
            set_backs: 0,
            ends_at: ClusterTime(0),
            is_end_estimated: false,
            is_inherited: false,
            client_bytes: client.bytes(),
            adjustments: None,
        };
        let history = codec::encode(&History { client: client.clone(), older: Vec::new() });
        let history = (history.into(), 0);
        Self { id, head, opened: book.number, end_word: 0, history, is_encoded: false, unmoved: None }
    }

    /// Gives a new account its first period, and the hits of the `counter` that it replaces.
    pub fn begin_first(
        &mut self,
        (bounds, calendar): (Bounds, &Calendar),
        counter: Option<&CounterValue>,
        clock: AccountClock<'_>,
    ) {
        self.place((bounds, false), calendar, clock);
        self.opened = clock.now.0;
        if let Some(&CounterValue { words: CounterWords([opened, used, _]), .. }) = counter {
            (self.opened, self.head.is_inherited) = (opened, true);
            self.newest_mut().charge(used);
        }
    }

    /// The account in a counter, whatever has become of its book. `None` for any other counter.
    #[inline]
    pub fn decode(id: CounterId, value: &CounterValue) -> Option<Self> {
        let CounterLayout::Account(bytes) = &value.layout else { return None };
        let ((mut head, history), [opened, total, end_word]) =
            (postcard::take_from_bytes::<Head>(bytes).ok()?, value.words.0);
        head.newest.charge(total);
        Some(Self {
            id,
            head,
            opened,
            end_word,
            history: (Arc::clone(bytes), bytes.len() - history.len()),
            is_encoded: true,
            unmoved: None,
        })
    }

    /// The account in a counter, with its book. `None` also if the book has ended, or the account has been idle for too long.
    #[inline]
    pub fn read<'a>(
        id: CounterId,
        value: &CounterValue,
        books: &'a Books,
        clock: AccountClock<'_>,
    ) -> Option<(Self, &'a Book)> {
        let mut account = Self::decode(id, value)?;
        let book = books.get(account.head.book, clock.now)?;
        if let Some(calendar) = book.calendar.as_ref().filter(|_| clock.peaks.has_leaps()) {
            account.follow_leaps(calendar, clock);
        }
        (!account.is_idle(book, books, clock)).then_some((account, book))
    }

    /// Moves an open period back that a wrong date has put more than two periods ahead, because it would last until the date is
    /// there again. This happens at each read, because a client that is denied writes nothing. It is stored only with
    /// the next period, because the date may return before.
    fn follow_leaps(&mut self, calendar: &Calendar, clock: AccountClock<'_>) {
        let (first, mut moves) = (self.head.set_backs, Vec::new());
        for leap in clock.peaks.leaps.iter().filter(|leap| leap.count >= first) {
            self.undo_moves(&mut moves, leap.count);
            let newest = self.head.newest;
            if leap.latest_since(self.head.set_backs) >= newest.end {
                break;
            }
            let is_ahead = newest.start > leap.to + 2 * calendar.period.longest_seconds();
            let previous_end = || self.history().older.last().map(|tally| tally.end);
            if !is_ahead || previous_end() == Some(newest.start) {
                continue;
            }
            let then = calendar_window::period_like(self.end_word, calendar, Date::from_seconds(leap.to));
            let starts_on = calendar_window::starts_on(self.end_word);
            let (Bounds { start, end }, _) = placing::following(previous_end(), then, (calendar.period, starts_on));
            moves.push(Move { undone: leap.undone, before: (self.head.clone(), self.end_word) });
            let head = self.head_mut();
            (head.newest, head.is_end_estimated) = (Tally { start, end, ..newest }, false);
            (head.set_backs, head.ends_at) =
                (leap.count + 1, leap.at.after(Date::from_seconds(end.saturating_sub(leap.to)).0));
            self.end_word = calendar_window::with_end(self.end_word, end);
        }
        self.undo_moves(&mut moves, u32::MAX);
        self.unmoved = moves.into_iter().next().map(|first| Box::new(first.before));
    }

    /// Undoes the moves from which the date had returned before the step back with this `count`, the latest first. A period
    /// that had ended by then stays where it is.
    fn undo_moves(&mut self, moves: &mut Vec<Move>, count: u32) {
        while let Some(Move { before, .. }) =
            moves.pop_if(|last| last.undone.is_some_and(|it| it.count <= count && it.latest < self.head.newest.end))
        {
            (self.head, self.end_word) = before;
        }
    }

    /// Whether the sweep can tell from the words alone that it must keep an account. It visits hundreds with each log entry.
    pub fn surely_stays(
        CounterWords([first, _, end_word]): CounterWords,
        books: &Books,
        clock: AccountClock<'_>,
    ) -> bool {
        if end_word == 0 {
            return books.get(first, clock.now).is_some();
        }
        clock.today.seconds() < calendar_window::next_end(end_word) && !clock.peaks.has_leaps()
    }

    /// Whether bytes from a snapshot are an account.
    pub fn is_valid(extension: &[u8]) -> bool {
        codec::decode::<(Head, History)>(extension, "account").is_ok()
    }

    #[inline]
    pub fn store(mut self, book: &Book) -> CounterValue {
        if let Some((stored, end_word)) = self.unmoved.take().map(|it| *it) {
            let newest = Tally { start: stored.newest.start, end: stored.newest.end, ..self.head.newest };
            (self.head, self.end_word) = (Head { newest, adjustments: self.head.adjustments, ..stored }, end_word);
        }
        let periods = if book.calendar.is_some() { usize::from(book.keep_periods) } else { 0 };
        let bytes = HEAD_BYTES + self.history_bytes().len().max(self.head.client_bytes + periods * PERIOD_BYTES);
        let weight = extension_weight(bytes) + book.other_counters;
        let words = CounterWords([self.opened, saturated(self.head.newest.total), self.end_word]);
        let extension = if self.is_encoded && weight == self.head.weight {
            debug_assert_eq!(self.history.0, self.encode(weight), "a change of an account would be lost");
            self.history.0
        } else {
            self.encode(weight)
        };
        CounterValue { words, layout: CounterLayout::Account(extension) }
    }

    fn encode(&self, weight: u64) -> Arc<[u8]> {
        let (head, history) =
            (Head { weight, newest: beyond_word(self.head.newest), ..self.head }, self.history_bytes());
        let mut bytes = codec::append(Vec::with_capacity(HEAD_BYTES + history.len()), &head);
        bytes.extend_from_slice(history);
        bytes.into()
    }

    fn head_mut(&mut self) -> &mut Head {
        self.is_encoded = false;
        &mut self.head
    }

    fn history_bytes(&self) -> &[u8] {
        &self.history.0[self.history.1..]
    }

    fn history(&self) -> History {
        postcard::from_bytes(self.history_bytes()).unwrap_or_default()
    }

    fn set_history(&mut self, history: &History) {
        (self.history, self.is_encoded) = ((codec::encode(history).into(), 0), false);
    }

    pub fn is_in(&self, book: &Book) -> bool {
        self.head.book == book.number
    }

    pub fn has_name(&self) -> bool {
        self.head.client_bytes > 0
    }

    /// Gives a new account the name of another new one.
    pub fn name_like(&mut self, other: &Self) {
        self.head_mut().client_bytes = other.head.client_bytes;
        self.history = other.history.clone();
    }

    pub fn newest(&self) -> &Tally {
        &self.head.newest
    }

    pub fn newest_mut(&mut self) -> &mut Tally {
        &mut self.head_mut().newest
    }

    /// Unlike [`Self::newest_mut`], it keeps the extension if only the total changes.
    #[inline]
    pub fn set_newest(&mut self, tally: Tally) {
        self.is_encoded &= beyond_word(tally) == beyond_word(self.head.newest);
        self.head.newest = tally;
    }

    /// Whether the newest period has taken over what a plain counter was charged at this time. The time alone cannot tell,
    /// because all commands of a log entry have the same.
    pub fn has_inherited(&self, charged_at: ClusterTime) -> bool {
        self.head.is_inherited && self.opened <= charged_at.0
    }

    pub fn id_of(&self, tally: &Tally) -> PeriodId {
        PeriodId { account: self.head.serial, number: tally.number }
    }

    pub fn adjustments(&self) -> Option<(CounterId, u64)> {
        self.head.adjustments
    }

    pub fn add_adjustment(&mut self, entry: CounterId) {
        self.head_mut().adjustments = Some((entry, self.head.adjustments.map_or(1, |(_, count)| count + 1)));
    }

    pub fn reserved(&self, tally: &Tally, clock: AccountClock<'_>) -> u128 {
        clock.open.of(self.id, self.id_of(tally)).unwrap_or(0).min(tally.total)
    }

    pub fn used(&self, tally: &Tally, clock: AccountClock<'_>) -> u64 {
        saturated(tally.total - self.reserved(tally, clock))
    }

    fn can_be_settled(&self, tally: &Tally, clock: AccountClock<'_>) -> bool {
        clock.open.of(self.id, self.id_of(tally)).is_some()
    }

    /// Whether the newest period has ended.
    pub fn has_ended(&self, clock: AccountClock<'_>) -> bool {
        (1..=clock.latest_since(self.head.set_backs)).contains(&self.head.newest.end)
    }

    /// Whether its newest period has been over for `keepPeriods` of the policy's longest periods, by date and by cluster time.
    fn is_idle(&self, book: &Book, books: &Books, clock: AccountClock<'_>) -> bool {
        let is_over = |seconds: u64| {
            clock.latest_since(self.head.set_backs) >= self.head.newest.end + seconds
                && clock.now >= self.head.ends_at.after(Date::from_seconds(seconds).0)
        };
        self.has_ended(clock)
            && books.longest_period(clock.now).is_some_and(|longest| is_over(longest * u64::from(book.keep_periods)))
            && !clock.open.has_any(self.id, self.head.serial)
    }

    /// The present period if the client's calendar and its offset from UTC have not changed, for callers without a request.
    pub fn estimate_period(&self, calendar: &Calendar, clock: AccountClock<'_>) -> Bounds {
        calendar_window::period_like(self.end_word, calendar, clock.today)
    }

    /// Whether the newest period got its end from this calendar.
    pub fn is_by(&self, calendar: &Calendar) -> bool {
        self.end_word == calendar_window::end_word(self.head.newest.end, calendar)
    }

    /// Makes the newest period the one that is charged now. The client's calendar has the `present` bounds, exactly or
    /// [estimated](Self::estimate_period).
    pub fn enter(
        &mut self,
        (present, is_exact): (Bounds, bool),
        calendar: &Calendar,
        book: &Book,
        clock: AccountClock<'_>,
    ) {
        let (newest, period) = (self.head.newest, calendar.period);
        let following = |previous_end| {
            let (bounds, is_estimated) = placing::following(previous_end, present, (period, calendar.starts_on));
            (bounds, is_estimated || !is_exact)
        };
        if self.has_ended(clock) {
            let older = self.ended(book, clock).into_iter().map(|tally| Tally { is_late: false, ..tally }).collect();
            self.set_history(&History { older, ..self.history() });
            self.head.newest = Tally { number: newest.number.wrapping_add(1), limit: newest.limit, ..Tally::default() };
            (self.opened, self.head.is_inherited, self.unmoved) = (clock.now.0, false, None);
            self.place(following(Some(newest.end)), calendar, clock);
        } else if self.head.is_end_estimated && is_exact && period.ends_alike(newest.end, present.end) {
            self.place((Bounds { start: newest.start, end: present.end }, false), calendar, clock);
        }
    }

    fn place(&mut self, (bounds, is_estimated): (Bounds, bool), calendar: &Calendar, clock: AccountClock<'_>) {
        let head = self.head_mut();
        (head.newest.start, head.newest.end, head.is_end_estimated) = (bounds.start, bounds.end, is_estimated);
        (head.set_backs, head.ends_at) = (clock.peaks.count, clock.time_of(bounds.end));
        self.end_word = calendar_window::end_word(bounds.end, calendar);
    }

    /// The ended periods that it keeps, the oldest first.
    pub fn ended(&self, book: &Book, clock: AccountClock<'_>) -> Vec<Tally> {
        let mut ended = self.history().older;
        if self.has_ended(clock) {
            ended.push(self.head.newest);
            ended.retain(|it| it.is_late || !self.is_too_old(it, book, clock) || self.can_be_settled(it, clock));
        }
        ended
    }

    /// Whether `keepPeriods` later periods have ended.
    pub fn is_too_old(&self, tally: &Tally, book: &Book, clock: AccountClock<'_>) -> bool {
        let later = self.head.newest.number.wrapping_sub(tally.number);
        later.saturating_sub((!self.has_ended(clock)).into()) >= book.keep_periods.into()
    }

    /// Changes a period, and returns it as it is afterwards. `None` if the account has no such period.
    pub fn change(&mut self, period: PeriodId, change: impl FnOnce(&Self, &mut Tally)) -> Option<Tally> {
        let changed = |mut tally: Tally| {
            change(self, &mut tally);
            tally
        };
        if period == self.id_of(&self.head.newest) {
            self.set_newest(changed(self.head.newest));
            return Some(self.head.newest);
        }
        let mut history = self.history();
        let stored = history.older.iter_mut().find(|tally| self.id_of(tally) == period)?;
        let tally = changed(*stored);
        *stored = tally;
        self.set_history(&history);
        Some(tally)
    }

    /// Its client's keys and values.
    pub fn client(&self, book: &Book) -> Arc<[(String, String)]> {
        book.keys.iter().cloned().zip(self.history().client.iter().map(ToOwned::to_owned)).collect()
    }

    /// One of its periods, for people.
    pub fn show(
        &self,
        tally: &Tally,
        client: Arc<[(String, String)]>,
        book: &Book,
        clock: AccountClock<'_>,
    ) -> AccountPeriod {
        let has_ended = tally.number != self.head.newest.number || self.has_ended(clock);
        AccountPeriod {
            client,
            name: Arc::clone(&book.name),
            unit: book.unit.clone(),
            start: Date::from_seconds(tally.start),
            end: (tally.end > 0).then(|| Date::from_seconds(tally.end)),
            limit: tally.limit,
            granted: tally.granted,
            used: self.used(tally, clock),
            reserved: saturated(self.reserved(tally, clock)),
            is_final: has_ended && !self.can_be_settled(tally, clock),
        }
    }
}
