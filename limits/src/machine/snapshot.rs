//! Encodes and decodes the whole state, piece by piece, because the bytes are as large as the state.
//!
//! ```text
//! version: 1 byte | header length: u64 | header (postcard) | counters: u64 | each counter by id: 45 bytes
//!     | state hash: u128
//! ```
//! Version 2 adds counters in bins, each followed by its older bins (length: u16 | bins). Its header ends with the
//! `HeaderAdditions`, and that of version 3 then with `ExactAdditions`. Version 4 adds the edits of limits and the ends of kept use
//! to the header, a label of 1 byte to each counter, and counters with variants, which follow their counter like older bins.
//! So do the extensions of accounts and adjustments, but with a length of u32. The header ends with the `AccountAdditions` and
//! the bindings. Version 5 appends the `InvoiceAdditions` to the header. Version 6 adds blocks to the counters, and the
//! member that was last replaced and the deleted clients to the header.
//!
//! Integers are little-endian. The same state always gives the same bytes. The hash covers the whole state, so there is
//! no other checksum.

mod counter_bytes;
mod decoder;
mod encoder;
mod header;

pub use self::decoder::Decoder;
use self::encoder::PieceEncoder;
use crate::machine::StateMachine;
use crate::state::ReplicatedState;

/// The versions of a snapshot: the second with [`crate::Level::has_snapshot_version_2`], and so on. All can be read.
pub const VERSIONS: [u8; 6] = [1, 2, 3, 4, 5, 6];

/// One counter: id, three words, policy, algorithm. From version 4 on its label follows.
const COUNTER_BYTES: usize = 16 + 3 * 8 + 4 + 1;
const START_BYTES: usize = 1 + 8;
const HASH_BYTES: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    #[error("the snapshot has version {0}, but this release reads only versions 1 to 6; run the release that wrote it")]
    Version(u8),
    /// Truncated, or not a snapshot at all.
    #[error("the snapshot is truncated after {0} bytes; fetch it from another member")]
    Truncated(usize),
    #[error("the snapshot is inconsistent ({0}); fetch it from another member")]
    Content(&'static str),
}

/// The version of a state's snapshot.
fn version_of(state: &ReplicatedState) -> u8 {
    let level = state.level;
    let later = [
        level.has_snapshot_version_2(),
        level.has_snapshot_version_3(),
        level.has_snapshot_version_4(),
        level.has_snapshot_version_5(),
        level.has_snapshot_version_6(),
    ];
    VERSIONS[later.into_iter().map(usize::from).sum::<usize>()]
}

/// The state at one instant, independent of the running machine. Keeps the counters of that instant in memory until it
/// is dropped.
#[derive(Clone, Debug)]
pub struct Frozen(ReplicatedState);

impl StateMachine {
    /// A copy of the state that later batches do not change, to be encoded elsewhere. Costs 256 reference counts and
    /// those of the kept results. Counters are copied later, a shard at a time, when batches change them.
    pub fn freeze(&self) -> Frozen {
        debug_assert!(self.has_counters(), "the counters were released");
        Frozen(self.state.clone())
    }

    /// Gives up the counters, so that a snapshot that will replace this machine can be decoded into their memory. Dropping
    /// the result frees them, which takes long.
    ///
    /// The machine evaluates no command afterwards, and must not apply, freeze or hash. Everything else still describes the last applied
    /// state, including the numbers of counters and keys.
    pub fn release_counters(&mut self) -> impl Send + use<> {
        self.state.counters.take_shards()
    }

    /// False after [`Self::release_counters`].
    pub fn has_counters(&self) -> bool {
        self.state.counters.has_shards()
    }

    /// Restores the state machine from an encoded [`Frozen`]; [`Decoder`] does so piece by piece.
    ///
    /// # Errors
    /// The bytes have an unknown version or are damaged. Damaged bytes are not restored in part.
    pub fn decode(bytes: &[u8]) -> Result<Self, SnapshotError> {
        let mut decoder = Decoder::default();
        decoder.push(bytes)?;
        decoder.finish()
    }
}

impl Frozen {
    /// A state machine that continues from this state. It shares the counters until it changes them.
    pub fn thaw(self) -> StateMachine {
        StateMachine::from_state(self.0)
    }

    pub fn encode(&self) -> Vec<u8> {
        self.clone().into_pieces(usize::MAX).flatten().collect()
    }

    /// The bytes of the state in order, in pieces of `piece_bytes` or a few more. The first piece contains everything
    /// except the counters, whatever its size. Counters are released once they are encoded, so that later changes of
    /// them need no copy.
    pub fn into_pieces(self, piece_bytes: usize) -> impl Iterator<Item = Vec<u8>> + Send + use<> {
        PieceEncoder::new(self.0, piece_bytes)
    }

    pub fn feature_level(&self) -> u32 {
        self.0.level.0
    }

    /// The hash of this state, as [`StateMachine::state_hash`] gave it then.
    pub fn state_hash(&self) -> u128 {
        self.0.hash()
    }
}

#[cfg(test)]
mod tests;
