//! The date, and the overrides that expire by it.

use std::collections::BTreeSet;

use super::StateMachine;
use crate::base::date::Date;

impl StateMachine {
    /// The date of the last batch. `None` until the present leader has heard the clocks of a majority, and they have agreed once.
    pub fn date(&self) -> Option<Date> {
        self.state.date.at(self.state.now)
    }

    /// Applies the first entry of a new leader. Cluster time may have stood still before it, and the date with it.
    pub fn begin_term(&mut self) {
        #[cfg(feature = "testing")]
        if crate::bugs::DATE_OF_EARLIER_LEADER.get() {
            return;
        }
        self.state.date.is_confirmed = false;
        self.update_rules(&BTreeSet::new());
    }

    pub(super) fn set_date(&mut self, offset_ns: Option<i64>) {
        if self.state.level.has_date() {
            let now = self.state.now;
            self.check_restored_holders(offset_ns.map(|offset_ns| Date(now.0.saturating_add_signed(offset_ns))));
            let before = self.state.date.estimate(now);
            self.state.date.set(offset_ns, self.state.now, self.state.level);
            if let Some((before, after)) =
                before.zip(self.state.date.estimate(now)).filter(|_| self.state.register.opened > 0)
            {
                self.state.register.peaks.note(before, after, now);
            }
            self.expire_overrides();
        }
    }

    pub(super) fn expire_overrides(&mut self) {
        let (overrides, moment) = self.state.overrides_now();
        overrides.expire(moment);
    }
}
