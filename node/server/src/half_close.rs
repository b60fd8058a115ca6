//! An HTTP/1 client may close its sending side after a request, as `nc` does, and still gets the response. A node cannot
//! tell such a client from one that is gone. So a request that waits in a queue ends then: it would get a lock or a slot
//! that nobody may release.

use std::convert::Infallible;
use std::future::{Future, poll_fn};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use parking_lot::Mutex;
use quorate_node_network::security::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A connection that hyper and a handler share. Both run in the connection's task.
#[derive(Clone)]
pub(super) struct SharedStream(Arc<Mutex<Peekable>>);

struct Peekable {
    stream: Box<dyn Stream>,
    /// The start of the next request.
    peeked: Option<u8>,
}

impl SharedStream {
    pub fn new(stream: Box<dyn Stream>) -> Self {
        Self(Arc::new(Mutex::new(Peekable { stream, peeked: None })))
    }

    /// Ready when the client has closed its sending side. Never, if it sends another request first.
    fn poll_closed(&self, cx: &mut Context<'_>) -> Poll<()> {
        let mut shared = self.0.lock();
        if shared.peeked.is_none() {
            let mut byte = [0];
            let mut buffer = ReadBuf::new(&mut byte);
            let read = ready!(Pin::new(&mut shared.stream).poll_read(cx, &mut buffer));
            shared.peeked = read.ok().and(buffer.filled().first().copied());
        }
        if shared.peeked.is_none() { Poll::Ready(()) } else { Poll::Pending }
    }
}

/// The connection of a request. `None` for HTTP/2, where a client cancels its request explicitly.
pub(super) struct Connection(Option<SharedStream>);

/// The client closed its sending side while its request waited.
pub(super) struct Closed;

impl Connection {
    /// Awaits the outcome of a request that may `wait` in a queue.
    pub async fn wait_for<T>(&self, wait: Duration, outcome: impl Future<Output = T>) -> Result<T, Closed> {
        let Some(stream) = self.0.as_ref().filter(|_| !wait.is_zero()) else { return Ok(outcome.await) };
        tokio::select! {
            biased;
            () = poll_fn(|cx| stream.poll_closed(cx)) => Err(Closed),
            outcome = outcome => Ok(outcome),
        }
    }

    pub fn of(stream: Option<&SharedStream>) -> Self {
        Self(stream.cloned())
    }

    pub fn stream(&self) -> Option<&SharedStream> {
        self.0.as_ref()
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Connection {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self(parts.extensions.remove()))
    }
}

impl AsyncRead for SharedStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut shared = self.0.lock();
        match shared.peeked.take_if(|_| buffer.remaining() > 0) {
            Some(byte) => {
                buffer.put_slice(&[byte]);
                Poll::Ready(Ok(()))
            }
            None => Pin::new(&mut shared.stream).poll_read(cx, buffer),
        }
    }
}

impl AsyncWrite for SharedStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0.lock().stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0.lock().stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.lock().stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_shutdown(cx)
    }
}
