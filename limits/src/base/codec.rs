//! How values are encoded: with postcard, and with a version byte in front of those that are sent or stored alone.

use std::fmt;
use std::marker::PhantomData;

use serde::de::{DeserializeOwned, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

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
    let (value, rest) =
        postcard::take_from_bytes(bytes).map_err(|error| CodecError::Malformed { what, why: error.to_string() })?;
    if rest.is_empty() { Ok(value) } else { Err(CodecError::Trailing { what, extra: rest.len() }) }
}

/// Encodes the version, then the value. Reserves `capacity` bytes.
pub(crate) fn encode_versioned<T: Serialize + ?Sized>(value: &T, capacity: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(capacity);
    bytes.push(VERSION);
    append(bytes, value)
}

/// Decodes a value behind its version. Extra bytes are an error.
pub(crate) fn decode_versioned<T: DeserializeOwned>(bytes: &[u8], what: &'static str) -> Result<T, CodecError> {
    let (version, rest) = bytes.split_first().ok_or(CodecError::Empty(what))?;
    if *version != VERSION {
        return Err(CodecError::Version { what, found: *version });
    }
    decode(rest, what)
}

/// A list whose items are decoded to check them, and not kept.
pub(crate) struct CheckedList<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for CheckedList<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self(PhantomData))
    }
}

impl<'de, T: Deserialize<'de>> Visitor<'de> for CheckedList<T> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self, A::Error> {
        while list.next_element::<T>()?.is_some() {}
        Ok(self)
    }
}
