//! The head of a client's request, as a gateway forwards it.

use axum::http::{HeaderMap, HeaderValue};

use crate::template::{RequestHead, only_line};

/// The header in which gateways send the path and query of the original request.
const FORWARDED_URI: &str = "x-forwarded-uri";

/// It has only headers and a path. Gateways do not agree on how they forward anything else.
pub(super) struct ForwardedHead<'a> {
    pub headers: &'a HeaderMap,
    /// The path and query of the original request, if the gateway appends them to the URL.
    pub original: Option<&'a str>,
}

impl RequestHead for ForwardedHead<'_> {
    fn header(&self, name: &str) -> impl DoubleEndedIterator<Item = &[u8]> {
        self.headers.get_all(name).into_iter().map(HeaderValue::as_bytes)
    }

    fn uri(&self) -> Result<&[u8], String> {
        self.original.map_or_else(|| only_line(FORWARDED_URI, self.header(FORWARDED_URI)), Ok).map(str::as_bytes)
    }
}
