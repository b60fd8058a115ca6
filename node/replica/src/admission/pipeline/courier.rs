//! Delivers parts and reads to the leader, wherever it is, and returns their outcomes.
//!
//! The courier keeps this node's session, within which each part counts once. It resends a part to the leader under the
//! same number until it has an answer or no caller waits for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft_rt::{AsyncRuntime, Instant as _, Select2};
use quorate_limits::feature_level::{Level, RESERVATIONS};
use quorate_limits::{
    DecommissionOutcome, EncodedCommands, EncodedOutcomes, EncodedPart, Outcome, Part, PartOutcome, SessionId,
    StateMachine, decode_part_outcome,
};
use quorate_node_network::transport::Lane;
use quorate_node_platform::{Instant, Platform};
use tracing::{debug, info};

use super::session::{Numbered, Session};
use super::silence::Silence;
use super::unexpected::Unexpected;
use crate::admission::UnavailableReason;
use crate::consensus::{Consensus, LeaderQueue, NotLeader, Refused};
use crate::peers::forward::{ForwardAnswer, ReadAnswer, with_trace};
use crate::peers::stale_disk::StaleDisk;
use crate::peers::{Kind, decode, travel_time};
use crate::span::Span;

/// How long one attempt may take, without the transfer, before the part is sent again.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before a leader that refused a part is asked again.
const REFUSED_PAUSE: Duration = Duration::from_millis(10);
/// The pause before a leader whose disk is full is asked again.
const DISK_FULL_PAUSE: Duration = Duration::from_millis(200);
/// How long it may take to open a session before that is tried again.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// The bounds of the pause before the next session, after one that ended early.
const REOPEN_PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));

/// The pause before the next session, from the previous pause and how long the last session lasted. It doubles each
/// time a session ends early, because each opening is an entry in every node's log.
fn pause_after(pause: Duration, lasted: Duration) -> Duration {
    let (min, max) = REOPEN_PAUSE;
    if lasted >= OPEN_TIMEOUT { Duration::ZERO } else { (2 * pause).clamp(min, max) }
}

pub struct Courier<P: Platform> {
    consensus: Consensus<P>,
    queue: Arc<LeaderQueue<P>>,
    session: Session,
    /// Whether the last answer of a leader was that the cluster is low on disk space.
    disk_is_full: AtomicBool,
    pub silence: Silence<P>,
    pub unexpected: Unexpected,
}

impl<P: Platform> Courier<P> {
    pub fn new(consensus: Consensus<P>, queue: Arc<LeaderQueue<P>>) -> Self {
        Self {
            consensus,
            queue,
            session: Session::default(),
            disk_is_full: AtomicBool::new(false),
            silence: Silence::default(),
            unexpected: Unexpected::default(),
        }
    }

    /// Keeps a session open for the lifetime of the node. Returns only if the node must stop, because the cluster has
    /// seen a later run of it: the reason, as a human-readable message.
    pub async fn keep_session(&self) -> String {
        let mut number = 0;
        let mut pause = Duration::ZERO;
        loop {
            let begun = P::now();
            number += 1;
            let (id, part) = self.opening(number);
            let opened = match EncodedPart::new(&part) {
                Ok(part) => self.deliver(&part, P::now() + OPEN_TIMEOUT, Duration::ZERO).await,
                Err(too_large) => Err(UnavailableReason::TooLarge(too_large)),
            };
            match opened {
                Ok(PartOutcome::Done) => {
                    debug!("session opened");
                    self.session.begin(id);
                }
                Ok(PartOutcome::StaleDisk { latest }) => {
                    return StaleDisk::Run(latest).reason(self.consensus.link().run());
                }
                Err(UnavailableReason::DiskFull) => P::sleep(DISK_FULL_PAUSE).await,
                // There was no answer in time. Or it was refused, because this node has not yet applied the cluster's
                // feature level.
                _ => {}
            }
            self.session.ended().await;
            pause = pause_after(pause, P::now().saturating_duration_since(begun));
            P::sleep(pause).await;
        }
    }

    /// The next session that this process requests, and the part that opens it.
    fn opening(&self, number: u64) -> (SessionId, Part) {
        let node = self.consensus.link().me();
        let run = self.consensus.link().run();
        if Level(self.consensus.state().read(StateMachine::feature_level)).numbers_sessions() {
            return (SessionId::of(node, run, number), Part::OpenNumberedSession { node, run, number });
        }
        let session = SessionId(P::random());
        (session, Part::OpenSession { node, run, session })
    }

    /// Waits until a session is open. The log then contains an entry that was made since this node started.
    pub async fn session_open(&self) {
        self.session.begun().await;
    }

    /// Commits commands. Each counts once. If they may have reached a leader by `until`, they are sent for `grace` longer,
    /// to learn their outcomes.
    ///
    /// # Errors
    /// When the outcome is unknown by then; the commands may have been applied. When they were refused, or are too
    /// large.
    pub async fn commit(
        &self,
        commands: &EncodedCommands,
        until: Instant<P>,
        grace: Duration,
    ) -> Result<EncodedOutcomes, UnavailableReason> {
        let numbered = self.number(until).await?;
        let part = EncodedPart::of_commands(numbered.id, numbered.sequence, commands);
        match self.deliver(&part.map_err(UnavailableReason::TooLarge)?, until, grace).await? {
            PartOutcome::Applied(outcomes) if outcomes.count() == commands.count() => Ok(outcomes),
            PartOutcome::UnknownSession => {
                if self.session.end(numbered.id) {
                    info!("the session has ended; opening a new one");
                }
                Err(UnavailableReason::OutcomeLost)
            }
            PartOutcome::SequenceTooOld => Err(UnavailableReason::OutcomeLost),
            other => Err(self.unexpected.note("to apply commands", &other)),
        }
    }

    /// Takes the next number of the session. While the disk space is low, it waits only for a moment for a session. And it does
    /// not wait for a free number then, because a part that may have been applied keeps its number until its deadline.
    async fn number(&self, until: Instant<P>) -> Result<Numbered<'_>, UnavailableReason> {
        let remaining = until.saturating_duration_since(P::now());
        let is_full = self.disk_is_full.load(Ordering::Relaxed) && self.silence.since().is_none();
        if is_full && self.session.lacks_numbers() {
            return Err(UnavailableReason::DiskFull);
        }
        let remaining = if is_full { remaining.min(2 * DISK_FULL_PAUSE) } else { remaining };
        let numbered = P::timeout(remaining, self.session.number()).await;
        let reason = if is_full { UnavailableReason::DiskFull } else { UnavailableReason::Deadline };
        numbered.ok_or(reason)
    }

    /// Records in the log that a member is leaving. `part` is a [`Part::Decommission`] or a [`Part::ReplaceMember`].
    ///
    /// # Errors
    /// When it is unknown by `until` whether that was recorded.
    pub async fn decommission(&self, part: &Part, until: Instant<P>) -> Result<DecommissionOutcome, UnavailableReason> {
        let part = EncodedPart::new(part).map_err(UnavailableReason::TooLarge)?;
        match self.deliver(&part, until, Duration::ZERO).await? {
            PartOutcome::Decommission(leaving) => Ok(leaving),
            other => Err(self.unexpected.note("to decommission a member", &other)),
        }
    }

    /// Sends a part to the leader until it is answered.
    ///
    /// # Errors
    /// When there is no answer by `until`, or when the part was refused and never accepted.
    async fn deliver(
        &self,
        part: &EncodedPart,
        until: Instant<P>,
        grace: Duration,
    ) -> Result<PartOutcome, UnavailableReason> {
        self.until_answered(until, grace, travel_time(part.as_bytes().len()), |leader| {
            let part = part.clone();
            async move {
                let answer = if leader == self.consensus.link().me() {
                    self.queue.submit(part).await
                } else {
                    self.forward(leader, &part).await?
                };
                if matches!(answer, Ok(_) | Err(Refused::DiskFull)) {
                    self.disk_is_full.store(answer.is_err(), Ordering::Relaxed);
                    self.silence.end();
                }
                Some(answer)
            }
        })
        .await
    }

    async fn forward(&self, leader: u64, part: &EncodedPart) -> Option<Result<PartOutcome, Refused>> {
        // Older nodes do not know the message with a span.
        let answer = match Span::current().filter(|_| self.consensus.state().has_reached(RESERVATIONS)) {
            Some(span) => {
                self.call(leader, Kind::TracedForward, &with_trace(span.to_remote(), part.as_bytes())).await?
            }
            None => self.call(leader, Kind::Forward, part.as_bytes()).await?,
        };
        match decode(&answer).ok()? {
            ForwardAnswer::Applied(outcomes) => decode_part_outcome(&outcomes).ok().map(Ok),
            ForwardAnswer::NotLeader(leader) => Some(Err(NotLeader { leader }.into())),
            ForwardAnswer::DiskFull => Some(Err(Refused::DiskFull)),
        }
    }

    /// Evaluates commands against the leader's state. Also returns a log index that the outcomes reflect at least.
    ///
    /// # Errors
    /// When there is no answer by `until`.
    pub async fn read(
        &self,
        commands: &EncodedCommands,
        until: Instant<P>,
    ) -> Result<(Vec<Outcome>, u64), UnavailableReason> {
        let list = commands.to_list();
        let answered = self
            .until_answered(until, Duration::ZERO, travel_time(list.len()), |leader| {
                let list = list.clone();
                async move {
                    if leader == self.consensus.link().me() {
                        let commands = EncodedCommands::decode_list(&list).ok()?;
                        return Some(self.consensus.read(&commands).await.map_err(Refused::from));
                    }
                    let answer = self.call(leader, Kind::Read, &list).await?;
                    match decode(&answer).ok()? {
                        ReadAnswer::Outcomes(outcomes, index) => Some(Ok((outcomes, index))),
                        ReadAnswer::NotLeader(leader) => Some(Err(NotLeader { leader }.into())),
                    }
                }
            })
            .await?;
        if answered.0.len() == commands.count() {
            Ok(answered)
        } else {
            Err(self.unexpected.note("for as many outcomes as commands", &answered.0.len()))
        }
    }

    async fn call(&self, leader: u64, kind: Kind, body: &[u8]) -> Option<bytes::Bytes> {
        let link = self.consensus.link();
        link.call(leader, kind, Lane::Forward, body, ATTEMPT_TIMEOUT).await.ok()
    }

    /// Tries one leader after the other until one answers or `until` has passed. An attempt ends early when another
    /// leader is known. Once an attempt has begun, `grace` extends the time. `transfer_time` is how long its message
    /// may take to arrive.
    ///
    /// # Errors
    /// When no leader answered. When the leader's disk is full, unless an earlier attempt may have succeeded.
    async fn until_answered<T, F>(
        &self,
        until: Instant<P>,
        grace: Duration,
        transfer_time: Duration,
        attempt: impl Fn(u64) -> F,
    ) -> Result<T, UnavailableReason>
    where
        T: Send,
        F: Future<Output = Option<Result<T, Refused>>> + Send,
    {
        let mut hint = None;
        let mut is_unknown = false;
        loop {
            let with_grace = (until + grace).saturating_duration_since(P::now());
            let remaining = if is_unknown { with_grace } else { with_grace.saturating_sub(grace) };
            if remaining.is_zero() {
                return Err(UnavailableReason::Deadline);
            }
            let known = self.consensus.leader();
            let hinted = hint.is_some();
            let leader = if let Some(leader) = hint.take().or(known) {
                leader
            } else {
                self.silence.begin();
                let found = P::timeout(remaining, self.consensus.leader_other_than(None)).await;
                found.flatten().ok_or(UnavailableReason::Deadline)?
            };
            let try_it = P::timeout(with_grace.min(ATTEMPT_TIMEOUT + transfer_time), attempt(leader));
            // A hint can be newer than what this node knows, so only a change of the known leader ends the attempt. That
            // leader may be silent, as this node itself is while it leads no majority.
            let last = known.or_else(|| self.consensus.last_leader()).or(Some(leader));
            let moved = self.consensus.leader_other_than(last);
            let ended = P::Rt::select2(Box::pin(try_it), Box::pin(moved)).await;
            if !matches!(ended, Select2::First(Some(Some(Ok(_) | Err(Refused::DiskFull))))) {
                self.silence.begin();
            }
            match ended {
                Select2::First(Some(Some(Ok(value)))) => return Ok(value),
                Select2::First(Some(Some(Err(Refused::DiskFull)))) if !is_unknown => {
                    return Err(UnavailableReason::DiskFull);
                }
                Select2::First(Some(Some(Err(Refused::DiskFull)))) => P::sleep(DISK_FULL_PAUSE).await,
                Select2::First(Some(Some(Err(Refused::NotLeader(not_leader))))) => {
                    is_unknown = true;
                    hint = not_leader.leader.filter(|other| *other != leader);
                    // While leadership is transferred, two nodes may name each other. The pause prevents a busy loop
                    // between them.
                    if hinted || hint.is_none() {
                        P::sleep(REFUSED_PAUSE).await;
                    }
                }
                Select2::First(Some(None)) => {
                    is_unknown = true;
                    P::sleep(REFUSED_PAUSE).await;
                }
                Select2::First(None) | Select2::Second(_) => is_unknown = true,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_that_end_immediately_are_reopened_with_growing_pauses() {
        let mut pause = Duration::ZERO;
        let pauses = [50, 100, 200, 400, 800, 1000, 1000].map(Duration::from_millis);
        for expected in pauses {
            pause = pause_after(pause, Duration::from_millis(3));
            assert_eq!(pause, expected);
        }
        assert_eq!(pause_after(pause, OPEN_TIMEOUT), Duration::ZERO, "no pause after a session that lasted");
    }
}
