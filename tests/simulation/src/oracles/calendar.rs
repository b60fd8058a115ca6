//! Checks the responses for calendar limits against the true date: each is in the window of its time, and no window admits
//! more than the limit. It knows the calendar around [`MIDNIGHT`] by heart, and uses no time zone database.

use std::collections::BTreeMap;

use quorate_limits::Period;

use crate::wall_clock::{MIDNIGHT, SECOND};

/// The domain of these policies. Their limits never change.
pub const DOMAIN: &str = "calendar";

const MINUTE: u64 = 60 * SECOND;
const DAY: u64 = 1440 * MINUTE;

/// The start and the end of the period that contains a date near [`MIDNIGHT`].
pub fn window(period: Period, date: u64) -> (u64, u64) {
    let (before, after) = match period {
        Period::Minute => return (date - date % MINUTE, date - date % MINUTE + MINUTE),
        Period::Day => (DAY, DAY),
        Period::Month => (31 * DAY, 28 * DAY),
        Period::Hour | Period::Week | Period::Year => panic!("no simulated policy has the period {period:?}"),
    };
    if date < MIDNIGHT { (MIDNIGHT - before, MIDNIGHT) } else { (MIDNIGHT, MIDNIGHT + after) }
}

/// What a client has learned from a response.
#[derive(Clone, Copy, Debug)]
pub struct CalendarResponse {
    pub policy: &'static str,
    pub client: &'static str,
    pub period: Period,
    pub limit: u64,
    /// The hits that the client uses: none if it was denied, and of a reservation those that it will settle.
    pub used: u64,
    /// The end of the window, according to the response.
    pub end: u64,
}

/// The hits that clients have used, by policy, client and end of the window.
#[derive(Default)]
pub struct ObservedWindows(BTreeMap<(&'static str, &'static str, u64), u64>);

impl ObservedWindows {
    /// Checks a response that was decided by a date from `earliest` to `latest`.
    ///
    /// # Errors
    /// Its window is not the calendar's at that time, or has admitted too much.
    pub fn decided(&mut self, response: CalendarResponse, (earliest, latest): (u64, u64)) -> Result<(), String> {
        let CalendarResponse { policy, client, period, limit, used, end } = response;
        let (start, true_end) = window(period, end - 1);
        if end != true_end {
            return Err(format!("no {period:?} ends when this response says: {response:?}"));
        }
        if start > latest {
            return Err(format!("a {period:?} has begun {} ns too early: {response:?}", start - latest));
        }
        if end <= earliest {
            return Err(format!("a {period:?} goes on {} ns too long: {response:?}", earliest - end));
        }
        let total = self.0.entry((policy, client, end)).or_default();
        *total += used;
        if *total > limit { Err(format!("{total} hits were used in one {period:?}: {response:?}")) } else { Ok(()) }
    }
}
