//! Decodes a batch, with the same result as its derived decoder.
//!
//! That one returns each [`Command`] by value through five calls, and these copies took a tenth of the time of a busy cluster.
//! Here a decision and its charges are written where they stay. Everything else is left to the derived decoders.

use std::sync::Arc;

use smallvec::SmallVec;

use crate::base::codec::take;
use crate::log::command::{Batch, Charge, Command, Part};

/// The number of [`Part::Commands`] among the kinds of part. It is encoded as one byte.
pub(super) const KIND_COMMANDS: u8 = 1;
/// The same for [`Command::Decide`].
pub(super) const KIND_DECIDE: u8 = 0;
/// The size of a decision with one counter. A list gets memory in advance only for as many of them as its bytes can hold.
const DECISION_BYTES_MIN: usize = 24;

/// Takes a batch from the start of `bytes`.
pub(super) fn take_batch(bytes: &mut &[u8]) -> postcard::Result<Batch> {
    let mut batch = Batch { stamp: take(bytes)?, parts: Vec::new() };
    for _ in 0..take::<usize>(bytes)? {
        batch.parts.push(take_part(bytes)?);
    }
    Ok(batch)
}

fn take_part(bytes: &mut &[u8]) -> postcard::Result<Part> {
    if !take_kind(bytes, KIND_COMMANDS) {
        return take(bytes);
    }
    let (session, sequence, count) = take::<(_, _, usize)>(bytes)?;
    let mut commands = Vec::with_capacity(count.min(bytes.len() / DECISION_BYTES_MIN));
    for _ in 0..count {
        take_command(bytes, &mut commands)?;
    }
    Ok(Part::Commands { session, sequence, commands: Arc::new(commands) })
}

/// Takes a command from the start of `bytes`, and appends it to `commands`.
#[inline]
pub(super) fn take_command(bytes: &mut &[u8], commands: &mut Vec<Command>) -> postcard::Result<()> {
    if !take_kind(bytes, KIND_DECIDE) {
        commands.push(take(bytes)?);
        return Ok(());
    }
    let (revision, count) = take::<(_, usize)>(bytes)?;
    if let Command::Decide { charges, .. } = commands.push_mut(Command::Decide { revision, charges: SmallVec::new() }) {
        for _ in 0..count {
            let (policy, resolved, hits) = (take(bytes)?, take(bytes)?, take(bytes)?);
            charges.push(Charge { policy, resolved, hits, counters: SmallVec::new(), given: None });
            let Some(Charge { counters, given, .. }) = charges.last_mut() else { continue };
            for _ in 0..take::<usize>(bytes)? {
                counters.push(take(bytes)?);
            }
            *given = take(bytes)?;
        }
    }
    Ok(())
}

/// Takes the number of a variant, if it is this one.
fn take_kind(bytes: &mut &[u8], kind: u8) -> bool {
    bytes.strip_prefix(&[kind]).map(|rest| *bytes = rest).is_some()
}
