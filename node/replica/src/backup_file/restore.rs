//! Decides how the state of a backup is restored, and in particular how old it is.

use std::time::Duration;

use quorate_limits::{Date, Restore, SnapshotError, StateMachine, age_ns};
use quorate_membership::voters_of;

use super::Header;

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
    let created = header.created_at.timestamp_nanos_opt().map_or(u64::MAX, |ns| ns.try_into().unwrap_or(0));
    let restore = Restore {
        backup: header.id(),
        age_ns: age_of(state.last_date(), Date(created), now).unwrap_or(Restore::UNKNOWN_AGE),
        wall_clock_us: now.0 / 1000,
        pause_ns: Some(pause_ns),
        voters: voters_of(members) as u64,
    };
    let state = state.restore_for_members(&restore, members)?;
    Ok(Restored { state, pause_seconds: pause_ns.div_ceil(1_000_000_000) })
}

/// The age of a state with this `date`, unless it is unknown or impossible. The time at which its file was `created` can be much
/// later, so that only shows that a clock is wrong.
fn age_of(date: Option<Date>, created: Date, now: Date) -> Option<u64> {
    age_ns(created, now).and(age_ns(date?, now))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_counts_from_the_date_of_the_state_unless_the_clock_is_behind_that_or_the_file() {
        let at = Date::from_seconds;
        let second = 1_000_000_000;
        assert_eq!(age_of(Some(at(100)), at(150), at(160)), Some(62 * second));
        assert_eq!(age_of(Some(at(100)), at(100), at(99)), Some(second));
        assert_eq!(age_of(Some(at(100)), at(90), at(97)), None);
        assert_eq!(age_of(Some(at(100)), at(150), at(147)), None);
        assert_eq!(age_of(None, at(150), at(160)), None);
    }
}
