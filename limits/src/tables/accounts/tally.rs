//! The numbers of one period of an account, and the thresholds that they have reached.

use serde::{Deserialize, Serialize};

use crate::log::accounts::TOTAL_MAX;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// Counted up within its account.
    pub number: u32,
    /// In seconds since 1970. A `Balance` has the end 0.
    pub start: u64,
    pub end: u64,
    pub limit: u64,
    pub granted: i64,
    /// What is used or reserved. The reservations say which part is theirs, so nothing is written when one of them ends.
    /// It never saturates, or a refund would take what others have used.
    pub total: u128,
    /// For a `Balance`, what was used at its latest grant. Thresholds count from there.
    pub used_at_grant: u64,
    /// Events were written for the thresholds up to this percentage.
    pub announced: u16,
    /// Whether it became final when it was too old to be kept. It stays for one more period, so that it can be read.
    pub is_late: bool,
}

/// An amount as it is shown.
pub(crate) fn saturated(amount: u128) -> u64 {
    amount.try_into().map_or(TOTAL_MAX, |amount| TOTAL_MAX.min(amount))
}

impl Tally {
    pub fn allowance(&self) -> i64 {
        self.granted.saturating_add_unsigned(self.limit)
    }

    /// Negative if it is overdrawn.
    pub fn left(&self) -> i64 {
        self.allowance().saturating_sub_unsigned(self.total.try_into().unwrap_or(u64::MAX))
    }

    pub fn charge(&mut self, amount: u64) {
        self.total = self.total.saturating_add(amount.into());
    }

    /// `None` while nothing is allowed.
    fn percent(&self, used: u64) -> Option<u16> {
        let base = self.allowance().saturating_sub_unsigned(self.used_at_grant);
        // 100 times the largest total fits into 64 bits.
        let percent =
            (used.min(TOTAL_MAX).saturating_sub(self.used_at_grant) * 100).checked_div(base.try_into().ok()?)?;
        Some(percent.try_into().unwrap_or(u16::MAX))
    }

    /// Arms the thresholds again that lie above `used`. Must follow every change that lowers the percentage.
    pub fn rearm(&mut self, used: u64) {
        self.used_at_grant = self.used_at_grant.min(used);
        self.announced = self.announced.min(self.percent(used).unwrap_or(self.announced));
    }

    /// The thresholds that `used` has reached, and for which no event was written.
    pub fn due<'a>(&self, thresholds: &'a [u16], used: u64) -> impl Iterator<Item = u16> + use<'a> {
        let due = self.announced.saturating_add(1)..=self.percent(used).unwrap_or(0);
        thresholds.iter().copied().filter(move |threshold| due.contains(threshold))
    }
}
