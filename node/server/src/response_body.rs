//! Bounds the responses that clients do not read. Over HTTP/2 a client can keep its windows closed, so that responses
//! stay in memory although it answers every ping.
//!
//! hyper takes a body at once and buffers it. So the data is handed over in pieces, each of which reports when it is
//! dropped: the kernel has accepted it, or its connection has ended.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use axum::body::Body;
use axum::http::Response;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// What a response takes in addition to its body, about: the headers and the state of its stream.
const HEAD_KIB: u32 = 2;
/// The size of a piece. A client that reads slowly shows with each of them that it is alive.
const PIECE_BYTES: usize = 16 << 10;

/// The memory for the responses on one port, as a semaphore with a permit for each KiB.
pub(super) struct ResponseBudget {
    shared: Arc<Semaphore>,
    /// An eighth more, so that slow readers of lists and metrics stop no decision.
    for_urgent: Arc<Semaphore>,
}

impl ResponseBudget {
    pub fn new(bytes_max: usize) -> Self {
        let kib = (bytes_max / 1024).min(Semaphore::MAX_PERMITS);
        Self { shared: Arc::new(Semaphore::new(kib)), for_urgent: Arc::new(Semaphore::new(kib / 8)) }
    }

    /// Reserves the memory for the head of a response, before its request is processed. `None` if too many responses
    /// are unread.
    pub fn reserve_head(&self, is_urgent: impl FnOnce() -> bool) -> Option<OwnedSemaphorePermit> {
        let reserve = |budget: &Arc<Semaphore>| Arc::clone(budget).try_acquire_many_owned(HEAD_KIB).ok();
        reserve(&self.shared).or_else(|| is_urgent().then(|| reserve(&self.for_urgent))?)
    }

    /// Adds the memory for a body of this length to `held`. Returns false if there is too little.
    pub fn reserve_body(held: &mut OwnedSemaphorePermit, bytes: u64) -> bool {
        let budget = Arc::clone(held.semaphore());
        let more = u32::try_from(bytes / 1024).ok().and_then(|kib| budget.try_acquire_many_owned(kib).ok());
        more.map(|more| held.merge(more)).is_some()
    }
}

/// The responses of one connection that wait for its client to read them.
#[derive(Default)]
pub(super) struct Unread {
    waiting: AtomicUsize,
    sent: AtomicUsize,
}

impl Unread {
    /// The number of pieces that were sent, if something waits for the client. If it is the same at the next check, the
    /// client reads nothing.
    pub fn progress(&self) -> Option<usize> {
        let sent = self.sent.load(Ordering::Relaxed);
        (self.waiting.load(Ordering::Relaxed) > 0).then_some(sent)
    }
}

/// Something that waits for the client: a response of which nothing was taken yet, or a piece of its data.
struct Waiting {
    unread: Arc<Unread>,
    _held: Arc<OwnedSemaphorePermit>,
}

impl Waiting {
    fn new(unread: &Arc<Unread>, held: &Arc<OwnedSemaphorePermit>) -> Self {
        unread.waiting.fetch_add(1, Ordering::Relaxed);
        Self { unread: Arc::clone(unread), _held: Arc::clone(held) }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.unread.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

struct Piece {
    data: Bytes,
    waiting: Waiting,
    _frame_memory: Option<Arc<OwnedSemaphorePermit>>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        self.waiting.unread.sent.fetch_add(1, Ordering::Relaxed);
    }
}

pub(super) struct ResponseBody {
    body: Body,
    /// Data of the body that was not taken yet.
    rest: Bytes,
    unread: Arc<Unread>,
    held: Arc<OwnedSemaphorePermit>,
    /// Whether the body's length was unknown, as with gRPC, so that `held` does not include it.
    is_streamed: bool,
    /// Then this is the memory of the last frame.
    frame_memory: Option<Arc<OwnedSemaphorePermit>>,
    /// Until hyper takes something for the first time.
    untouched: Option<Waiting>,
}

impl ResponseBody {
    /// Wraps the body of a response, whose memory is `held`.
    pub fn wrap(response: Response<Body>, unread: &Arc<Unread>, held: OwnedSemaphorePermit) -> Response<Body> {
        let unread = Arc::clone(unread);
        let held = Arc::new(held);
        let untouched = Some(Waiting::new(&unread, &held));
        let rest = Bytes::new();
        let is_streamed = response.body().size_hint().exact().is_none();
        response.map(|body| Body::new(Self { body, rest, unread, held, is_streamed, frame_memory: None, untouched }))
    }

    /// Reserves the memory of a frame, or all that is left. The frame exists already, so only later requests are refused.
    fn reserve(&self, bytes: usize) -> Option<Arc<OwnedSemaphorePermit>> {
        let budget = self.held.semaphore();
        let kib = Some(bytes / 1024).filter(|kib| self.is_streamed && *kib > 0)?.min(budget.available_permits());
        Arc::clone(budget).try_acquire_many_owned(u32::try_from(kib).ok()?).ok().map(Arc::new)
    }

    fn next_piece(&mut self) -> Frame<Bytes> {
        let data = self.rest.split_to(self.rest.len().min(PIECE_BYTES));
        let waiting = Waiting::new(&self.unread, &self.held);
        Frame::data(Bytes::from_owner(Piece { data, waiting, _frame_memory: self.frame_memory.clone() }))
    }
}

impl HttpBody for ResponseBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        self.untouched = None;
        if !self.rest.is_empty() {
            return Poll::Ready(Some(Ok(self.next_piece())));
        }
        Pin::new(&mut self.body).poll_frame(cx).map_ok(|frame| match frame.into_data() {
            Ok(data) => {
                self.frame_memory = self.reserve(data.len());
                self.rest = data;
                self.next_piece()
            }
            Err(trailers) => trailers,
        })
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let hint = self.body.size_hint();
        let rest = self.rest.len() as u64;
        let mut all = SizeHint::new();
        all.set_lower(hint.lower() + rest);
        if let Some(upper) = hint.upper() {
            all.set_upper(upper + rest);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt as _;

    use super::*;

    #[tokio::test]
    async fn frames_of_a_stream_count_until_they_are_sent() {
        let budget = ResponseBudget::new(10 << 10);
        let stream = futures::stream::iter([Ok::<_, axum::Error>(vec![0; 20 << 10])]);
        let response = Response::new(Body::from_stream(stream));
        let mut body =
            ResponseBody::wrap(response, &Arc::default(), budget.reserve_head(|| false).unwrap()).into_body();
        let piece = body.frame().await;
        drop(body);
        assert!(budget.reserve_head(|| false).is_none());
        drop(piece);
        assert_eq!(budget.shared.available_permits(), 10);
    }
}
