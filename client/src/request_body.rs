//! The body of a request. It keeps an id from leaving after the nodes may have forgotten it.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http::HeaderValue;
use hyper::body::{Body, Frame, SizeHint};

use crate::clock::Deadline;

#[derive(Clone, Default)]
pub(crate) struct RequestBody {
    pub bytes: Bytes,
    /// It is checked when the connection takes the bytes, because the process may be paused at any time before.
    pub send_by: Option<Deadline>,
    /// It goes into a header.
    pub nonce: Option<SentNonce>,
}

/// The nonce of one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SentNonce {
    pub number: u64,
    /// An earlier copy may still be on its way. If this one is denied, the nodes refuse that copy.
    pub is_retry: bool,
}

impl TryFrom<SentNonce> for HeaderValue {
    type Error = http::header::InvalidHeaderValue;

    fn try_from(SentNonce { number, is_retry }: SentNonce) -> Result<Self, Self::Error> {
        if is_retry { format!("{number};retry").try_into() } else { Ok(number.into()) }
    }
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
