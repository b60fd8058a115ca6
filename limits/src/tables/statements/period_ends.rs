//! The ends of the periods that the accounts of one book have, and when the first account drops each.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::losses::Losses;
use super::unsettled::ReservedPeriod;
use crate::base::time::ClusterTime;
use crate::log::command::CounterId;
use crate::policy::calendar::Period;
use crate::tables::accounts::{AccountBook, AccountClock, EndRange, Tally};

/// Beyond this many, the oldest count as dropped. Clients share their ends, unless overrides give them other calendars.
const ENDS_MAX: usize = 8192;

/// The most periods that any account has begun after the one with some end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Successors {
    count: u32,
    /// Of the newest periods of the accounts that have so many, in seconds.
    latest_start: u64,
    earliest_end: u64,
}

impl Successors {
    fn merge(&mut self, other: Self) {
        match other.count.cmp(&self.count) {
            Ordering::Greater => *self = other,
            Ordering::Equal => {
                self.latest_start = self.latest_start.max(other.latest_start);
                self.earliest_end = self.earliest_end.min(other.earliest_end);
            }
            Ordering::Less => {}
        }
    }

    /// How many of them have ended.
    fn ended(self, reached: u64) -> u32 {
        self.count.saturating_sub((self.earliest_end > reached).into())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct PeriodEnds {
    /// By the end in seconds, like the next.
    ends: BTreeMap<u64, Successors>,
    /// The counters above 0 that were running when the limit got accounts, and that have not become one, as the wrapping sum of
    /// their ids. Unlike a count, it cannot reach 0 by the adoption of other counters.
    pub unnamed: BTreeMap<u64, u128>,
    /// When a period with reservations last got this end in place of an estimated one.
    corrected: BTreeMap<u64, ClusterTime>,
    /// The date of the latest closing that was applied; 0 if there is none. A settlement can still begin a period after it.
    closed_at: u64,
}

impl PeriodEnds {
    /// Notes the periods of one account. Returns whether the end of the newest was unknown.
    pub fn note(&mut self, newest: &Tally, ended: &[Tally]) -> bool {
        let is_unknown = !self.ends.contains_key(&newest.end());
        self.ends.entry(newest.end()).or_default();
        for period in ended {
            let count = newest.number().wrapping_sub(period.number());
            let successors = Successors { count, latest_start: newest.start(), earliest_end: newest.end() };
            self.ends.entry(period.end()).or_default().merge(successors);
        }
        is_unknown
    }

    pub fn within(&self, range: EndRange) -> impl Iterator<Item = u64> {
        self.ends.range(range.first..).map(|(end, _)| *end).take_while(move |end| *end <= range.last)
    }

    pub fn add_unnamed(&mut self, counter: CounterId, end: u64) {
        let sum = self.unnamed.entry(end).or_default();
        *sum = sum.wrapping_add(u128::from_le_bytes(counter.0));
    }

    pub fn adopt(&mut self, counter: CounterId, end: u64) {
        let rest = self.unnamed.remove(&end).map(|sum| sum.wrapping_sub(u128::from_le_bytes(counter.0)));
        self.unnamed.extend(rest.filter(|rest| *rest != 0).map(|rest| (end, rest)));
    }

    pub fn note_correction(&mut self, end: u64, now: ClusterTime) {
        self.corrected.insert(end, now);
        if self.corrected.len() > ENDS_MAX {
            self.corrected.pop_first();
        }
    }

    /// The ends to which that of a reserved period may have been corrected.
    pub fn corrections(&self, reserved: &ReservedPeriod, period: Period) -> impl Iterator<Item = u64> {
        let &ReservedPeriod { end, reserved_at, .. } = reserved;
        let near = self.corrected.range(end.saturating_sub(period.longest_seconds())..=period.last_end_like(end));
        near.filter(move |(other, at)| reserved_at <= **at && period.ends_alike(end, **other)).map(|(other, _)| *other)
    }

    /// A period that had ended stays so. One that moves back ends at a date that only its account knows, so it counts as ended.
    pub fn follow_rewind(&mut self, rewind: EndRange) {
        for successors in self.ends.values_mut() {
            if successors.earliest_end <= rewind.last || successors.latest_start >= rewind.first {
                successors.earliest_end = 0;
            }
        }
    }

    /// Ends the open periods of a retired book at this date.
    fn close(&mut self, date: u64) {
        if std::mem::replace(&mut self.closed_at, date) == date {
            return;
        }
        if !self.ends.split_off(&date).is_empty() {
            self.ends.entry(date).or_default();
        }
        self.ends.values_mut().for_each(|successors| successors.earliest_end = 0);
    }

    /// Applies the closing of a retired book once the date has reached it.
    pub fn follow_closing(&mut self, book: &AccountBook, clock: AccountClock<'_>) {
        if let Some(date) = book.closes_at().filter(|date| *date <= clock.peak()) {
            self.close(date);
        }
    }

    /// Removes the ends that an account may have dropped, and those of unnamed counters that have ended.
    pub fn take_passed(&mut self, book: &AccountBook, idle_through: u64, clock: AccountClock<'_>) -> Losses {
        self.follow_closing(book, clock);
        let reached = clock.reached();
        let mut losses = Losses::default();
        let last_surplus = self.ends.keys().rev().nth(ENDS_MAX).copied().unwrap_or(0);
        let is_dropped = |end: &u64, successors: &mut Successors| {
            *end <= idle_through.max(last_surplus) || successors.ended(reached) >= u32::from(book.keep_periods)
        };
        for (end, _) in self.ends.extract_if(.., is_dropped) {
            losses.add_dropped(EndRange::only(end));
        }
        for (end, _) in self.unnamed.extract_if(..=reached, |_, _| true) {
            losses.unnamed.add(EndRange::only(end));
        }
        losses
    }

    pub fn unnamed_losses(&self) -> Losses {
        let mut losses = Losses::default();
        self.unnamed.keys().for_each(|end| losses.unnamed.add(EndRange::only(*end)));
        losses
    }

    /// Everything, because its book has gone.
    pub fn into_losses(mut self, book: &AccountBook) -> Losses {
        if let Some(date) = book.closes_at() {
            self.close(date);
        }
        let mut losses = self.unnamed_losses();
        self.ends.keys().for_each(|end| losses.add_dropped(EndRange::only(*end)));
        losses
    }
}
