//! When a period has ended. Once the date has reached its end it stays ended, even if the date is set back, because somebody
//! may have invoiced it. No account is written then, so the dates before each step back are kept here.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::date::Date;
use crate::base::time::ClusterTime;
use crate::tables::reservation_table::OpenCharges;

/// Only steps back that follow each other, each before the date has caught up with the last, add up.
const PEAKS_MAX: usize = 32;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct DatePeaks {
    /// How often the date was set back.
    pub count: u32,
    /// For some of these steps the `count` before it, and the date before it in seconds. The dates descend.
    peaks: Arc<[(u32, u64)]>,
}

impl DatePeaks {
    pub fn note(&mut self, before: Date, after: Date) {
        if after.seconds() >= before.seconds() {
            return;
        }
        let higher = self.peaks.iter().copied().filter(|(_, peak)| *peak > before.seconds());
        let mut peaks: Vec<_> = higher.chain([(self.count, before.seconds())]).collect();
        if peaks.len() > PEAKS_MAX {
            // Ends a few periods early, but reopens none.
            peaks[0].0 = peaks.remove(1).0;
        }
        (self.count, self.peaks) = (self.count.saturating_add(1), peaks.into());
    }
}

/// What the meaning of an account depends on.
#[derive(Clone, Copy)]
pub(crate) struct AccountClock<'a> {
    pub now: ClusterTime,
    /// The date, even if the leader has yet to confirm it.
    pub today: Date,
    pub peaks: &'a DatePeaks,
    pub open: &'a OpenCharges,
}

impl AccountClock<'_> {
    /// The latest date in seconds since [`DatePeaks::count`] had this value.
    pub fn latest_since(&self, count: u32) -> u64 {
        let peak = self.peaks.peaks.iter().find(|(before, _)| *before >= count);
        peak.map_or(0, |(_, peak)| *peak).max(self.today.seconds())
    }

    /// The cluster time at which the date reaches this second, or now if it has.
    pub fn time_of(&self, seconds: u64) -> ClusterTime {
        self.now.after(Date::from_seconds(seconds).0.saturating_sub(self.today.0))
    }
}
