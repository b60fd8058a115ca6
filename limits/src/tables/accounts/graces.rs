//! For how long the periods of a book take late usage after their end. Each keeps the grace that its policy had at that end.

use serde::{Deserialize, Serialize};

use super::EndRange;
use super::closing::{Ended, Rewind};

/// After more edits the oldest two share the shorter grace, which reopens no period.
const EARLIER_MAX: usize = 8;
/// Periods end at whole minutes.
const MINUTE_SECONDS: u64 = 60;

/// All times are in seconds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Graces {
    present: u32,
    /// Each with the periods that had ended when it was edited, the oldest first.
    earlier: Vec<(Ended, u32)>,
}

impl Graces {
    /// The same for all periods, also for those that have ended.
    pub fn always(present: u32) -> Self {
        Self { present, earlier: Vec::new() }
    }

    /// After an edit.
    pub fn changed(mut self, grace: u32, ended: &Ended) -> Self {
        if grace != self.present && self.earlier.last().is_none_or(|(last, _)| last != ended) {
            self.earlier.push((ended.clone(), self.present));
        }
        if self.earlier.len() > EARLIER_MAX {
            let (_, oldest) = self.earlier.remove(0);
            self.earlier[0].1 = self.earlier[0].1.min(oldest);
        }
        Self { present: grace, ..self }
    }

    /// An edit under a wrong date also applies to the periods that begin after its correction.
    pub fn rewind(&mut self, to: Rewind) {
        self.earlier.iter_mut().for_each(|(ended, _)| ended.rewind(to));
    }

    /// The date at which a period with this end stops taking late usage. It was placed after so many steps back of the date.
    #[inline]
    pub fn closes_at(&self, end: u64, set_backs: u32) -> u64 {
        let earlier = self.earlier.iter().find(|(ended, _)| ended.has(end, set_backs));
        end.saturating_add(earlier.map_or(self.present, |(_, grace)| *grace).into())
    }

    /// The first end in a span that the date has `reached`, and whose grace is not over.
    pub fn first_open(&self, span: EndRange, reached: u64) -> Option<u64> {
        let mut first = span.first;
        let earlier = self.earlier.iter().map(|(ended, grace)| (ended.reached, *grace));
        earlier.chain([(u64::MAX, self.present)]).find_map(|(last, grace)| {
            let end = first.max((reached + 1).saturating_sub(grace.into())).checked_next_multiple_of(MINUTE_SECONDS);
            first = first.max(last.saturating_add(1));
            end.filter(|end| *end <= last.min(span.last).min(reached))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_number_of_edits_prolongs_the_grace_of_an_ended_period() {
        let mut graces = Graces::default();
        for edit in 1..40 {
            let (peak, before) = (60 * edit, graces.clone());
            graces = graces.changed(u32::try_from(edit * 7 % 5 * 100).unwrap(), &Ended::by(peak));
            for end in (60..=peak).step_by(60) {
                let is_recent = end + 60 * 7 > peak;
                assert!(graces.closes_at(end, 0) <= before.closes_at(end, 0));
                assert!(graces.closes_at(end, 0) == before.closes_at(end, 0) || !is_recent);
                let is_open = graces.first_open(EndRange::only(end), peak).is_some();
                assert_eq!(is_open, peak < graces.closes_at(end, 0), "{end} at {peak}: {graces:?}");
            }
        }
    }

    #[test]
    fn edit_under_a_wrong_date_applies_after_its_correction_and_reopens_nothing() {
        let mut graces = Graces::always(10).changed(50, &Ended::by(600_000));
        graces.rewind(Rewind { count: 0, to: 90 });
        let [before, after] = [0, 1].map(|set_backs| [60, 120].map(|end| graces.closes_at(end, set_backs) - end));
        assert_eq!((before, after), ([10, 10], [10, 50]));
    }
}
