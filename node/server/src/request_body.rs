//! Bounds the time that a request's body takes, and the total size of the bodies on a port. A client that sends a byte
//! now and then must not keep a connection forever, and many large bodies at the same time must not exhaust the memory.

use std::error::Error as StdError;
use std::future::Future as _;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Sleep, sleep};

type Error = Box<dyn StdError + Send + Sync>;

/// So many bytes of the bodies on each connection do not count, so that large bodies cannot keep out small ones. They
/// take no more than the buffers that a connection has anyway.
const FREE_BYTES: usize = 4 << 10;

/// The free bytes of a new connection, as a semaphore with a permit for each.
pub(super) fn free_body_bytes() -> Arc<Semaphore> {
    Arc::new(Semaphore::new(FREE_BYTES))
}

/// The memory for bodies on one port, as a semaphore with a permit for each byte.
pub(super) struct BodyBudget {
    bytes: Arc<Semaphore>,
    max: usize,
}

impl BodyBudget {
    pub(super) fn of(bytes_max: usize) -> Self {
        let max = bytes_max.min(Semaphore::MAX_PERMITS);
        Self { bytes: Arc::new(Semaphore::new(max)), max }
    }
}

/// The part of the budget that one request uses. Dropping it returns the bytes.
pub(super) struct HeldBytes {
    budget: Arc<BodyBudget>,
    free: Arc<Semaphore>,
    /// Permits of the connection's free bytes, and of the budget.
    held: Mutex<(Option<OwnedSemaphorePermit>, Option<OwnedSemaphorePermit>)>,
}

impl HeldBytes {
    pub(super) fn none_of(budget: &Arc<BodyBudget>, free: &Arc<Semaphore>) -> Arc<Self> {
        Arc::new(Self { budget: Arc::clone(budget), free: Arc::clone(free), held: Mutex::default() })
    }

    /// Reserves this many more bytes. Fails with [`io::ErrorKind::ResourceBusy`] if the budget of the port is used up.
    fn take(&self, bytes: usize) -> io::Result<()> {
        let mut held = self.held.lock();
        let (free, counted) = &mut *held;
        let unpaid = bytes.min(self.free.available_permits());
        let rest = if add(free, &self.free, unpaid) { bytes - unpaid } else { bytes };
        if add(counted, &self.budget.bytes, rest) {
            return Ok(());
        }
        let why = format!(
            "other request bodies already take the {} bytes that this port allows; send it again",
            self.budget.max
        );
        Err(io::Error::new(io::ErrorKind::ResourceBusy, why))
    }
}

/// Adds permits of a semaphore to those that are held. Returns false if too few are left.
fn add(held: &mut Option<OwnedSemaphorePermit>, from: &Arc<Semaphore>, count: usize) -> bool {
    let more = u32::try_from(count).ok().and_then(|count| Arc::clone(from).try_acquire_many_owned(count).ok());
    let Some(more) = more else { return false };
    match held {
        Some(held) => held.merge(more),
        None => *held = Some(more),
    }
    true
}

/// A body that must arrive within a time limit, which starts when it is first waited for, and within the port's budget.
pub(super) struct RequestBody {
    body: Incoming,
    within: Duration,
    /// The timer. Nearly every body has arrived when it is first polled, and needs none.
    late: Option<Pin<Box<Sleep>>>,
    held: Arc<HeldBytes>,
}

impl RequestBody {
    pub(super) fn new(body: Incoming, within: Duration, held: Arc<HeldBytes>) -> Self {
        Self { body, within, late: None, held }
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Error>>> {
        if let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(cx) {
            return Poll::Ready(frame.map(|frame| {
                let frame = frame?;
                self.held.take(frame.data_ref().map_or(0, Bytes::len))?;
                Ok(frame)
            }));
        }
        let within = self.within;
        ready!(self.late.get_or_insert_with(|| Box::pin(sleep(within))).as_mut().poll(cx));
        let why = format!("it did not arrive within {within:?}");
        Poll::Ready(Some(Err(io::Error::new(io::ErrorKind::TimedOut, why).into())))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Returns `TimedOut` or `ResourceBusy` if this module aborted the body.
pub(super) fn given_up(error: &(dyn StdError + 'static)) -> Option<io::ErrorKind> {
    let mut error = Some(error);
    while let Some(this) = error {
        if let Some(io) = this.downcast_ref::<io::Error>() {
            return Some(io.kind())
                .filter(|kind| matches!(kind, io::ErrorKind::TimedOut | io::ErrorKind::ResourceBusy));
        }
        error = this.source();
    }
    None
}
