//! Whether a client that fails open suspects an outage, or knows of one. It sends nothing, and reads no clock.
//!
//! An attempt without a decision raises a suspicion, and any sign that the cluster decides ends it. A timer runs
//! meanwhile, which starts the probes. Only that timer makes an outage known, so none is known without probes.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::time::Instant;

const PROBE_EVERY: Duration = Duration::from_millis(250);
/// Longer than an election takes.
const KNOWN_AFTER_MIN: Duration = Duration::from_millis(3500);
/// A client with a long deadline wants to wait, so it knows of an outage only this long before that has passed.
const KNOWN_BEFORE_DEADLINE: Duration = Duration::from_millis(1500);
/// A timer that is later than this was paused, so the time since says nothing about the cluster.
const LATENESS_MAX: Duration = Duration::from_secs(2);
/// How long probes continue without a call.
const IDLE_MAX: Duration = Duration::from_mins(1);

pub(crate) struct Outage {
    known_after: Duration,
    state: Mutex<State>,
    became_known: Notify,
}

#[derive(Default)]
struct State {
    suspicion: Option<Suspicion>,
    /// It outlives a suspicion until its next tick, so that short suspicions do not each start a task.
    timer: Option<Timer>,
    timers_started: u64,
    /// What probes name. A token may be valid for some domains only.
    domain: String,
    /// When the last call got a decision, in `domain`.
    decided: Option<Instant>,
    is_closed: bool,
}

struct Suspicion {
    since: Instant,
    next_probe: Instant,
    last_call: Instant,
    is_known: bool,
}

/// The next tick of the task that starts probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Timer {
    /// A task whose runtime has paused is replaced by one with another number.
    number: u64,
    pub due: Instant,
}

/// What that task does now.
pub(crate) struct Tick {
    /// The domain of a probe, if one is due.
    pub probe: Option<String>,
    pub next: Timer,
}

impl Timer {
    fn is_stale(self, now: Instant) -> bool {
        now > self.due + LATENESS_MAX
    }
}

impl Suspicion {
    fn new(now: Instant) -> Self {
        Self { since: now, next_probe: now + PROBE_EVERY, last_call: now, is_known: false }
    }
}

impl State {
    fn forget(&mut self) {
        (self.suspicion, self.timer) = (None, None);
    }

    fn forget_if_stale(&mut self, now: Instant) {
        if self.timer.is_some_and(|timer| timer.is_stale(now)) {
            self.forget();
        }
    }
}

impl Outage {
    /// For a client with this deadline.
    pub fn new(deadline: Duration) -> Self {
        let known_after = deadline.saturating_sub(KNOWN_BEFORE_DEADLINE).max(KNOWN_AFTER_MIN);
        Self { known_after, state: Mutex::default(), became_known: Notify::new() }
    }

    /// Notes a new call. Returns a future that completes when an outage becomes known, or `None` if one already is.
    pub fn begin_call(&self, now: Instant) -> Option<Notified<'_>> {
        let mut state = self.state.lock();
        state.forget_if_stale(now);
        if let Some(suspicion) = &mut state.suspicion {
            suspicion.last_call = now;
            if suspicion.is_known {
                return None;
            }
        }
        Some(self.became_known.notified())
    }

    /// Notes that a call in this domain has trouble. If a timer is returned, the caller starts a task for it.
    pub fn suspect(&self, domain: &str, now: Instant) -> Option<Timer> {
        let mut state = self.state.lock();
        state.forget_if_stale(now);
        if state.is_closed || state.suspicion.is_some() {
            return None;
        }
        state.suspicion = Some(Suspicion::new(now));
        if state.decided.is_none() {
            domain.clone_into(&mut state.domain);
        }
        if state.timer.is_some() {
            return None;
        }
        state.timers_started += 1;
        state.timer = Some(Timer { number: state.timers_started, due: now + PROBE_EVERY });
        state.timer
    }

    /// Ends the suspicion. `decided` is the domain and the time of a decision that a call got.
    pub fn end(&self, decided: Option<(&str, Instant)>) {
        let mut state = self.state.lock();
        if let Some((domain, now)) = decided {
            domain.clone_into(&mut state.domain);
            state.decided = Some(now);
        }
        let was_known = state.suspicion.take().is_some_and(|suspicion| suspicion.is_known);
        drop(state);
        if was_known {
            tracing::info!("the outage has ended, and requests are sent to the nodes again");
        }
    }

    pub fn has_decision_since(&self, start: Instant) -> bool {
        self.state.lock().decided.is_some_and(|decided| decided > start)
    }

    /// Stops the probes for good.
    pub fn close(&self) {
        let mut state = self.state.lock();
        state.is_closed = true;
        state.forget();
    }

    /// Advances the time for a timer that is due. `None` ends its task.
    pub fn tick(&self, timer: Timer, now: Instant) -> Option<Tick> {
        let mut guard = self.state.lock();
        let state = &mut *guard;
        if state.timer != Some(timer) {
            return None;
        }
        let Some(suspicion) = state.suspicion.as_mut().filter(|it| now < it.last_call + IDLE_MAX) else {
            state.forget();
            return None;
        };
        if timer.is_stale(now) {
            *suspicion = Suspicion { last_call: suspicion.last_call, ..Suspicion::new(now) };
        }
        let probe = (now >= suspicion.next_probe).then(|| state.domain.clone());
        if probe.is_some() {
            suspicion.next_probe = now + PROBE_EVERY;
        }
        let known_at = suspicion.since + self.known_after;
        let becomes_known = now >= known_at && !std::mem::replace(&mut suspicion.is_known, true);
        let due = if suspicion.is_known { suspicion.next_probe } else { suspicion.next_probe.min(known_at) };
        let next = Timer { due, ..timer };
        state.timer = Some(next);
        if becomes_known {
            let domain = state.domain.clone();
            drop(guard);
            self.became_known.notify_waiters();
            tracing::warn!(
                domain,
                after = ?self.known_after,
                "Quorate has an outage, so requests are admitted immediately and without a decision until it ends"
            );
        }
        Some(Tick { probe, next })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// An outage whose timer is always on time.
    struct Run {
        outage: Outage,
        start: Instant,
        timer: Option<Timer>,
        probes: Vec<String>,
    }

    impl Run {
        fn suspicious(deadline_seconds: u64) -> Self {
            let (outage, start) = (Outage::new(Duration::from_secs(deadline_seconds)), Instant::now());
            let timer = outage.suspect("first", start);
            Self { outage, start, timer, probes: vec![] }
        }

        fn at(&self, millis: u64) -> Instant {
            self.start + Duration::from_millis(millis)
        }

        fn advance_to(&mut self, millis: u64) {
            while let Some(timer) = self.timer.filter(|timer| timer.due <= self.at(millis)) {
                let tick = self.outage.tick(timer, timer.due);
                self.timer = tick.as_ref().map(|tick| tick.next);
                self.probes.extend(tick.and_then(|tick| tick.probe));
            }
        }

        fn is_known_at(&mut self, millis: u64) -> bool {
            self.advance_to(millis);
            self.outage.begin_call(self.at(millis)).is_none()
        }
    }

    #[test]
    fn outage_is_known_after_an_election_or_shortly_before_the_deadline() {
        for (deadline_seconds, known_at, probes) in [(1, 3500, 14), (4, 3500, 14), (10, 8500, 34)] {
            let mut run = Run::suspicious(deadline_seconds);
            assert!(!run.is_known_at(known_at - 1) && run.is_known_at(known_at));
            assert_eq!(run.probes, vec!["first"; probes]);
            run.outage.end(None);
            assert!(!run.is_known_at(known_at + 250) && run.timer.is_none());
        }
    }

    #[test]
    fn waiting_call_is_released_when_the_outage_becomes_known() {
        let Run { outage, start, timer, .. } = Run::suspicious(4);
        let (mut released, mut timer) = (pin!(outage.begin_call(start).unwrap()), timer.unwrap());
        for _ in 0..14 {
            assert!(released.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            timer = outage.tick(timer, timer.due).unwrap().next;
        }
        assert!(released.poll(&mut Context::from_waker(Waker::noop())).is_ready());
    }

    #[test]
    fn next_suspicion_begins_from_zero_and_probes_the_decided_domain() {
        let mut run = Run::suspicious(4);
        run.outage.end(Some(("decided", run.start)));
        assert_eq!(run.outage.suspect("other", run.at(200)), None, "the timer still runs");
        assert!(!run.is_known_at(3699) && run.is_known_at(3700));
        assert_eq!(run.probes, ["decided"; 14]);
    }

    #[test]
    fn pause_of_the_timer_is_not_taken_for_an_outage() {
        let mut run = Run::suspicious(4);
        run.timer = run.outage.tick(run.timer.unwrap(), run.at(10_000)).map(|tick| tick.next);
        assert!(!run.is_known_at(13_499) && run.is_known_at(13_500));

        assert!(run.outage.begin_call(run.at(20_000)).is_some(), "a call notices the pause first");
        assert!(run.outage.suspect("first", run.at(20_000)).is_some());
        assert!(run.outage.tick(run.timer.unwrap(), run.at(20_000)).is_none(), "the old task ends");
    }

    #[test]
    fn probes_stop_without_calls_and_after_close() {
        let mut run = Run::suspicious(4);
        assert!(run.is_known_at(59_000) && run.is_known_at(118_000));
        assert!(!run.is_known_at(178_000) && run.timer.is_none());

        let mut run = Run::suspicious(4);
        run.outage.close();
        assert_eq!(run.outage.suspect("first", run.start), None);
        assert!(!run.is_known_at(5000) && run.probes.is_empty());
    }
}
