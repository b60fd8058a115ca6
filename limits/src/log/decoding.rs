//! Decodes a batch piece by piece, with the same result as its derived decoder.
//!
//! That one returns each [`Command`] by value through five calls. Here a decision and its charges are written where they stay.
//! Everything else is left to the derived decoders.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use smallvec::SmallVec;

use crate::base::codec::{TakeResult, take, take_kind, take_number};
use crate::log::command::{Batch, Charge, Command, CounterId, Part, Sequence, SessionId};
use crate::log::resolved::Resolved;
use crate::log::spending::{AccountKeys, ChargeTerms};
use crate::policy::PolicyId;
use crate::policy::calendar::Bounds;

/// The number of [`Part::Commands`] among the kinds of part. It is encoded as one byte.
pub(super) const KIND_COMMANDS: u8 = 1;
/// The same for [`Command::Decide`].
pub(super) const KIND_DECIDE: u8 = 0;
/// The same for a [`Resolved`] that says nothing.
const KIND_PLAIN: u8 = 0;
/// The same for one with [`ChargeTerms`].
const KIND_WITH_TERMS: u8 = 4;
/// The same for `None` and `Some`.
const KIND_NONE: u8 = 0;
const KIND_SOME: u8 = 1;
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
pub(super) fn take_batch(bytes: &mut &[u8]) -> TakeResult<Batch> {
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

pub(crate) fn take_part_head(bytes: &mut &[u8]) -> TakeResult<PartHead> {
    if !take_kind(bytes, KIND_COMMANDS) {
        return take(bytes).map(PartHead::Other);
    }
    let (session, sequence, count) = take(bytes)?;
    Ok(PartHead::Commands { session, sequence, count })
}

/// Takes `count` commands from the start of `bytes`. They replace those in `commands`, whose memory is used again.
pub(crate) fn take_commands(bytes: &mut &[u8], count: usize, commands: &mut Vec<Command>) -> TakeResult<()> {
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

fn take_command(bytes: &mut &[u8], command: &mut Command) -> TakeResult<()> {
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

fn take_charge(bytes: &mut &[u8], Charge { policy, resolved, hits, counters, given }: &mut Charge) -> TakeResult<()> {
    *policy = PolicyId(take_number(bytes)?);
    if take_kind(bytes, KIND_PLAIN) {
        *resolved = Resolved::default();
    } else if take_kind(bytes, KIND_WITH_TERMS) {
        *bytes = read_with_terms(bytes, resolved)?;
    } else {
        *resolved = take(bytes)?;
    }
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

/// Reads what the charge of an account has resolved, into the memory of the previous one. Returns the remaining bytes.
#[inline(never)]
fn read_with_terms<'a>(mut rest: &'a [u8], resolved: &mut Resolved) -> TakeResult<&'a [u8]> {
    let bytes = &mut rest;
    resolved.overridden = take_or_default(bytes)?;
    resolved.overrides_revision = take_long_number(bytes)?;
    let count: usize = take_number(bytes)?;
    if count == resolved.periods.len() {
        for period in &mut resolved.periods {
            *period = take_bounds(bytes)?;
        }
    } else {
        let mut periods = Vec::with_capacity(count.min(bytes.len() / 2));
        for _ in 0..count {
            periods.push(take_bounds(bytes)?);
        }
        resolved.periods = periods.into();
    }
    resolved.after_expiry = take_or_default(bytes)?;
    let spending = Arc::make_mut(resolved.spending.get_or_insert_default());
    spending.costs.clear();
    for _ in 0..take_number::<usize>(bytes)? {
        spending.costs.push(take_long_number(bytes)?);
    }
    spending.is_report = take_or_default(bytes)?;
    spending.client = take(bytes)?;
    let keys = take_keys(bytes)?;
    let lead = take_or_default(bytes)?;
    let repeats_costs = take_or_default(bytes)?;
    let other_periods = take_or_default(bytes)?;
    spending.terms =
        Some(ChargeTerms { keys, lead, repeats_costs, other_periods, time: take_or_default(bytes)?, past_keys: None });
    Ok(rest)
}

#[inline(always)]
fn take_bounds(bytes: &mut &[u8]) -> TakeResult<Bounds> {
    Ok(Bounds { start: take_long_number(bytes)?, end: take_long_number(bytes)? })
}

/// Like [`take`]. The keys are empty unless an override tests one.
#[inline(always)]
pub(crate) fn take_keys(bytes: &mut &[u8]) -> TakeResult<Option<AccountKeys>> {
    let Some(rest) = bytes.strip_prefix(&[KIND_SOME, 0]) else { return take(bytes) };
    *bytes = rest;
    Ok(Some(AccountKeys::default()))
}

/// Like [`take`] for a value that usually is its default, which must be encoded as one zero: 0, `false`, `None` or an empty list.
#[inline(always)]
pub(crate) fn take_or_default<T: Default + DeserializeOwned>(bytes: &mut &[u8]) -> TakeResult<T> {
    if take_kind(bytes, KIND_NONE) { Ok(T::default()) } else { take(bytes) }
}

/// Like [`take_number`] for a number that usually has several bytes, such as a date.
#[inline(always)]
pub(crate) fn take_long_number(bytes: &mut &[u8]) -> TakeResult<u64> {
    let all = *bytes;
    let mut number = 0;
    // Nine bytes cannot overflow.
    for at in 0..9 {
        let Some(&byte) = all.get(at) else { break };
        number |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            *bytes = &all[at + 1..];
            return Ok(number);
        }
    }
    take(bytes)
}

#[cfg(test)]
mod tests;
