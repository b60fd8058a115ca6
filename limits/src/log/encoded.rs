//! Encoded commands, parts and batches, with their maximum sizes; and encoded outcomes.
//!
//! The node that receives a request encodes its commands once. From there the bytes are passed on unchanged: parts are
//! packed by their actual size, the leader concatenates them into a batch, and every node decodes them when it applies
//! the batch. The layout is that of [`Batch::encode`], in which the bytes of a part and of a command do not depend on
//! what surrounds them.
//!
//! The types guarantee the sizes: an [`EncodedPart`] fits into a batch, and an [`EncodedBatch`] fits into an entry of
//! the log. There is no other way to make one.

use bytes::Bytes;
use serde::Serialize;

use crate::base::codec::{
    CodecError, TakeResult, TooLarge, VERSION, append, append_to, behind_version, decode, decode_with, encode,
    encode_versioned, malformed, take,
};
use crate::base::time::ClusterTime;
use crate::log::command::{Batch, Charge, Command, Part, Sequence, SessionId};
use crate::log::decoding::{KIND_COMMANDS, KIND_DECIDE, take_batch, take_commands};
use crate::log::part_outcome::{EncodedOutcomes, PartOutcome};

/// Maximum size of a batch, and so of a log entry: 4 MiB. Storage and transport must accept entries of this size.
pub const BATCH_BYTES_MAX: usize = 4 << 20;
/// A batch is closed at about this size: 256 KiB. It is larger only if a single part is.
pub const BATCH_BYTES_TARGET: usize = 256 << 10;
/// Maximum number of commands in a part. A batch is closed at the same number.
pub const PART_COMMANDS_MAX: usize = 4096;
/// Maximum number of operations on keys that are applied together. Each is a command, and one part must hold them all.
pub const KEY_OPERATIONS_MAX: usize = PART_COMMANDS_MAX;
/// Maximum size of a part in bytes: it fits into a batch by itself.
pub const PART_BYTES_MAX: usize = BATCH_BYTES_MAX - BATCH_HEAD_BYTES_MAX;
/// Maximum size of a part's commands in bytes.
pub const COMMANDS_BYTES_MAX: usize = PART_BYTES_MAX - PART_HEAD_BYTES_MAX;

/// Version, stamp and number of parts.
const BATCH_HEAD_BYTES_MAX: usize = 1 + 10 + 5;
/// Kind, session, sequence and number of commands.
const PART_HEAD_BYTES_MAX: usize = 1 + 10 + 10 + 5;
/// Enough for a decision about two counters.
const USUAL_COMMAND_BYTES: usize = 48;
/// The number of [`PartOutcome::Applied`] among its variants.
const KIND_APPLIED: u32 = 0;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EncodedCommands {
    count: usize,
    bytes: Vec<u8>,
}

impl EncodedCommands {
    pub fn with_capacity(bytes: usize) -> Self {
        Self { count: 0, bytes: Vec::with_capacity(bytes) }
    }

    pub fn push(&mut self, command: &Command) {
        self.push_value(command);
    }

    /// Adds a [`Command::Decide`] without a copy of its charges.
    pub fn push_decide(&mut self, revision: u64, charges: &[Charge]) {
        self.push_value(&(KIND_DECIDE, revision, charges));
    }

    fn push_value(&mut self, command: &impl Serialize) {
        // Otherwise the first command grows it three times.
        self.bytes.reserve(USUAL_COMMAND_BYTES);
        append_to(&mut self.bytes, command);
        self.count += 1;
    }

    pub fn append(&mut self, others: &Self) {
        self.bytes.extend_from_slice(&others.bytes);
        self.count += others.count;
    }

    pub fn count(&self) -> usize {
        self.count
    }

    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The commands as a list: their number, then the commands.
    pub fn to_list(&self) -> Bytes {
        let mut list = append(Vec::with_capacity(5 + self.bytes.len()), &self.count);
        list.extend_from_slice(&self.bytes);
        list.into()
    }

    /// The commands of a [list](Self::to_list).
    ///
    /// # Errors
    /// The list is larger than that of a part, or not valid.
    pub fn decode_list(list: &[u8]) -> Result<Vec<Command>, CodecError> {
        const WHAT: &str = "list of commands";
        check_size(list.len(), COMMANDS_BYTES_MAX + 5, WHAT)?;
        check_count(list, WHAT)?;
        decode(list, WHAT)
    }
}

impl FromIterator<Command> for EncodedCommands {
    fn from_iter<I: IntoIterator<Item = Command>>(commands: I) -> Self {
        let mut encoded = Self::default();
        commands.into_iter().for_each(|command| encoded.push(&command));
        encoded
    }
}

/// An encoded [`Part`], at most [`PART_BYTES_MAX`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedPart {
    bytes: Bytes,
    commands: usize,
}

impl EncodedPart {
    /// Encodes a part.
    ///
    /// # Errors
    /// The part does not fit into a batch.
    pub fn new(part: &Part) -> Result<Self, TooLarge> {
        let commands = match part {
            Part::Commands { commands, .. } => commands.len(),
            _ => 1,
        };
        Self::within(encode(part), commands)
    }

    /// Makes a part of commands.
    ///
    /// # Errors
    /// The commands do not fit into a batch.
    pub fn of_commands(session: SessionId, sequence: Sequence, commands: &EncodedCommands) -> Result<Self, TooLarge> {
        let room = Vec::with_capacity(PART_HEAD_BYTES_MAX + commands.bytes.len());
        let mut bytes = append(room, &(KIND_COMMANDS, session, sequence, commands.count));
        bytes.extend_from_slice(&commands.bytes);
        Self::within(bytes, commands.count)
    }

    fn within(bytes: Vec<u8>, commands: usize) -> Result<Self, TooLarge> {
        debug_assert!(commands <= PART_COMMANDS_MAX, "{commands} commands, which other nodes refuse");
        if bytes.len() > PART_BYTES_MAX {
            return Err(TooLarge { bytes: bytes.len(), max: PART_BYTES_MAX });
        }
        Ok(Self { bytes: bytes.into(), commands })
    }

    /// Accepts a part that another node encoded. The bytes are decoded to check them, because every node would stop at
    /// an invalid part in the log.
    ///
    /// # Errors
    /// The part is too large, or not a valid part of at most [`PART_COMMANDS_MAX`] commands.
    pub fn received(bytes: Bytes) -> Result<Self, CodecError> {
        const WHAT: &str = "part";
        check_size(bytes.len(), PART_BYTES_MAX, WHAT)?;
        // As `u32`, because the derived decoder also reads a kind that is encoded in more bytes than it needs.
        let commands = match postcard::take_from_bytes::<(u32, SessionId, Sequence)>(&bytes) {
            Ok(((kind, _, _), list)) if kind == u32::from(KIND_COMMANDS) => {
                check_count(list, WHAT)?;
                decode_with(list, WHAT, skip_commands)?
            }
            _ => decode::<Part>(&bytes, WHAT).map(|_| 1)?,
        };
        Ok(Self { bytes, commands })
    }

    pub fn as_bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The number of commands in it. A part of another kind counts as one command.
    pub fn commands(&self) -> usize {
        self.commands
    }
}

/// An encoded [`Batch`], at most [`BATCH_BYTES_MAX`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedBatch(Bytes);

impl EncodedBatch {
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    pub fn into_bytes(self) -> Bytes {
        self.0
    }
}

#[derive(Debug, Default)]
pub struct PartPacker {
    parts: Vec<EncodedPart>,
    bytes: usize,
    commands: usize,
}

impl PartPacker {
    /// Whether a part fits. The first always does, others while the batch stays within [`BATCH_BYTES_TARGET`] and
    /// [`PART_COMMANDS_MAX`].
    pub fn fits(&self, part: &EncodedPart) -> bool {
        self.parts.is_empty()
            || (self.bytes + part.bytes.len() <= BATCH_BYTES_TARGET
                && self.commands + part.commands <= PART_COMMANDS_MAX)
    }

    /// Adds a part that [fits](Self::fits).
    ///
    /// # Errors
    /// The part itself, if it does not fit.
    pub fn add(&mut self, part: EncodedPart) -> Result<(), EncodedPart> {
        if !self.fits(&part) {
            return Err(part);
        }
        self.bytes += part.bytes.len();
        self.commands += part.commands;
        self.parts.push(part);
        Ok(())
    }

    pub fn seal(self, stamp: ClusterTime) -> EncodedBatch {
        let mut bytes = Vec::with_capacity(BATCH_HEAD_BYTES_MAX + self.bytes);
        bytes.push(VERSION);
        bytes = append(bytes, &(stamp, self.parts.len()));
        for part in &self.parts {
            bytes.extend_from_slice(&part.bytes);
        }
        debug_assert!(bytes.len() <= BATCH_BYTES_MAX, "a part fits a batch, and several stay within the target");
        EncodedBatch(bytes.into())
    }
}

impl Batch {
    pub fn encode(&self) -> Vec<u8> {
        encode_versioned(self, 0)
    }

    /// Decodes a batch. Allocates at most a small multiple of the length of `bytes`.
    ///
    /// # Errors
    /// The version is unknown, or the bytes are not exactly one batch.
    pub fn decode(bytes: &[u8]) -> Result<Self, CodecError> {
        decode_with(behind_version(bytes, "batch")?, "batch", take_batch)
    }

    /// Reads only the stamp of an encoded batch; `None` when it cannot be read.
    pub fn peek_stamp(bytes: &[u8]) -> Option<ClusterTime> {
        let (version, rest) = bytes.split_first()?;
        let stamp = postcard::take_from_bytes::<ClusterTime>(rest).ok()?.0;
        (*version == VERSION).then_some(stamp)
    }
}

pub fn encode_outcomes(outcomes: &[PartOutcome]) -> Vec<u8> {
    outcomes.iter().fold(encode_versioned(&outcomes.len(), 16), |bytes, outcome| {
        let PartOutcome::Applied(applied) = outcome else { return append(bytes, outcome) };
        let mut bytes = append(bytes, &(KIND_APPLIED, applied.count()));
        bytes.extend_from_slice(applied.as_bytes());
        bytes
    })
}

/// Decodes the leader's answer to one part. The outcomes of its commands stay encoded, and are checked when they are read.
///
/// # Errors
/// As for [`decode_outcomes`], or it has no outcome.
pub fn decode_part_outcome(bytes: &Bytes) -> Result<PartOutcome, CodecError> {
    if let Ok(((VERSION, 1, KIND_APPLIED, count), rest)) = postcard::take_from_bytes::<(u8, usize, u32, usize)>(bytes) {
        return Ok(PartOutcome::Applied(EncodedOutcomes::received(count, bytes.slice_ref(rest))));
    }
    decode_outcomes(bytes)?.pop().ok_or(CodecError::Empty("outcome"))
}

/// Decodes the outcomes of a batch. Allocates at most a small multiple of the length of `bytes`.
///
/// # Errors
/// The version is unknown, or the bytes are not exactly one list of outcomes.
pub fn decode_outcomes(bytes: &[u8]) -> Result<Vec<PartOutcome>, CodecError> {
    const WHAT: &str = "list of outcomes";
    decode(behind_version(bytes, WHAT)?, WHAT)
}

/// Decodes a list of commands without keeping them, and returns their number.
fn skip_commands(list: &mut &[u8]) -> TakeResult<usize> {
    let count = take(list)?;
    let mut decoded = Vec::with_capacity(1);
    for _ in 0..count {
        take_commands(list, 1, &mut decoded)?;
    }
    Ok(count)
}

fn check_size(bytes: usize, max: usize, what: &'static str) -> Result<(), CodecError> {
    if bytes > max { Err(CodecError::TooLarge { what, size: TooLarge { bytes, max } }) } else { Ok(()) }
}

/// Reads the number of commands at the start of a list and checks it. In memory a command takes many times its smallest
/// encoding, so the size of the bytes alone does not bound the memory.
fn check_count(list: &[u8], what: &'static str) -> Result<usize, CodecError> {
    match postcard::take_from_bytes::<usize>(list) {
        Ok((count, _)) if count <= PART_COMMANDS_MAX => Ok(count),
        Ok((count, _)) => Err(CodecError::Malformed {
            what,
            why: format!("it claims {count} commands, but the maximum is {PART_COMMANDS_MAX}"),
        }),
        Err(error) => Err(malformed(what, &error)),
    }
}

#[cfg(test)]
mod tests;
