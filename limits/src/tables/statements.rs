//! What is needed to say whether a *statement*, the list of the periods that end in some span, is complete.
//!
//! Accounts drop periods without being written, and the sweep comes later. So this table records each period when it begins,
//! and computes at each read which may be gone. It may name a loss that has not happened, but misses none.

mod calendar_ends;
mod deletions;
mod losses;
mod period_ends;
mod survey;
mod unsettled;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub(crate) use self::calendar_ends::{CalendarEnds, may_end_in};
pub(crate) use self::deletions::{Deletion, Deletions, KeyDigest, WantedKey};
use self::losses::PolicyLosses;
pub(crate) use self::losses::{EndRanges, LimitLosses, Losses};
use self::period_ends::PeriodEnds;
pub(crate) use self::survey::{CounterSurvey, SurveyJob, SurveyKey, SurveyTask, SurveyVisit};
pub(crate) use self::unsettled::{ReservedPeriod, UnsettledPeriods};
use crate::base::level::Level;
use crate::base::time::ClusterTime;
use crate::log::command::CounterId;
use crate::policy::{PolicyId, PolicyName};
use crate::tables::accounts::{Account, AccountBook, AccountBooks, AccountClock, DateRewinds, EndRange};
use crate::tables::policy_table::{PolicyRow, PolicyTable};

/// How many deleted policies without accounts keep their losses, in case they come back.
const GONE_POLICIES_MAX: usize = 1024;

/// Empty below [`INVOICES`](crate::base::level::INVOICES).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Statements {
    /// By policy and the number of a calendar book. A book is [collapsed](Self::collapse) before it leaves its policy's row.
    ends: BTreeMap<(PolicyId, u64), Arc<PeriodEnds>>,
    losses: BTreeMap<PolicyName, Arc<PolicyLosses>>,
    /// From each backup to its restore.
    restores: EndRanges,
    /// The latest restore, until the new cluster has a date. It ends by the clock of one machine.
    undated_restore: Option<EndRange>,
    /// What the date had passed before it went back by more than a day.
    rewinds: EndRanges,
    date_jump: Option<DateJump>,
    /// The date in seconds at which a policy lost its field `accounts`, until it has it again or is gone.
    pub accounts_removed: BTreeMap<PolicyId, u64>,
    /// The policies in which an override or an edit has given a limit another calendar. Periods outlast their calendar.
    pub varied_calendars: BTreeSet<PolicyId>,
    pub survey: CounterSurvey,
    /// Snapshots have it from version 6, behind the rest.
    #[serde(skip)]
    pub deletions: Deletions,
    /// Snapshots have it from version 6, too.
    #[serde(skip)]
    pub stale_plans: BTreeMap<PolicyId, StalePlans>,
}

/// The ends of a policy's periods that may have the wrong plan.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct StalePlans {
    /// The history has lost their rules.
    pub forgotten: EndRanges,
    /// They have [lacked their keys](crate::tables::accounts::Tally::has_lacked_keys). By the number of their book.
    pub without_keys: BTreeMap<u64, EndRanges>,
}

/// The latest change of the date that may have moved periods. Only their accounts know where they end now.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct DateJump {
    at: ClusterTime,
    /// The earliest date to which any has gone, in seconds. No earlier end has moved.
    earliest: u64,
}

impl StalePlans {
    /// Follows an edit of a book, which has gone if nothing is `after` it. Its retirement may cut a period short.
    pub fn follow_book(&mut self, before: &AccountBook, after: Option<&AccountBook>) {
        let Some(after) = after else { return drop(self.without_keys.remove(&before.number)) };
        if let Some(closing) = after.closes_at().filter(|date| before.closes_at() != Some(*date))
            && let Some(ends) = self.without_keys.get_mut(&before.number)
            && ends.meet(EndRange::between(closing, u64::MAX))
        {
            ends.add(EndRange::only(closing));
        }
    }
}

impl Statements {
    /// Notes the periods of an account in a calendar book. Returns whether no other account has the end of its newest.
    pub fn note_periods(
        &mut self,
        policy: PolicyId,
        account: &Account,
        book: &AccountBook,
        clock: AccountClock<'_>,
    ) -> bool {
        let ends = self.ends_of(policy, book);
        ends.follow_closing(book, clock);
        ends.note(account.newest(), &account.ended(book, clock))
    }

    /// Has the survey find the running counters of a book that begins to open accounts.
    pub fn find_unnamed(&mut self, policy: PolicyId, book: &AccountBook, today: u64) {
        self.ends_of(policy, book).unnamed.clear();
        self.survey.start(SurveyKey { policy, book: book.number, job: SurveyJob::FindUnnamed }, today);
    }

    fn awaits_survey(&self, policy: PolicyId, book: &AccountBook, counter: CounterId) -> bool {
        self.survey.awaits(SurveyKey { policy, book: book.number, job: SurveyJob::FindUnnamed }, counter)
    }

    /// Notes a running counter without an account, unless the survey will find it.
    pub fn add_unnamed(&mut self, policy: PolicyId, book: &AccountBook, counter: CounterId, end: u64) {
        if !self.awaits_survey(policy, book, counter) {
            self.ends_of(policy, book).add_unnamed(counter, end);
        }
    }

    /// Notes that such a counter has become an account. `end` is the one that it had before.
    pub fn note_adoption(&mut self, policy: PolicyId, book: &AccountBook, counter: CounterId, end: u64) {
        if !self.awaits_survey(policy, book, counter) {
            self.ends_of(policy, book).adopt(counter, end);
        }
    }

    /// Notes that a period with reservations has got this end in place of an estimated one.
    pub fn note_correction(&mut self, policy: PolicyId, book: &AccountBook, end: u64, now: ClusterTime) {
        self.ends_of(policy, book).note_correction(end, now);
    }

    /// The first end in a span that a period of this book may have which can still be settled.
    pub fn first_unsettled(
        &self,
        unsettled: &UnsettledPeriods,
        policy: PolicyId,
        book: &AccountBook,
        span: EndRange,
    ) -> Option<u64> {
        let period = book.calendar.as_ref()?.period;
        let ends = self.ends.get(&(policy, book.number));
        let first_of = |reserved: &ReservedPeriod| {
            let own = || ends.into_iter().flat_map(|ends| ends.corrections(reserved, period)).chain([reserved.end]);
            let closings =
                book.closings().filter(|it| reserved.revision < it.revision && own().any(|end| it.date < end));
            let jump = self.date_jump.filter(|jump| reserved.reserved_at <= jump.at && jump.earliest < reserved.end);
            let moved = jump.map(|jump| span.first.max(jump.earliest + 1));
            own().chain(closings.map(|closing| closing.date)).chain(moved).filter(|end| span.contains(*end)).min()
        };
        unsettled.of_book(policy, book).filter_map(first_of).min()
    }

    /// The ends in a range that the periods of a book's accounts have.
    pub fn recorded_ends(&self, policy: PolicyId, book: &AccountBook, range: EndRange) -> impl Iterator<Item = u64> {
        self.ends.get(&(policy, book.number)).into_iter().flat_map(move |ends| ends.within(range))
    }

    /// Whether the periods of a book's accounts are still unknown, after the feature level was raised.
    pub fn lacks_earlier_periods(&self, policy: PolicyId, book: &AccountBook) -> bool {
        self.survey.task(SurveyKey { policy, book: book.number, job: SurveyJob::NoteEarlier }).is_some()
    }

    fn ends_of(&mut self, policy: PolicyId, book: &AccountBook) -> &mut PeriodEnds {
        Arc::make_mut(self.ends.entry((policy, book.number)).or_default())
    }

    pub fn add_losses(&mut self, policy: &PolicyName, limit: &Arc<str>, losses: &Losses) {
        if *losses != Losses::default() {
            Arc::make_mut(self.losses.entry(policy.clone()).or_default()).add(limit, losses);
        }
    }

    pub fn add_deletion(&mut self, policy: &PolicyName, deletion: Deletion, level: Level) {
        let limit = Arc::clone(&deletion.limit);
        let losses = deletion.losses();
        if level.records_deleted_clients() && losses != Losses::default() {
            self.deletions.add(policy, deletion, self.losses.get(policy).map(Arc::as_ref));
        }
        self.add_losses(policy, &limit, &losses);
    }

    /// Replaces the `deleted` of [`Self::losses`] for a list that selects clients by these keys. `None` if it knows no more.
    pub fn deleted_of(&self, policy: &PolicyName, name: Option<&str>, keys: &[WantedKey]) -> Option<Vec<LimitLosses>> {
        Some(self.deletions.of_clients(policy, keys)?.into_named(name))
    }

    /// Turns the ends that may be gone into losses. It must precede every change of the policy's books, because a change could
    /// hide a loss. `stays` returns whether a book outlasts that change.
    pub fn collapse(
        &mut self,
        policy: PolicyId,
        row: &PolicyRow,
        clock: AccountClock<'_>,
        stays: impl Fn(&AccountBook) -> bool,
    ) {
        for book in row.books.all() {
            let Some(mut ends) = self.ends.remove(&(policy, book.number)).map(Arc::unwrap_or_clone) else { continue };
            let losses = if book.is_kept(clock.now) && stays(book) {
                let losses = ends.take_passed(book, self.idle_through(book, &row.books, clock), clock);
                self.ends.insert((policy, book.number), Arc::new(ends));
                losses
            } else {
                ends.into_losses(book)
            };
            self.add_losses(&row.policy.name, &book.name, &losses);
        }
    }

    /// The latest end with which an account of this book may have been deleted as idle; 0 if there is none.
    pub fn idle_through(&self, book: &AccountBook, books: &AccountBooks, clock: AccountClock<'_>) -> u64 {
        let Some(longest) = books.longest_period(clock.now) else { return 0 };
        let before = |date: u64| date.saturating_sub(longest * u64::from(book.keep_periods));
        // Accounts remember a date that was taken back.
        let earlier = self.rewinds.iter().map(|rewind| before(rewind.last).min(rewind.first.saturating_sub(1)));
        earlier.fold(before(clock.reached()), u64::max)
    }

    /// The losses of each of a policy's limits, or of those with this name. Running counters without an account are among them.
    pub fn losses(
        &self,
        policy: PolicyId,
        row: &PolicyRow,
        name: Option<&str>,
        clock: AccountClock<'_>,
    ) -> Vec<LimitLosses> {
        let mut all = self.losses.get(&row.policy.name).map_or_default(|stored| PolicyLosses::clone(stored));
        for book in row.books.all() {
            let Some(mut ends) = self.ends.get(&(policy, book.number)).map(|it| PeriodEnds::clone(it)) else {
                continue;
            };
            if book.is_kept(clock.now) {
                all.add(&book.name, &ends.take_passed(book, self.idle_through(book, &row.books, clock), clock));
                all.add(&book.name, &ends.unnamed_losses());
            } else {
                all.add(&book.name, &ends.into_losses(book));
            }
        }
        all.into_named(name)
    }

    /// Whether [`Self::bound_gone_policies`] may have something to do.
    pub fn has_many_policies(&self) -> bool {
        self.losses.len() > GONE_POLICIES_MAX
    }

    /// Of the deleted policies without accounts, forgets those with the oldest losses.
    pub fn bound_gone_policies(&mut self, table: &PolicyTable, clock: AccountClock<'_>) {
        let is_gone = |name: &PolicyName| table.find(name).or_else(|| table.find_accounts(name, clock.now)).is_none();
        let gone = self.losses.iter().filter(|(name, _)| is_gone(name));
        let mut gone: Vec<_> = gone.map(|(name, losses)| (losses.last_end(), name.clone())).collect();
        gone.sort_unstable();
        for (_, name) in gone.iter().rev().skip(GONE_POLICIES_MAX) {
            self.losses.remove(name);
            self.deletions.remove(name);
        }
    }

    pub fn note_rewind(&mut self, ends: EndRange) {
        self.rewinds.add(ends);
        self.ends.values_mut().for_each(|of_book| Arc::make_mut(of_book).follow_rewind(ends));
    }

    /// Must follow every change of [`DateRewinds::moving_leaps`].
    pub fn note_date_jump(&mut self, peaks: &DateRewinds, now: ClusterTime) {
        let dates = peaks.moving_leaps().into_iter().map(|leap| leap.to);
        let earliest = dates.chain(self.date_jump.map(|jump| jump.earliest)).min();
        self.date_jump = earliest.map(|earliest| DateJump { at: now, earliest });
    }

    pub fn rewinds(&self) -> impl Iterator<Item = EndRange> {
        self.rewinds.iter()
    }

    /// `ends` begin with the first that the backup may lack, and end at the restore.
    pub fn note_restore(&mut self, ends: EndRange) {
        self.date_restore(None);
        self.undated_restore = Some(ends);
    }

    /// Notes a restore that happened by this date in seconds, from a backup of unknown age.
    pub fn note_earlier_restore(&mut self, by: u64) {
        self.restores.add(EndRange::between(0, by));
    }

    pub fn undated_restore(&self) -> Option<EndRange> {
        self.undated_restore
    }

    /// Lets the latest restore end at this date in seconds. There is none if the new cluster's clocks do not agree.
    pub fn date_restore(&mut self, date: Option<u64>) {
        if let Some(ends) = self.undated_restore.take() {
            self.restores.add(date.map_or(ends, |last| EndRange { last, ..ends }));
        }
    }

    /// The later date that the latest restore has if the step from `reached` to `after` corrects the new cluster's clocks.
    /// An outage looks the same, but a false alarm is better than a loss that no statement reports.
    pub fn corrected_restore_date(&self, reached: u64, after: u64) -> Option<u64> {
        let date = self.restores.iter().map(|ends| ends.last).max()?;
        let since = reached.saturating_sub(date);
        let corrected = after.saturating_sub(since);
        (corrected > date).then_some(corrected)
    }

    pub fn correct_restore_date(&mut self, date: u64) {
        self.restores.extend_latest(date);
    }

    /// A range may be empty. The periods that were open at its `last` have lost something too.
    pub fn restores(&self) -> impl Iterator<Item = EndRange> {
        self.restores.iter().chain(self.undated_restore)
    }
}
