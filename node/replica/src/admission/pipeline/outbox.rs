//! Collects single commands into parts, so that many requests share one message and one log entry.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use parking_lot::{Mutex, MutexGuard};
use quorate_limits::encoded::{BATCH_BYTES_TARGET, PART_COMMANDS_MAX};
use quorate_limits::{EncodedCommands, EncodedOutcomes, Outcome, SmallVec};
use quorate_node_platform::{Instant, Platform, long_work, others_first};
use tokio::sync::oneshot;

use super::Courier;
use crate::admission::{LARGE_PARTS_IN_FLIGHT_MAX, UnavailableReason};
use crate::pacer::{InFlight, Pace, Pacer};
use crate::span::{Span, in_span};

/// The maximum number of one node's commands that wait or are in flight. Further ones are refused immediately.
const WAITING_COMMANDS_MAX: usize = 65_536;
/// The maximum size of these commands, in bytes. More would only wait past their deadlines. Each command also takes
/// memory in other forms (as matched, and later as answered), which are about ten times as large.
const WAITING_BYTES_MAX: usize = 8 << 20;
/// A KiB has about 40 commands.
const PACE: Pace = Pace { gap_per_kib: Duration::from_millis(2), large_max: LARGE_PARTS_IN_FLIGHT_MAX };

/// How long after their deadline the outcomes of [followed](Purpose::CommitAndFollow) commands are awaited.
const FOLLOWED_FOR: Duration = Duration::from_secs(10);

/// One for each command. Most callers have a single one.
pub type Outcomes = SmallVec<Outcome, 1>;

type Reply = oneshot::Sender<Result<Outcomes, UnavailableReason>>;
pub type PendingOutcomes = oneshot::Receiver<Result<Outcomes, UnavailableReason>>;

/// What happens to the commands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// They go through the log and count once.
    Commit,
    /// The same, but those that were sent by their deadline are resent for [`FOLLOWED_FOR`] longer, to learn their outcomes. That
    /// can apply a whole part so late, so it is only for callers that undo a late charge.
    CommitAndFollow,
    /// The leader evaluates them and changes nothing.
    Read,
}

/// Commands that belong together: they are sent in one part, in order.
struct Item<I> {
    commands: EncodedCommands,
    until: I,
    reply: Reply,
    /// The request, if it is traced.
    span: Option<Span>,
}

struct WaitingItems<I> {
    items: VecDeque<Item<I>>,
    /// The number of commands in `items` and in flight.
    commands: usize,
    bytes: usize,
    /// Whether a part is being collected, so that it will take a new item.
    is_collecting: bool,
}

/// Commands that wait for the courier. The caller that finds it idle starts the next part on its own threads. So single
/// requests usually stay on the threads of clients, and only whole parts go to those of consensus.
pub struct Outbox<P: Platform> {
    purpose: Purpose,
    courier: Arc<Courier<P>>,
    pacer: Arc<Pacer<P>>,
    waiting: Mutex<WaitingItems<Instant<P>>>,
}

impl<P: Platform> Outbox<P> {
    pub fn new(purpose: Purpose, courier: Arc<Courier<P>>) -> Self {
        Self {
            purpose,
            courier,
            pacer: Pacer::new(PACE),
            waiting: Mutex::new(WaitingItems { items: VecDeque::new(), commands: 0, bytes: 0, is_collecting: false }),
        }
    }

    /// Commands waiting to be sent or answered.
    pub fn waiting(&self) -> usize {
        self.waiting.lock().commands
    }

    /// Has commands applied in order, without other commands of this node between them, and returns their outcomes.
    ///
    /// # Errors
    /// When too many commands wait already, or there are no outcomes by `until`.
    pub async fn submit(
        self: &Arc<Self>,
        commands: EncodedCommands,
        until: Instant<P>,
    ) -> Result<Outcomes, UnavailableReason> {
        let outcomes = self.enqueue(commands, until)?;
        match P::timeout(until.saturating_duration_since(P::now()), outcomes).await {
            Some(Ok(outcomes)) => outcomes,
            // The node is shutting down, or the deadline has passed.
            Some(Err(_)) | None => Err(UnavailableReason::Deadline),
        }
    }

    /// Like [`submit`](Self::submit), for a caller that may await the outcomes beyond `until`.
    ///
    /// # Errors
    /// When too many commands wait already.
    pub fn enqueue(
        self: &Arc<Self>,
        commands: EncodedCommands,
        until: Instant<P>,
    ) -> Result<PendingOutcomes, UnavailableReason> {
        let (reply, outcomes) = oneshot::channel();
        let item = Item { commands, until, reply, span: Span::current() };
        let mut waiting = self.waiting.lock();
        waiting.enter(item.commands.count(), item.commands.bytes())?;
        waiting.items.push_back(item);
        self.begin_part(waiting);
        self.pacer.arrived();
        Ok(outcomes)
    }

    fn is_following(&self) -> bool {
        self.purpose == Purpose::CommitAndFollow
    }

    /// Counts commands as waiting while their caller keeps them, so that the same bound limits their memory.
    ///
    /// # Errors
    /// When too many commands wait already.
    pub fn keep(&self, turns: VecDeque<EncodedCommands>) -> Result<KeptCommands<'_, P>, UnavailableReason> {
        let count = turns.iter().map(EncodedCommands::count);
        let bytes = turns.iter().map(EncodedCommands::bytes);
        self.waiting.lock().enter(count.sum(), bytes.sum())?;
        Ok(KeptCommands { outbox: self, turns })
    }

    /// Begins to collect the next part, if items wait.
    fn begin_part(self: &Arc<Self>, mut waiting: MutexGuard<'_, WaitingItems<Instant<P>>>) {
        if waiting.items.is_empty() || waiting.is_collecting {
            return;
        }
        waiting.is_collecting = true;
        drop(waiting);
        let outbox = Arc::clone(self);
        // The task ends when the part is answered or the last deadline of its callers has passed.
        P::spawn(async move {
            outbox.pacer.turn().await;
            others_first::<P>(|| outbox.waiting.lock().items.len()).await;
            let (items, _in_flight) = outbox.take();
            outbox.send(items).await;
        });
    }

    /// As many items as fit into one part, and at least one if any waits.
    fn take(self: &Arc<Self>) -> (Vec<Item<Instant<P>>>, InFlight<P>) {
        let mut waiting = self.waiting.lock();
        let mut items = Vec::new();
        let mut count = 0;
        let mut bytes = 0;
        let now = P::now();
        while let Some(Item { commands, until, reply, .. }) = waiting.items.front() {
            // The caller has given up, or only waits to learn whether the commands were sent.
            let is_given_up = reply.is_closed() || (self.is_following() && *until <= now);
            let more = count + commands.count();
            let larger = bytes + commands.bytes();
            if !is_given_up && !items.is_empty() && (more > PART_COMMANDS_MAX || larger > BATCH_BYTES_TARGET) {
                break;
            }
            let Some(item) = waiting.items.pop_front() else { break };
            if is_given_up {
                waiting.leave(&item.commands);
            } else {
                (count, bytes) = (more, larger);
                items.push(item);
            }
        }
        let in_flight = self.pacer.send(bytes);
        waiting.is_collecting = false;
        self.begin_part(waiting);
        (items, in_flight)
    }

    async fn send(&self, items: Vec<Item<Instant<P>>>) {
        let Some(until) = items.iter().map(|item| item.until).max() else { return };
        let grace = if self.is_following() { FOLLOWED_FOR } else { Duration::ZERO };
        let mut commands = EncodedCommands::with_capacity(items.iter().map(|item| item.commands.bytes()).sum());
        let mut replies = Vec::with_capacity(items.len());
        let mut traced = Vec::new();
        for item in items {
            traced.extend(item.span);
            replies.push((item.commands.count(), item.reply));
            commands.append(&item.commands);
        }
        let span = Span::shared("ask the leader", &traced);
        match self.purpose {
            Purpose::Commit | Purpose::CommitAndFollow => {
                let outcomes = in_span(span, self.courier.commit(&commands, until, grace)).await;
                let decoder = outcomes.as_ref().map(EncodedOutcomes::iter).map_err(|reason| *reason);
                self.reply(
                    &commands,
                    replies,
                    decoder.map(|mut it| move |count, own: &mut _| it.take_into(count, own)),
                );
            }
            Purpose::Read => {
                let answer = in_span(span, self.courier.read(&commands, until)).await;
                let outcomes = answer.map(|(outcomes, _)| outcomes.into_iter());
                let take = outcomes.map(|mut it| move |count, own: &mut Outcomes| own.extend(it.by_ref().take(count)));
                self.reply(&commands, replies, take);
            }
        }
    }

    /// Gives each caller as many outcomes as it had commands. `take` appends the next ones to a list.
    fn reply(
        &self,
        commands: &EncodedCommands,
        replies: Vec<(usize, Reply)>,
        mut take: Result<impl FnMut(usize, &mut Outcomes), UnavailableReason>,
    ) {
        self.waiting.lock().leave(commands);
        let reply_to_all = || {
            for (count, reply) in replies {
                let _ = reply.send(take.as_mut().map_err(|reason| *reason).and_then(|take| {
                    let mut own = Outcomes::new();
                    take(count, &mut own);
                    if own.len() == count {
                        Ok(own)
                    } else {
                        Err(self.courier.unexpected.note("for valid outcomes", &own))
                    }
                }));
            }
        };
        // Only a single request with thousands of counters makes a part this large, and decoding their states takes milliseconds.
        if commands.bytes() > BATCH_BYTES_TARGET { long_work(reply_to_all) } else { reply_to_all() }
    }
}

/// Commands that count as waiting until they are taken or dropped.
pub struct KeptCommands<'a, P: Platform> {
    outbox: &'a Outbox<P>,
    turns: VecDeque<EncodedCommands>,
}

impl<P: Platform> Iterator for KeptCommands<'_, P> {
    type Item = EncodedCommands;

    fn next(&mut self) -> Option<EncodedCommands> {
        self.turns.pop_front().inspect(|commands| self.outbox.waiting.lock().leave(commands))
    }
}

impl<P: Platform> Drop for KeptCommands<'_, P> {
    fn drop(&mut self) {
        self.for_each(drop);
    }
}

impl<I> WaitingItems<I> {
    fn enter(&mut self, commands: usize, bytes: usize) -> Result<(), UnavailableReason> {
        let commands = self.commands + commands;
        let bytes = self.bytes + bytes;
        if commands > WAITING_COMMANDS_MAX || bytes > WAITING_BYTES_MAX {
            return Err(UnavailableReason::Overloaded);
        }
        (self.commands, self.bytes) = (commands, bytes);
        Ok(())
    }

    fn leave(&mut self, commands: &EncodedCommands) {
        self.commands -= commands.count();
        self.bytes -= commands.bytes();
    }
}
