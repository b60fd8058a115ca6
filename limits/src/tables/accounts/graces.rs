//! The *grace* of a period: for how long after its end it still takes late usage.
//!
//! A period keeps the grace that its policy had when the period ended. Otherwise a longer grace would reopen a final period. An
//! edit of the policy writes no account, so the book remembers the former values.
//!
//! For example, a daily limit has `grace: 1h`, and on Tuesday at noon it is edited to `24h`:
//!
//! | period | ends | grace | takes late usage until |
//! |---|---|---|---|
//! | Monday | Tuesday 00:00, before the edit | the former 1 h | Tuesday 01:00 |
//! | Tuesday | Wednesday 00:00 | the present 24 h | Thursday 00:00 |
//!
//! All dates and durations here are in seconds.

use serde::{Deserialize, Serialize};

use super::EndRange;
use super::closing::{EndedPeriods, Rewind};

/// How many former graces are kept. Beyond that the oldest two merge into the shorter: a period may close early, but none reopens.
const FORMER_MAX: usize = 8;
/// Periods end at whole minutes.
const MINUTE_SECONDS: u64 = 60;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct GraceHistory {
    /// For the periods that end after the latest edit.
    present: u32,
    /// The oldest first. A period has the first one that includes it.
    former: Vec<FormerGrace>,
}

/// A grace that an edit has replaced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct FormerGrace {
    /// Those that had ended at that edit.
    periods: EndedPeriods,
    seconds: u32,
}

impl GraceHistory {
    /// One grace for all periods, also for those that have ended.
    pub fn always(present: u32) -> Self {
        Self { present, former: Vec::new() }
    }

    /// Sets the grace of all periods but those that have `ended`.
    pub fn with_grace(mut self, grace: u32, ended: &EndedPeriods) -> Self {
        // No period has ended under a value that is replaced within the same second.
        let was_in_force = self.former.last().is_none_or(|last| last.periods != *ended);
        if grace != self.present && was_in_force {
            self.former.push(FormerGrace { periods: ended.clone(), seconds: self.present });
        }
        if self.former.len() > FORMER_MAX {
            let oldest = self.former.remove(0);
            self.former[0].seconds = self.former[0].seconds.min(oldest.seconds);
        }
        Self { present: grace, ..self }
    }

    /// Follows the correction of a wrong date. After an edit under the wrong year 2030, all periods until 2030 would otherwise
    /// count as ended before the edit, and get the former grace. Only those that exist already keep it.
    pub fn rewind(&mut self, to: Rewind) {
        for former in &mut self.former {
            former.periods.rewind(to);
        }
    }

    /// The date at which a period with this end stops taking late usage. `set_backs` is how often the date had been set back when
    /// the period got its end. It distinguishes the periods from before and after a [rewind](Self::rewind).
    pub fn closes_at(&self, end: u64, set_backs: u32) -> u64 {
        let former = self.former.iter().find(|former| former.periods.includes(end, set_backs));
        let grace = former.map_or(self.present, |former| former.seconds);
        end.saturating_add(grace.into())
    }

    /// The earliest end in `span` that has passed and is still in its grace, when the date has `reached` this second. A statement
    /// of that span is not final yet. Every whole minute counts as an end, because clients can have their own calendars.
    pub fn first_end_in_grace(&self, span: EndRange, reached: u64) -> Option<u64> {
        let first_under = |grace: u32, ends: EndRange| {
            let in_grace = EndRange { first: (reached + 1).saturating_sub(grace.into()), last: reached };
            let candidates = ends.common(in_grace);
            candidates.first.checked_next_multiple_of(MINUTE_SECONDS).filter(|end| candidates.contains(*end))
        };
        let mut remaining = span;
        for former in &self.former {
            let edited_at = former.periods.reached;
            let before_edit = EndRange { last: remaining.last.min(edited_at), ..remaining };
            if let Some(end) = first_under(former.seconds, before_edit) {
                return Some(end);
            }
            remaining.first = remaining.first.max(edited_at.saturating_add(1));
        }
        first_under(self.present, remaining)
    }

    /// The date from which no end in `span` is in its grace. The last end before an edit may outlast the last end of the span.
    pub fn last_close(&self, span: EndRange) -> Option<u64> {
        let edits = self.former.iter().map(|former| former.periods.reached);
        let last_ends = edits.chain([span.last]).map(|date| date - date % MINUTE_SECONDS);
        // As for periods from before any set-back, which keep a former grace the longest.
        last_ends.filter(|end| span.contains(*end)).map(|end| self.closes_at(end, 0)).max()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_number_of_edits_prolongs_the_grace_of_an_ended_period() {
        let mut graces = GraceHistory::default();
        for edit in 1..40 {
            let peak = 60 * edit;
            let before = graces.clone();
            graces = graces.with_grace(u32::try_from(edit * 7 % 5 * 100).unwrap(), &EndedPeriods::by(peak));
            for end in (60..=peak).step_by(60) {
                let is_recent = end + 60 * 7 > peak;
                assert!(graces.closes_at(end, 0) <= before.closes_at(end, 0));
                assert!(graces.closes_at(end, 0) == before.closes_at(end, 0) || !is_recent);
                let is_open = graces.first_end_in_grace(EndRange::only(end), peak).is_some();
                assert_eq!(is_open, peak < graces.closes_at(end, 0), "{end} at {peak}: {graces:?}");
            }
        }
    }

    #[test]
    fn span_closes_with_its_longest_grace() {
        let graces = GraceHistory::always(1000).with_grace(10, &EndedPeriods::by(130));
        let closes = [0, 120].map(|after| graces.last_close(EndRange::between(after, 250)));
        assert_eq!(closes, [Some(1120), Some(250)]);
    }

    #[test]
    fn edit_under_a_wrong_date_applies_after_its_correction_and_reopens_nothing() {
        let mut graces = GraceHistory::always(10).with_grace(50, &EndedPeriods::by(600_000));
        graces.rewind(Rewind { count: 0, to: 90 });
        let [before, after] = [0, 1].map(|set_backs| [60, 120].map(|end| graces.closes_at(end, set_backs) - end));
        assert_eq!((before, after), ([10, 10], [10, 50]));
    }
}
