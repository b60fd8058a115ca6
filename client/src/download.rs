//! The body of a response that is read piece by piece.

use bytes::Bytes;
use http::HeaderMap;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;

use crate::Error;
use crate::connection::with_causes;

/// A body that arrives in pieces; see [`Client::download`](crate::Client::download).
#[derive(Debug)]
pub struct Download {
    pub(crate) headers: HeaderMap,
    pub(crate) body: Incoming,
}

impl Download {
    /// The headers of the response, such as `Quorate-Complete`.
    pub fn headers(&self) -> &HeaderMap {
        &self.headers
    }

    /// The next piece, or `None` at the end. It waits without a deadline.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if the connection breaks.
    pub async fn piece(&mut self) -> Result<Option<Bytes>, Error> {
        let frame = self.body.frame().await.transpose();
        let frame =
            frame.map_err(|error| Error::unknown(format!("the response is incomplete: {}", with_causes(&error))))?;
        Ok(frame.and_then(|frame| frame.into_data().ok()))
    }
}
