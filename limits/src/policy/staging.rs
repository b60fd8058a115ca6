//! Policy sets that are too large for one command. They arrive in pieces, which are kept here until all have arrived.
//! Then they take effect as one change, at one revision. A set that also changes overrides or bindings is staged
//! whatever its size.
//!
//! The sender identifies a set by a random number. Pieces may arrive more than once and in any order. A set that is not
//! completed within [`STAGED_LIFE`] of its last piece is dropped, with the next piece or tick.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::Hasher;
use std::time::Duration;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use siphasher::sip128::{Hasher128, SipHasher13};

use crate::base::codec;
use crate::base::time::ClusterTime;
use crate::policy::binding::Binding;
use crate::policy::quota_override::QuotaOverride;
use crate::policy::{Owner, Policy, PolicyName};

/// Maximum size of all staged pieces, encoded: that of one largest set. A piece beyond it is refused.
pub const STAGED_BYTES_MAX: u64 = Policy::TABLE_BYTES_MAX;
/// The same for a piece with overrides or bindings. They are sent after the policies of their set.
const WITH_CHANGES_BYTES_MAX: u64 = STAGED_BYTES_MAX + QuotaOverride::TABLE_BYTES_MAX + Binding::TABLE_BYTES_MAX;
/// Maximum number of pieces in a set. A piece has at least one policy, or changes overrides or bindings.
pub const PIECES_MAX: u32 = Policy::COUNT_MAX;
pub const STAGED_LIFE: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SetId(pub u64);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StagingCommand {
    /// Keep a piece. The same piece again changes nothing.
    Stage {
        set: SetId,
        /// The piece's number, from 0.
        piece: u32,
        policies: Vec<Policy>,
    },
    /// Replace all policies of the owner with those of the set, which is then dropped.
    ReplaceAll { owner: Owner, set: SetId, pieces: u32 },
    /// Keep a piece that changes overrides. Needs [`ISOLATION`](crate::base::level::ISOLATION), like the next two.
    StageOverrides { set: SetId, piece: u32, put: Vec<QuotaOverride>, delete: Vec<PolicyName> },
    /// Write the policies, overrides and bindings of the set, all or none, and drop it. With `prune`, delete the owner's
    /// other policies.
    Commit { owner: Owner, set: SetId, pieces: u32, prune: bool },
    /// Keep a piece that changes bindings.
    StageBindings { set: SetId, piece: u32, put: Vec<Binding>, delete: Vec<PolicyName> },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StagedOutcome {
    Kept,
    /// The piece does not fit: the set is too large, or other sets are staged at the same time.
    NoRoom {
        /// The size of the staged pieces in bytes.
        waiting: u64,
        max: u64,
    },
    /// No member may stage policies yet, because some run an older release.
    NotYet,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Staging {
    sets: BTreeMap<SetId, StagedSet>,
    bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StagedSet {
    /// When its last piece arrived.
    last: ClusterTime,
    pieces: BTreeMap<u32, Piece>,
}

/// The content of all pieces of a set.
#[derive(Default)]
pub(crate) struct WholeSet {
    pub policies: Vec<Policy>,
    /// Those to write and those to delete, like `bindings`.
    pub overrides: (Vec<QuotaOverride>, Vec<PolicyName>),
    pub bindings: (Vec<Binding>, Vec<PolicyName>),
}

/// The content of a piece without policies: what to write and what to delete.
#[derive(Serialize, Deserialize)]
pub(crate) enum StagedChanges<'a> {
    Overrides(Cow<'a, [QuotaOverride]>, Cow<'a, [PolicyName]>),
    Bindings(Cow<'a, [Binding]>, Cow<'a, [PolicyName]>),
}

/// Has either policies or changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Piece {
    /// The encoded size of its changes, or of its policies as [`Policy::encoded_bytes`] returns it.
    bytes: u64,
    digest: u128,
    policies: Vec<Policy>,
    /// [`StagedChanges`], encoded. Stored only in a piece without policies, which older releases never keep.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changes: Vec<u8>,
}

impl<'de> Deserialize<'de> for Piece {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_tuple(4, PieceVisitor)
    }
}

struct PieceVisitor;

impl<'de> Visitor<'de> for PieceVisitor {
    type Value = Piece;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a staged piece")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<Piece, A::Error> {
        let missing = || A::Error::custom("a staged piece ends early");
        let bytes = fields.next_element()?.ok_or_else(missing)?;
        let digest = fields.next_element()?.ok_or_else(missing)?;
        let policies: Vec<Policy> = fields.next_element()?.ok_or_else(missing)?;
        let changes = if policies.is_empty() { fields.next_element()?.ok_or_else(missing)? } else { Vec::new() };
        Ok(Piece { bytes, digest, policies, changes })
    }
}

impl Piece {
    fn new(policies: Vec<Policy>, changes: Vec<u8>) -> Self {
        let mut bytes = changes.len() as u64;
        let mut hasher = SipHasher13::new();
        hasher.write(&changes);
        for policy in &policies {
            let encoded = codec::encode(policy);
            hasher.write(&encoded);
            bytes += encoded.len() as u64;
        }
        Self { bytes, digest: hasher.finish128().as_u128(), policies, changes }
    }
}

impl Staging {
    /// Keeps a piece of a set. If it does not fit, the whole set is dropped: its sender gives up, and of several large
    /// sets at the same time one must succeed.
    pub fn stage(&mut self, set: SetId, piece: u32, policies: &[Policy], now: ClusterTime) -> StagedOutcome {
        self.keep(set, piece, Piece::new(policies.to_vec(), Vec::new()), now)
    }

    /// Like [`stage`](Self::stage), for overrides or bindings.
    pub fn stage_changes(
        &mut self,
        set: SetId,
        piece: u32,
        changes: &StagedChanges<'_>,
        now: ClusterTime,
    ) -> StagedOutcome {
        self.keep(set, piece, Piece::new(Vec::new(), codec::encode(changes)), now)
    }

    fn keep(&mut self, set: SetId, piece: u32, kept: Piece, now: ClusterTime) -> StagedOutcome {
        self.expire(now);
        if let Some(staged) = self.sets.get_mut(&set)
            && staged.pieces.contains_key(&piece)
        {
            staged.last = now;
            return StagedOutcome::Kept;
        }
        let max = if kept.changes.is_empty() { STAGED_BYTES_MAX } else { WITH_CHANGES_BYTES_MAX };
        if self.bytes + kept.bytes > max || piece >= PIECES_MAX || kept.bytes == 0 {
            let refused = StagedOutcome::NoRoom { waiting: self.bytes, max };
            self.remove(set);
            return refused;
        }
        self.bytes += kept.bytes;
        let staged = self.sets.entry(set).or_insert_with(|| StagedSet { last: now, pieces: BTreeMap::new() });
        staged.last = now;
        staged.pieces.insert(piece, kept);
        StagedOutcome::Kept
    }

    /// Removes and returns a set; `None` unless all of its pieces have arrived.
    pub fn take(&mut self, set: SetId, pieces: u32, now: ClusterTime) -> Option<Vec<Policy>> {
        Some(self.take_whole(set, pieces, now)?.policies)
    }

    /// Like [`take`](Self::take).
    pub fn take_whole(&mut self, set: SetId, pieces: u32, now: ClusterTime) -> Option<WholeSet> {
        self.expire(now);
        let is_whole = |staged: &StagedSet| {
            staged.pieces.len() == pieces as usize
                && staged.pieces.keys().zip(0..pieces).all(|(at, wanted)| *at == wanted)
        };
        self.sets.get(&set).filter(|staged| is_whole(staged))?;
        let mut whole = WholeSet::default();
        for piece in self.remove(set)?.pieces.into_values() {
            whole.policies.extend(piece.policies);
            if piece.changes.is_empty() {
                continue;
            }
            match codec::decode(&piece.changes, "staged piece").ok()? {
                StagedChanges::Overrides(put, delete) => {
                    whole.overrides.0.extend(put.into_owned());
                    whole.overrides.1.extend(delete.into_owned());
                }
                StagedChanges::Bindings(put, delete) => {
                    whole.bindings.0.extend(put.into_owned());
                    whole.bindings.1.extend(delete.into_owned());
                }
            }
        }
        Some(whole)
    }

    pub fn is_empty(&self) -> bool {
        self.sets.is_empty()
    }

    pub fn expire(&mut self, now: ClusterTime) {
        let expired: Vec<SetId> =
            self.sets.iter().filter(|(_, staged)| staged.last + STAGED_LIFE <= now).map(|(set, _)| *set).collect();
        for set in expired {
            self.remove(set);
        }
    }

    fn remove(&mut self, set: SetId) -> Option<StagedSet> {
        let staged = self.sets.remove(&set)?;
        self.bytes -= staged.pieces.values().map(|piece| piece.bytes).sum::<u64>();
        Some(staged)
    }

    /// Feeds all sets to a state hash. Linear in the number of pieces, not in their size.
    pub fn hash(&self, hasher: &mut SipHasher13) {
        hasher.write_u64(self.bytes);
        for (set, staged) in &self.sets {
            hasher.write_u64(set.0);
            hasher.write_u64(staged.last.0);
            for (at, piece) in &staged.pieces {
                hasher.write_u32(*at);
                hasher.write(&piece.digest.to_le_bytes());
            }
        }
    }

    pub fn from_stored(stored: Self) -> Result<Self, &'static str> {
        let mut bytes = 0;
        for piece in stored.sets.values().flat_map(|staged| staged.pieces.values()) {
            if Piece::new(piece.policies.clone(), piece.changes.clone()) != *piece {
                return Err("staged policies that do not match their hash");
            }
            bytes += piece.bytes;
        }
        if bytes != stored.bytes {
            return Err("staged policies that do not match their size");
        }
        let pieces = stored.sets.values().flat_map(|staged| staged.pieces.values());
        let of_changes: u64 = pieces.map(|piece| piece.changes.len() as u64).sum();
        if bytes - of_changes <= STAGED_BYTES_MAX && bytes <= WITH_CHANGES_BYTES_MAX {
            Ok(stored)
        } else {
            Err("too many staged policies")
        }
    }
}

#[cfg(test)]
mod tests;
