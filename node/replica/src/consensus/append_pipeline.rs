//! Keeps several appends in flight to one follower, so that an entry does not wait for the round trip and the flush of the
//! one before it.
//!
//! An append may overtake another: a follower of an older release handles the frames of a connection in any order. It then
//! answers with a conflict, which openraft would take for a lost log. So such an append is sent again, by itself.

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::stream::{self, BoxStream, Fuse, FuturesOrdered, Stream, StreamExt as _};

use crate::peers::raft::{Append, AppendAnswer};

/// The maximum number of appends in flight.
const APPENDS_MAX: usize = 8;
/// No further append is sent while this many bytes are in flight. Large appends take their time on the link, not on the
/// disk, and more of them would only fill the queue in which heartbeats wait.
const BYTES_MAX: usize = 32 << 10;

/// The appends that are in flight when another is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Ahead {
    pub appends: usize,
    pub bytes: usize,
}

type Answered<E> = Result<(Arc<Append>, AppendAnswer), E>;

struct Pipeline<'a, S, F: Future> {
    appends: Fuse<BoxStream<'a, Append>>,
    transmit: S,
    /// The appends in flight, and whether each was sent behind another.
    sent: VecDeque<(Arc<Append>, bool)>,
    answers: FuturesOrdered<F>,
    /// Appends to send again, one at a time.
    again: VecDeque<Arc<Append>>,
}

/// Sends the appends, and yields each with its answer, in order. Ends after the first that is not a success.
pub(super) fn send_all<'a, E: Send + 'a, F: Future<Output = Result<AppendAnswer, E>> + Send + 'a>(
    appends: BoxStream<'a, Append>,
    transmit: impl Fn(Arc<Append>, Ahead) -> F + Send + 'a,
) -> impl Stream<Item = Answered<E>> + Send + 'a {
    let sent = VecDeque::new();
    let answers = FuturesOrdered::new();
    let again = VecDeque::new();
    stream::unfold(Some(Pipeline { appends: appends.fuse(), transmit, sent, answers, again }), |pipeline| async move {
        let mut pipeline = pipeline?;
        let answered = poll_fn(|context| pipeline.poll_answer(context)).await?;
        let goes_on = matches!(answered, Ok((_, AppendAnswer::Success)));
        Some((answered, goes_on.then_some(pipeline)))
    })
}

impl<E, S: Fn(Arc<Append>, Ahead) -> F, F: Future<Output = Result<AppendAnswer, E>>> Pipeline<'_, S, F> {
    fn poll_answer(&mut self, context: &mut Context<'_>) -> Poll<Option<Answered<E>>> {
        loop {
            self.fill(context);
            let answer = ready!(self.answers.poll_next_unpin(context));
            let Some((answer, (append, was_behind))) = answer.zip(self.sent.pop_front()) else {
                return if self.appends.is_done() { Poll::Ready(None) } else { Poll::Pending };
            };
            if !was_behind || !matches!(answer, Ok(AppendAnswer::Conflict)) {
                return Poll::Ready(Some(answer.map(|answer| (append, answer))));
            }
            self.answers = FuturesOrdered::new();
            self.again.push_back(append);
            self.again.extend(self.sent.drain(..).map(|(append, _)| append));
        }
    }

    /// Sends as many appends as are ready and have room.
    fn fill(&mut self, context: &mut Context<'_>) {
        loop {
            let records = self.sent.iter().flat_map(|(append, _)| &append.records);
            let ahead = Ahead { appends: self.sent.len(), bytes: records.map(|record| record.payload.len()).sum() };
            let next = if !self.again.is_empty() {
                self.again.pop_front_if(|_| ahead.appends == 0)
            } else if ahead.appends < APPENDS_MAX
                && ahead.bytes < BYTES_MAX
                && let Poll::Ready(append) = self.appends.poll_next_unpin(context)
            {
                append.map(Arc::new)
            } else {
                None
            };
            let Some(append) = next else { return };
            self.answers.push_back((self.transmit)(Arc::clone(&append), ahead));
            self.sent.push_back((append, ahead.appends > 0));
        }
    }
}

#[cfg(test)]
mod tests;
