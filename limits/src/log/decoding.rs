//! Decodes a batch piece by piece, with the same result as its derived decoder.
//!
//! That one returns each [`Command`] by value through five calls. Here a decision and its charges are written where they stay.
//! Everything else is left to the derived decoders.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::base::codec::{take, take_kind, take_number};
use crate::log::command::{Batch, Charge, Command, CounterId, Part, Sequence, SessionId};
use crate::log::resolved::Resolved;
use crate::policy::PolicyId;

/// The number of [`Part::Commands`] among the kinds of part. It is encoded as one byte.
pub(super) const KIND_COMMANDS: u8 = 1;
/// The same for [`Command::Decide`].
pub(super) const KIND_DECIDE: u8 = 0;
/// The same for a [`Resolved`] that says nothing.
const KIND_PLAIN: u8 = 0;
/// The same for `None`.
const KIND_NONE: u8 = 0;
/// The size of a decision with one counter. A list gets memory in advance only for as many of them as its bytes can hold.
const DECISION_BYTES_MIN: usize = 24;

/// The start of a part.
pub(crate) enum PartHead {
    /// A [`Part::Commands`], whose commands follow.
    Commands {
        session: SessionId,
        sequence: Sequence,
        count: usize,
    },
    Other(Box<Part>),
}

/// Takes a batch from the start of `bytes`.
pub(super) fn take_batch(bytes: &mut &[u8]) -> postcard::Result<Batch> {
    let mut batch = Batch { stamp: take(bytes)?, parts: Vec::new() };
    for _ in 0..take::<usize>(bytes)? {
        batch.parts.push(match take_part_head(bytes)? {
            PartHead::Commands { session, sequence, count } => {
                let mut commands = Vec::new();
                take_commands(bytes, count, &mut commands)?;
                Part::Commands { session, sequence, commands: Arc::new(commands) }
            }
            PartHead::Other(part) => *part,
        });
    }
    Ok(batch)
}

pub(crate) fn take_part_head(bytes: &mut &[u8]) -> postcard::Result<PartHead> {
    if !take_kind(bytes, KIND_COMMANDS) {
        return take(bytes).map(PartHead::Other);
    }
    let (session, sequence, count) = take(bytes)?;
    Ok(PartHead::Commands { session, sequence, count })
}

/// Takes `count` commands from the start of `bytes`. They replace those in `commands`, whose memory is used again.
pub(crate) fn take_commands(bytes: &mut &[u8], count: usize, commands: &mut Vec<Command>) -> postcard::Result<()> {
    commands.truncate(count);
    commands.reserve(count.min(bytes.len() / DECISION_BYTES_MIN).saturating_sub(commands.len()));
    // A copy, so that the position stays in a register.
    let mut rest = *bytes;
    for at in 0..count {
        if at == commands.len() {
            commands.push(blank_decision());
        }
        take_command(&mut rest, &mut commands[at])?;
    }
    *bytes = rest;
    Ok(())
}

fn blank_decision() -> Command {
    Command::Decide { revision: 0, charges: SmallVec::new() }
}

#[inline]
fn take_command(bytes: &mut &[u8], command: &mut Command) -> postcard::Result<()> {
    if !take_kind(bytes, KIND_DECIDE) {
        *command = take(bytes)?;
        return Ok(());
    }
    if !matches!(command, Command::Decide { .. }) {
        *command = blank_decision();
    }
    let Command::Decide { revision, charges } = command else { return Ok(()) };
    *revision = take_number(bytes)?;
    let count = take_number(bytes)?;
    charges.truncate(count);
    for at in 0..count {
        if at == charges.len() {
            let resolved = Resolved::default();
            charges.push(Charge { policy: PolicyId(0), resolved, hits: 0, counters: SmallVec::new(), given: None });
        }
        take_charge(bytes, &mut charges[at])?;
    }
    Ok(())
}

#[inline]
fn take_charge(
    bytes: &mut &[u8],
    Charge { policy, resolved, hits, counters, given }: &mut Charge,
) -> postcard::Result<()> {
    *policy = PolicyId(take_number(bytes)?);
    *resolved = if take_kind(bytes, KIND_PLAIN) { Resolved::default() } else { take(bytes)? };
    *hits = take(bytes)?;
    counters.clear();
    for _ in 0..take_number::<usize>(bytes)? {
        match bytes.split_first_chunk::<17>() {
            Some(([16, id @ ..], rest)) => {
                counters.push(CounterId(*id));
                *bytes = rest;
            }
            _ => counters.push(take(bytes)?),
        }
    }
    *given = if take_kind(bytes, KIND_NONE) { None } else { take(bytes)? };
    Ok(())
}

#[cfg(test)]
mod tests;
