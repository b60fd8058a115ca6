//! How values are encoded: with postcard, and with a version byte in front of those that are sent or stored alone.

use std::convert::Infallible;

use postcard::{DecodeError, DeserializerError, UnexpectedEnd};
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

/// The result of taking a value from the start of some bytes.
pub(crate) type TakeResult<T> = Result<T, TakeError>;
type TakeError = DeserializerError<UnexpectedEnd, Infallible>;

/// Encodes a value. This never fails for the types of this crate, because memory accepts any number of bytes.
pub(crate) fn encode<T: Serialize + ?Sized>(value: &T) -> Vec<u8> {
    postcard::to_vec(value).unwrap_or_default()
}

pub(crate) fn append<T: Serialize + ?Sized>(mut bytes: Vec<u8>, value: &T) -> Vec<u8> {
    append_to(&mut bytes, value);
    bytes
}

pub(crate) fn append_to<T: Serialize + ?Sized>(bytes: &mut Vec<u8>, value: &T) {
    // See `encode`.
    let _ = postcard::serialize_with_flavor(value, Appender(bytes));
}

/// The size of the largest `u64`, encoded.
const NUMBER_BYTES_MAX: usize = 10;

/// Where postcard writes. Its own output for a vector calls `memcpy` for each number, although most have one byte.
struct Appender<'a>(&'a mut Vec<u8>);

impl postcard::ser_flavors::Flavor for Appender<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        if bytes.len() > NUMBER_BYTES_MAX {
            self.0.extend_from_slice(bytes);
        } else {
            for byte in bytes {
                self.0.push(*byte);
            }
        }
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Decodes a value. Extra bytes are an error.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8], what: &'static str) -> Result<T, CodecError> {
    decode_with(bytes, what, take)
}

/// The same with a function that takes the value from the start of the bytes.
pub(crate) fn decode_with<'a, T>(
    mut bytes: &'a [u8],
    what: &'static str,
    take: impl FnOnce(&mut &'a [u8]) -> TakeResult<T>,
) -> Result<T, CodecError> {
    let value = take(&mut bytes).map_err(|error| malformed(what, &error))?;
    if bytes.is_empty() { Ok(value) } else { Err(CodecError::Trailing { what, extra: bytes.len() }) }
}

/// Describes an error of postcard, whose own texts are only the names of its variants, such as "Pop".
pub(crate) fn malformed(what: &'static str, error: &TakeError) -> CodecError {
    let why = match error {
        DeserializerError::Decode(DecodeError::Pop(_)) => "its bytes end too early",
        DeserializerError::Decode(DecodeError::BadVarint) => "it contains an invalid number",
        DeserializerError::Decode(DecodeError::BadUtf8 | DecodeError::BadChar) => "it contains invalid UTF-8",
        _ => "it contains an invalid value",
    };
    CodecError::Malformed { what, why: why.to_owned() }
}

/// Takes a value from the start of the bytes.
pub(crate) fn take<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> TakeResult<T> {
    let (value, rest) = postcard::take_from_bytes(bytes)?;
    *bytes = rest;
    Ok(value)
}

/// Like [`append_to`] for a number, without a step for each byte.
#[inline(always)]
pub(crate) fn append_number(bytes: &mut Vec<u8>, number: u64) {
    if let Ok(byte @ ..128) = u8::try_from(number) {
        return bytes.push(byte);
    }
    if number >> 56 > 0 {
        return append_to(bytes, &number);
    }
    // Each byte gets 7 bits, and all but the last get their high bit.
    let halves = number & 0xfff_ffff | (number >> 28) << 32;
    let quarters = halves & 0x3fff_0000_3fff | (halves & 0x0fff_c000_0fff_c000) << 2;
    let sevens = quarters & 0x007f_007f_007f_007f | (quarters & 0x3f80_3f80_3f80_3f80) << 1;
    let unused = sevens.leading_zeros() / 8;
    bytes.extend_from_slice(&(sevens | 0x0080_8080_8080_8080 >> (8 * unused)).to_le_bytes());
    bytes.truncate(bytes.len() - unused as usize);
}

/// Like [`take`] for an unsigned number. Most have one byte.
#[inline(always)]
pub(crate) fn take_number<T: From<u8> + DeserializeOwned>(bytes: &mut &[u8]) -> TakeResult<T> {
    match bytes.split_first() {
        Some((number @ ..128, rest)) => {
            *bytes = rest;
            Ok(T::from(*number))
        }
        _ => take(bytes),
    }
}

/// Takes the number of a variant, if it is this one.
pub(crate) fn take_kind(bytes: &mut &[u8], kind: u8) -> bool {
    let rest = bytes.split_first().filter(|(first, _)| **first == kind);
    rest.map(|(_, rest)| *bytes = rest).is_some()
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
