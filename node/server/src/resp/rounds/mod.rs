//! Serves one connection in rounds: execute the commands that have arrived, submit their operations, write the replies.
//! One submission is in flight at a time, because the cluster does not order the submissions of a node.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::{BoxStream, SelectAll};
use quorate_limits::KEY_OPERATIONS_MAX;
use quorate_node_network::security::Stream;
use quorate_node_replica::admission::UnavailableReason;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, timeout, timeout_at};

use super::buffers::Buffer;
use super::commands::CommandId;
use super::execute::{Executor, Next};
use super::memory::{FREE_BYTES, ReservedMemory};
use super::reply::{Protocol, ReplyWriter};
use super::request::{CommandBounds, CommandParser, Words};
use super::{Event, RespService};
use crate::http::DECISION_DEADLINE;
use crate::metrics::CommandResult;

/// Commands are executed while a client has fewer unread replies than this. Many clients write a whole pipeline before
/// they read.
const UNREAD_BYTES_MAX: usize = 8 << 20;
/// The memory that a word of a command can need at most: its operation, the answer to it, and its part of the reply.
const WORD_BYTES: usize = 192;
/// A command that needs no more memory than this is executed even if the budget is used up, though one at a time.
const SMALL_COMMAND_BYTES: usize = FREE_BYTES / 4;
/// After so many commands, or bytes of replies that need no submission, a connection lets others use the thread. A request of
/// another client waits for a turn of each busy connection several times.
const TURN_COMMANDS: usize = 64;
const TURN_TEXT_BYTES: usize = 2 << 10;
/// How long input is discarded after the last reply. Closing a socket with unread input resets the connection, and the
/// client could lose that reply.
const LINGER: Duration = Duration::from_millis(500);

const NO_MEMORY: &str = "ERR other connections use this node's memory for large commands and transactions; try again, or send less at a time";
const AFTER_UNKNOWN: &str = "ERR the command was not applied, because an earlier one got no decision; connect again";

pub(super) struct RespConnection {
    service: Arc<RespService>,
    stream: Box<dyn Stream>,
    /// Polled only when one of them happens, not with each command.
    events: SelectAll<BoxStream<'static, Event>>,
    executor: Executor,
    parser: CommandParser,
    input: Buffer,
    output: Buffer,
    memory: ReservedMemory,
    phase: Phase,
    /// Since when the client has not been authenticated.
    unauthenticated_since: Option<Instant>,
    /// Since when the rest of a command is awaited.
    incomplete_since: Option<Instant>,
    /// Since when the connection has used the shared memory for a transaction.
    large_transaction_since: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Open,
    /// The commands that have arrived are executed, but no more are read.
    Draining,
    /// The commands that have arrived get errors.
    Failed,
    /// Only the replies are left to write.
    Closing,
}

/// Why a round has stopped executing commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pause {
    NeedsInput,
    /// The next command waits for the end of this round.
    NextRound,
    /// The next command waits until the client has read its replies.
    NeedsReader,
}

impl RespConnection {
    pub fn new(
        service: Arc<RespService>,
        stream: Box<dyn Stream>,
        events: BoxStream<'static, Event>,
        executor: Executor,
    ) -> Self {
        Self {
            memory: service.memory.reserve_nothing(),
            service,
            stream,
            events: [events].into_iter().collect(),
            executor,
            parser: CommandParser::default(),
            input: Buffer::default(),
            output: Buffer::default(),
            phase: Phase::Open,
            unauthenticated_since: None,
            incomplete_since: None,
            large_transaction_since: None,
        }
    }

    /// # Errors
    /// The connection is broken, or the client does not read its replies.
    pub async fn serve(mut self) -> io::Result<()> {
        while self.phase != Phase::Closing {
            let pause = self.execute_commands().await;
            self.submit().await;
            if pause == Pause::NeedsInput && self.phase != Phase::Open {
                break;
            }
            self.exchange(pause).await?;
            // Connections get `TokensChanged` one after the other, so commands can arrive before it does.
            self.follow_tokens();
        }
        self.write_all().await?;
        let _ = timeout(LINGER, async {
            self.stream.shutdown().await?;
            tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await
        })
        .await;
        Ok(())
    }

    async fn execute_commands(&mut self) -> Pause {
        let limiter = self.service.node.limiter();
        let is_removed = AtomicBool::new(false);
        let keyspaces = |domain: &str| {
            limiter
                .keyspace(domain)
                .inspect_err(|why| is_removed.store(*why == UnavailableReason::Removed, Ordering::Relaxed))
        };
        let mut turn_began = (0, 0);
        for executed in 0..KEY_OPERATIONS_MAX {
            let text_bytes = self.executor.pipeline.text_bytes();
            if executed >= turn_began.0 + TURN_COMMANDS || text_bytes >= turn_began.1 + TURN_TEXT_BYTES {
                turn_began = (executed, text_bytes);
                tokio::task::yield_now().await;
            }
            let used = self.used_bytes();
            let bounds = self.command_bounds();
            let words = match self.parser.parse(self.input.rest(), bounds) {
                Ok(Some(words)) => words,
                Ok(None) => return Pause::NeedsInput,
                Err(error) => {
                    self.executor.pipeline.writer(Protocol::Resp2).error(&format!("ERR Protocol error: {error}"));
                    self.phase = Phase::Closing;
                    return Pause::NextRound;
                }
            };
            let executor = &mut self.executor;
            let needed = needed_bytes(words);
            let has_memory = self.output.len() + executor.pipeline.text_bytes() < UNREAD_BYTES_MAX
                && reserve(&mut self.memory, executor, used + needed);
            if !executor.fits(words) || (!has_memory && executed > 0) {
                return Pause::NextRound;
            }
            if !has_memory && !self.output.is_empty() {
                return Pause::NeedsReader;
            }
            let refusal = match self.phase {
                Phase::Failed => Some(AFTER_UNKNOWN),
                _ => (!has_memory && needed > SMALL_COMMAND_BYTES).then_some(NO_MEMORY),
            };
            let next = match refusal {
                _ if words.len() == 0 => Next::Command,
                None => executor.execute(words, &keyspaces),
                Some(error) => {
                    executor.reject(CommandId::of(words.get(0)), error, CommandResult::Unavailable);
                    Next::Command
                }
            };
            if !has_memory && executor.has_queued_commands() {
                executor.fail_transaction(NO_MEMORY);
            }
            self.input.consume(self.parser.finish());
            self.incomplete_since = None;
            self.large_transaction_since.take_if(|_| !executor.has_queued_commands());
            // A pool would keep this connection, although its next one may reach a member.
            if is_removed.load(Ordering::Relaxed) && self.phase == Phase::Open {
                self.phase = Phase::Draining;
            }
            match next {
                Next::Command => continue,
                Next::Submission => {}
                Next::Close => self.phase = Phase::Closing,
                Next::Abort => {
                    tracing::debug!("closing a connection that has sent an HTTP request to RESP_PORT");
                    executor.pipeline.clear();
                    self.phase = Phase::Closing;
                }
            }
            break;
        }
        Pause::NextRound
    }

    /// Has the cluster apply the operations of the pipeline, and moves its replies to the output.
    async fn submit(&mut self) {
        let RespService { node, metrics, .. } = &*self.service;
        let pipeline = &mut self.executor.pipeline;
        let answer = match self.executor.keyspace.take() {
            Some(keyspace) if !pipeline.operations.is_empty() => {
                let since = Instant::now();
                let answer = node.limiter().apply_to_keys(&keyspace, &pipeline.operations, DECISION_DEADLINE).await;
                metrics.submitted(since.elapsed(), answer.is_ok());
                answer
            }
            _ => Ok(Vec::new()),
        };
        pipeline.finish(answer.as_deref().map_err(|reason| *reason), &mut self.output.bytes, metrics);
        // A later command could overtake one whose outcome is unknown.
        if self.phase != Phase::Closing && answer.is_err_and(UnavailableReason::may_have_taken_effect) {
            self.phase = Phase::Failed;
        }
    }

    /// Writes replies and reads commands, until there is something to execute.
    async fn exchange(&mut self, pause: Pause) -> io::Result<()> {
        match pause {
            Pause::NeedsReader => {
                self.write_all().await?;
                self.release_memory();
            }
            Pause::NextRound => {
                poll_fn(|context| Poll::Ready(self.poll_write(context))).await?;
                // Commands that need no submission never wait, and other connections need this thread too.
                tokio::task::yield_now().await;
            }
            Pause::NeedsInput => {
                let deadline = self.deadline();
                let reading = poll_fn(|context| self.poll_input(context));
                match deadline {
                    None => return reading.await,
                    // A timeout alone would never end a client that keeps sending.
                    Some((at, error)) if at <= Instant::now() => self.close_with(error),
                    Some((at, error)) => match timeout_at(at, reading).await {
                        Ok(read) => return read,
                        Err(_) => self.close_with(error),
                    },
                }
            }
        }
        poll_fn(|context| Poll::Ready(self.poll_event(context))).await;
        Ok(())
    }

    fn poll_input(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_write(context)?;
        let has_event = self.poll_event(context);
        if self.phase == Phase::Closing {
            return Poll::Ready(Ok(()));
        }
        let used = self.used_bytes();
        let bytes_max = self.command_bounds().bytes_max;
        let may_grow = |more| reserve(&mut self.memory, &self.executor, used + more);
        // Also when the node stops: what the client has sent until then is answered.
        let Poll::Ready(read) = self.input.poll_read(context, &mut self.stream, bytes_max, may_grow) else {
            return if has_event { Poll::Ready(Ok(())) } else { Poll::Pending };
        };
        match read {
            // The client may have closed only its half, and still read.
            Ok(0) => self.phase = Phase::Draining,
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::OutOfMemory => self.close_with(NO_MEMORY),
            Err(error) => return Poll::Ready(Err(error)),
        }
        Poll::Ready(Ok(()))
    }

    /// Writes what the socket takes now. On Linux the kernel closes the connection if that stays nothing for long.
    fn poll_write(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let _ = self.output.poll_write(context, &mut self.stream)?;
        self.release_memory();
        Ok(())
    }

    async fn write_all(&mut self) -> io::Result<()> {
        loop {
            let before = self.output.len();
            let writing = poll_fn(|context| self.output.poll_write(context, &mut self.stream));
            match timeout(self.service.timeouts.unread, writing).await {
                Ok(written) => return written,
                Err(_) if self.output.len() < before => {}
                Err(elapsed) => return Err(elapsed.into()),
            }
        }
    }

    /// Handles the next event, if one has happened.
    fn poll_event(&mut self, context: &mut Context<'_>) -> bool {
        match self.events.poll_next_unpin(context) {
            Poll::Ready(Some(Event::TokensChanged)) => self.follow_tokens(),
            Poll::Ready(Some(Event::Ending)) if self.phase == Phase::Open => self.phase = Phase::Draining,
            _ => return false,
        }
        true
    }

    fn follow_tokens(&mut self) {
        if self.executor.login.follow_tokens() {
            self.executor.fail_transaction("the client's line in TOKENS_FILE has changed");
            if !self.executor.login.is_authenticated() {
                self.close_with("NOAUTH the token or certificate of this connection is no longer valid");
            }
        }
    }

    /// When the connection is closed unless the client sends something, and with which error. An idle connection of a
    /// pool has no deadline.
    fn deadline(&mut self) -> Option<(Instant, &'static str)> {
        let timeouts = self.service.timeouts;
        let has_large_transaction = self.executor.has_queued_commands() && !self.memory.is_empty();
        let is_unauthenticated = !self.executor.login.is_authenticated();
        let waits = [
            (&mut self.unauthenticated_since, is_unauthenticated, "NOAUTH no valid token was sent in time; send AUTH"),
            (&mut self.incomplete_since, !self.input.is_empty(), "ERR the rest of a command did not arrive in time"),
            (&mut self.large_transaction_since, has_large_transaction, "ERR EXEC of a large transaction is overdue"),
        ];
        let deadlines = waits.into_iter().filter_map(|(since, applies, error)| {
            *since = applies.then(|| since.unwrap_or_else(Instant::now));
            Some(((*since)? + timeouts.input, error))
        });
        deadlines.min()
    }

    fn close_with(&mut self, error: &str) {
        if self.phase != Phase::Closing {
            ReplyWriter { bytes: &mut self.output.bytes, protocol: Protocol::Resp2 }.error(error);
            self.phase = Phase::Closing;
        }
    }

    fn command_bounds(&self) -> CommandBounds {
        if self.executor.login.is_authenticated() {
            CommandBounds::AUTHENTICATED
        } else {
            CommandBounds::UNAUTHENTICATED
        }
    }

    fn used_bytes(&self) -> usize {
        self.input.memory() + self.parser.memory() + self.executor.memory() + self.output.memory()
    }

    /// Small buffers are kept, so that ordinary commands allocate nothing.
    fn release_memory(&mut self) {
        if self.used_bytes() > FREE_BYTES - SMALL_COMMAND_BYTES {
            self.input.shrink();
            self.parser.shrink();
            self.executor.shrink();
            self.output.shrink();
        }
        self.memory.shrink_to(self.used_bytes());
    }
}

fn needed_bytes(words: Words<'_>) -> usize {
    words.sent_bytes() + words.len() * WORD_BYTES
}

/// Clients without a token get nothing of the budget.
fn reserve(memory: &mut ReservedMemory, executor: &Executor, bytes: usize) -> bool {
    bytes <= FREE_BYTES || (executor.login.is_authenticated() && memory.grow_to(bytes, executor.login.domain()))
}

#[cfg(test)]
mod tests;
