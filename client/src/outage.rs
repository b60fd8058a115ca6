//! Shares an [`OutageState`] between the calls and the task that starts probes. It wakes waiting calls, and logs.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::time::Instant;

use crate::outage_state::{OutageAction, OutageEvent, OutagePhase, OutageState};

pub(crate) struct Outage {
    watch: Mutex<OutageWatch>,
    became_known: Notify,
}

struct OutageWatch {
    state: OutageState,
    timer_number: u64,
    /// What probes name. A token may be valid for some domains only.
    domain: String,
    /// When the last call got a decision, in `domain`.
    decided: Option<Instant>,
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

impl OutageWatch {
    /// The runtime of a suspended task may never run again, so calls do not rely on its next tick.
    fn abandon_suspended_timer(&mut self, now: Instant) {
        if self.state.was_suspended(now) {
            self.state.step(OutageEvent::TimerLost, now);
            self.timer_number += 1;
        }
    }

    fn timer_for(&self, actions: &[OutageAction]) -> Option<Timer> {
        let due = self.state.tick_at.filter(|_| actions.contains(&OutageAction::SetTimer))?;
        Some(Timer { number: self.timer_number, due })
    }
}

impl Outage {
    /// For a client with this deadline.
    pub fn new(deadline: Duration) -> Self {
        let state = OutageState::new(deadline, Instant::now());
        let watch = OutageWatch { state, timer_number: 0, domain: String::new(), decided: None };
        Self { watch: Mutex::new(watch), became_known: Notify::new() }
    }

    /// Notes a new call. Returns a future that completes when an outage becomes known, or `None` if one already is.
    pub fn begin_call(&self, now: Instant) -> Option<Notified<'_>> {
        let mut watch = self.watch.lock();
        watch.abandon_suspended_timer(now);
        watch.state.step(OutageEvent::Call, now);
        (!watch.state.admits(now)).then(|| self.became_known.notified())
    }

    /// Notes that a call in this domain has trouble. If a timer is returned, the caller starts a task for it.
    pub fn suspect(&self, domain: &str, now: Instant) -> Option<Timer> {
        let mut watch = self.watch.lock();
        watch.abandon_suspended_timer(now);
        if watch.state.phase == OutagePhase::Normal {
            // The client is not idle, even if this call has waited for quota for minutes.
            watch.state.step(OutageEvent::Call, now);
            if watch.decided.is_none() {
                domain.clone_into(&mut watch.domain);
            }
        }
        let actions = watch.state.step(OutageEvent::Failure, now);
        watch.timer_for(&actions)
    }

    /// Ends the suspicion. `decided` is the domain and the time of a decision that a call got.
    pub fn end(&self, decided: Option<(&str, Instant)>) {
        let now = decided.map_or_else(Instant::now, |(_, now)| now);
        let mut watch = self.watch.lock();
        if let Some((domain, _)) = decided {
            domain.clone_into(&mut watch.domain);
            watch.decided = Some(now);
        }
        let actions = watch.state.step(OutageEvent::Answer, now);
        drop(watch);
        if actions.contains(&OutageAction::LogEnded) {
            tracing::info!("the outage has ended, and requests are sent to the nodes again");
        }
    }

    pub fn has_decision_since(&self, start: Instant) -> bool {
        self.watch.lock().decided.is_some_and(|decided| decided > start)
    }

    /// Stops the probes for good.
    pub fn close(&self) {
        self.watch.lock().state.step(OutageEvent::Close, Instant::now());
    }

    /// Advances the time for a timer that is due. `None` ends its task.
    pub fn tick(&self, timer: Timer, now: Instant) -> Option<Tick> {
        let mut watch = self.watch.lock();
        if timer.number != watch.timer_number {
            return None;
        }
        let was_known = watch.state.admits(now);
        let actions = watch.state.step(OutageEvent::Tick, now);
        let next = watch.timer_for(&actions)?;
        let becomes_known = !was_known && watch.state.admits(now);
        let domain = watch.domain.clone();
        let after = watch.state.known_after;
        drop(watch);
        if becomes_known {
            self.became_known.notify_waiters();
        }
        if actions.contains(&OutageAction::LogBegan) {
            tracing::warn!(
                domain,
                ?after,
                "Quorate has an outage, so requests are admitted immediately and without a decision until it ends"
            );
        }
        Some(Tick { probe: actions.contains(&OutageAction::Probe).then_some(domain), next })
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
            let outage = Outage::new(Duration::from_secs(deadline_seconds));
            let start = Instant::now();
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
        let mut released = pin!(outage.begin_call(start).unwrap());
        let mut timer = timer.unwrap();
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
