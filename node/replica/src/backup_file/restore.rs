//! Decides how the state of a backup is restored, and in particular whether holders of locks and slots survive.
//!
//! None does. The old cluster may have passed each of them on, and only a clock could tell that it had no time to. A clock that
//! is behind looks the same as a backup that is young.

use std::time::Duration;

use quorate_limits::{Date, Restore, SnapshotError, StateMachine};
use quorate_membership::voters_of;

use super::Header;

/// How far a right clock may be behind the date of a cluster: 2 s.
const DATE_ERROR_NS: u64 = 2_000_000_000;

/// The first state of a new cluster.
pub struct Restored {
    pub state: StateMachine,
    /// For how long it grants no lock or slot.
    pub pause_seconds: u64,
}

/// Restores a backup for a cluster of this many `members`. `now` is the wall clock of this machine.
///
/// # Errors
/// The state contradicts itself, or is that before a bootstrap.
pub fn restore(
    header: &Header,
    state: StateMachine,
    members: usize,
    pause: Option<Duration>,
    now: Date,
) -> Result<Restored, SnapshotError> {
    let pause_ns = pause.map_or_else(|| state.safe_pause_ns(), |pause| pause.as_nanos().try_into().unwrap_or(u64::MAX));
    let restore = Restore {
        backup: header.id(),
        age_ns: age_ns(&header.version, state.last_date(), now).unwrap_or(Restore::UNKNOWN_AGE),
        wall_clock_us: now.0 / 1000,
        pause_ns: Some(pause_ns),
        voters: voters_of(members) as u64,
    };
    let state = state.restore_for_members(&restore, members)?;
    Ok(Restored { state, pause_seconds: pause_ns.div_ceil(1_000_000_000) })
}

/// Release 0.3 promised to keep the holders whose time has not passed, so its files have an age, unless that is impossible. It
/// is counted from the state's own date, because the times in their headers can be too late.
fn age_ns(release: &str, date: Option<Date>, now: Date) -> Option<u64> {
    now.0.saturating_add(DATE_ERROR_NS).checked_sub(date.filter(|_| release.starts_with("0.3."))?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_of_0_3_with_a_date_in_the_past_has_an_age() {
        let (at, second) = (Date::from_seconds, 1_000_000_000);
        assert_eq!(age_ns("0.3.0", Some(at(100)), at(160)), Some(62 * second));
        assert_eq!(age_ns("0.3.0", Some(at(100)), at(99)), Some(second));
        assert_eq!(age_ns("0.3.0", Some(at(100)), at(97)), None);
        assert_eq!(age_ns("0.3.0", None, at(160)), None);
        assert_eq!(age_ns("0.30.0", Some(at(100)), at(160)), None);
    }
}
