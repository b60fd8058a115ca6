//! Encodes and decodes the bodies of messages.

use std::io;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(super) fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("cannot decode {what} from another node"))
}

pub fn encode<T: Serialize>(value: &T) -> Bytes {
    // Encoding fails only for maps of unknown length and for custom errors, and no body has either.
    Bytes::from(postcard::to_vec(value).unwrap_or_default())
}

/// The reverse of [`encode`].
///
/// # Errors
/// When the bytes are damaged, or more bytes follow.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    match postcard::take_from_bytes(bytes) {
        Ok((value, [])) => Ok(value),
        _ => Err(damaged("a message")),
    }
}
