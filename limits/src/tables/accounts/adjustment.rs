//! An adjustment that has taken effect. It is stored among its policy's counters under a hash of its id, so it counts once and
//! takes from the policy's share. The adjustments of an account are linked, from the latest one.
//!
//! The first word of its counter is the end of its shortest life. The second is 1 if it stays beyond that while its account lists
//! its period. The third is how many periods later the open one was. From [`INVOICES`](crate::base::level::INVOICES) on, its
//! [`Trace`] and its period follow the other fields.

use serde::{Deserialize, Serialize};

use super::{AccountBook, PeriodId};
use crate::base::codec;
use crate::base::time::ClusterTime;
use crate::log::accounts::{Adjustment, Trace};
use crate::log::command::CounterId;
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords};

const DAY_NS: u64 = 24 * 3600 * 1_000_000_000;
/// For how long an id counts once at least.
const KEPT_NS: u64 = 35 * DAY_NS;
/// A `Balance` has no periods, so it keeps its adjustments for `keepPeriods` times this.
const MONTH_NS: u64 = 31 * DAY_NS;

#[derive(Serialize, Deserialize)]
pub(crate) struct StoredAdjustment {
    pub shown: Adjustment,
    pub fingerprint: u64,
    pub account: CounterId,
    /// The account's [`adjustments`](super::Account::adjustments) before this one.
    pub previous: Option<(CounterId, u64)>,
    /// The period that it has changed. It has one exactly if `shown` has a trace.
    #[serde(skip)]
    pub period: Option<PeriodId>,
}

impl StoredAdjustment {
    /// `open` is the newest period of its account. It stays at least `until` that time.
    pub fn store(&self, book: &AccountBook, open: PeriodId, now: ClusterTime, until: ClusterTime) -> CounterValue {
        let mut bytes = codec::encode(self);
        let traced = self.shown.trace.as_ref().zip(self.period);
        if let Some(traced) = &traced {
            codec::append_to(&mut bytes, traced);
        }
        let months = if traced.is_some() && book.calendar.is_none() { u64::from(book.keep_periods) } else { 0 };
        let stays_with_period = traced.is_some() && book.calendar.is_some();
        let later = self.period.map_or(0, |period| open.number.wrapping_sub(period.number));
        let end = now.after(KEPT_NS.max(months * MONTH_NS)).max(until);
        let words = CounterWords([end.0, stays_with_period.into(), later.into()]);
        CounterValue { words, layout: CounterLayout::Adjustment(bytes.into()) }
    }

    /// The end of its shortest life.
    pub fn kept_until(CounterWords([end, ..]): CounterWords) -> ClusterTime {
        ClusterTime(end)
    }

    /// Whether its shortest life is over.
    pub fn is_old(CounterWords([end, ..]): CounterWords, now: ClusterTime) -> bool {
        end <= now.0
    }

    pub fn stays_with_period(CounterWords([_, flag, _]): CounterWords) -> bool {
        flag > 0
    }

    /// Its period, and the one that was open when it was made. It stays with both, because a client's list ends at the first
    /// adjustment that has gone.
    pub fn periods(&self, CounterWords([.., later]): CounterWords) -> Option<[PeriodId; 2]> {
        let period = self.period?;
        Some([period, PeriodId { number: period.number.wrapping_add(later.try_into().ok()?), ..period }])
    }

    /// The adjustment in a counter, however old it is. `None` for any other counter.
    pub fn decode(value: &CounterValue) -> Option<Self> {
        let CounterLayout::Adjustment(bytes) = &value.layout else { return None };
        Self::from_bytes(bytes)
    }

    fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        let mut stored: Self = codec::take(&mut bytes).ok()?;
        if !bytes.is_empty() {
            let (trace, period): (Trace, PeriodId) = codec::decode(bytes, "adjustment").ok()?;
            stored.shown.trace = Some(trace);
            stored.period = Some(period);
        }
        Some(stored)
    }

    /// Whether bytes from a snapshot are an adjustment.
    pub fn is_valid(extension: &[u8]) -> bool {
        Self::from_bytes(extension).is_some()
    }
}
