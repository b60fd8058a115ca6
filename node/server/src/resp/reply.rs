//! Writes replies in the version of the protocol that a connection has chosen.

use std::borrow::Cow;

use redis_protocol::error::RedisProtocolError;
use redis_protocol::resp2::types::BorrowedFrame as Frame2;
use redis_protocol::resp3::types::{BorrowedFrame as Frame3, VerbatimStringFormat};
use redis_protocol::{resp2, resp3};

/// The most that a frame adds to its text; also the length of the longest integer's frame.
const FRAMING_BYTES_MAX: usize = 32;
/// How much of a client's word an error repeats.
const QUOTED_BYTES_MAX: usize = 128;

/// The text of an error reply. It begins with a code such as `ERR`, and has no line break.
pub(super) type ErrorText = Cow<'static, str>;

pub(super) const NOT_AN_INTEGER: ErrorText = Cow::Borrowed("ERR value is not an integer or out of range");
pub(super) const SYNTAX_ERROR: ErrorText = Cow::Borrowed("ERR syntax error");

pub(super) fn wrong_arity(command: &str) -> ErrorText {
    format!("ERR wrong number of arguments for '{command}' command").into()
}

/// A client's word for an error: short, and without line breaks or anything that a terminal would obey.
pub(super) fn quoted(word: &[u8]) -> impl std::fmt::Display {
    word[..word.len().min(QUOTED_BYTES_MAX)].escape_ascii()
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Protocol {
    #[default]
    Resp2 = 2,
    Resp3 = 3,
}

/// Appends replies to a buffer. The elements of an array, a set or a map follow its header, so no reply is built as a
/// tree first.
pub(super) struct ReplyWriter<'a> {
    pub bytes: &'a mut Vec<u8>,
    pub protocol: Protocol,
}

impl ReplyWriter<'_> {
    pub fn ok(&mut self) {
        self.status("OK");
    }

    pub fn status(&mut self, text: &str) {
        self.frame(text.len(), &Frame2::SimpleString(text.as_bytes()));
    }

    pub fn error(&mut self, text: &str) {
        self.frame(text.len(), &Frame2::Error(text));
    }

    pub fn integer(&mut self, value: i64) {
        self.frame(0, &Frame2::Integer(value));
    }

    /// An integer, or the largest if `value` is larger.
    pub fn unsigned(&mut self, value: impl TryInto<i64>) {
        self.integer(value.try_into().unwrap_or(i64::MAX));
    }

    pub fn bulk(&mut self, text: impl AsRef<[u8]>) {
        self.frame(text.as_ref().len(), &Frame2::BulkString(text.as_ref()));
    }

    /// An integer as a string, which is what Redis stores.
    pub fn digits(&mut self, value: i64) {
        self.bulk(itoa::Buffer::new().format(value));
    }

    pub fn null(&mut self) {
        match self.protocol {
            Protocol::Resp2 => self.frame(0, &Frame2::Null),
            Protocol::Resp3 => self.frame3(0, &Frame3::Null),
        }
    }

    /// Text that `redis-cli` prints without quotes.
    pub fn verbatim(&mut self, text: &str) {
        let data = text.as_bytes();
        let format = VerbatimStringFormat::Text;
        match self.protocol {
            Protocol::Resp2 => self.bulk(data),
            Protocol::Resp3 => self.frame3(data.len(), &Frame3::VerbatimString { data, format, attributes: None }),
        }
    }

    pub fn array(&mut self, elements: usize) {
        self.header(b'*', elements);
    }

    pub fn set(&mut self, elements: usize) {
        self.header(if self.protocol == Protocol::Resp3 { b'~' } else { b'*' }, elements);
    }

    pub fn map(&mut self, pairs: usize) {
        match self.protocol {
            Protocol::Resp2 => self.array(2 * pairs),
            Protocol::Resp3 => self.header(b'%', pairs),
        }
    }

    fn header(&mut self, kind: u8, count: usize) {
        self.bytes.push(kind);
        self.bytes.extend_from_slice(itoa::Buffer::new().format(count).as_bytes());
        self.bytes.extend_from_slice(b"\r\n");
    }

    /// Strings, errors and integers are the same in both versions.
    fn frame(&mut self, text_bytes: usize, frame: &Frame2<'_>) {
        self.encode(text_bytes, |space| resp2::encode::encode_borrowed(space, frame, false));
    }

    fn frame3(&mut self, text_bytes: usize, frame: &Frame3<'_>) {
        self.encode(text_bytes, |space| resp3::encode::complete::encode_borrowed(space, frame, false));
    }

    fn encode(&mut self, text_bytes: usize, encode: impl FnOnce(&mut [u8]) -> Result<usize, RedisProtocolError>) {
        let start = self.bytes.len();
        self.bytes.resize(start + text_bytes + FRAMING_BYTES_MAX, 0);
        let written = encode(&mut self.bytes[start..]);
        debug_assert!(written.is_ok(), "encoding fails only without enough space");
        self.bytes.truncate(start + written.unwrap_or(0));
    }
}
