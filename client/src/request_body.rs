//! The body of a request. It keeps an id from leaving after the nodes may have forgotten it.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};

use crate::clock::Deadline;
use crate::nonce::SentNonce;

#[derive(Clone, Default)]
pub(crate) struct RequestBody {
    pub bytes: Bytes,
    /// It is checked when the connection takes the bytes, because the process may be paused at any time before.
    pub send_by: Option<Deadline>,
    /// It goes into a header.
    pub nonce: Option<SentNonce>,
}

/// The error of a body that was not sent, because its `send_by` had passed.
#[derive(Debug)]
pub(crate) struct TooLate;

impl fmt::Display for TooLate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the request was delayed for so long that sending it could charge it twice")
    }
}

impl std::error::Error for TooLate {}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = TooLate;

    fn poll_frame(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, TooLate>>> {
        Poll::Ready(if self.bytes.is_empty() {
            None
        } else if self.send_by.is_some_and(Deadline::has_passed) {
            Some(Err(TooLate))
        } else {
            Some(Ok(Frame::data(std::mem::take(&mut self.bytes))))
        })
    }

    fn is_end_stream(&self) -> bool {
        self.bytes.is_empty()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.bytes.len() as u64)
    }
}
