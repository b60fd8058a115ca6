//! How values are encoded: with postcard, and with a version byte in front of those that are sent or stored alone.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The version of batches and outcomes that this release writes, and the only one that it reads.
pub const VERSION: u8 = 1;

/// The value can never be sent or stored, because it exceeds a maximum size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{bytes} bytes, but at most {max} fit")]
pub struct TooLarge {
    pub bytes: usize,
    pub max: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    #[error("expected a {0}, but there are no bytes")]
    Empty(&'static str),
    #[error(
        "a {what} has version {found}, but this release reads only version {VERSION}; run the release that wrote it"
    )]
    Version { what: &'static str, found: u8 },
    #[error("cannot decode a {what}: {why}")]
    Malformed { what: &'static str, why: String },
    #[error("a {what} is too large: {size}")]
    TooLarge { what: &'static str, size: TooLarge },
    #[error("{extra} extra bytes after the end of a {what}")]
    Trailing { what: &'static str, extra: usize },
}

/// Encodes a value. This never fails for the types of this crate, because memory accepts any number of bytes.
pub(crate) fn encode<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    postcard::to_stdvec(value).unwrap_or_default()
}

pub(crate) fn append<T: Serialize + ?Sized>(bytes: Vec<u8>, value: &T) -> Vec<u8> {
    postcard::to_extend(value, bytes).unwrap_or_default()
}

/// Decodes a value. Extra bytes are an error.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8], what: &'static str) -> Result<T, CodecError> {
    decode_with(bytes, what, take)
}

/// The same with a function that takes the value from the start of the bytes.
pub(crate) fn decode_with<'a, T>(
    mut bytes: &'a [u8],
    what: &'static str,
    take: impl FnOnce(&mut &'a [u8]) -> postcard::Result<T>,
) -> Result<T, CodecError> {
    let value = take(&mut bytes).map_err(|error| CodecError::Malformed { what, why: error.to_string() })?;
    if bytes.is_empty() { Ok(value) } else { Err(CodecError::Trailing { what, extra: bytes.len() }) }
}

/// Takes a value from the start of the bytes.
#[inline]
pub(crate) fn take<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> postcard::Result<T> {
    let (value, rest) = postcard::take_from_bytes(bytes)?;
    *bytes = rest;
    Ok(value)
}

/// Encodes the version, then the value. Reserves `capacity` bytes.
pub(crate) fn encode_versioned<T: Serialize + ?Sized>(value: &T, capacity: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(capacity);
    bytes.push(VERSION);
    append(bytes, value)
}

/// The bytes of a value behind its version.
pub(crate) fn behind_version<'a>(bytes: &'a [u8], what: &'static str) -> Result<&'a [u8], CodecError> {
    let (version, rest) = bytes.split_first().ok_or(CodecError::Empty(what))?;
    if *version != VERSION {
        return Err(CodecError::Version { what, found: *version });
    }
    Ok(rest)
}
