//! Decodes a snapshot as its bytes arrive.

use super::counter_bytes::{array, check_extension, decode_counter, length_bytes, number};
use super::header::{Header, HeaderAdditions, decode_header};
use super::{COUNTER_BYTES, HASH_BYTES, START_BYTES, SnapshotError, VERSIONS, version_of};
use crate::log::command::CounterId;
use crate::machine::StateMachine;
use crate::tables::algorithm::{CounterLayout, CounterValue};
use crate::tables::counters::{self, Counter, Counters};

/// Decodes a state machine from the bytes of a [`Frozen`](super::Frozen), as they arrive. Damaged bytes are not restored in part.
#[derive(Default)]
pub struct Decoder {
    /// Bytes that have arrived but are not decoded yet: fewer than the next part has.
    ahead: Vec<u8>,
    length: usize,
    version: u8,
    section: Section,
    /// The counter whose older bins come next.
    binned: Option<Counter>,
    header: Option<(Header, HeaderAdditions)>,
    counters: Counters,
    /// The counters of the current shard.
    shard: Vec<(Counter, CounterValue)>,
    /// The sum of the hashes of all counters.
    sum: u128,
    last: Option<CounterId>,
    hash: u128,
}

/// What comes next in the bytes.
#[derive(Clone, Copy, Default)]
enum Section {
    #[default]
    Start,
    /// Its length in bytes.
    Header(usize),
    CounterCount,
    /// The number of counters to come.
    Counters(u64),
    /// The length of a counter's extension: the number of counters to come, and the size of that length.
    OlderLength(u64, usize),
    /// A counter's older bins: the number of counters to come, and the length of the bins in bytes.
    Older(u64, usize),
    Hash,
    End,
}

impl Section {
    /// The number of bytes that must have arrived to decode its next part.
    fn bytes(self, version: u8) -> usize {
        match self {
            Self::Start => START_BYTES,
            Self::Header(length) | Self::Older(_, length) | Self::OlderLength(_, length) => length,
            Self::CounterCount => 8,
            Self::Counters(0) | Self::End => 0,
            Self::Counters(_) => COUNTER_BYTES + usize::from(version > VERSIONS[2]),
            Self::Hash => HASH_BYTES,
        }
    }
}

impl Decoder {
    /// Decodes the next bytes.
    ///
    /// # Errors
    /// The bytes have an unknown version or are damaged. The decoder cannot be used after that.
    pub fn push(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        if self.length == 0
            && let Some(version) = bytes.first()
        {
            if !VERSIONS.contains(version) {
                return Err(SnapshotError::Version(*version));
            }
            self.version = *version;
        }
        self.length = self.length.saturating_add(bytes.len());
        self.ahead.extend_from_slice(bytes);
        let mut ahead = std::mem::take(&mut self.ahead);
        let mut rest = ahead.as_slice();
        while let Some((step, behind)) = rest.split_at_checked(self.section.bytes(self.version)) {
            rest = behind;
            self.section = match self.section {
                Section::Start => Section::Header(usize::try_from(number(&step[1..])).unwrap_or(usize::MAX)),
                Section::Header(_) => {
                    self.header = Some(decode_header(step, self.version)?);
                    Section::CounterCount
                }
                Section::CounterCount => Section::Counters(number(step)),
                Section::Counters(0) => Section::Hash,
                Section::Counters(left) => {
                    let counter = decode_counter(step, self.version)?;
                    if self.last.is_some_and(|last| last >= counter.id) {
                        return Err(SnapshotError::Content("counters out of order"));
                    }
                    self.last = Some(counter.id);
                    if length_bytes(counter.kind()) > 0 {
                        self.binned = Some(counter);
                        Section::OlderLength(left - 1, length_bytes(counter.kind()))
                    } else {
                        self.put(counter, CounterLayout::Words);
                        Section::Counters(left - 1)
                    }
                }
                Section::OlderLength(left, _) => {
                    Section::Older(left, step.iter().rev().fold(0, |length, byte| length << 8 | usize::from(*byte)))
                }
                Section::Older(left, _) => {
                    if let Some(counter) = self.binned.take() {
                        check_extension(&counter, step)?;
                        self.put(counter, counter.with_older((!step.is_empty()).then(|| step.into())).layout);
                    }
                    Section::Counters(left)
                }
                Section::Hash => {
                    self.hash = u128::from_le_bytes(array(step));
                    Section::End
                }
                Section::End if rest.is_empty() => break,
                Section::End => return Err(SnapshotError::Content("extra bytes after its end")),
            };
        }
        // Removed once and not after each step, because a header of many megabytes arrives in hundreds of pieces.
        let read = ahead.len() - rest.len();
        ahead.drain(..read);
        self.ahead = ahead;
        Ok(())
    }

    fn put(&mut self, counter: Counter, layout: CounterLayout) {
        let value = CounterValue { words: counter.words(), layout };
        self.sum = self.sum.wrapping_add(counters::hash(&counter, &value));
        if self.shard.first().is_some_and(|(first, _)| first.id.0[0] != counter.id.0[0]) {
            self.counters.fill_shard(std::mem::take(&mut self.shard));
        }
        self.shard.push((counter, value));
    }

    /// Returns the state machine, after the last bytes.
    ///
    /// # Errors
    /// Bytes are missing or damaged.
    pub fn finish(mut self) -> Result<StateMachine, SnapshotError> {
        self.counters.fill_shard(std::mem::take(&mut self.shard));
        let (Section::End, Some((header, added))) = (self.section, self.header) else {
            return Err(SnapshotError::Truncated(self.length));
        };
        let state = header.into_state(added, self.counters).map_err(SnapshotError::Content)?;
        if version_of(&state) < self.version
            || (state.level.has_snapshot_version_3() && self.version < version_of(&state))
        {
            return Err(SnapshotError::Content("a version that does not fit its feature level"));
        }
        if state.hash_of_rest().with(self.sum) == self.hash {
            Ok(StateMachine::from_state(state))
        } else {
            Err(SnapshotError::Content("the state hash differs"))
        }
    }
}
