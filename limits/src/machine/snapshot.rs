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
//! the bindings. Version 5 appends the `InvoiceAdditions` to the header.
//!
//! Integers are little-endian. The same state always gives the same bytes. The hash covers the whole state, so there is
//! no other checksum.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::vec;

use serde::{Deserialize, Serialize};

use crate::base::codec;
use crate::base::date::ClusterDate;
use crate::base::level::Level;
use crate::base::settings::Settings;
use crate::base::time::ClusterTime;
use crate::client_names::{ClientNames, StoredClientNames};
use crate::locks::{Locks, Pause, StoredLocks};
use crate::log::command::CounterId;
use crate::log::sessions::{Sessions, StoredSessions};
use crate::machine::StateMachine;
use crate::machine::restored_holders::RestoredHolders;
use crate::members::Members;
use crate::policy::staging::Staging;
use crate::policy::{Algorithm, PolicyId};
use crate::state::{HashOfRest, Origin, ReplicatedState};
use crate::tables::accounts::{
    Account, AccountRegister, Books, Events, Retirements, SinceRaise, StoredAdjustment, StoredEvents, TermsPass,
};
use crate::tables::algorithm::{CounterLayout, CounterValue, CounterWords, sliding_bins};
use crate::tables::binding_table::{BindingTable, StoredBindings};
use crate::tables::counters::{self, Counter, CounterKind, CounterShard, Counters, Label};
use crate::tables::edits::Edits;
use crate::tables::keyspaces::KeyspaceTable;
use crate::tables::override_table::{OverrideTable, StoredOverrides};
use crate::tables::policy_table::{KeptUntil, PolicyTable, StoredTable};
use crate::tables::report_ids::{ReportIds, StoredReportIds};
use crate::tables::reservation_table::{ReservationAdditions, ReservationTable, StoredReservations, StoredSpendings};
use crate::tables::slot_queues::{SlotQueues, StoredSlotQueues};
use crate::tables::statements::Statements;
use crate::tables::variants;

/// The versions of a snapshot: the second with [`Level::has_snapshot_version_2`], and so on. All can be read.
pub const VERSIONS: [u8; 5] = [1, 2, 3, 4, 5];

/// One counter: id, three words, policy, algorithm. From version 4 on its label follows.
const COUNTER_BYTES: usize = 16 + 3 * 8 + 4 + 1;
/// Marks a sliding window in bins, in place of the algorithm.
const BINNED: u8 = 3;
const START_BYTES: usize = 1 + 8;
const HASH_BYTES: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    #[error("the snapshot has version {0}, but this release reads only versions 1 to 5; run the release that wrote it")]
    Version(u8),
    /// Truncated, or not a snapshot at all.
    #[error("the snapshot is truncated after {0} bytes; fetch it from another member")]
    Truncated(usize),
    #[error("the snapshot is inconsistent ({0}); fetch it from another member")]
    Content(&'static str),
}

#[derive(Serialize, Deserialize)]
struct Header {
    settings: Settings,
    now: ClusterTime,
    feature_level: u32,
    fast_sweep_steps: u64,
    cursor: CounterId,
    table: StoredTable,
    sessions: StoredSessions,
    members: Members,
    client_names: StoredClientNames,
}

#[derive(Default, Serialize, Deserialize)]
struct HeaderAdditions {
    session_numbers: BTreeMap<u64, u64>,
    staging: Arc<Staging>,
    locks: StoredLocks,
    reservations: StoredReservations,
    slot_queues: StoredSlotQueues,
    #[serde(skip)]
    exact: ExactAdditions,
    #[serde(skip)]
    edits: Vec<Edits>,
    #[serde(skip)]
    restored: RestoredHolders,
    #[serde(skip)]
    kept: KeptUntil,
    #[serde(skip)]
    accounts: AccountAdditions,
    #[serde(skip)]
    bindings: StoredBindings,
    #[serde(skip)]
    invoices: InvoiceAdditions,
}

#[derive(Default, Serialize, Deserialize)]
struct InvoiceAdditions {
    retirements: BTreeMap<PolicyId, Vec<Retirements>>,
    since_raise: Option<SinceRaise>,
    statements: Arc<Statements>,
    report_ids: StoredReportIds,
    terms_pass: TermsPass,
}

impl InvoiceAdditions {
    fn of(state: &ReplicatedState) -> Self {
        Self {
            retirements: state.table.retirements(),
            since_raise: state.register.peaks.since_raise,
            statements: Arc::clone(&state.statements),
            report_ids: state.report_ids.to_stored(),
            terms_pass: state.terms_pass.clone(),
        }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct AccountAdditions {
    books: BTreeMap<PolicyId, Books>,
    register: AccountRegister,
    spendings: StoredSpendings,
    events: StoredEvents,
}

#[derive(Default, Serialize, Deserialize)]
struct ExactAdditions {
    traceable_since: Vec<u64>,
    reservations: ReservationAdditions,
    pause: Pause,
    origin: Option<Origin>,
    date: ClusterDate,
    overrides: StoredOverrides,
    keyspaces: Arc<KeyspaceTable>,
}

impl Header {
    fn of(state: &ReplicatedState) -> Self {
        Self {
            settings: state.settings.clone(),
            now: state.now,
            feature_level: state.level.0,
            fast_sweep_steps: state.fast_sweep_steps,
            cursor: state.counters.cursor,
            table: state.table.to_stored(),
            sessions: state.sessions.to_stored(),
            members: state.members.clone(),
            client_names: state.client_names.to_stored(),
        }
    }

    /// The state with this header and these counters. The error says what is inconsistent.
    fn into_state(self, added: HeaderAdditions, mut counters: Counters) -> Result<ReplicatedState, &'static str> {
        counters.cursor = self.cursor;
        let mut table = PolicyTable::from_stored(self.table, added.kept)?;
        table.set_traceable_since(&added.exact.traceable_since);
        table.set_edits(added.edits);
        table.set_books(added.accounts.books, added.invoices.retirements);
        let mut register = added.accounts.register;
        register.peaks.since_raise = added.invoices.since_raise;
        let state = ReplicatedState {
            settings: self.settings,
            now: self.now,
            level: Level(self.feature_level),
            fast_sweep_steps: self.fast_sweep_steps,
            date: added.exact.date,
            table: Arc::new(table),
            overrides: OverrideTable::from_stored(added.exact.overrides, Level(self.feature_level))?,
            bindings: BindingTable::from_stored(added.bindings)?,
            sessions: Sessions::from_stored(self.sessions, added.session_numbers)?,
            members: Members::from_stored(self.members)?,
            client_names: ClientNames::from_stored(self.client_names)?,
            staging: Arc::new(Staging::from_stored(Arc::unwrap_or_clone(added.staging))?),
            locks: Locks::from_stored(added.locks, Level(self.feature_level), added.exact.pause)?,
            reservations: ReservationTable::from_stored(
                added.reservations,
                added.exact.reservations,
                added.accounts.spendings,
            )?,
            slot_queues: SlotQueues::from_stored(added.slot_queues)?,
            counters,
            register,
            events: Events::from_stored(added.accounts.events)?,
            statements: added.invoices.statements,
            report_ids: ReportIds::from_stored(added.invoices.report_ids)?,
            terms_pass: added.invoices.terms_pass,
            keyspaces: added.exact.keyspaces,
            origin: added.exact.origin,
            awaits_age: false,
        };
        Ok(added.restored.add_to(state))
    }
}

/// The version of a state's snapshot.
fn version_of(state: &ReplicatedState) -> u8 {
    let level = state.level;
    let later = [
        level.has_snapshot_version_2(),
        level.has_snapshot_version_3(),
        level.has_snapshot_version_4(),
        level.has_snapshot_version_5(),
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
        let Self(state) = self;
        let version = version_of(&state);
        let mut header = codec::encode(&Header::of(&state));
        if version > VERSIONS[0] {
            let added = HeaderAdditions {
                session_numbers: state.sessions.numbers().clone(),
                staging: Arc::clone(&state.staging),
                locks: state.locks.to_stored(),
                reservations: state.reservations.to_stored(),
                slot_queues: state.slot_queues.to_stored(),
                ..HeaderAdditions::default()
            };
            header = codec::append(header, &added);
        }
        if version > VERSIONS[1] {
            let (traceable_since, reservations) = (state.table.traceable_since(), state.reservations.additions());
            let (pause, origin, date, overrides) =
                (state.locks.pause(), state.origin, state.date, state.overrides.to_stored());
            let keyspaces = Arc::clone(&state.keyspaces);
            header = codec::append(
                header,
                &ExactAdditions { traceable_since, reservations, pause, origin, date, overrides, keyspaces },
            );
        }
        if version > VERSIONS[2] {
            header =
                codec::append(header, &(state.table.edits(), RestoredHolders::of(&state), state.table.kept_until()));
            let (books, register) = (state.table.books(), state.register.clone());
            let (spendings, events) = (state.reservations.spendings(), state.events.to_stored());
            header = codec::append(header, &AccountAdditions { books, register, spendings, events });
            header = codec::append(header, &state.bindings.to_stored());
        }
        if version > VERSIONS[3] {
            header = codec::append(header, &InvoiceAdditions::of(&state));
        }
        let mut piece = vec![version];
        piece.extend((header.len() as u64).to_le_bytes());
        piece.extend(header);
        piece.extend(state.counters.len().to_le_bytes());
        let (rest, shards) = (Some(state.hash_of_rest()), state.counters.into_shards().into_iter());
        PieceEncoder { version, piece_bytes, piece, shards, shard: None, rest, sum: 0 }
    }

    pub fn feature_level(&self) -> u32 {
        self.0.level.0
    }

    /// The hash of this state, as [`StateMachine::state_hash`] gave it then.
    pub fn state_hash(&self) -> u128 {
        self.0.hash()
    }
}

struct PieceEncoder {
    version: u8,
    piece_bytes: usize,
    piece: Vec<u8>,
    shards: vec::IntoIter<Arc<CounterShard>>,
    /// The current shard, and its next segment.
    shard: Option<(Arc<CounterShard>, usize)>,
    /// The hash without the counters, until it is written.
    rest: Option<HashOfRest>,
    /// The sum of the hashes of the counters so far.
    sum: u128,
}

impl Iterator for PieceEncoder {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        while self.piece.len() < self.piece_bytes {
            if let Some((shard, next)) = &mut self.shard
                && let Some(counters) = shard.counters.segment(*next)
            {
                for counter in counters {
                    let value = shard.value(counter);
                    self.sum = self.sum.wrapping_add(counters::hash(counter, &value));
                    encode_counter(counter, &value, self.version, &mut self.piece);
                }
                *next += 1;
            } else if let Some(shard) = self.shards.next() {
                self.shard = Some((shard, 0));
            } else {
                self.shard = None;
                self.piece.extend(self.rest.take().into_iter().flat_map(|rest| rest.with(self.sum).to_le_bytes()));
                break;
            }
        }
        let piece = std::mem::take(&mut self.piece);
        if self.rest.is_some() {
            self.piece.reserve_exact(piece.len());
        }
        (!piece.is_empty()).then_some(piece)
    }
}

fn encode_counter(counter: &Counter, value: &CounterValue, version: u8, out: &mut Vec<u8>) {
    out.extend(counter.id.0);
    out.extend(counter.words().0.into_iter().flat_map(u64::to_le_bytes));
    out.extend(counter.policy().0.to_le_bytes());
    out.push(if counter.has_bins() { BINNED } else { counter.code() });
    if version > VERSIONS[2] {
        out.push(counter.label().0);
    }
    if value.layout != CounterLayout::Words {
        let older = value.layout.extension().map_or(&[][..], |bytes| bytes);
        let (length, bytes) = (older.len() as u64, length_bytes(counter.kind()));
        debug_assert!(length >> (8 * bytes) == 0, "there are at most 8 variants with 129 bins of 20 bytes");
        out.extend(length.to_le_bytes().into_iter().take(bytes));
        out.extend(older);
    }
}

/// The size of the length of the extension that follows a counter; 0 if none does.
fn length_bytes(kind: CounterKind) -> usize {
    match kind {
        CounterKind::Words(_) | CounterKind::Key => 0,
        CounterKind::Bins | CounterKind::Variants => 2,
        CounterKind::Account | CounterKind::Adjustment => 4,
    }
}

fn check_extension(counter: &Counter, bytes: &[u8]) -> Result<(), SnapshotError> {
    let (is_valid, fault) = match counter.kind() {
        CounterKind::Account => (Account::is_valid(bytes), "an account that cannot be read"),
        CounterKind::Adjustment => (StoredAdjustment::is_valid(bytes), "an adjustment that cannot be read"),
        CounterKind::Variants => (variants::are_variants(bytes), "variants that cannot be read"),
        _ => (sliding_bins::are_older_bins(counter.words(), bytes), "bins that do not match their counter"),
    };
    if is_valid { Ok(()) } else { Err(SnapshotError::Content(fault)) }
}

/// Decodes a state machine from the bytes of a [`Frozen`], as they arrive. Damaged bytes are not restored in part.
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

fn decode_header(bytes: &[u8], version: u8) -> Result<(Header, HeaderAdditions), SnapshotError> {
    let unreadable = |_| SnapshotError::Content("the header cannot be read");
    let (header, mut rest): (Header, _) = postcard::take_from_bytes(bytes).map_err(unreadable)?;
    let mut added = HeaderAdditions::default();
    if version > VERSIONS[0] {
        (added, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
    }
    if version > VERSIONS[1] {
        (added.exact, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
    }
    if version > VERSIONS[2] {
        ((added.edits, added.restored, added.kept, added.accounts, added.bindings), rest) =
            postcard::take_from_bytes(rest).map_err(unreadable)?;
    }
    if version > VERSIONS[3] {
        (added.invoices, rest) = postcard::take_from_bytes(rest).map_err(unreadable)?;
    }
    if rest.is_empty() { Ok((header, added)) } else { Err(SnapshotError::Content("extra bytes after the header")) }
}

fn decode_counter(bytes: &[u8], version: u8) -> Result<Counter, SnapshotError> {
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

fn number(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(array(bytes))
}

/// Copies `bytes`, whose length must be `N`.
fn array<const N: usize>(bytes: &[u8]) -> [u8; N] {
    let mut array = [0; N];
    array.copy_from_slice(bytes);
    array
}

#[cfg(test)]
mod tests;
