//! The bytes of one counter in a snapshot.

use super::{COUNTER_BYTES, SnapshotError, VERSIONS};
use crate::log::command::CounterId;
use crate::policy::{Algorithm, PolicyId};
use crate::tables::accounts::{Account, StoredAdjustment};
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords, sliding_bins};
use crate::tables::counters::{Counter, CounterKind, Label};
use crate::tables::variants;

/// Marks a sliding window in bins, in place of the algorithm.
const BINNED: u8 = 3;

pub(super) fn encode_counter(counter: &Counter, value: &CounterValue, version: u8, out: &mut Vec<u8>) {
    out.extend(counter.id.0);
    out.extend(counter.words().0.into_iter().flat_map(u64::to_le_bytes));
    out.extend(counter.policy().0.to_le_bytes());
    out.push(if counter.has_bins() { BINNED } else { counter.code() });
    if version > VERSIONS[2] {
        out.push(counter.label().0);
    }
    if value.layout != CounterLayout::Words {
        let older = value.layout.extension().map_or(&[][..], |bytes| bytes);
        let length = older.len() as u64;
        let bytes = length_bytes(counter.kind());
        debug_assert!(length >> (8 * bytes) == 0, "there are at most 8 variants with 129 bins of 20 bytes");
        out.extend(length.to_le_bytes().into_iter().take(bytes));
        out.extend(older);
    }
}

/// The size of the length of the extension that follows a counter; 0 if none does.
pub(super) fn length_bytes(kind: CounterKind) -> usize {
    match kind {
        CounterKind::Words(_) | CounterKind::Key | CounterKind::Block => 0,
        CounterKind::Bins | CounterKind::Variants => 2,
        CounterKind::Account | CounterKind::Adjustment => 4,
    }
}

pub(super) fn check_extension(counter: &Counter, bytes: &[u8]) -> Result<(), SnapshotError> {
    let (is_valid, fault) = match counter.kind() {
        CounterKind::Account => (Account::is_valid(bytes), "an account that cannot be read"),
        CounterKind::Adjustment => (StoredAdjustment::is_valid(bytes), "an adjustment that cannot be read"),
        CounterKind::Variants => (variants::are_variants(bytes), "variants that cannot be read"),
        _ => (sliding_bins::are_older_bins(counter.words(), bytes), "bins that do not match their counter"),
    };
    if is_valid { Ok(()) } else { Err(SnapshotError::Content(fault)) }
}

pub(super) fn decode_counter(bytes: &[u8], version: u8) -> Result<Counter, SnapshotError> {
    let kind = match bytes[44] {
        BINNED if version > VERSIONS[0] => CounterKind::Bins,
        0 => CounterKind::Words(Algorithm::FixedWindow),
        1 => CounterKind::Words(Algorithm::SlidingWindow),
        2 => CounterKind::Words(Algorithm::TokenBucket),
        4 if version > VERSIONS[1] => CounterKind::Words(Algorithm::CalendarWindow),
        Counter::KEY_CODE if version > VERSIONS[1] => CounterKind::Key,
        Counter::VARIANTS_CODE if version > VERSIONS[2] => CounterKind::Variants,
        Counter::ACCOUNT_CODE if version > VERSIONS[2] => CounterKind::Account,
        Counter::ADJUSTMENT_CODE if version > VERSIONS[2] => CounterKind::Adjustment,
        Counter::BLOCK_CODE if version > VERSIONS[4] => CounterKind::Block,
        _ => return Err(SnapshotError::Content("an unknown algorithm")),
    };
    let words = CounterWords([number(&bytes[16..24]), number(&bytes[24..32]), number(&bytes[32..40])]);
    let policy = PolicyId(u32::from_le_bytes(array(&bytes[40..44])));
    Ok(Counter::new(
        CounterId(array(&bytes[..16])),
        words,
        policy,
        kind,
        Label(bytes.get(COUNTER_BYTES).copied().unwrap_or(0)),
    ))
}

pub(super) fn number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(array(bytes))
}

/// Copies `bytes`, whose length must be `N`.
pub(super) fn array<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let mut array = [0; N];
    array.copy_from_slice(bytes);
    array
}
