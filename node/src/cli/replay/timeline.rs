//! Divides the time of a log into the bars of one line.

use quorate_limits::Date;

const BARS_MAX: u64 = 72;
const DAY: u64 = 86_400;
/// In seconds. Longer bars have whole days.
const ROUND_LENGTHS: [u64; 17] =
    [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200];
const HEIGHTS: [char; 9] = ['·', '▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

pub(super) struct Timeline {
    start_seconds: u64,
    pub bar_seconds: u64,
}

impl Timeline {
    /// Bars begin at round times in UTC, which may take one more of them.
    pub fn new(first: Date, last: Date) -> Self {
        let shortest = (last.seconds() - first.seconds() + 1).div_ceil(BARS_MAX);
        let round = ROUND_LENGTHS.into_iter().find(|length| *length >= shortest);
        let bar_seconds = round.unwrap_or(shortest.next_multiple_of(DAY));
        Self { start_seconds: first.seconds() - first.seconds() % bar_seconds.min(DAY), bar_seconds }
    }

    pub fn bar_of(&self, date: Date) -> usize {
        usize::try_from((date.seconds() - self.start_seconds) / self.bar_seconds).unwrap_or_default()
    }

    pub fn start_of(&self, bar: usize) -> Date {
        Date::from_seconds(self.start_seconds + bar as u64 * self.bar_seconds)
    }
}

/// Heights are rounded up, so a single denial is visible.
pub(super) fn bars(counts: &[usize]) -> String {
    let highest = counts.iter().copied().max().unwrap_or(0).max(1);
    counts.iter().map(|count| HEIGHTS[(count * (HEIGHTS.len() - 1)).div_ceil(highest)]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_of_an_instant_or_of_decades_fits_into_one_line() {
        let first = Date::from_seconds(DAY + 7);
        for (seconds, bar_seconds, last_bar) in
            [(0, 1, 0), (3599, 60, 60), (7 * DAY, 10_800, 56), (20_000 * DAY, 278 * DAY, 71)]
        {
            let last = Date::from_seconds(first.seconds() + seconds);
            let timeline = Timeline::new(first, last);
            assert_eq!((timeline.bar_seconds, timeline.bar_of(last)), (bar_seconds, last_bar));
        }
    }

    #[test]
    fn single_denial_is_visible_next_to_a_thousand() {
        assert_eq!(bars(&[0, 1, 500, 1000]), "·▁▄█");
    }
}
