//! The encoding of the log's records, which is that of the crate `raft-log`.
//!
//! A record is its type (u32), its fields, and the CRC-32 of both (u64), all big-endian. An optional field begins with a byte
//! that says whether it is present.

use bytes::{Buf as _, BufMut as _, Bytes, TryGetError};

use super::{LogId, LogState, Record, Vote};

/// The longest payload that can be stored, in bytes. It is far above the largest batch, and limits what a damaged
/// length may claim.
pub(super) const PAYLOAD_BYTES_MAX: usize = 16 << 20;
pub(super) const RECORD_TYPE_BYTES: usize = 4;

const VOTE: u32 = 0;
const APPEND: u32 = 1;
const COMMIT: u32 = 2;
const TRUNCATE_AFTER: u32 = 3;
const PURGE: u32 = 4;
const CHECKPOINT: u32 = 5;

/// The version of a checkpoint's encoding.
const CHECKPOINT_VERSION: u8 = 1;

#[derive(Clone, Debug)]
pub(super) enum LogRecord {
    Vote(Vote),
    Append(Record),
    Commit(LogId),
    TruncateAfter(Option<LogId>),
    Purge(LogId),
    /// The whole state.
    Checkpoint(LogState, Option<Owner>),
}

/// The node that owns the log, and the start of its disk that used it last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub node: u64,
    pub boot: u64,
}

/// Why bytes are not a record.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unreadable {
    #[error("a record is incomplete")]
    Incomplete,
    #[error("a record has an invalid {0}")]
    Invalid(&'static str),
    #[error("the checksum of a record does not match")]
    Checksum { record_bytes: usize },
}

impl From<TryGetError> for Unreadable {
    fn from(_: TryGetError) -> Self {
        Self::Incomplete
    }
}

impl LogRecord {
    /// Appends the record to `out`. A payload must not exceed [`PAYLOAD_BYTES_MAX`].
    pub fn encode(&self, out: &mut Vec<u8>) {
        let start = out.len();
        match self {
            Self::Vote(vote) => put_typed(VOTE, vote, out),
            Self::Append(record) => put_typed(APPEND, record, out),
            Self::Commit(id) => put_typed(COMMIT, id, out),
            Self::TruncateAfter(id) => put_typed(TRUNCATE_AFTER, id, out),
            Self::Purge(id) => put_typed(PURGE, id, out),
            Self::Checkpoint(state, owner) => {
                put_typed(CHECKPOINT, state, out);
                owner.put(out);
            }
        }
        out.put_u64(crc32fast::hash(&out[start..]).into());
    }

    /// The record with which `bytes` begin, and its length.
    pub fn decode(bytes: &[u8]) -> Result<(Self, usize), Unreadable> {
        let rest = &mut &*bytes;
        let record = match rest.try_get_u32()? {
            VOTE => Self::Vote(Field::get(rest)?),
            APPEND => Self::Append(Field::get(rest)?),
            COMMIT => Self::Commit(Field::get(rest)?),
            TRUNCATE_AFTER => Self::TruncateAfter(Field::get(rest)?),
            PURGE => Self::Purge(Field::get(rest)?),
            CHECKPOINT => Self::Checkpoint(Field::get(rest)?, Field::get(rest)?),
            _ => return Err(Unreadable::Invalid("type")),
        };
        let expected = crc32fast::hash(&bytes[..bytes.len() - rest.len()]);
        let is_intact = rest.try_get_u64()? == u64::from(expected);
        let record_bytes = bytes.len() - rest.len();
        if is_intact { Ok((record, record_bytes)) } else { Err(Unreadable::Checksum { record_bytes }) }
    }
}

/// The offset of the first valid record after the damage at `damaged`.
pub(super) fn valid_record_behind(bytes: &[u8], damaged: usize) -> Option<usize> {
    (damaged + 1..without_padding(bytes)).find(|offset| LogRecord::decode(&bytes[*offset..]).is_ok())
}

/// The length without the zeros at the end. Padding and unwritten pages consist of them, and contain no record.
pub(super) fn without_padding(bytes: &[u8]) -> usize {
    bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

fn put_typed(record_type: u32, field: &impl Field, out: &mut Vec<u8>) {
    out.put_u32(record_type);
    field.put(out);
}

trait Field: Sized {
    fn put(&self, out: &mut Vec<u8>);
    fn get(rest: &mut &[u8]) -> Result<Self, Unreadable>;
}

impl Field for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_u8((*self).into());
    }

    fn get(rest: &mut &[u8]) -> Result<Self, Unreadable> {
        match rest.try_get_u8()? {
            0 => Ok(false),
            1 => Ok(true),
            _ => Err(Unreadable::Invalid("flag")),
        }
    }
}

impl<T: Field> Field for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.is_some().put(out);
        if let Some(field) = self {
            field.put(out);
        }
    }

    fn get(rest: &mut &[u8]) -> Result<Self, Unreadable> {
        bool::get(rest)?.then(|| T::get(rest)).transpose()
    }
}

impl Field for LogId {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_u64(self.term);
        out.put_u64(self.index);
    }

    fn get(rest: &mut &[u8]) -> Result<Self, Unreadable> {
        Ok(Self { term: rest.try_get_u64()?, index: rest.try_get_u64()? })
    }
}

impl Field for Owner {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_u64(self.node);
        out.put_u64(self.boot);
    }

    fn get(rest: &mut &[u8]) -> Result<Self, Unreadable> {
        Ok(Self { node: rest.try_get_u64()?, boot: rest.try_get_u64()? })
    }
}

impl Field for Vote {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_u64(self.term);
        out.put_u64(self.node);
        self.committed.put(out);
    }

    fn get(rest: &mut &[u8]) -> Result<Self, Unreadable> {
        Ok(Self { term: rest.try_get_u64()?, node: rest.try_get_u64()?, committed: Field::get(rest)? })
    }
}

impl Field for Record {
    fn put(&self, out: &mut Vec<u8>) {
        self.id.put(out);
        out.put_u32(self.payload.len().try_into().unwrap_or(u32::MAX));
        out.put_slice(&self.payload);
    }

    fn get(rest: &mut &[u8]) -> Result<Self, Unreadable> {
        let id = Field::get(rest)?;
        let length = rest.try_get_u32()? as usize;
        if length > PAYLOAD_BYTES_MAX {
            return Err(Unreadable::Invalid("length"));
        }
        let payload = rest.split_off(..length).ok_or(Unreadable::Incomplete)?;
        Ok(Self { id, payload: Bytes::copy_from_slice(payload) })
    }
}

impl Field for LogState {
    fn put(&self, out: &mut Vec<u8>) {
        out.put_u8(CHECKPOINT_VERSION);
        self.vote.put(out);
        for id in [self.last, self.committed, self.purged] {
            id.put(out);
        }
    }

    fn get(rest: &mut &[u8]) -> Result<Self, Unreadable> {
        if rest.try_get_u8()? != CHECKPOINT_VERSION {
            return Err(Unreadable::Invalid("version"));
        }
        Ok(Self {
            vote: Field::get(rest)?,
            last: Field::get(rest)?,
            committed: Field::get(rest)?,
            purged: Field::get(rest)?,
        })
    }
}
