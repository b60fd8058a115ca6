//! The bytes that a client has sent and the replies that it has not read, and their way through the socket.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use quorate_node_network::security::Stream;
use tokio::io::{AsyncReadExt as _, AsyncWrite as _};

/// The size of the input buffer, unless a client sends more at a time.
const INPUT_BYTES_MIN: usize = 4 << 10;

/// Bytes that are appended at the end and consumed from the start.
#[derive(Default)]
pub(super) struct Buffer {
    pub bytes: Vec<u8>,
    consumed: usize,
}

impl Buffer {
    pub fn len(&self) -> usize {
        self.bytes.len() - self.consumed
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn rest(&mut self) -> &mut [u8] {
        &mut self.bytes[self.consumed..]
    }

    pub fn consume(&mut self, bytes: usize) {
        self.consumed += bytes;
    }

    pub fn memory(&self) -> usize {
        self.bytes.capacity()
    }

    /// Frees what a long pipeline has needed.
    pub fn shrink(&mut self) {
        if self.len() <= INPUT_BYTES_MIN {
            self.compact();
            self.bytes.shrink_to(INPUT_BYTES_MIN);
        }
    }

    fn compact(&mut self) {
        self.bytes.drain(..std::mem::take(&mut self.consumed));
    }

    /// Reads what has arrived, and returns the number of bytes: 0 at the end of the stream. Grows up to `bytes_max`, if
    /// `may_grow` agrees to so many more bytes.
    ///
    /// # Errors
    /// [`io::ErrorKind::OutOfMemory`] if the buffer was full and cannot grow, or the error of the stream.
    pub fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        stream: &mut Box<dyn Stream>,
        bytes_max: usize,
        mut may_grow: impl FnMut(usize) -> bool,
    ) -> Poll<io::Result<usize>> {
        self.compact();
        let before = self.bytes.len();
        let capacity_before = self.bytes.capacity();
        loop {
            let length = self.bytes.len();
            let capacity = self.bytes.capacity();
            if length == capacity {
                let grown = (2 * capacity).max(INPUT_BYTES_MIN).min(bytes_max);
                if grown <= capacity || !(capacity == 0 || may_grow(grown - capacity_before)) {
                    let read = length - before;
                    return Poll::Ready(if read > 0 { Ok(read) } else { Err(io::ErrorKind::OutOfMemory.into()) });
                }
                self.bytes.reserve_exact(grown - length);
            }
            match pin!(stream.read_buf(&mut self.bytes)).poll(context) {
                // TLS returns one record at a time, and all of them belong to the same submission. After a short read
                // of the socket, the runtime knows without a system call that nothing is left.
                Poll::Ready(Ok(1..)) => {}
                _ if self.bytes.len() > before => return Poll::Ready(Ok(self.bytes.len() - before)),
                nothing => return nothing,
            }
        }
    }

    /// Writes as much as the stream takes. Ready once everything is sent.
    pub fn poll_write(&mut self, context: &mut Context<'_>, stream: &mut Box<dyn Stream>) -> Poll<io::Result<()>> {
        while !self.is_empty() {
            match ready!(Pin::new(&mut *stream).poll_write(context, self.rest()))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.consume(written),
            }
            // Late enough that no byte is moved more than once on average.
            if self.consumed >= self.len() {
                self.compact();
            }
        }
        Pin::new(stream).poll_flush(context)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::io::Cursor;

    use super::*;

    #[tokio::test]
    async fn all_pieces_that_have_arrived_are_read_together_up_to_the_maximum() {
        let piece = |bytes| Cursor::new(vec![b'x'; bytes]);
        let pieces = piece(10).chain(piece(10)).chain(piece(30_000));
        let mut stream: Box<dyn Stream> = Box::new(tokio::io::join(pieces, tokio::io::sink()));
        let mut buffer = Buffer::default();
        for expected in [16_384, 13_636, 0] {
            let read = poll_fn(|context| buffer.poll_read(context, &mut stream, 16_384, |_| true)).await.unwrap();
            assert_eq!((read, buffer.len()), (expected, expected));
            buffer.consume(read);
        }
    }
}
