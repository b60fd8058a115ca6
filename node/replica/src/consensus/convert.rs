//! Converts between openraft's types and ours. Only ours, with a version, are written to disk or sent.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use openraft::EntryPayload;
use quorate_node_storage::{LogId, Record, Vote, invalid};

use super::types::{Entry, LeaderId, Member, Payload, Proposal, RaftLogId, RaftVote};
use crate::peers::encode;

/// The first byte of every payload on disk and wire. A node that reads another version stops: it must not skip entries.
const PAYLOAD_VERSION: u8 = 1;

const KIND_BLANK: u8 = 0;
const KIND_PROPOSAL: u8 = 1;
const KIND_MEMBERSHIP: u8 = 2;

/// Like `Into`, which cannot be implemented here because both types are from other crates.
pub trait Convert<T> {
    fn convert(self) -> T;
}

impl Convert<RaftLogId> for LogId {
    fn convert(self) -> RaftLogId {
        RaftLogId::new_term_index(self.term, self.index)
    }
}

impl Convert<LogId> for RaftLogId {
    fn convert(self) -> LogId {
        LogId { term: self.leader_id.term, index: self.index }
    }
}

impl Convert<RaftVote> for Vote {
    fn convert(self) -> RaftVote {
        RaftVote { leader_id: LeaderId { term: self.term, voted_for: self.node }, committed: self.committed }
    }
}

impl Convert<Vote> for RaftVote {
    fn convert(self) -> Vote {
        Vote { term: self.leader_id.term, node: self.leader_id.voted_for, committed: self.committed }
    }
}

impl Convert<Record> for &Entry {
    fn convert(self) -> Record {
        Record { id: self.log_id.convert(), payload: encode_payload(&self.payload) }
    }
}

/// Fails as [`decode_payload`] does.
pub fn decode_entry(record: &Record) -> io::Result<Entry> {
    Ok(Entry { log_id: record.id.convert(), payload: decode_payload(&record.payload)? })
}

/// Encodes an entry's payload: version, kind, body.
pub fn encode_payload(payload: &Payload) -> Bytes {
    let (kind, body) = match payload {
        EntryPayload::Blank => (KIND_BLANK, Bytes::new()),
        EntryPayload::Normal(Proposal(bytes)) => (KIND_PROPOSAL, bytes.clone()),
        EntryPayload::Membership(membership) => {
            let members: BTreeMap<_, _> = membership.nodes().collect();
            (KIND_MEMBERSHIP, encode(&(membership.get_joint_config(), members)))
        }
    };
    [&[PAYLOAD_VERSION, kind], &body[..]].concat().into()
}

/// The reverse of [`encode_payload`]. Fails when this release does not know the version, or the bytes are damaged. The
/// node must stop then.
pub fn decode_payload(bytes: &Bytes) -> io::Result<Payload> {
    match bytes.get(..2) {
        Some([PAYLOAD_VERSION, KIND_BLANK]) if bytes.len() == 2 => Ok(EntryPayload::Blank),
        Some([PAYLOAD_VERSION, KIND_PROPOSAL]) => Ok(EntryPayload::Normal(Proposal(bytes.slice(2..)))),
        Some([PAYLOAD_VERSION, KIND_MEMBERSHIP]) => {
            let (configs, members) =
                postcard::from_bytes(&bytes[2..]).map_err(|_| invalid("the membership in a log entry is damaged"))?;
            Ok(EntryPayload::Membership(membership_to_raft(configs, members)?))
        }
        Some([version, kind]) => Err(invalid(format!(
            "this release does not know log entries of version {version}, kind {kind}; run a newer release"
        ))),
        _ => Err(invalid("a log entry is too short to contain its version")),
    }
}

/// Fails when a voter is not a member.
pub fn membership_to_raft(
    configs: Vec<BTreeSet<u64>>,
    members: BTreeMap<u64, Member>,
) -> io::Result<openraft::Membership<u64, Member>> {
    openraft::Membership::new(configs, members).map_err(|error| invalid(format!("membership: {error}")))
}
