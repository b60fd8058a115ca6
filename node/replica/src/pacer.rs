//! Decides when the next batch is sent while others are in flight: a part by a node, or an entry by the leader.
//!
//! A batch costs messages and flushes whatever its size, so a busy node should send few and full ones. But a node that waits
//! for a slow disk or a distant leader has CPU time to spare, and a request that waits for an earlier batch misses a flush.
//! So the more bytes are in flight, the longer the next batch collects requests. While little is in flight, it does not wait.

use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use parking_lot::Mutex;
use quorate_node_platform::{Instant, Platform, wait_until};
use tokio::sync::Notify;

/// The maximum number of batches in flight.
pub const BATCHES_MAX: usize = 8;
/// The bounds of the time between two batches. A shorter gap is left out, because a timer would round it up.
const GAP_MIN: Duration = Duration::from_millis(1);
const GAP_MAX: Duration = Duration::from_millis(4);
/// The batches in flight are large if they have this many bytes together.
const LARGE_BYTES: usize = 64 << 10;

#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The time between two batches, for each KiB in flight.
    pub gap_per_kib: Duration,
    /// The maximum number of large batches in flight.
    pub large_max: usize,
}

pub struct Pacer<P: Platform> {
    pace: Pace,
    flight: Mutex<Flight<P>>,
    changed: Notify,
}

struct Flight<P: Platform> {
    batches: usize,
    bytes: usize,
    last_sent: Instant<P>,
    /// The time for which [`Pacer::turn`] waits.
    awaited: Option<Instant<P>>,
}

impl<P: Platform> Flight<P> {
    /// How long the next batch must wait. `None` if it must wait for another to end.
    fn wait(&self, pace: Pace, now: Instant<P>) -> Option<Duration> {
        let batches_max = if self.bytes < LARGE_BYTES { BATCHES_MAX } else { pace.large_max };
        let gap = pace.gap_per_kib.saturating_mul(u32::try_from(self.bytes).unwrap_or(u32::MAX)) / 1024;
        let due = if gap < GAP_MIN { now } else { self.last_sent + gap.min(GAP_MAX) };
        (self.batches < batches_max).then(|| due.saturating_duration_since(now))
    }
}

impl<P: Platform> Pacer<P> {
    pub fn new(pace: Pace) -> Arc<Self> {
        let now = P::now();
        let flight = Mutex::new(Flight { batches: 0, bytes: 0, last_sent: now, awaited: None });
        Arc::new(Self { pace, flight, changed: Notify::new() })
    }

    /// Waits until the next batch may be sent. Only one task at a time may wait and then send.
    pub async fn turn(&self) {
        loop {
            let changed = self.changed.notified();
            let wait = {
                let mut flight = self.flight.lock();
                let now = P::now();
                let wait = flight.wait(self.pace, now);
                flight.awaited = wait.filter(|wait| !wait.is_zero()).map(|wait| now + wait);
                wait
            };
            match wait {
                Some(Duration::ZERO) => return,
                Some(wait) => drop(P::timeout(wait, changed).await),
                None => changed.await,
            }
        }
    }

    /// Notes that a request has arrived. That ends a wait on time, which a timer does only to the millisecond.
    pub fn arrived(&self) {
        let is_due = self.flight.lock().awaited.take_if(|due| *due <= P::now()).is_some();
        if is_due {
            self.changed.notify_waiters();
        }
    }

    /// Counts a batch as in flight until the result is dropped.
    pub fn send(self: &Arc<Self>, bytes: usize) -> InFlight<P> {
        let mut flight = self.flight.lock();
        (flight.batches, flight.bytes, flight.last_sent) = (flight.batches + 1, flight.bytes + bytes, P::now());
        InFlight { pacer: Arc::clone(self), bytes }
    }

    /// Waits until nothing is in flight.
    pub async fn idle(&self) {
        wait_until(&self.changed, || (self.flight.lock().batches == 0).then_some(())).await;
    }
}

pub struct InFlight<P: Platform> {
    pacer: Arc<Pacer<P>>,
    bytes: usize,
}

impl<P: Platform> Drop for InFlight<P> {
    fn drop(&mut self) {
        let mut flight = self.pacer.flight.lock();
        (flight.batches, flight.bytes) = (flight.batches - 1, flight.bytes - self.bytes);
        drop(flight);
        self.pacer.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use quorate_node_platform::testing::{Virtual, in_virtual_time};

    use super::*;

    const PACE: Pace = Pace { gap_per_kib: Duration::from_millis(2), large_max: 2 };

    /// The microseconds until the next batch may be sent; `None` if not within a second.
    async fn wait(pacer: &Pacer<Virtual>) -> Option<u128> {
        let began = Virtual::now();
        Virtual::timeout(Duration::from_secs(1), pacer.turn()).await.map(|()| began.elapsed().as_micros())
    }

    #[test]
    fn small_batches_never_wait_and_the_gap_grows_with_the_bytes_in_flight() {
        in_virtual_time(async {
            let pacer = Pacer::new(PACE);
            for (bytes, micros) in [(30, 0), (511, 0), (512, 1000), (1024, 2000), (1536, 3000), (4 << 20, 4000)] {
                assert_eq!(wait(&pacer).await, Some(0));
                let _in_flight = pacer.send(bytes);
                assert_eq!(wait(&pacer).await, Some(micros), "{bytes} bytes");
            }
        });
    }

    #[test]
    fn batches_in_flight_are_bounded_and_large_ones_more_so() {
        in_virtual_time(async {
            for (bytes, batches) in [(30, BATCHES_MAX), (LARGE_BYTES, PACE.large_max)] {
                let pacer = Pacer::new(PACE);
                let mut in_flight = Vec::new();
                while in_flight.len() <= BATCHES_MAX && wait(&pacer).await.is_some() {
                    in_flight.push(pacer.send(bytes));
                }
                assert_eq!(in_flight.len(), batches, "{bytes} bytes");
                in_flight.pop();
                assert_eq!(wait(&pacer).await, Some(0));
            }
        });
    }

    #[test]
    fn end_of_the_last_batch_ends_every_wait() {
        in_virtual_time(async {
            let pacer = Pacer::new(PACE);
            let in_flight = pacer.send(2048);
            let began = Virtual::now();
            Virtual::spawn(async move {
                Virtual::sleep(Duration::from_micros(300)).await;
                drop(in_flight);
            });
            let idle = async {
                pacer.idle().await;
                began.elapsed().as_micros()
            };
            assert_eq!(futures::join!(wait(&pacer), idle), (Some(300), 300));
        });
    }
}
