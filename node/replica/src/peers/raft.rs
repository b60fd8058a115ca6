//! Raft's messages.

use std::io;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use quorate_node_storage::{LogId, Record, Vote};
use serde::{Deserialize, Serialize};

use super::codec::{damaged, decode, encode};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Append {
    /// The leader's vote.
    pub vote: Vote,
    /// The position right before the records.
    pub prev: Option<LogId>,
    /// The leader's commit position.
    pub commit: Option<LogId>,
    pub records: Vec<Record>,
}

#[derive(Serialize, Deserialize)]
struct AppendHead {
    vote: Vote,
    prev: Option<LogId>,
    commit: Option<LogId>,
    records: u32,
}

impl Append {
    /// The position up to which a follower's log matches once it has accepted this.
    pub fn last(&self) -> Option<LogId> {
        self.records.last().map(|record| record.id).or(self.prev)
    }

    /// Encodes it: a head, then each record as term, index, length and payload.
    pub fn encode(&self) -> Bytes {
        let head = encode(&AppendHead {
            vote: self.vote,
            prev: self.prev,
            commit: self.commit,
            records: u32::try_from(self.records.len()).unwrap_or(u32::MAX),
        });
        let size: usize = self.records.iter().map(|record| 20 + record.payload.len()).sum();
        let mut out = BytesMut::with_capacity(1 + head.len() + size);
        out.put_u8(u8::try_from(head.len()).unwrap_or(u8::MAX));
        out.put_slice(&head);
        for record in &self.records {
            out.put_u64_le(record.id.term);
            out.put_u64_le(record.id.index);
            out.put_u32_le(u32::try_from(record.payload.len()).unwrap_or(u32::MAX));
            out.put_slice(&record.payload);
        }
        out.freeze()
    }

    /// The reverse of [`encode`](Append::encode).
    ///
    /// # Errors
    /// When the bytes are damaged.
    pub fn decode(mut bytes: Bytes) -> io::Result<Self> {
        let length = usize::from(*bytes.first().ok_or_else(|| damaged("an append"))?);
        if bytes.len() < 1 + length {
            return Err(damaged("an append"));
        }
        bytes.advance(1);
        let head: AppendHead = decode(&bytes.split_to(length))?;
        let mut records = Vec::new();
        for _ in 0..head.records {
            if bytes.len() < 20 {
                return Err(damaged("an append"));
            }
            let id = LogId { term: bytes.get_u64_le(), index: bytes.get_u64_le() };
            let length = bytes.get_u32_le() as usize;
            if bytes.len() < length {
                return Err(damaged("an append"));
            }
            // Copied: records stay in memory for long, and a slice would keep the whole receive buffer alive.
            records.push(Record { id, payload: Bytes::copy_from_slice(&bytes.split_to(length)) });
        }
        if bytes.is_empty() {
            Ok(Self { vote: head.vote, prev: head.prev, commit: head.commit, records })
        } else {
            Err(damaged("an append"))
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AppendAnswer {
    /// All records are on the disk.
    Success,
    /// Only the records up to this position are on the disk.
    Partial(Option<LogId>),
    /// The follower does not have the entry that should precede the records.
    Conflict,
    HigherVote(Vote),
}

/// Raft's vote and pre-vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RequestVote {
    pub vote: Vote,
    /// The candidate's last log position.
    pub last: Option<LogId>,
    /// Whether a leader requested this election to transfer its leadership.
    pub transfer: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteAnswer {
    /// The voter's current vote.
    pub vote: Vote,
    pub granted: bool,
    pub last: Option<LogId>,
}

/// The feature level from which all members answer a request for [`Evidence`].
pub const EVIDENCE_LEVEL: u32 = 4;

/// What a voter knows of its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The voter's current term.
    pub term: u64,
    /// The voter's last log position.
    pub last: Option<LogId>,
    /// Whether the leader of that term has sent no append for longer than its lease, or since it refused the voter's connection.
    pub is_witness: bool,
}

/// A piece of a snapshot, in order from offset 0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotPiece {
    /// The leader's vote.
    pub vote: Vote,
    /// The length of the whole image, in bytes.
    pub total: u64,
    /// The CRC-32 of the whole image.
    pub crc: u32,
    pub offset: u64,
    pub bytes: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotAnswer {
    /// Continue at this offset; 0 starts over.
    Continue(u64),
    /// The snapshot is installed, or the sender no longer leads. Contains the receiver's vote.
    Installed(Vote),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transfer {
    /// The vote of the current leader.
    pub from: Vote,
    pub to: u64,
    /// The last log position that the new leader must have.
    pub last: Option<LogId>,
}
