//! A log of the hits within the last window, grouped into bins. It never admits more than the limit in any span of a
//! window's length.
//!
//! A bin has an instant and a number of hits, which count until the instant is one window old. A charge joins the
//! newest bin, and moves its instant to now, only if the bin then has at most `limit / 64` hits, or if it was charged
//! at the same instant. Otherwise it starts a new bin. A refund takes hits from the newest bins.
//!
//! # Error
//!
//! A hit never counts for less than a window. It counts for longer only while later hits of its bin are still within
//! the window. Bins follow each other in time, so only the oldest bin that still counts can contain such hits, and it
//! has at most `limit / 64` of them. So the count exceeds an exact log of every hit by at most that many. Below a limit
//! of 128 every charge has its own bin, so the count is exact.
//!
//! After a change to a smaller limit, the counter still has the bins of the larger one. For one window the error is
//! that of the larger limit.
//!
//! # Memory
//!
//! Two neighbouring bins together have more than `limit / 64` hits, or they would be one bin. So about 130 bins hold
//! the whole limit. [`BINS_MAX`] is enforced for limits that change. A bin takes 2 to 16 bytes, usually 6.
//!
//! Words of the counter: instant of the newest bin, its hits, hits of all older bins. The older bins are stored next
//! to the counter, newest first: nanoseconds to the next newer bin, then hits, both as LEB128.

use std::sync::Arc;

use smallvec::SmallVec;

use super::two_windows::Windows;
use super::{CounterLayout, CounterValue, CounterWords, Evaluation};
use crate::log::outcome::whole_seconds;
use crate::policy::Limit;

/// Maximum number of bins in a counter. One more would make 65 pairs of neighbours, and the pair with the fewest hits
/// has at most a 65th of the limit. Merging it keeps the error within its bound.
pub const BINS_MAX: usize = 129;
/// At most the limit divided by this may count for longer than a window.
const PART: u64 = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Bin {
    at: u64,
    hits: u64,
}

/// The bins that still count, newest first. None is empty.
struct Bins {
    bins: SmallVec<Bin, 8>,
    window: u64,
}

impl Bins {
    fn at(counter: Option<&CounterValue>, now: u64, window: u64) -> Self {
        let mut bins: SmallVec<Bin, 8> = SmallVec::new();
        match counter {
            Some(CounterValue { words, layout: CounterLayout::Bins(older) }) => {
                let CounterWords([at, hits, _]) = *words;
                let all =
                    std::iter::once(Bin { at, hits }).chain(BinReader { at, bytes: older.as_deref().unwrap_or(&[]) });
                let live = all.take_while(|bin| now.saturating_sub(bin.at) < window);
                bins.extend(live.filter(|bin| bin.hits > 0));
            }
            // A counter of two windows does not record when its hits came, so each is taken to be as late as possible.
            Some(CounterValue { words, layout: CounterLayout::Words }) => {
                if let Some(windows) = Windows::at(*words, now, window) {
                    let latest = [(now, windows.current), (windows.start, windows.previous)];
                    bins.extend(latest.map(|(at, hits)| Bin { at, hits }).into_iter().filter(|bin| bin.hits > 0));
                }
            }
            Some(CounterValue {
                layout: CounterLayout::Variants(_) | CounterLayout::Account(_) | CounterLayout::Adjustment(_),
                ..
            })
            | None => {}
        }
        Self { bins, window }
    }

    fn used(&self) -> u64 {
        self.bins.iter().fold(0, |used: u64, bin| used.saturating_add(bin.hits))
    }

    /// Time until a bin no longer counts.
    fn left_ns(&self, bin: Bin, now: u64) -> u64 {
        self.window - now.saturating_sub(bin.at)
    }

    /// Time until no hit counts any more.
    fn reset_ns(&self, now: u64) -> u64 {
        self.bins.first().map_or(0, |newest| self.left_ns(*newest, now))
    }

    /// Time until at most `room` hits count.
    fn retry_ns(&self, room: u64, now: u64) -> u64 {
        let mut counted = 0u64;
        let last_to_go = self.bins.iter().find(|bin| {
            counted = counted.saturating_add(bin.hits);
            counted > room
        });
        last_to_go.map_or(0, |bin| self.left_ns(*bin, now))
    }

    fn charge(&mut self, now: u64, hits: u64, limit: u64) {
        match self.bins.first_mut() {
            Some(newest) if newest.at >= now || newest.hits.saturating_add(hits) <= limit / PART => {
                newest.at = newest.at.max(now);
                newest.hits = newest.hits.saturating_add(hits);
            }
            _ => self.bins.insert(0, Bin { at: now, hits }),
        }
        while self.bins.len() > BINS_MAX {
            self.merge_two();
        }
    }

    fn refund(&mut self, mut hits: u64) {
        let mut emptied = 0;
        for bin in &mut self.bins {
            if bin.hits > hits {
                bin.hits -= hits;
                break;
            }
            hits -= bin.hits;
            emptied += 1;
        }
        self.bins.drain(..emptied);
    }

    /// Merges the two neighbouring bins that have the fewest hits together; among equals, the oldest. The hits of the
    /// older bin then count for longer, never for less.
    fn merge_two(&mut self) {
        let together = |newer: &usize| self.bins[*newer].hits.saturating_add(self.bins[newer + 1].hits);
        if let Some(newer) = (0..self.bins.len().saturating_sub(1)).rev().min_by_key(together) {
            let older = self.bins.remove(newer + 1);
            self.bins[newer].hits = self.bins[newer].hits.saturating_add(older.hits);
        }
    }

    /// The counter with these bins; `now` is when it was charged.
    fn to_value(&self, now: u64) -> CounterValue {
        let Some((newest, older)) = self.bins.split_first() else {
            return CounterValue { words: CounterWords([now, 0, 0]), layout: CounterLayout::Bins(None) };
        };
        let mut bytes: SmallVec<u8, 128> = SmallVec::new();
        let mut newer = newest.at;
        let mut hits = 0u64;
        for bin in older {
            write_number(newer.saturating_sub(bin.at), &mut bytes);
            write_number(bin.hits, &mut bytes);
            newer = bin.at;
            hits = hits.saturating_add(bin.hits);
        }
        let older = (!older.is_empty()).then(|| Arc::from(bytes.as_slice()));
        CounterValue { words: CounterWords([newest.at, newest.hits, hits]), layout: CounterLayout::Bins(older) }
    }
}

/// Reads the older bins. Stops at invalid bytes.
struct BinReader<'a> {
    /// The instant of the previous bin.
    at: u64,
    bytes: &'a [u8],
}

impl Iterator for BinReader<'_> {
    type Item = Bin;

    fn next(&mut self) -> Option<Bin> {
        let mut rest = self.bytes;
        let before = read_number(&mut rest)?;
        let hits = read_number(&mut rest)?;
        self.at = self.at.checked_sub(before)?;
        self.bytes = rest;
        Some(Bin { at: self.at, hits })
    }
}

fn write_number(mut number: u64, out: &mut SmallVec<u8, 128>) {
    while number >= 0x80 {
        out.push((number & 0x7f) as u8 | 0x80);
        number >>= 7;
    }
    out.push((number & 0x7f) as u8);
}

fn read_number(bytes: &mut &[u8]) -> Option<u64> {
    let mut number = 0u64;
    for shift in (0..64).step_by(7) {
        let (byte, rest) = bytes.split_first()?;
        *bytes = rest;
        let part = u64::from(byte & 0x7f);
        if part > u64::MAX >> shift {
            return None;
        }
        number |= part << shift;
        if byte & 0x80 == 0 {
            return Some(number);
        }
    }
    None
}

pub fn evaluate(counter: Option<&CounterValue>, now: u64, limit: &Limit, hits: i64) -> Evaluation {
    let mut bins = Bins::at(counter, now, limit.window_ns.max(1));
    let used = bins.used();
    let size = hits.unsigned_abs();

    if hits > 0 && used.saturating_add(size) > limit.limit {
        let retry_ns = if size > limit.limit { u64::MAX } else { bins.retry_ns(limit.limit - size, now) };
        return Evaluation::exceeded(limit.limit.saturating_sub(used), bins.reset_ns(now), retry_ns);
    }
    if hits > 0 {
        bins.charge(now, size, limit.limit);
    } else {
        bins.refund(size);
    }
    let charged = (hits > 0 || (hits < 0 && used > 0)).then(|| bins.to_value(now));
    let mut admitted = Evaluation::admitted(charged, limit.limit.saturating_sub(bins.used()), bins.reset_ns(now));
    if admitted.limit_state.remaining == 0 && limit.limit > 0 {
        admitted.limit_state.next_hit_seconds = whole_seconds(bins.retry_ns(limit.limit - 1, now));
    }
    admitted
}

pub fn used(counter: Option<&CounterValue>, now: u64, limit: &Limit) -> u64 {
    Bins::at(counter, now, limit.window_ns.max(1)).used()
}

pub fn overdraw(counter: Option<&CounterValue>, now: u64, limit: &Limit, hits: u64) -> CounterValue {
    let mut bins = Bins::at(counter, now, limit.window_ns.max(1));
    bins.charge(now, hits, limit.limit);
    bins.to_value(now)
}

/// A charge is in the oldest bins whose instants are not before it.
pub fn give_back(counter: &CounterValue, now: u64, limit: &Limit, hits: u64, charged_at: u64) -> (CounterValue, u64) {
    let window = limit.window_ns.max(1);
    if now.saturating_sub(charged_at) >= window {
        return (counter.clone(), 0);
    }
    let mut bins = Bins::at(Some(counter), now, window);
    let mut left = hits;
    for bin in bins.bins.iter_mut().rev().filter(|bin| bin.at >= charged_at) {
        let given = left.min(bin.hits);
        (bin.hits, left) = (bin.hits - given, left - given);
    }
    bins.bins.retain(|bin| bin.hits > 0);
    (bins.to_value(now), hits - left)
}

/// Removes the oldest hits.
pub fn leave(counter: &CounterValue, now: u64, limit: &Limit, hits: u64) -> CounterValue {
    let mut bins = Bins::at(Some(counter), now, limit.window_ns.max(1));
    let mut left = hits;
    for bin in &mut bins.bins {
        bin.hits = bin.hits.min(left);
        left -= bin.hits;
    }
    bins.bins.retain(|bin| bin.hits > 0);
    bins.to_value(now)
}

/// Merges bins until the counter weighs at most `weight` (or has one bin, which weighs 1). Its count stays the same
/// now, but some hits count for longer.
pub fn squeeze(counter: &mut CounterValue, weight: u64) {
    let mut bins = Bins::at(Some(counter), 0, u64::MAX);
    while counter.weight() > weight && bins.bins.len() > 1 {
        bins.merge_two();
        *counter = bins.to_value(counter.words.0[0]);
    }
}

/// Whether bytes from a snapshot are valid older bins of a counter with these words.
pub fn are_older_bins(CounterWords([at, _, hits]): CounterWords, bytes: &[u8]) -> bool {
    let mut older = BinReader { at, bytes };
    let mut count = 1;
    let mut sum = 0u64;
    for bin in older.by_ref() {
        count += 1;
        sum = sum.saturating_add(bin.hits);
        if bin.hits == 0 || count > BINS_MAX {
            return false;
        }
    }
    older.bytes.is_empty() && sum == hits && bytes.is_empty() == (hits == 0)
}

#[cfg(test)]
mod tests;
