//! The file of a backup: a state, and when and where it was taken. It is as large as the state, so it is written and read in
//! pieces.
//!
//! ```text
//! QUORBACK | version: u32 | blocks, each with its length (u32) in front | 0: u32 | SHA-256 of everything before
//! ```
//! The first block is the [`Header`] as JSON. The others together are the state, encoded as in a snapshot.

mod restore;

use bytes::Bytes;
use chrono::{DateTime, Utc};
use quorate_limits::{Date, Decoder, Frozen, SnapshotError, StateMachine};
use quorate_node_platform::ClusterId;
use quorate_node_storage::LogId;
pub use restore::{Restored, restore};
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN, digest};
use serde::{Deserialize, Serialize};

const MAGIC: &[u8] = b"QUORBACK";
const VERSION: u32 = 1;
const LENGTH_BYTES: usize = 4;
/// No block is longer. The encoder aims at a quarter of it, so that a thread that makes one is soon free again.
const BLOCK_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Header {
    pub cluster: String,
    /// The name of the node whose state this is.
    pub node: String,
    /// The last log entry that the state reflects.
    pub term: u64,
    pub index: u64,
    /// By the clock of one machine. A restore at an earlier time keeps no holder of a lock or slot.
    pub created_at: DateTime<Utc>,
    /// The cluster's date at the last entry, or the start of 1970 if it had none. Release 0.3 wrote the time of one machine.
    pub as_of: DateTime<Utc>,
    /// Whether no leader has confirmed that the state has everything that was acknowledged.
    pub stale: bool,
    /// The release that wrote the file.
    pub version: String,
    /// That of the state; 0 if the cluster has never raised it.
    pub feature_level: u32,
    /// The [id](Self::id) of the backup from which the cluster was started, in hex.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_from: Option<String>,
    /// What is lost, if the state is from a damaged data directory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salvaged: Option<String>,
}

impl Header {
    /// Describes a `state` that no leader has confirmed. `now` is the wall clock of this machine.
    pub fn new(cluster: ClusterId, node: String, last: LogId, state: &StateMachine, now: Date) -> Self {
        let time = |date: Date| DateTime::from_timestamp_nanos(date.0.try_into().unwrap_or(i64::MAX));
        Self {
            cluster: cluster.to_string(),
            node,
            term: last.term,
            index: last.index,
            created_at: time(now),
            as_of: time(state.last_date().unwrap_or_default()),
            stale: true,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level: state.feature_level(),
            restored_from: state.restored_from().map(hex),
            salvaged: None,
        }
    }

    /// The cluster's date at the last entry, if it had one.
    pub fn date(&self) -> Option<DateTime<Utc>> {
        Some(self.as_of).filter(|date| *date != DateTime::UNIX_EPOCH)
    }

    /// Whether this cluster was started from `other`.
    pub fn continues(&self, other: &Self) -> bool {
        self.restored_from.as_ref().is_some_and(|id| *id == hex(other.id()))
    }

    /// Identifies the backup.
    pub fn id(&self) -> u128 {
        let Self { cluster, node, index, created_at, .. } = self;
        let hash = digest(&SHA256, format!("{cluster} {node} {index} {created_at}").as_bytes());
        u128::from_le_bytes(hash.as_ref().first_chunk().copied().unwrap_or_default())
    }
}

fn hex(id: u128) -> String {
    format!("{id:032x}")
}

/// The bytes of the file, in order. Counters are released once they are encoded.
pub fn encode(header: &Header, state: Frozen) -> impl Iterator<Item = Bytes> + Send + use<> {
    let header = serde_json::to_vec(header).unwrap_or_default();
    // The state is not touched before the first piece is taken, so the caller decides which thread does that work.
    let state = std::iter::once(state).flat_map(|state| state.into_pieces(BLOCK_BYTES_MAX / 4));
    let blocks = std::iter::once(header).chain(state).flat_map(|piece| {
        let piece = Bytes::from(piece);
        (0..piece.len()).step_by(BLOCK_BYTES_MAX).map(move |at| piece.slice(at..piece.len().min(at + BLOCK_BYTES_MAX)))
    });
    let framed = blocks.chain([Bytes::new()]).map(|block| {
        let length = u32::try_from(block.len()).unwrap_or(u32::MAX).to_le_bytes();
        [&length[..], &block].concat()
    });
    let mut pieces = std::iter::once([MAGIC, &VERSION.to_le_bytes()].concat()).chain(framed);
    let mut hasher = Some(Context::new(&SHA256));
    std::iter::from_fn(move || match pieces.next() {
        Some(piece) => {
            hasher.as_mut()?.update(&piece);
            Some(piece.into())
        }
        None => Some(Bytes::copy_from_slice(hasher.take()?.finish().as_ref())),
    })
}

/// What is wrong with a file. The texts continue its name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupError {
    #[error("is not a backup of Quorate; give a file that `ratelimiter backup` has written")]
    Foreign,
    #[error(
        "has format version {0}, but this release reads only version {VERSION}; use the release that wrote it, or a newer one"
    )]
    Version(u32),
    #[error("was written by release {0}, whose state this release cannot read; use that release, or a newer one")]
    Newer(String),
    #[error("is incomplete: it ends after {0} bytes; copy it again, or use another backup")]
    Truncated(u64),
    #[error("is damaged: {0}; copy it again, or use another backup")]
    Damaged(&'static str),
}

/// A file that was read to its end, and whose checksum matches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Summary {
    #[serde(flatten)]
    pub header: Header,
    /// SHA-256, in hex.
    pub checksum: String,
    pub bytes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Section {
    Start,
    Length,
    Block(usize),
    Checksum,
    End,
}

/// Verifies a file as its bytes arrive.
pub struct Reader {
    section: Section,
    /// Bytes that have arrived, but are fewer than the section has.
    ahead: Vec<u8>,
    bytes: u64,
    hasher: Context,
    header: Option<Header>,
    /// `None` if the state is not wanted. An error is reported only if the checksum does not explain it.
    state: Option<Result<Decoder, SnapshotError>>,
}

impl Reader {
    /// Takes the same memory for any file.
    pub fn without_state() -> Self {
        let section = Section::Start;
        let hasher = Context::new(&SHA256);
        Self { section, ahead: Vec::new(), bytes: 0, hasher, header: None, state: None }
    }

    pub fn with_state() -> Self {
        Self { state: Some(Ok(Decoder::default())), ..Self::without_state() }
    }

    /// The number of bytes so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// It is not verified before [`is_complete`](Self::is_complete).
    pub fn header(&self) -> Option<&Header> {
        self.header.as_ref()
    }

    pub fn is_complete(&self) -> bool {
        self.section == Section::End
    }

    /// Reads the next bytes.
    ///
    /// # Errors
    /// The file is not valid. The reader cannot be used after that.
    pub fn push(&mut self, mut bytes: &[u8]) -> Result<(), BackupError> {
        self.bytes += bytes.len() as u64;
        while !bytes.is_empty() {
            let wanted = match self.section {
                Section::Start => MAGIC.len() + LENGTH_BYTES,
                Section::Length => LENGTH_BYTES,
                Section::Block(length) => length,
                Section::Checksum => SHA256_OUTPUT_LEN,
                Section::End => return Err(BackupError::Damaged("more bytes follow its end")),
            };
            let (taken, rest) = bytes.split_at(bytes.len().min(wanted - self.ahead.len()));
            self.ahead.extend_from_slice(taken);
            bytes = rest;
            if self.section == Section::Start && !self.ahead.iter().zip(MAGIC).all(|(found, magic)| found == magic) {
                return Err(BackupError::Foreign);
            }
            if self.ahead.len() == wanted {
                self.section = self.read_section()?;
                self.ahead.clear();
            }
        }
        Ok(())
    }

    /// Reads the whole section in `ahead`, and returns the next one.
    fn read_section(&mut self) -> Result<Section, BackupError> {
        let number = u32::from_le_bytes(self.ahead.last_chunk().copied().unwrap_or_default());
        if self.section != Section::Checksum {
            self.hasher.update(&self.ahead);
        }
        Ok(match self.section {
            Section::Start if number == VERSION => Section::Length,
            Section::Start => return Err(BackupError::Version(number)),
            Section::Length if number == 0 => Section::Checksum,
            Section::Length if number as usize <= BLOCK_BYTES_MAX => Section::Block(number as usize),
            Section::Length => return Err(BackupError::Damaged("a block has an invalid length")),
            Section::Block(_) if self.header.is_none() => {
                let header = serde_json::from_slice(&self.ahead);
                self.header = Some(header.map_err(|_| BackupError::Damaged("its header cannot be read"))?);
                Section::Length
            }
            Section::Block(_) => {
                let decode = |mut decoder: Decoder| decoder.push(&self.ahead).map(|()| decoder);
                self.state = self.state.take().map(|state| state.and_then(decode));
                Section::Length
            }
            Section::Checksum if self.hasher.clone().finish().as_ref() == self.ahead => Section::End,
            Section::Checksum | Section::End => return Err(BackupError::Damaged("its checksum does not match")),
        })
    }

    /// Describes the file, after its last bytes.
    ///
    /// # Errors
    /// Bytes are missing.
    pub fn summary(&self) -> Result<Summary, BackupError> {
        let header = self.header.clone().filter(|_| self.is_complete()).ok_or(BackupError::Truncated(self.bytes))?;
        let hash = self.hasher.clone().finish();
        let checksum = quorate_certificates::hex(hash.as_ref());
        Ok(Summary { header, checksum, bytes: self.bytes })
    }

    /// The state of a reader [`with_state`](Self::with_state), after the last bytes.
    ///
    /// # Errors
    /// Bytes are missing, or this release cannot read the state.
    pub fn finish(self) -> Result<(Summary, StateMachine), BackupError> {
        let summary = self.summary()?;
        match self.state.unwrap_or_else(|| Ok(Decoder::default())).and_then(Decoder::finish) {
            Ok(state) if state.feature_level() <= quorate_limits::feature_level::LATEST => Ok((summary, state)),
            Ok(_) | Err(SnapshotError::Version(_)) => Err(BackupError::Newer(summary.header.version)),
            Err(SnapshotError::Content(what)) => Err(BackupError::Damaged(what)),
            Err(SnapshotError::Truncated(_)) => Err(BackupError::Damaged("its state is incomplete")),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_limits::{Batch, Part, Settings};

    use super::*;

    fn header() -> Header {
        let at = DateTime::from_timestamp(1_800_000_000, 0).unwrap();
        let cluster = "c1".to_owned();
        let node = "a".to_owned();
        let version = "9.9.9".to_owned();
        Header {
            cluster,
            node,
            term: 2,
            index: 7,
            created_at: at,
            as_of: at,
            stale: false,
            version,
            feature_level: 3,
            restored_from: None,
            salvaged: None,
        }
    }

    fn file(level: u32) -> (Vec<u8>, u128) {
        let mut state = StateMachine::new(Settings { secret: [1; 16], counters_max: 1000 });
        state.apply(&Batch { parts: vec![Part::RaiseFeatureLevel(level)], ..Batch::default() });
        (encode(&header(), state.freeze()).flatten().collect(), state.state_hash())
    }

    fn read(bytes: &[u8], piece_bytes: usize) -> Result<(Header, u128), BackupError> {
        let mut reader = Reader::with_state();
        bytes.chunks(piece_bytes).try_for_each(|piece| reader.push(piece))?;
        reader.finish().map(|(summary, state)| (summary.header, state.state_hash()))
    }

    #[test]
    fn file_is_read_in_pieces_of_any_size() {
        let (bytes, hash) = file(3);
        for piece_bytes in [1, 7, usize::MAX] {
            assert_eq!(read(&bytes, piece_bytes), Ok((header(), hash)));
        }
    }

    #[test]
    fn every_cut_every_flipped_bit_and_an_extra_byte_is_refused() {
        let (bytes, _) = file(3);
        for at in 0..bytes.len() {
            assert_eq!(read(&bytes[..at], 64), Err(BackupError::Truncated(at as u64)));
            for bit in 0..8 {
                let mut flipped = bytes.clone();
                flipped[at] ^= 1 << bit;
                let error = read(&flipped, 64).unwrap_err();
                assert!(!matches!(error, BackupError::Newer(_)), "byte {at}");
            }
        }
        assert_eq!(read(&[&bytes[..], b"\n"].concat(), 64), Err(BackupError::Damaged("more bytes follow its end")));
    }

    /// The file never changes: it shows that each release reads what earlier ones wrote.
    #[test]
    fn stored_file_of_version_1_is_read() {
        let (header, _) = read(include_bytes!("../../../tests/fuzz/corpus/backup/version-1"), 64).unwrap();
        assert_eq!((header.index, header.term), (102, 3));
    }

    #[test]
    fn newer_format_or_state_and_other_files_are_named() {
        assert_eq!(read(b"QUORBACK\x02\0\0\0", 64), Err(BackupError::Version(2)));
        assert_eq!(read(&file(99).0, 64), Err(BackupError::Newer("9.9.9".to_owned())));
        assert_eq!(read(b"{}", 64), Err(BackupError::Foreign));
    }
}
