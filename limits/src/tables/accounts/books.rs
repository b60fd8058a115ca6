//! The limits of a policy whose counters are accounts, or were until a while ago. An account stores only the number of its book.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::closing::{EndedPeriods, Rewind};
use super::graces::GraceHistory;
use super::{AccountClock, EndRange};
use crate::base::date::Date;
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::policy::calendar::{Bounds, Calendar};
use crate::policy::{Algorithm, Limit, Policy};

/// How many books a policy keeps of limits that it no longer has. Those with the shortest life give way, because
/// slips are short.
const RETIRED_MAX: usize = 64;
/// A book that has come back after this many closings gets no further one. Forgetting one would change final periods.
const CLOSINGS_MAX: usize = 64;
const MINUTE_SECONDS: u64 = 60;
/// How many books one revision of a policy can open.
const NUMBERS_PER_REVISION: u64 = 256;

/// When a policy is written or deleted.
pub(crate) struct EditTime {
    pub now: ClusterTime,
    pub level: Level,
    today: Date,
    /// [`AccountClock::peak`]. `None` below [`INVOICES`](crate::base::level::INVOICES), where a retired book just ends.
    peak: Option<u64>,
    ended: EndedPeriods,
    /// How often the date was set back.
    set_backs: u32,
}

impl EditTime {
    pub fn of(clock: AccountClock<'_>) -> Self {
        let peak = clock.has_terms().then(|| clock.peak());
        Self {
            now: clock.now,
            level: clock.level,
            today: clock.today,
            peak,
            ended: EndedPeriods::at(clock),
            set_backs: clock.peaks.count,
        }
    }

    /// The first full minute at or after a time, in seconds. No account has seen it, so it shortens no period that has ended.
    fn closing_date(&self, time: ClusterTime) -> u64 {
        let date = Date(self.today.0.saturating_add(time.0.saturating_sub(self.now.0)));
        let seconds = date.seconds() + u64::from(Date::from_seconds(date.seconds()) < date);
        seconds.max(self.peak.unwrap_or(0) + 1).next_multiple_of(MINUTE_SECONDS)
    }

    /// When the date reaches this second.
    fn time_of(&self, seconds: u64) -> ClusterTime {
        self.now.after(Date::from_seconds(seconds).0.saturating_sub(self.today.0))
    }
}

/// The end of all periods that a retired calendar limit still has open.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Closing {
    /// In seconds.
    pub date: u64,
    /// The reservations in these periods were made before this revision of the policies.
    pub revision: u64,
    /// It ends no period that was placed after more steps back of the date. Those have begun since the limit came back, and
    /// contain its date only because of a leap.
    set_backs_max: u32,
}

/// What a book has from [`INVOICES`](crate::base::level::INVOICES) on.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct BookAdditions(Retirements, GraceHistory, Option<Payer>);

/// The balance that pays for what exceeds the periods of a book, or did so last.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Payer {
    book: u64,
    /// The revision of the policies that has removed the overflow.
    removed_by: Option<u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Retirements {
    /// While it is retired: when `keepUseFor` is over.
    use_ends: Option<ClusterTime>,
    /// While a calendar limit is retired.
    closing: Option<Closing>,
    /// Those that had passed when the limit came back, the oldest first.
    earlier: Vec<Closing>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct AccountBook {
    /// Never reused.
    pub number: u64,
    pub name: Arc<str>,
    pub unit: Option<Arc<str>>,
    /// `None` for a `Balance`.
    pub calendar: Option<Calendar>,
    pub keys: Vec<String>,
    /// With grace it is one more than its policy has, or a period could be dropped at the moment when it becomes final.
    pub keep_periods: u8,
    /// How many counters of the policy's other limits each of its accounts pays for.
    pub other_counters: u64,
    /// Whether the policy still has its limit, with the same keys.
    pub is_current: bool,
    pub since: ClusterTime,
    /// When its accounts go, because the policy no longer has the limit or the field `accounts`. From
    /// [`INVOICES`](crate::base::level::INVOICES) on it is [`ClusterTime::NEVER`] for a `Balance`.
    pub until: Option<ClusterTime>,
    /// Snapshots store it separately, like the next two.
    #[serde(skip)]
    retirements: Retirements,
    #[serde(skip)]
    graces: GraceHistory,
    #[serde(skip)]
    payer: Option<Payer>,
}

impl AccountBook {
    pub fn algorithm(&self) -> Algorithm {
        if self.calendar.is_some() { Algorithm::CalendarWindow } else { Algorithm::Balance }
    }

    pub fn is_kept(&self, now: ClusterTime) -> bool {
        self.until.is_none_or(|until| now < until)
    }

    /// The revision of the policies that has opened it.
    pub fn revision(&self) -> u64 {
        self.number / NUMBERS_PER_REVISION
    }

    pub fn is_retired(&self) -> bool {
        !self.is_current
    }

    /// Whether new clients get accounts in it.
    pub fn opens_accounts(&self) -> bool {
        self.is_current && self.until.is_none()
    }

    /// Whether it is of a `Balance` that has been retired for `keepUseFor`. Only the accounts with something left or owed stay.
    pub fn has_faded(&self, now: ClusterTime) -> bool {
        self.calendar.is_none() && self.retirements.use_ends.is_some_and(|end| end <= now)
    }

    /// The number of the book that pays for what exceeds its periods now.
    pub fn payer(&self) -> Option<u64> {
        self.payer.filter(|payer| payer.removed_by.is_none() && self.is_current).map(|payer| payer.book)
    }

    /// The same for a reservation that was made at this revision of the policies. A restore may have left the revision 0.
    pub fn payer_of_reservation(&self, revision: u64) -> Option<u64> {
        let is_before = |removal: u64| (1..removal).contains(&revision);
        self.payer.filter(|payer| payer.removed_by.is_none_or(is_before)).map(|payer| payer.book)
    }

    /// The number of the book in which its reservations reserve credit. They still draw after the overflow has gone.
    pub fn reserves_in(&self, level: Level) -> Option<u64> {
        if level.keeps_credit_reserved() { self.payer.map(|payer| payer.book) } else { self.payer() }
    }

    /// The revision of the policies that has removed its overflow and left its limit.
    pub fn overflow_removed_by(&self) -> Option<u64> {
        self.payer?.removed_by
    }

    /// Whether its periods overflow, or once did.
    pub fn has_had_payer(&self) -> bool {
        self.payer.is_some()
    }

    /// Whether a period with this end in seconds still takes late usage. It was placed after so many steps back of the date.
    pub fn is_in_grace(&self, end: u64, set_backs: u32, clock: AccountClock<'_>) -> bool {
        clock.latest_since(set_backs).max(clock.reached()).max(end) < self.graces.closes_at(end, set_backs)
    }

    /// The first end in a span that the date has `reached`, and whose grace is not over.
    pub fn first_in_grace(&self, span: EndRange, reached: u64) -> Option<u64> {
        self.calendar.as_ref().and_then(|_| self.graces.first_end_in_grace(span, reached))
    }

    /// The date in seconds at which the last grace of a span is over.
    pub fn end_of_grace(&self, span: EndRange) -> Option<u64> {
        self.graces.last_close(span)
    }

    /// The date that ends a period early, if one lies within it and is not after `latest`. All are in seconds.
    pub fn closing(&self, start: u64, end: u64, latest: u64) -> Option<u64> {
        self.closing_of(Bounds { start, end }, 0, latest)
    }

    /// The same for a period that was placed after so many steps back of the date.
    pub fn closing_of(&self, Bounds { start, end }: Bounds, set_backs: u32, latest: u64) -> Option<u64> {
        if self.retirements.closing.is_none() && self.retirements.earlier.is_empty() {
            return None;
        }
        let mut dates = self.closings().filter(|closing| set_backs <= closing.set_backs_max).map(|it| it.date);
        dates.find(|date| start < *date && *date < end && *date <= latest)
    }

    /// The oldest first. The last may lie ahead.
    pub fn closings(&self) -> impl Iterator<Item = Closing> {
        self.retirements.earlier.iter().copied().chain(self.retirements.closing)
    }

    /// The date in seconds at which its open periods end, if it is retired.
    pub fn closes_at(&self) -> Option<u64> {
        self.retirements.closing.map(|closing| closing.date)
    }

    /// The end of a period, and before it the date at which the book's retirement may cut it short.
    pub fn possible_ends(&self, Bounds { start, end }: Bounds) -> impl Iterator<Item = u64> + use<> {
        self.closes_at().filter(|date| start < *date && *date < end).into_iter().chain([end])
    }

    /// The book once its limit has gone at this revision.
    fn retired(&self, revision: u64, keep_ns: u64, time: &EditTime) -> Self {
        let use_ends = time.now.after(keep_ns);
        if time.peak.is_some() && self.is_current && keep_ns > 0 {
            return self.retired_until(use_ends, revision, keep_ns, time);
        }
        Self { is_current: false, until: self.until.or(Some(use_ends)), ..self.clone() }
    }

    /// Periods end at the first closing date from `use_ends` on, and can be read for `keep_ns` more. A `Balance` is money, so no time drops it.
    fn retired_until(&self, use_ends: ClusterTime, revision: u64, keep_ns: u64, time: &EditTime) -> Self {
        let earlier = self.retirements.earlier.clone();
        let closes = self.calendar.is_some() && earlier.len() < CLOSINGS_MAX;
        let closing = closes.then(|| Closing { date: time.closing_date(use_ends), revision, set_backs_max: u32::MAX });
        let periods_end = closing.map_or(use_ends, |closing| time.time_of(closing.date).max(use_ends));
        let until = Some(if self.calendar.is_some() { periods_end.after(keep_ns) } else { ClusterTime::NEVER });
        let retirements = Retirements { use_ends: Some(use_ends), closing, earlier };
        Self { is_current: false, until, retirements, ..self.clone() }
    }

    /// The book once its limit is back. A closing that has passed stays, because its periods are final.
    fn returned(self, time: &EditTime) -> Self {
        let Retirements { closing, mut earlier, .. } = self.retirements;
        earlier.extend(closing.filter(|closing| Some(closing.date) <= time.peak).map(|closing| {
            let has_leapt_behind = time.ended.reached < closing.date;
            Closing { set_backs_max: time.set_backs.saturating_sub(has_leapt_behind.into()), ..closing }
        }));
        Self { is_current: true, retirements: Retirements { earlier, ..Retirements::default() }, ..self }
    }

    /// The book once its policy lacks the field `accounts`. It outlasts the calendar period that its last closing has cut, or the
    /// counters would count again what was billed then.
    fn without_accounts(self, keep_ns: u64, time: &EditTime) -> Self {
        let until = self.until.unwrap_or(time.now.after(keep_ns));
        let cut = self.retirements.earlier.last().zip(self.calendar.as_ref()).filter(|_| keep_ns > 0);
        let cut_ends = cut.map(|(closing, calendar)| time.time_of(closing.date + calendar.period.longest_seconds()));
        Self { until: Some(cut_ends.map_or(until, |end| end.max(until))), ..self }
    }

    /// From its opening until its `keepUseFor` is over.
    fn life_ns(&self) -> Option<u64> {
        self.retirements.use_ends.or(self.until).map(|end| end.0.saturating_sub(self.since.0))
    }

    /// Whether the counters of this limit have the ids of the book's accounts.
    pub fn is_of(&self, limit: &Limit, keys: &[String]) -> bool {
        let period = |calendar: &Option<Calendar>| calendar.as_ref().map(|it| it.period);
        (&*self.name, self.algorithm(), &self.unit, period(&self.calendar), &*self.keys)
            == (&*limit.name, limit.algorithm, &limit.unit, period(&limit.calendar), keys)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct AccountBooks(Vec<AccountBook>);

impl AccountBooks {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Those whose time is not over: first the current ones, in the order of their limits.
    pub fn kept(&self, now: ClusterTime) -> impl Iterator<Item = &AccountBook> {
        self.0.iter().filter(move |book| book.is_kept(now))
    }

    /// Also those whose time is over. They stay until the policy is next written.
    pub fn all(&self) -> impl Iterator<Item = &AccountBook> {
        self.0.iter()
    }

    pub fn get(&self, number: u64, now: ClusterTime) -> Option<&AccountBook> {
        self.kept(now).find(|book| book.number == number)
    }

    /// The book of one of the policy's present limits.
    pub fn of_limit(&self, name: &str, now: ClusterTime) -> Option<&AccountBook> {
        self.kept(now).find(|book| book.is_current && *book.name == *name)
    }

    /// When the last retired book ends.
    pub fn last_end(&self) -> Option<ClusterTime> {
        self.0.iter().filter_map(|book| book.until).max()
    }

    /// The length in seconds of the longest period of any book. `None` if there is a `Balance`, whose period never ends,
    /// unless it has [faded](AccountBook::has_faded).
    pub fn longest_period(&self, now: ClusterTime) -> Option<u64> {
        let mut books = self.kept(now).filter(|book| !book.has_faded(now));
        books.try_fold(0, |longest, book| Some(book.calendar.as_ref()?.period.longest_seconds().max(longest)))
    }

    /// The books after the policy was written at this revision. Those that lose their limit stay for `keep_ns`.
    /// `had_accounts` is whether any earlier version of the policy had `accounts`, even if its books have gone.
    pub fn after(&self, policy: &Policy, had_accounts: bool, revision: u64, keep_ns: u64, time: &EditTime) -> Self {
        let now = time.now;
        let mut others = self.kept(now).cloned().collect::<Vec<_>>();
        let mut books = Vec::new();
        let has_counter = |limit: &&Limit| !limit.has_periods() && limit.algorithm != Algorithm::Concurrency;
        let mut other_counters = policy.limits.iter().filter(has_counter).count() as u64;
        for (limit, at) in policy.limits.iter().zip(0..).filter(|(limit, _)| limit.has_periods()) {
            let known = others.extract_if(.., |book| book.is_of(limit, &policy.count_by)).next();
            let known = known.map(|book| book.returned(time));
            let Some(options) = &policy.options.accounts else {
                books.extend(known.map(|book| book.without_accounts(keep_ns, time)));
                continue;
            };
            let grace = options.grace_seconds;
            let graces = match &known {
                // No statement of the policy can have been complete yet.
                None if !had_accounts => GraceHistory::always(grace),
                known => known.as_ref().map_or_default(|it| it.graces.clone()).with_grace(grace, &time.ended),
            };
            books.push(AccountBook {
                number: known.as_ref().map_or(revision * NUMBERS_PER_REVISION + at, |book| book.number),
                since: known.as_ref().map_or(now, |book| book.since),
                name: limit.name.as_str().into(),
                unit: limit.unit.clone(),
                calendar: limit.calendar.clone(),
                keys: policy.count_by.clone(),
                keep_periods: options.keep_periods.max(1).saturating_add((grace > 0).into()),
                other_counters: std::mem::take(&mut other_counters),
                is_current: true,
                until: None,
                graces,
                payer: known.as_ref().and_then(|book| book.payer),
                retirements: known.map_or_default(|book| book.retirements),
            });
        }
        set_payers(&mut books, policy, revision);
        let mut retired: Vec<_> = others.iter().map(|book| book.retired(revision, keep_ns, time)).collect();
        retired.sort_by_key(|book| std::cmp::Reverse(book.life_ns()));
        books.extend(retired.into_iter().take(RETIRED_MAX));
        books.retain(|book| book.is_kept(now));
        Self(books)
    }

    /// The books after the policy was deleted at this revision. Below [`INVOICES`](crate::base::level::INVOICES) they stay as
    /// they are, and end with the policy's row.
    pub fn after_deletion(&self, revision: u64, keep_ns: u64, time: &EditTime) -> Self {
        if time.peak.is_none() {
            return self.clone();
        }
        let retired = self.kept(time.now).map(|book| book.retired(revision, keep_ns, time));
        Self(retired.filter(|book| book.is_kept(time.now)).collect())
    }

    /// Gives the books that were retired below [`INVOICES`](crate::base::level::INVOICES) the rules of that level. Their periods
    /// end when they would have been dropped. `row_ends` is that time for a deleted policy.
    pub fn raise(&mut self, row_ends: Option<ClusterTime>, revision: u64, keep_ns: u64, time: &EditTime) {
        for book in self.0.iter_mut().filter(|book| book.is_kept(time.now) && (book.is_retired() || row_ends.is_some()))
        {
            if let Some(use_ends) = book.until.or(row_ends) {
                *book = book.retired_until(use_ends, revision, keep_ns, time);
            }
        }
    }

    /// Must follow a step back of the date by more than a day.
    pub fn rewind(&mut self, to: Rewind) {
        self.0.iter_mut().for_each(|book| book.graces.rewind(to));
    }

    pub fn remove(&mut self, number: u64) {
        self.0.retain(|book| book.number != number);
    }

    /// One for each book.
    pub fn additions(&self) -> Vec<BookAdditions> {
        self.0.iter().map(|book| BookAdditions(book.retirements.clone(), book.graces.clone(), book.payer)).collect()
    }

    pub fn set_additions(&mut self, additions: Vec<BookAdditions>) {
        for (book, BookAdditions(retirements, graces, payer)) in self.0.iter_mut().zip(additions) {
            book.retirements = retirements;
            book.graces = graces;
            book.payer = payer;
        }
    }
}

/// Gives the books of a policy's present limits the overflows that it has at this revision.
fn set_payers(books: &mut [AccountBook], policy: &Policy, revision: u64) {
    for position in 0..books.len() {
        let target = policy.overflow_target(&books[position].name);
        let payer = target.and_then(|limit| books.iter().find(|book| *book.name == *limit.name));
        let removed = books[position].payer.map(|it| Payer { removed_by: it.removed_by.or(Some(revision)), ..it });
        books[position].payer = payer.map(|book| Payer { book: book.number, removed_by: None }).or(removed);
    }
}
