//! Records which events a period has had, so that none is written twice.

use super::PeriodEdit;
use crate::base::level::Level;
use crate::tables::accounts::Room;
use crate::tables::accounts::announced::USED_UP;

impl PeriodEdit<'_> {
    /// Returns the thresholds that are reached and have had no event, and records them as announced. It also records the first
    /// overage under a soft plan, and frees the stints that no reservation needs any more.
    pub fn take_due_thresholds(&mut self, thresholds: &[u16], level: Level) -> Vec<u16> {
        let percent = self.percent();
        let tally = &mut *self.tally;
        if let Some(cover) = &mut tally.cover {
            cover.fold_settled_stints(tally.total, self.open);
        }
        tally.has_soft_overage |= tally.has_new_soft_overage(self.open);
        let due: Vec<_> = tally.due(thresholds, percent).collect();
        if let Some(highest) = due.last() {
            tally.announced.under_mut(tally.limit).percent = *highest;
        }
        // Nobody has reached 80 % of nothing.
        if level.announces_cut_offs() && self.settled_allowance() == 0 {
            return due.last().copied().into_iter().collect();
        }
        due
    }

    pub(super) fn percent(&self) -> u16 {
        if self.is_legacy { self.tally.legacy_percent(self.used()).unwrap_or(0) } else { self.tally.percent(self.open) }
    }

    /// Lets the thresholds that are not reached any more have another event.
    pub(super) fn arm_thresholds(&mut self) {
        let percent = self.percent();
        self.tally.announced.arm(percent);
    }

    /// Keeps a period that is older than `keepPeriods` for one more period, so that its last change can be read.
    pub fn keep_longer(&mut self) {
        self.tally.is_kept_longer = true;
    }

    pub fn room(&self) -> Room {
        self.tally.room(self.open)
    }

    /// Notes that its client is [cut off](Room::cuts_off), and returns whether that gets an event.
    pub fn note_denial(&mut self, level: Level) -> bool {
        let plan = self.tally.limit;
        let mark = self.tally.announced.under(plan);
        let is_due = !mark.has_denial && (level.announces_cut_offs() || mark.percent < USED_UP);
        if is_due {
            self.tally.announced.under_mut(plan).has_denial = true;
        }
        is_due
    }
}
