//! The leader's queue: packs parts of all nodes into log entries.
//!
//! While one entry is being replicated the next one fills up. So an idle cluster writes one command per entry, and a busy one
//! writes large batches.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft_rt::{AsyncRuntime, Instant as _, Select2};
use parking_lot::Mutex;
use prometheus::Histogram;
use quorate_limits::encoded::PART_COMMANDS_MAX;
use quorate_limits::{ClusterTime, EncodedPart, PartOutcome, PartPacker, StateMachine};
use quorate_node_platform::step_times::StepMetric;
use quorate_node_platform::{Instant, Platform, others_first};
use tokio::sync::{Notify, oneshot};

use super::pauses::{Paused, Pauses};
use super::{Consensus, Leadership, NotLeader};
use crate::pacer::{BATCHES_MAX, Pace, Pacer};
use crate::span::Span;

pub const QUEUE_SECONDS: StepMetric = StepMetric {
    name: "quorate_admission_queue_seconds",
    help: "How long requests from each node waited at this leader for a log entry.",
};

/// An idle leader writes an empty entry this often. Cluster time then advances, and ended reservations and expired
/// counters are dropped.
const TICK: Duration = Duration::from_millis(500);
/// The same while there is little to drop, because each entry wakes all nodes and their disks.
const QUIET_TICK: Duration = Duration::from_secs(2);
/// How long there must be no requests before that. In between, small entries let connections learn that a link has become
/// slow: BBR forgets its old speed only after ten round trips. Until then, large entries crowd out the heartbeats.
const QUIET_AFTER: Duration = Duration::from_secs(10);
/// At most this many counters are little. Each empty entry checks 4096 of them.
const QUIET_COUNTERS: usize = 200_000;
/// The maximum number of commands that wait at the leader. Further parts are refused, and their senders try again.
const WAITING_COMMANDS_MAX: usize = 64 * PART_COMMANDS_MAX;
/// The maximum size of the parts that wait, in bytes.
const WAITING_BYTES_MAX: usize = 64 << 20;
/// A third of the gap of parts, because an entry collects those of three nodes.
const PACE: Pace = Pace { gap_per_kib: Duration::from_micros(700), large_max: BATCHES_MAX };

/// A part was refused, or its entry was not applied under the leadership that proposed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// This node does not lead, or no longer leads. The part may still be applied.
    NotLeader(NotLeader),
    /// This node leads, its disk space is low, and no voter with enough space can take over. The part was not proposed.
    DiskFull,
}

impl From<NotLeader> for Refused {
    fn from(not_leader: NotLeader) -> Self {
        Self::NotLeader(not_leader)
    }
}

type Reply = oneshot::Sender<Result<PartOutcome, Refused>>;

struct QueuedPart<P: Platform> {
    part: EncodedPart,
    reply: Reply,
    since: Instant<P>,
    /// The request, if it is traced.
    span: Option<Span>,
}

struct Queue<P: Platform> {
    parts: VecDeque<QueuedPart<P>>,
    commands: usize,
    bytes: usize,
}

impl<P: Platform> Default for Queue<P> {
    fn default() -> Self {
        Self { parts: VecDeque::new(), commands: 0, bytes: 0 }
    }
}

impl<P: Platform> Queue<P> {
    fn push(&mut self, waiting: QueuedPart<P>) {
        self.commands += waiting.part.commands();
        self.bytes += waiting.part.as_bytes().len();
        self.parts.push_back(waiting);
    }

    fn pop(&mut self) -> Option<QueuedPart<P>> {
        let waiting = self.parts.pop_front()?;
        self.commands -= waiting.part.commands();
        self.bytes -= waiting.part.as_bytes().len();
        Some(waiting)
    }
}

/// Parts that wait to be proposed. The queue's task ends with consensus. Parts that are left then get no answer, and
/// their senders see the channel close.
pub struct LeaderQueue<P: Platform> {
    consensus: Consensus<P>,
    queue: Mutex<Queue<P>>,
    filled: Arc<Notify>,
    pacer: Arc<Pacer<P>>,
    pauses: Pauses,
    refusing: AtomicBool,
    entries: AtomicU64,
    /// How long parts waited until they were proposed.
    pub wait_times: Histogram,
}

impl<P: Platform> LeaderQueue<P> {
    pub fn new(consensus: Consensus<P>) -> Self {
        let filled = Arc::new(Notify::new());
        Self {
            consensus,
            queue: Mutex::default(),
            pauses: Pauses::new(Arc::clone(&filled)),
            filled,
            pacer: Pacer::new(PACE),
            refusing: AtomicBool::new(false),
            entries: AtomicU64::new(0),
            wait_times: QUEUE_SECONDS.histogram(),
        }
    }

    /// Log entries proposed so far.
    pub fn entries(&self) -> u64 {
        self.entries.load(Ordering::Relaxed)
    }

    pub fn waiting(&self) -> usize {
        self.queue.lock().commands
    }

    /// Stops proposing until the returned pause and all others have ended. Parts wait in the meantime.
    pub fn pause(&self) -> Paused {
        self.pauses.begin()
    }

    /// Starts or stops refusing all parts because disk space is low. Cluster time continues in either case: the next
    /// stamp comes from the clock.
    pub fn refuse(&self, refusing: bool) {
        self.refusing.store(refusing, Ordering::SeqCst);
        self.filled.notify_one();
    }

    /// Waits until no proposed entry is pending.
    pub async fn idle(&self) {
        self.pacer.idle().await;
    }

    /// Proposes a part, and waits for its outcome.
    ///
    /// # Errors
    /// When this node does not lead, or lost leadership before the part was applied; it may still be applied then. When
    /// disk space is low.
    pub async fn submit(&self, part: EncodedPart) -> Result<PartOutcome, Refused> {
        if self.consensus.leadership().is_none() {
            return Err(self.consensus.not_leader().into());
        }
        if self.refusing.load(Ordering::SeqCst) {
            return Err(Refused::DiskFull);
        }
        let (reply, answer) = oneshot::channel();
        {
            let mut queue = self.queue.lock();
            let commands = queue.commands + part.commands();
            let bytes = queue.bytes + part.as_bytes().len();
            if commands > WAITING_COMMANDS_MAX || bytes > WAITING_BYTES_MAX {
                return Err(NotLeader { leader: Some(self.consensus.link().me()) }.into());
            }
            queue.push(QueuedPart { part, reply, since: P::now(), span: Span::current() });
        }
        self.filled.notify_one();
        self.pacer.arrived();
        answer.await.unwrap_or_else(|_| Err(self.consensus.not_leader().into()))
    }

    /// Empties the queue for the lifetime of the node.
    pub async fn run(self: Arc<Self>) {
        // The last empty entry: when, and for which awaited time. And when the last other one was proposed.
        let mut ticked = P::now();
        let mut ticked_for = ClusterTime::default();
        let mut used = P::now();
        loop {
            // Something changes exactly then.
            let awaited = self.consensus.state().next_due();
            let until_awaited = if awaited == ticked_for || !self.is_proposing() {
                TICK
            } else {
                awaited.since(self.consensus.clock().now())
            };
            if self.queue.lock().parts.is_empty() || self.pauses.is_any() {
                let sleep = if self.is_proposing() { P::sleep(until_awaited.min(TICK)) } else { P::next_round(TICK) };
                let woken = P::Rt::select2(Box::pin(self.filled.notified()), Box::pin(sleep)).await;
                if matches!(woken, Select2::First(())) && self.pauses.is_any() {
                    continue;
                }
            }
            match self.consensus.leadership() {
                None => self.refuse_all(&self.consensus.not_leader().into()),
                Some(_) if self.refusing.load(Ordering::SeqCst) => self.refuse_all(&Refused::DiskFull),
                Some(_) if self.pauses.is_any() => {}
                Some(leadership) => {
                    let is_tick = self.queue.lock().parts.is_empty();
                    let is_quiet = is_tick && self.is_quiet(used);
                    self.consensus.is_quiet.store(is_quiet, Ordering::Relaxed);
                    let tick = if is_quiet { QUIET_TICK } else { TICK };
                    if is_tick && !until_awaited.is_zero() && P::now().saturating_duration_since(ticked) < tick {
                        continue;
                    }
                    self.pacer.turn().await;
                    others_first::<P>(|| self.queue.lock().parts.len()).await;
                    if self.pauses.is_any() {
                        // Whoever has begun the pause in the meantime may have found the queue idle.
                        continue;
                    }
                    self.propose(leadership).await;
                    if is_tick {
                        ticked = P::now();
                    } else {
                        used = P::now();
                    }
                    if until_awaited.is_zero() {
                        ticked_for = awaited;
                    }
                }
            }
        }
    }

    fn is_proposing(&self) -> bool {
        self.consensus.leadership().is_some() && !self.refusing.load(Ordering::SeqCst) && !self.pauses.is_any()
    }

    /// Whether fewer empty entries and heartbeats are enough, when the last other entry was proposed at `used`.
    fn is_quiet(&self, used: Instant<P>) -> bool {
        if P::now().saturating_duration_since(used) < QUIET_AFTER {
            return false;
        }
        let has_little = |machine: &StateMachine| machine.reservations() == 0 && machine.counters() <= QUIET_COUNTERS;
        // A large entry is applied for a second. This must not wait for it.
        self.consensus.state().try_read(has_little).unwrap_or(true)
    }

    fn refuse_all(&self, why: &Refused) {
        let parts = std::mem::take(&mut *self.queue.lock()).parts;
        for waiting in parts {
            let _ = waiting.reply.send(Err(why.clone()));
        }
    }

    /// As many parts as fit into one entry, and at least one if any waits.
    fn take(&self) -> (PartPacker, Vec<Reply>, Vec<Span>) {
        let mut queue = self.queue.lock();
        let mut packer = PartPacker::default();
        let mut replies = Vec::new();
        let mut traced = Vec::new();
        while let Some(next) = queue.parts.front() {
            // The sender has given up, or has sent the part elsewhere.
            if next.reply.is_closed() {
                queue.pop();
                continue;
            }
            if !packer.fits(&next.part) {
                break;
            }
            let Some(QueuedPart { part, reply, since, span }) = queue.pop() else { break };
            self.wait_times.observe(P::now().saturating_duration_since(since).as_secs_f64());
            if packer.add(part).is_ok() {
                replies.push(reply);
                traced.extend(span);
            }
        }
        (packer, replies, traced)
    }

    async fn propose(&self, leadership: Leadership) {
        let (packer, replies, traced) = self.take();
        let stamp = self.consensus.clock().stamp();
        #[cfg(feature = "testing")]
        self.consensus.state().read(|state| crate::probe::show(&crate::probe::Step::Stamped(stamp), state));
        self.entries.fetch_add(1, Ordering::Relaxed);
        let batch = packer.seal(stamp);
        let in_flight = self.pacer.send(batch.bytes());
        let outcome = self.consensus.propose(leadership, batch, traced).await;
        let state = Arc::clone(self.consensus.state());
        let filled = Arc::clone(&self.filled);
        // The task ends when the entry is applied or leadership is lost.
        P::spawn(async move {
            let outcomes: Vec<_> = match outcome.await {
                Ok(outcomes) => outcomes.into_iter().map(Ok).collect(),
                Err(not_leader) => vec![Err(Refused::from(not_leader)); replies.len()],
            };
            drop(in_flight);
            if state.is_awaited() {
                // The entry may have changed the time for which the queue should wake.
                filled.notify_one();
            }
            for (reply, outcome) in replies.into_iter().zip(outcomes) {
                let _ = reply.send(outcome);
            }
        });
    }
}
