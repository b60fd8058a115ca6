//! Which time zones and first days the overrides of each policy set, so that the sweep need not read them.

use imbl::OrdMap;

use crate::base::indexes::change_sum;
use crate::policy::quota_override::{QuotaOverride, digest};
use crate::policy::{Limit, PolicyKey};

/// A policy, the hash of a limit's name, and the hash of the time zone and the first day, where they are set.
type Key = (PolicyKey, u64, Option<u64>, Option<u8>);

/// How many overrides have each key.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Calendars(OrdMap<Key, u64>);

impl Calendars {
    /// Adds an override, or removes it.
    pub fn index(&mut self, policy: PolicyKey, definition: &QuotaOverride, is_added: bool) {
        for values in definition.limits.iter().filter(|it| it.sets_calendar()) {
            let zone = values.time_zone.as_ref().map(|zone| digest(zone.as_bytes()));
            change_sum(&mut self.0, (policy, digest(values.name.as_bytes()), zone, values.starts_on), 1, is_added);
        }
    }

    /// Whether an override gives this limit another calendar. Reads at most four keys, because only three can agree.
    pub fn vary(&self, policy: PolicyKey, limit: &Limit) -> bool {
        let Some(calendar) = limit.calendar.as_ref().filter(|_| !self.0.is_empty()) else { return false };
        let name = digest(limit.name.as_bytes());
        let own_zone = digest(calendar.time_zone.as_bytes());
        let mut keys = self.0.range((policy, name, None, None)..=(policy, name, Some(u64::MAX), Some(u8::MAX)));
        keys.any(|((.., zone, day), _)| {
            zone.is_some_and(|zone| zone != own_zone) || day.is_some_and(|day| day != calendar.starts_on)
        })
    }
}
