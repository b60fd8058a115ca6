//! The state machine that decides when an outage is known. It has no clock, task or I/O.
//!
//! All four client libraries have this machine. `tests/clients/outage_states.json` specifies it.

use std::time::Duration;

use tokio::time::Instant;

const PROBE_EVERY: Duration = Duration::from_millis(250);
/// Longer than an election takes.
const KNOWN_AFTER_MIN: Duration = Duration::from_millis(3500);
/// A client with a long timeout wants to wait, so it knows of an outage only this long before the timeout.
const KNOWN_BEFORE_TIMEOUT: Duration = Duration::from_millis(1500);
/// A tick that is less late than this is usual for an idle client too.
const LATENESS_MIN: Duration = Duration::from_millis(50);
/// A tick that is later than this shows that the client was suspended, and has observed nothing.
const LATENESS_MAX: Duration = Duration::from_secs(2);
/// How long probes continue without a call.
const IDLE_MAX: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutagePhase {
    Normal,
    Suspicious,
    Known,
    Closed,
}

#[derive(Clone, Copy)]
#[cfg_attr(test, derive(serde::Deserialize), serde(rename_all = "camelCase"))]
pub(crate) enum OutageEvent {
    /// A call that fails open begins.
    Call,
    /// Such a call got no decision, or found an overdue node.
    Failure,
    /// A call or a probe has shown that the cluster works.
    Answer,
    Tick,
    /// No more ticks or probes can be expected.
    TimerLost,
    Close,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutageAction {
    /// Deliver a tick at `tick_at`.
    SetTimer,
    Probe,
    LogBegan,
    LogEnded,
}

pub(crate) struct OutageState {
    pub known_after: Duration,
    /// Whether the time by which ticks are late is left out of the age of a suspicion.
    discounts_lateness: bool,
    pub phase: OutagePhase,
    /// When the suspicion began.
    since: Instant,
    called_at: Instant,
    /// The timer outlives a suspicion until its next tick, so that short suspicions share one.
    pub tick_at: Option<Instant>,
    has_warned: bool,
}

impl OutageState {
    pub fn new(timeout: Duration, now: Instant) -> Self {
        Self {
            known_after: timeout.saturating_sub(KNOWN_BEFORE_TIMEOUT).max(KNOWN_AFTER_MIN),
            discounts_lateness: false,
            phase: OutagePhase::Normal,
            since: now,
            called_at: now,
            tick_at: None,
            has_warned: false,
        }
    }

    /// Whether calls that fail open are admitted without waiting.
    pub fn admits(&self, now: Instant) -> bool {
        self.phase == OutagePhase::Known && !self.was_suspended(now)
    }

    pub fn was_suspended(&self, now: Instant) -> bool {
        self.tick_at.is_some_and(|tick_at| now > tick_at + LATENESS_MAX)
    }

    pub fn step(&mut self, event: OutageEvent, now: Instant) -> Vec<OutageAction> {
        match event {
            _ if self.phase == OutagePhase::Closed => {}
            OutageEvent::Call => self.called_at = now,
            OutageEvent::Failure => {
                if self.phase == OutagePhase::Normal {
                    self.suspect(now);
                }
                if self.tick_at.is_none() {
                    self.tick_at = Some(now + PROBE_EVERY);
                    return vec![OutageAction::SetTimer];
                }
            }
            OutageEvent::Answer => {
                self.phase = OutagePhase::Normal;
                if std::mem::take(&mut self.has_warned) {
                    return vec![OutageAction::LogEnded];
                }
            }
            OutageEvent::Tick => return self.tick(now),
            OutageEvent::TimerLost => self.stop(OutagePhase::Normal),
            OutageEvent::Close => self.stop(OutagePhase::Closed),
        }
        vec![]
    }

    fn tick(&mut self, now: Instant) -> Vec<OutageAction> {
        let Some(tick_at) = self.tick_at else { return vec![] };
        if self.phase == OutagePhase::Normal || now >= self.called_at + IDLE_MAX {
            self.stop(OutagePhase::Normal);
            return vec![];
        }
        let mut actions = vec![OutageAction::SetTimer];
        if now < tick_at {
            return actions;
        }
        if self.was_suspended(now) {
            self.suspect(now);
        } else if self.discounts_lateness && now - tick_at >= LATENESS_MIN {
            self.since += now - tick_at.max(self.since);
        }
        let age = now - self.since;
        let intervals = u32::try_from(age.as_millis() / PROBE_EVERY.as_millis() + 1).unwrap_or(u32::MAX);
        self.tick_at = Some(self.since + PROBE_EVERY * intervals);
        if age >= PROBE_EVERY {
            actions.push(OutageAction::Probe);
        }
        if age >= self.known_after {
            self.phase = OutagePhase::Known;
            if !std::mem::replace(&mut self.has_warned, true) {
                actions.push(OutageAction::LogBegan);
            }
        }
        actions
    }

    fn suspect(&mut self, now: Instant) {
        self.since = now;
        self.phase = OutagePhase::Suspicious;
    }

    fn stop(&mut self, phase: OutagePhase) {
        self.phase = phase;
        self.tick_at = None;
        self.has_warned = false;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn machine_follows_the_shared_table() {
        let cases: Vec<Value> = serde_json::from_str(include_str!("../../tests/clients/outage_states.json")).unwrap();
        assert!(!cases.is_empty());
        let start = Instant::now();
        for case in cases {
            let mut state = OutageState::new(Duration::from_millis(case["timeoutMs"].as_u64().unwrap()), start);
            state.discounts_lateness = case["discountsLateness"] == true;
            for row in case["steps"].as_array().unwrap() {
                let event = serde_json::from_value(row["event"].clone()).unwrap();
                let expected = row["then"].as_str().unwrap().to_lowercase();
                let first = row["at"].as_u64().unwrap();
                let every = row["every"].as_u64().unwrap_or(1).try_into().unwrap();
                for at in (first..=row["until"].as_u64().unwrap_or(first)).step_by(every) {
                    let now = start + Duration::from_millis(at);
                    let actions = state.step(event, now);
                    let mut words = vec![format!("{:?}", state.phase)];
                    words.extend(state.admits(now).then(|| "admits".to_owned()));
                    words.extend(actions.iter().map(|action| match action {
                        OutageAction::SetTimer => format!("setTimer({})", (state.tick_at.unwrap() - now).as_millis()),
                        _ => format!("{action:?}"),
                    }));
                    assert_eq!(words.join(" ").to_lowercase(), expected, "{} at {at}", case["name"]);
                }
            }
        }
    }
}
