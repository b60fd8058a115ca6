//! Messages to the leader: parts to commit, and reads.

use bytes::Bytes;
use quorate_limits::Outcome;
use serde::{Deserialize, Serialize};

use crate::span::{REMOTE_SPAN_BYTES, RemoteSpan};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForwardAnswer {
    /// The outcome, encoded by `quorate_limits`.
    Applied(#[serde(with = "byte_string")] Bytes),
    /// This node does not lead; the given one may.
    NotLeader(Option<u64>),
    /// This node leads, its disk is full, and no other voter can take over. The part was not proposed.
    DiskFull,
}

/// The answer to reads, which are commands that are evaluated and never applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadAnswer {
    /// The outcomes, and a log index that they reflect at least.
    Outcomes(Vec<Outcome>, u64),
    /// This node does not lead, or cannot confirm it with a majority.
    NotLeader(Option<u64>),
}

/// The same bytes as for a list of `u8`, which serde would copy one by one.
mod byte_string {
    use bytes::Bytes;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(bytes: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(bytes)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        <&[u8]>::deserialize(deserializer).map(Bytes::copy_from_slice)
    }
}

/// The body of a message with a part whose request is traced: the span, and the part.
pub fn with_trace(span: RemoteSpan, part: &[u8]) -> Vec<u8> {
    [&span[..], part].concat()
}

/// The reverse of [`with_trace`]; `None` if the body is too short.
pub fn split_traced(mut body: Bytes) -> Option<(RemoteSpan, Bytes)> {
    let span = *body.first_chunk()?;
    let part = body.split_off(REMOTE_SPAN_BYTES);
    Some((span, part))
}
