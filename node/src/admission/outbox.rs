//! Collects single commands into parts, so that many requests share one message and one log entry.

use std::collections::VecDeque;
use std::sync::Arc;

use openraft_rt::Instant as _;
use parking_lot::Mutex;
use quorate_limits::encoded::{BATCH_BYTES_TARGET, PART_COMMANDS_MAX};
use quorate_limits::{EncodedCommands, Outcome};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

use super::{Courier, PARTS_IN_FLIGHT_MAX, UnavailableReason};
use crate::platform::{Instant, Platform, others_first};
use crate::traces::{Span, in_span};

/// The maximum number of one node's commands that wait or are in flight. Further ones are refused immediately.
const WAITING_COMMANDS_MAX: usize = 65_536;
/// The maximum size of these commands, in bytes. More would only wait past their deadlines. Each command also takes
/// memory in other forms (as matched, and later as answered), which are about ten times as large.
const WAITING_BYTES_MAX: usize = 8 << 20;

/// What happens to the commands.
pub enum Purpose {
    /// They go through the log and count once.
    Commit,
    /// The leader evaluates them and changes nothing.
    Read,
}

/// Commands that belong together: they are sent in one part, in order.
struct Item<I> {
    commands: EncodedCommands,
    until: I,
    reply: oneshot::Sender<Result<Vec<Outcome>, UnavailableReason>>,
    /// The request, if it is traced.
    span: Option<Span>,
}

struct WaitingItems<I> {
    items: VecDeque<Item<I>>,
    /// The number of commands in `items` and in flight.
    commands: usize,
    bytes: usize,
}

/// Commands that wait for the courier. The outbox's task ends with the node; callers that still wait see the channel
/// close.
pub struct Outbox<P: Platform> {
    purpose: Purpose,
    courier: Arc<Courier<P>>,
    waiting: Mutex<WaitingItems<Instant<P>>>,
    filled: Notify,
    slots: Arc<Semaphore>,
}

impl<P: Platform> Outbox<P> {
    pub fn new(purpose: Purpose, courier: Arc<Courier<P>>) -> Self {
        Self {
            purpose,
            courier,
            waiting: Mutex::new(WaitingItems { items: VecDeque::new(), commands: 0, bytes: 0 }),
            filled: Notify::new(),
            slots: Arc::new(Semaphore::new(PARTS_IN_FLIGHT_MAX)),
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
        &self,
        commands: EncodedCommands,
        until: Instant<P>,
    ) -> Result<Vec<Outcome>, UnavailableReason> {
        let (reply, outcomes) = oneshot::channel();
        {
            let mut waiting = self.waiting.lock();
            let (count, bytes) = (waiting.commands + commands.count(), waiting.bytes + commands.bytes());
            if count > WAITING_COMMANDS_MAX || bytes > WAITING_BYTES_MAX {
                return Err(UnavailableReason::Overloaded);
            }
            (waiting.commands, waiting.bytes) = (count, bytes);
            waiting.items.push_back(Item { commands, until, reply, span: Span::current() });
        }
        self.filled.notify_one();
        match P::timeout(until.saturating_duration_since(P::now()), outcomes).await {
            Some(Ok(outcomes)) => outcomes,
            // The node is shutting down, or the deadline has passed.
            Some(Err(_)) | None => Err(UnavailableReason::Deadline),
        }
    }

    /// Sends the collected commands for the lifetime of the node.
    pub async fn run(self: Arc<Self>) {
        loop {
            if self.waiting.lock().items.is_empty() {
                self.filled.notified().await;
            }
            let Ok(slot) = Arc::clone(&self.slots).acquire_owned().await else { return };
            others_first::<P>(|| self.waiting.lock().items.len()).await;
            let items = self.take();
            if !items.is_empty() {
                // The task ends when the part is answered or the last deadline of its callers has passed.
                P::spawn(Arc::clone(&self).send(items, slot));
            }
        }
    }

    /// As many items as fit into one part, and at least one if any waits.
    fn take(&self) -> Vec<Item<Instant<P>>> {
        let mut waiting = self.waiting.lock();
        let (mut items, mut count, mut bytes) = (Vec::new(), 0, 0);
        while let Some(Item { commands, reply, .. }) = waiting.items.front() {
            // The caller has given up.
            let is_given_up = reply.is_closed();
            let (more, larger) = (count + commands.count(), bytes + commands.bytes());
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
        items
    }

    async fn send(self: Arc<Self>, items: Vec<Item<Instant<P>>>, slot: OwnedSemaphorePermit) {
        let Some(until) = items.iter().map(|item| item.until).max() else { return };
        let mut commands = EncodedCommands::default();
        let (mut replies, mut traced) = (Vec::with_capacity(items.len()), Vec::new());
        for item in items {
            traced.extend(item.span);
            replies.push((item.commands.count(), item.reply));
            commands.append(&item.commands);
        }
        let answered = async {
            match self.purpose {
                Purpose::Commit => self.courier.commit(&commands, until).await.map(Arc::unwrap_or_clone),
                Purpose::Read => self.courier.read(&commands, until).await.map(|(outcomes, _)| outcomes),
            }
        };
        let outcomes = in_span(Span::shared("ask the leader", &traced), answered).await;
        drop(slot);
        self.waiting.lock().leave(&commands);
        let mut outcomes = outcomes.map(Vec::into_iter);
        for (count, reply) in replies {
            let part = outcomes.as_mut().map(|outcomes| outcomes.by_ref().take(count).collect());
            let _ = reply.send(part.map_err(|reason| *reason));
        }
    }
}

impl<I> WaitingItems<I> {
    fn leave(&mut self, commands: &EncodedCommands) {
        self.commands -= commands.count();
        self.bytes -= commands.bytes();
    }
}
