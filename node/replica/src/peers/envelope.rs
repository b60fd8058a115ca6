//! The envelope of a message between nodes.
//!
//! A frame is an envelope (version, kind, cluster, sender and its run, receiver) and a body. An answer is a status
//! byte, the run of the node that answers, and a body. Every frame names the cluster and the node that it is meant for,
//! so a stray frame does no harm. It also names the process that sent it, so frames from a process on a stale disk do
//! not count.

use std::io;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use quorate_limits::Run;
use quorate_node_platform::ClusterId;
use serde::{Deserialize, Serialize};

use super::codec::{damaged, decode, encode};
use super::stale_disk::StaleDisk;

/// The version of frames. A node refuses any other.
const FRAME_VERSION: u8 = 1;
const ENVELOPE_LEN: usize = 2 + 5 * 8;
/// A status and a run.
const ANSWER_HEAD_LEN: usize = 1 + 2 * 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Kind {
    Append = 1,
    Vote = 2,
    PreVote = 3,
    Snapshot = 4,
    TransferLeader = 5,
    /// A part for the leader.
    Forward = 6,
    Read = 7,
    /// A request for a promise to bootstrap a cluster.
    Promise = 8,
    /// An invitation of an empty node into a cluster.
    Welcome = 9,
    Status = 10,
    /// A notice to a node that its disk is stale.
    StaleDisk = 11,
    /// What clients have used. Needs [`RESERVATIONS`](quorate_limits::feature_level::RESERVATIONS).
    Usage = 12,
    /// [`Self::Forward`] for a request that is traced: a span, and the part. Needs the same feature level.
    TracedForward = 13,
    /// The wall clock. Needs [`CLIENT_QUOTAS`](quorate_limits::feature_level::CLIENT_QUOTAS).
    Clock = 14,
    /// Whether the leader refuses the node's connections. Needs [`EVIDENCE_LEVEL`](super::raft::EVIDENCE_LEVEL).
    Evidence = 15,
    /// Unmatched requests and decision times. Needs [`EVERYDAY`](quorate_limits::feature_level::EVERYDAY).
    Traffic = 16,
    /// A notice to a member that is about to be removed. Needs the same feature level.
    CloseStreams = 17,
}

impl Kind {
    fn from_byte(byte: u8) -> Option<Self> {
        Some(match byte {
            1 => Self::Append,
            2 => Self::Vote,
            3 => Self::PreVote,
            4 => Self::Snapshot,
            5 => Self::TransferLeader,
            6 => Self::Forward,
            7 => Self::Read,
            8 => Self::Promise,
            9 => Self::Welcome,
            10 => Self::Status,
            11 => Self::StaleDisk,
            12 => Self::Usage,
            13 => Self::TracedForward,
            14 => Self::Clock,
            15 => Self::Evidence,
            16 => Self::Traffic,
            17 => Self::CloseStreams,
            _ => return None,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Envelope {
    pub kind: Kind,
    pub cluster: ClusterId,
    /// The Raft id of the sender; 0 if there is none.
    pub from: u64,
    pub run: Run,
    pub to: u64,
}

impl Envelope {
    /// Encodes a frame: this envelope, and `body`.
    pub fn seal(&self, body: &[u8]) -> Bytes {
        let mut out = BytesMut::with_capacity(ENVELOPE_LEN + body.len());
        out.put_u8(FRAME_VERSION);
        out.put_u8(self.kind as u8);
        out.put_u64_le(self.cluster.0);
        out.put_u64_le(self.from);
        put_run(&mut out, self.run);
        out.put_u64_le(self.to);
        out.put_slice(body);
        out.freeze()
    }

    /// Decodes a frame into envelope and body; `None` if it is not valid.
    pub fn open(mut frame: Bytes) -> Option<(Self, Bytes)> {
        if frame.len() < ENVELOPE_LEN || frame.get_u8() != FRAME_VERSION {
            return None;
        }
        let kind = Kind::from_byte(frame.get_u8())?;
        let cluster = ClusterId(frame.get_u64_le());
        let from = frame.get_u64_le();
        let run = get_run(&mut frame);
        let to = frame.get_u64_le();
        Some((Self { kind, cluster, from, run, to }, frame))
    }
}

fn put_run(out: &mut BytesMut, run: Run) {
    out.put_u64_le(run.boot);
    out.put_u64_le(run.name);
}

/// Reads 16 bytes. The caller has checked that they exist.
fn get_run(bytes: &mut Bytes) -> Run {
    Run { boot: bytes.get_u64_le(), name: bytes.get_u64_le() }
}

/// Why a frame was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The node belongs to another cluster, or to none yet.
    OtherCluster(Option<ClusterId>),
    /// The node at this address has another id, which is given here.
    OtherNode(u64),
    /// The node cannot process the frame: consensus has stopped, or the disk failed.
    NotRunning,
    Malformed,
    StaleDisk(StaleDisk),
    /// The sender is a former member of this cluster. Its id is never used again.
    Removed,
    /// The disk has no space for the snapshot.
    DiskFull,
}

impl Refusal {
    /// Refuses a request whose body cannot be read.
    pub fn malformed(_: io::Error) -> Self {
        Self::Malformed
    }
}

pub type Answer = Result<Bytes, Refusal>;

pub fn encode_answer(run: Run, answer: &Answer) -> Bytes {
    let (status, body) = match answer {
        Ok(body) => (0, body.clone()),
        Err(refusal) => (1, encode(refusal)),
    };
    let mut out = BytesMut::with_capacity(ANSWER_HEAD_LEN + body.len());
    out.put_u8(status);
    put_run(&mut out, run);
    out.put_slice(&body);
    out.freeze()
}

/// The reverse of [`encode_answer`].
///
/// # Errors
/// When the bytes are damaged.
pub fn decode_answer(mut bytes: Bytes) -> io::Result<(Run, Answer)> {
    if bytes.len() < ANSWER_HEAD_LEN {
        return Err(damaged("an answer"));
    }
    let status = bytes.get_u8();
    let run = get_run(&mut bytes);
    match status {
        0 => Ok((run, Ok(bytes))),
        1 => Ok((run, Err(decode(&bytes)?))),
        _ => Err(damaged("an answer")),
    }
}
