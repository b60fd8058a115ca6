//! When a period has ended. Once the date has reached its end it stays ended, even if the date is set back, because somebody
//! may have invoiced it. No account is written then, so the steps back are kept here.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{EndRange, OpenCharges};
use crate::base::date::Date;
use crate::base::level::Level;
use crate::base::time::ClusterTime;

/// Only steps back that follow each other, each before the date has caught up with the last, add up.
const PEAKS_MAX: usize = 32;
/// A shorter step back leaves no period more than two periods ahead.
const LEAP_SECONDS: u64 = 120;
/// A step forward up to this length only corrects the clocks, and undoes no leap.
const RETURN_SECONDS: u64 = LEAP_SECONDS / 2;
const LEAPS_MAX: usize = 32;
/// From [`INVOICES`](crate::base::level::INVOICES) on, only a longer step back moves a period, or lets one begin that had ended.
const REWIND_SECONDS: u64 = 24 * 3600;

/// For some steps back, [`DateRewinds::count`] and the date in seconds before them. The dates descend.
type Peaks = Arc<[(u32, u64)]>;

/// The latest date since [`DateRewinds::count`] had this value.
fn latest_since(peaks: &Peaks, count: u32, today: u64) -> u64 {
    peaks.iter().find(|(before, _)| *before >= count).map_or(today, |(_, peak)| today.max(*peak))
}

/// Adds the date before a step back, which must be the lowest.
fn with_peak(higher: impl Iterator<Item = (u32, u64)>, peak: (u32, u64)) -> Peaks {
    let mut peaks: Vec<_> = higher.chain([peak]).collect();
    if peaks.len() > PEAKS_MAX {
        // Ends a few periods early, but reopens none.
        peaks[0].0 = peaks.remove(1).0;
    }
    peaks.into()
}

/// Which periods had ended at some moment. A period that begins after a wrong date was corrected is not among them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct EndedPeriods {
    /// The later dates that only periods from before a long step back have seen.
    peaks: Peaks,
    /// The last end, in seconds, of all other periods.
    pub reached: u64,
}

impl EndedPeriods {
    pub fn at(clock: AccountClock<'_>) -> Self {
        let reached = clock.reached();
        Self { peaks: clock.peaks.peaks.iter().copied().filter(|(_, peak)| *peak > reached).collect(), reached }
    }

    #[cfg(test)]
    pub fn by(reached: u64) -> Self {
        Self { peaks: Peaks::default(), reached }
    }

    /// For a period that was placed when [`DateRewinds::count`] had this value.
    pub fn includes(&self, end: u64, count: u32) -> bool {
        end <= latest_since(&self.peaks, count, self.reached)
    }

    pub fn rewind(&mut self, Rewind { count, to }: Rewind) {
        if to < self.reached {
            self.peaks = with_peak(self.peaks.iter().copied(), (count, self.reached));
            self.reached = to;
        }
    }
}

/// A step back of the date by more than a day.
#[derive(Clone, Copy)]
pub(crate) struct Rewind {
    /// [`DateRewinds::count`] before it.
    pub count: u32,
    /// In seconds.
    pub to: u64,
}

/// A long step back of the date. The dates are in seconds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Leap {
    /// [`DateRewinds::count`] before it.
    pub count: u32,
    pub at: ClusterTime,
    /// [`DateRewinds::peaks`] before it.
    peaks: Peaks,
    from: u64,
    pub to: u64,
    pub undone: Option<Return>,
}

/// The jump forward that has undone a [`Leap`].
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Return {
    /// [`DateRewinds::count`] at that time.
    pub count: u32,
    /// The latest date between the two, in seconds.
    pub latest: u64,
}

impl Leap {
    /// The latest date before it, since [`DateRewinds::count`] had this value.
    pub fn latest_since(&self, count: u32) -> u64 {
        latest_since(&self.peaks, count, self.from)
    }

    fn is_rewind(&self) -> bool {
        self.from.saturating_sub(self.to) > REWIND_SECONDS
    }
}

/// A [`Leap`] that may have moved periods back.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct MovingLeap {
    count: u32,
    /// In seconds.
    pub to: u64,
    is_undone: bool,
}

/// What is known of the date from [`INVOICES`](crate::base::level::INVOICES) on, also while no account exists. The dates are in
/// seconds.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SinceRaise {
    /// The latest date before the level was raised; 0 if there was none.
    date: u64,
    /// [`DateRewinds::count`] at that time.
    count: u32,
    /// [`AccountClock::reached`] after the last step back.
    reached: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct DateRewinds {
    /// How often the date was set back.
    pub count: u32,
    peaks: Peaks,
    /// The latest ones, the oldest first.
    pub(super) leaps: Arc<[Leap]>,
    /// `None` below [`INVOICES`](crate::base::level::INVOICES). Snapshots store it separately.
    #[serde(skip)]
    pub since_raise: Option<SinceRaise>,
}

impl DateRewinds {
    /// Begins the rules of [`INVOICES`](crate::base::level::INVOICES).
    pub fn raise(&mut self, today: Date) {
        let date = latest_since(&self.peaks, 0, today.seconds());
        self.since_raise = Some(SinceRaise { date, count: self.count, reached: 0 });
    }

    /// Whether a leap moves an open period back that starts at this second. Each leap keeps the rule of its feature level.
    pub(super) fn moves_back(&self, leap: &Leap, start: u64, longest_seconds: u64) -> bool {
        if self.since_raise.is_some_and(|raise| leap.count >= raise.count) {
            leap.is_rewind() && start > leap.to
        } else {
            start > leap.to + 2 * longest_seconds
        }
    }

    /// Lets [`AccountClock::reached`] follow a change of the date. If it goes back, returns the ends that lie ahead again.
    pub fn keep_reached(&mut self, before: Date, after: Date) -> Option<EndRange> {
        let since_raise = self.since_raise.as_mut().filter(|_| after < before)?;
        let reached = since_raise.reached.max(before.seconds());
        let is_rewind = before.seconds() - after.seconds() > REWIND_SECONDS;
        since_raise.reached = if is_rewind { after.seconds() } else { reached };
        is_rewind.then(|| EndRange::between(after.seconds(), reached))
    }

    /// The same ends for the leaps that it remembers.
    pub fn rewinds(&self) -> impl Iterator<Item = EndRange> {
        self.leaps.iter().filter(|leap| leap.is_rewind()).map(|leap| EndRange::between(leap.to, leap.from))
    }

    /// Periods move only when these change.
    pub fn moving_leaps(&self) -> Vec<MovingLeap> {
        let moves = |leap: &&Leap| leap.is_rewind() || self.since_raise.is_none_or(|raise| leap.count < raise.count);
        let summary = |leap: &Leap| MovingLeap { count: leap.count, to: leap.to, is_undone: leap.undone.is_some() };
        self.leaps.iter().filter(moves).map(summary).collect()
    }

    pub fn has_leaps(&self) -> bool {
        !self.leaps.is_empty()
    }

    /// Notes a change of the date.
    pub fn note(&mut self, before: Date, after: Date, at: ClusterTime) {
        if after.seconds() >= before.seconds() {
            if after.0.saturating_sub(before.0) > Date::from_seconds(RETURN_SECONDS).0 {
                self.note_return(before.seconds(), after.seconds());
            }
            return;
        }
        if after.seconds() + LEAP_SECONDS <= before.seconds() {
            let from = before.seconds();
            let to = after.seconds();
            let peaks = Arc::clone(&self.peaks);
            let leap = Leap { count: self.count, at, peaks, from, to, undone: None };
            let kept = self.leaps.iter().skip((self.leaps.len() + 1).saturating_sub(LEAPS_MAX));
            self.leaps = kept.cloned().chain([leap]).collect();
        }
        let higher = self.peaks.iter().copied().filter(|(_, peak)| *peak > before.seconds());
        self.peaks = with_peak(higher, (self.count, before.seconds()));
        self.count = self.count.saturating_add(1);
    }

    /// Marks the leaps that a jump forward undoes: one from whose date it was still away, and with it the later ones, even if
    /// it has caught up with those.
    fn note_return(&mut self, before: u64, after: u64) {
        let is_reached = |leap: &Leap| leap.undone.is_none() && leap.from < after + LEAP_SECONDS;
        let is_undone = |leap: &Leap| is_reached(leap) && leap.from >= before + RETURN_SECONDS;
        let Some(first) = self.leaps.iter().position(is_undone) else { return };
        for leap in Arc::make_mut(&mut self.leaps)[first..].iter_mut().filter(|leap| is_reached(leap)) {
            leap.undone = Some(Return { count: self.count, latest: latest_since(&self.peaks, leap.count + 1, before) });
        }
    }
}

/// What the meaning of an account depends on.
#[derive(Clone, Copy)]
pub(crate) struct AccountClock<'a> {
    pub now: ClusterTime,
    /// The date, even if the leader has yet to confirm it.
    pub today: Date,
    pub level: Level,
    pub peaks: &'a DateRewinds,
    pub open: &'a OpenCharges,
}

impl AccountClock<'_> {
    /// Whether the feature level is at least [`INVOICES`](crate::base::level::INVOICES).
    pub fn has_terms(&self) -> bool {
        self.peaks.since_raise.is_some()
    }

    /// Whether the date had reached this end when the feature level was raised. False for 0, the end of a `Balance`.
    pub fn ended_at_level_4(&self, end: u64) -> bool {
        self.peaks.since_raise.is_some_and(|raise| (1..=raise.date).contains(&end))
    }

    /// The date in seconds up to which all periods have ended: the latest since the date last went back by more than a day.
    /// 0 without [terms](Self::has_terms).
    pub fn reached(&self) -> u64 {
        self.peaks.since_raise.map_or(0, |raise| raise.reached.max(self.today.seconds()))
    }

    /// The latest date in seconds that any account has seen.
    pub fn peak(&self) -> u64 {
        self.latest_since(0).max(self.reached())
    }

    /// The latest date in seconds since [`DateRewinds::count`] had this value.
    pub fn latest_since(&self, count: u32) -> u64 {
        latest_since(&self.peaks.peaks, count, self.today.seconds())
    }

    /// The cluster time at which the date reaches this second, or now if it has.
    pub fn time_of(&self, seconds: u64) -> ClusterTime {
        self.now.after(Date::from_seconds(seconds).0.saturating_sub(self.today.0))
    }
}
