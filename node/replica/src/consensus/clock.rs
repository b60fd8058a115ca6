//! Cluster time on this node: the last stamp received, advanced by the monotonic clock.
//!
//! No wall clock is used. A node's estimate continues from the last stamp in its log, starting at the moment when the
//! node received it. That is never before the stamp was made. So between two log entries, cluster time advances by at
//! most the time that passed between their stamps, measured by the fastest of the clocks involved, and no window ends
//! early. When the leader changes, cluster time loses the delay of one message. After an outage of the whole cluster,
//! time continues from the last stamp in the log, and windows are longer by the length of the outage.
//!
//! Two mistakes would break this. An estimate that is ahead of the last received stamp must be set back to it, because
//! the difference comes from entries that never reached the log. And a leader must not restart its estimate from its
//! own stamps when they are appended: each time it would lose the time between stamp and append, which adds up under
//! load.
//!
//! A node that has restarted does not know the stamps at the end of its log until it applies them. If it leads by then,
//! its first stamps are too low, and its estimate jumps forward. Once a leader has applied the first entry of its term,
//! its estimate no longer jumps, because no estimate is ever below the time of the applied state.

use std::collections::VecDeque;
use std::time::Duration;

use openraft_rt::Instant as _;
use parking_lot::Mutex;
use quorate_limits::ClusterTime;
use quorate_node_platform::{Instant, Platform};

use crate::pacer::BATCHES_MAX;

#[derive(Debug)]
pub struct ClusterClock<P: Platform> {
    state: Mutex<ClockState<P>>,
}

#[derive(Debug)]
struct ClockState<P: Platform> {
    stamp: ClusterTime,
    received: Instant<P>,
    /// The time of the applied state.
    applied: ClusterTime,
    /// Stamps made by this node that are not in the log yet, or never will be.
    made: VecDeque<ClusterTime>,
}

impl<P: Platform> ClockState<P> {
    fn now(&self) -> ClusterTime {
        let elapsed: Duration = P::now().saturating_duration_since(self.received);
        #[cfg(feature = "testing")]
        if crate::bugs::active(crate::bugs::Bug::ClockTooFast) {
            return self.stamp + elapsed * 101 / 100;
        }
        self.stamp + elapsed
    }

    fn continue_from(&mut self, stamp: ClusterTime) {
        (self.stamp, self.received) = (stamp.max(self.applied), P::now());
    }
}

impl<P: Platform> Default for ClusterClock<P> {
    fn default() -> Self {
        let stamp = ClusterTime::default();
        let received = P::now();
        Self { state: Mutex::new(ClockState { stamp, received, applied: stamp, made: VecDeque::new() }) }
    }
}

impl<P: Platform> ClusterClock<P> {
    /// Makes a stamp for a log entry.
    pub fn stamp(&self) -> ClusterTime {
        let mut state = self.state.lock();
        let stamp = state.now();
        if state.made.len() == BATCHES_MAX {
            state.made.pop_front();
        }
        state.made.push_back(stamp);
        stamp
    }

    /// Observes the stamp of an entry that is appended to the log. A stamp of another leader resets the estimate.
    pub fn appended(&self, stamp: ClusterTime) {
        let mut state = self.state.lock();
        match state.made.iter().position(|made| *made == stamp) {
            Some(mine) => drop(state.made.remove(mine)),
            None => state.continue_from(stamp),
        }
    }

    /// Resets the estimate to the time of a snapshot that replaced the log before it.
    pub fn installed(&self, time: ClusterTime) {
        let mut state = self.state.lock();
        state.applied = time;
        state.continue_from(time);
    }

    /// Observes the time of the applied state. Entries that are read from disk at startup are applied, but not
    /// appended.
    pub fn applied(&self, time: ClusterTime) {
        let mut state = self.state.lock();
        state.applied = time;
        if time > state.now() {
            state.continue_from(time);
        }
    }

    pub fn now(&self) -> ClusterTime {
        self.state.lock().now()
    }

    /// Moves cluster time forward without waiting.
    #[cfg(feature = "testing")]
    pub fn skip(&self, span: Duration) {
        let mut state = self.state.lock();
        state.stamp = state.stamp + span;
    }
}

#[cfg(test)]
mod tests {
    use quorate_node_platform::testing::{self, Virtual};

    use super::*;

    const HOUR: ClusterTime = ClusterTime(3_600_000_000_000);
    const SECOND: Duration = Duration::from_secs(1);

    fn in_virtual_time(test: impl AsyncFnOnce(ClusterClock<Virtual>)) {
        testing::in_virtual_time(async { test(ClusterClock::default()).await });
    }

    #[test]
    fn own_stamps_are_appended_late_cluster_time_still_advances() {
        in_virtual_time(async |clock| {
            clock.appended(HOUR);
            for _ in 0..100 {
                let stamp = clock.stamp();
                Virtual::sleep(SECOND / 100).await;
                clock.appended(stamp);
                clock.applied(stamp);
            }
            assert_eq!(clock.now(), HOUR + SECOND);
        });
    }

    #[test]
    fn stamp_of_another_leader_is_older_the_estimate_is_set_back() {
        in_virtual_time(async |clock| {
            clock.appended(HOUR + 2 * SECOND);
            clock.appended(HOUR);
            Virtual::sleep(SECOND).await;
            assert_eq!(clock.now(), HOUR + SECOND);
        });
    }

    #[test]
    fn stamp_of_a_restarted_leader_is_below_the_applied_time_the_estimate_is_not() {
        in_virtual_time(async |clock| {
            clock.applied(HOUR + 5 * SECOND);
            clock.appended(HOUR);
            Virtual::sleep(SECOND).await;
            assert_eq!(clock.now(), HOUR + 6 * SECOND);
        });
    }

    #[test]
    fn applied_time_moves_the_clock_forward_but_never_back() {
        in_virtual_time(async |clock| {
            clock.applied(HOUR);
            Virtual::sleep(SECOND).await;
            clock.applied(HOUR + SECOND / 2);
            assert_eq!(clock.now(), HOUR + SECOND);
            clock.applied(HOUR + 5 * SECOND);
            assert_eq!(clock.now(), HOUR + 5 * SECOND);
        });
    }

    #[test]
    fn installed_snapshot_sets_the_clock_to_its_time() {
        in_virtual_time(async |clock| {
            clock.appended(HOUR + 2 * SECOND);
            clock.installed(HOUR);
            assert_eq!(clock.now(), HOUR);
        });
    }
}
