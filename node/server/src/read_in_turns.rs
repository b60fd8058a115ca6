//! h2 reads all that has arrived before any stream's task runs, and closes a connection that has a few thousand small
//! frames waiting. After a short stall of a node, the chunks of open responses are that many. So the rest must stay in the socket
//! until the streams have had their turn.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream that lets other tasks run whenever it has read `turn_bytes`.
pub(super) struct ReadInTurns<S> {
    stream: S,
    turn_bytes: usize,
    left: usize,
}

impl<S> ReadInTurns<S> {
    pub fn new(stream: S, turn_bytes: usize) -> Self {
        Self { stream, turn_bytes, left: turn_bytes }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadInTurns<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.left == 0 {
            self.left = self.turn_bytes;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.left =
            if read.is_ready() { self.left.saturating_sub(buffer.filled().len() - before) } else { self.turn_bytes };
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReadInTurns<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
