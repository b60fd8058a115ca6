//! Commands whose replies have not been written: their operations, which are submitted together, and the order of the
//! replies. A transaction is collected in a pipeline of its own, which `EXEC` appends to that of the connection.

use quorate_limits::{KeyOperation, KeyReply};
use quorate_node_replica::admission::UnavailableReason;

use super::commands::{CommandId, KeyCommand};
use super::key_replies;
use super::reply::{Protocol, ReplyWriter};
use crate::metrics::{CommandResult, RespMetrics};

#[derive(Default)]
pub(super) struct Pipeline {
    pub operations: Vec<KeyOperation>,
    /// The replies that need no answer of the cluster.
    text: Vec<u8>,
    pending: Vec<PendingReply>,
}

/// A reply that depends on the answer of the cluster.
#[derive(Clone, Copy)]
struct PendingReply {
    /// Where in `text` it belongs.
    position: usize,
    id: CommandId,
    protocol: Protocol,
    content: Content,
}

#[derive(Clone, Copy)]
enum Content {
    Command {
        command: KeyCommand,
        operations: usize,
    },
    /// The reply to `EXEC` consists of the next `pending` replies and `text_bytes`. Without an answer, one error replaces
    /// all of them.
    Transaction {
        pending: usize,
        text_bytes: usize,
    },
}

impl Pipeline {
    /// Writes the next reply now.
    pub fn writer(&mut self, protocol: Protocol) -> ReplyWriter<'_> {
        ReplyWriter { bytes: &mut self.text, protocol }
    }

    /// The next reply is that of a command that has just added `operations`.
    pub fn defer(&mut self, id: CommandId, command: KeyCommand, operations: usize, protocol: Protocol) {
        let content = Content::Command { command, operations };
        self.pending.push(PendingReply { position: self.text.len(), id, protocol, content });
    }

    /// The next reply is that of `exec`: an array with the replies of the `commands` in `queued`.
    pub fn append_transaction(&mut self, exec: CommandId, queued: &Self, commands: usize, protocol: Protocol) {
        let position = self.text.len();
        self.writer(protocol).array(commands);
        let start = self.text.len();
        self.text.extend_from_slice(&queued.text);
        let content = Content::Transaction { pending: queued.pending.len(), text_bytes: self.text.len() - position };
        self.pending.push(PendingReply { position, id: exec, protocol, content });
        let moved = |reply: &PendingReply| PendingReply { position: start + reply.position, ..*reply };
        self.pending.extend(queued.pending.iter().map(moved));
        self.operations.extend_from_slice(&queued.operations);
    }

    /// Writes all replies in order, and empties the pipeline. `answer` has a reply for each operation.
    pub fn finish(
        &mut self,
        answer: Result<&[KeyReply], UnavailableReason>,
        output: &mut Vec<u8>,
        metrics: &RespMetrics,
    ) {
        let answer = answer.map_err(key_replies::unavailable);
        let mut written = 0;
        let mut answered = 0;
        let mut pending = self.pending.iter();
        while let Some(reply) = pending.next() {
            output.extend_from_slice(&self.text[written..reply.position]);
            written = reply.position;
            let mut out = ReplyWriter { bytes: output, protocol: reply.protocol };
            let result = match (reply.content, &answer) {
                (Content::Command { command, operations }, Ok(replies)) => {
                    let limit = match self.operations[answered] {
                        KeyOperation::Throttle { limit, .. } => limit,
                        _ => 0,
                    };
                    answered += operations;
                    let replies = replies.get(answered - operations..answered).unwrap_or_default();
                    key_replies::render(command, limit, replies, &mut out)
                }
                (Content::Transaction { .. }, Ok(_)) | (Content::Transaction { pending: 0, .. }, Err(_)) => {
                    CommandResult::Ok
                }
                (content, Err(error)) => {
                    if let Content::Transaction { pending: queued, text_bytes } = content {
                        written += text_bytes;
                        for queued in pending.by_ref().take(queued) {
                            metrics.count(Some(queued.id.0), CommandResult::Unavailable);
                        }
                    }
                    out.error(error);
                    CommandResult::Unavailable
                }
            };
            metrics.count(Some(reply.id.0), result);
        }
        output.extend_from_slice(&self.text[written..]);
        self.clear();
    }

    pub fn clear(&mut self) {
        self.operations.clear();
        self.text.clear();
        self.pending.clear();
    }

    pub fn text_bytes(&self) -> usize {
        self.text.len()
    }

    pub fn memory(&self) -> usize {
        self.operations.capacity() * size_of::<KeyOperation>()
            + self.text.capacity()
            + self.pending.capacity() * size_of::<PendingReply>()
    }
}
