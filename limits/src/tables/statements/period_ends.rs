//! The ends of the periods that the accounts of one book have, and when the first account drops each.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::losses::Losses;
use crate::tables::accounts::{AccountClock, Book, EndRange, Tally};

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
    /// The number of counters above 0 that were running when the limit got accounts, and that have not become one.
    pub unnamed: BTreeMap<u64, u64>,
    /// The date of the latest closing that was applied; 0 if there is none. A settlement can still begin a period after it.
    closed_at: u64,
}

impl PeriodEnds {
    /// Notes the periods of one account. Returns whether the end of the newest was unknown.
    pub fn note(&mut self, newest: &Tally, ended: &[Tally]) -> bool {
        let is_unknown = !self.ends.contains_key(&newest.end);
        self.ends.entry(newest.end).or_default();
        for period in ended {
            let count = newest.number.wrapping_sub(period.number);
            let successors = Successors { count, latest_start: newest.start, earliest_end: newest.end };
            self.ends.entry(period.end).or_default().merge(successors);
        }
        is_unknown
    }

    pub fn adopt(&mut self, end: u64) {
        if let Some(count @ 2..) = self.unnamed.remove(&end) {
            self.unnamed.insert(end, count - 1);
        }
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
    pub fn follow_closing(&mut self, book: &Book, clock: AccountClock<'_>) {
        if let Some(date) = book.closes_at().filter(|date| *date <= clock.peak()) {
            self.close(date);
        }
    }

    /// Removes the ends that an account may have dropped, and those of unnamed counters that have ended.
    pub fn take_passed(&mut self, book: &Book, idle_through: u64, clock: AccountClock<'_>) -> Losses {
        self.follow_closing(book, clock);
        let (reached, mut losses) = (clock.reached(), Losses::default());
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
    pub fn into_losses(mut self, book: &Book) -> Losses {
        if let Some(date) = book.closes_at() {
            self.close(date);
        }
        let mut losses = self.unnamed_losses();
        self.ends.keys().for_each(|end| losses.add_dropped(EndRange::only(*end)));
        losses
    }
}
