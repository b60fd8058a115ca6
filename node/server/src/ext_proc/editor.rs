//! Changes a body chunk by chunk, in bounded memory.
//!
//! Envoy takes a changed chunk only as a whole, and whether a chunk changes shows only at its end. So each is collected while it
//! arrives. Waiting for memory would stall all streams of the connection, so without it a chunk can only pass unchanged.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::received::FREE_BYTES;

/// The maximum size of all chunks that a node collects. One may take half of what is free, so large ones leave room for others.
pub(super) const EDITED_BYTES_MAX: usize = 32 << 20;

/// A change of a body that arrives in pieces.
pub trait Edit {
    fn feed(&mut self, data: &[u8], output: &mut Output);

    /// Whether it has bytes that it has neither passed on nor removed.
    fn is_holding(&self) -> bool;

    /// From now on it passes on what it holds as soon as it can, because the node stops.
    fn wind_down(&mut self);

    /// Passes on what it holds, because the body has ended.
    fn end(&mut self, output: &mut Output);
}

/// What takes the place of one chunk.
#[derive(Default)]
pub struct Output {
    /// `None` if there is no memory for it.
    data: Option<Vec<u8>>,
    memory: Option<OwnedSemaphorePermit>,
    is_changed: bool,
}

pub(super) enum Edited {
    Unchanged,
    /// With the memory that it takes.
    Changed(Vec<u8>, Option<OwnedSemaphorePermit>),
    /// It should have changed. If it passes as it is, the body is whole unless bytes `were_held` before it.
    NoMemory {
        were_held: bool,
    },
}

pub(super) struct Editor<E> {
    pub edit: E,
    /// Of the chunk that is arriving.
    output: Option<Output>,
    was_holding: bool,
    only_observes: bool,
}

impl Output {
    fn new(chunk_bytes: usize, memory: &Arc<Semaphore>) -> Self {
        let is_free = chunk_bytes <= FREE_BYTES;
        let wanted =
            u32::try_from(chunk_bytes).ok().filter(|_| !is_free && chunk_bytes <= memory.available_permits() / 2);
        let memory = wanted.and_then(|bytes| Arc::clone(memory).try_acquire_many_owned(bytes).ok());
        // With room for what an edit adds, so that a large chunk is not copied to grow.
        let capacity = if is_free { chunk_bytes } else { chunk_bytes + FREE_BYTES };
        Self { data: (is_free || memory.is_some()).then(|| Vec::with_capacity(capacity)), memory, is_changed: false }
    }

    pub fn push(&mut self, bytes: &[u8]) {
        if let Some(data) = &mut self.data {
            data.extend_from_slice(bytes);
        }
    }

    /// Says that bytes were added or left out. Holding them until a later chunk needs no note.
    pub fn note_change(&mut self) {
        self.is_changed = true;
    }
}

impl<E: Edit> Editor<E> {
    pub fn new(edit: E) -> Self {
        Self { edit, output: None, was_holding: false, only_observes: false }
    }

    /// Runs the edit to learn what it would do, and changes nothing.
    pub fn observing(edit: E) -> Self {
        Self { only_observes: true, ..Self::new(edit) }
    }

    /// Takes the next piece of a chunk of `chunk_bytes`.
    pub fn feed(&mut self, piece: &[u8], chunk_bytes: usize, memory: &Arc<Semaphore>) {
        let output = || if self.only_observes { Output::default() } else { Output::new(chunk_bytes, memory) };
        self.edit.feed(piece, self.output.get_or_insert_with(output));
    }

    pub fn end_chunk(&mut self, is_last: bool) -> Edited {
        let mut output =
            self.output.take().unwrap_or(Output { data: Some(Vec::new()), memory: None, is_changed: false });
        if is_last {
            // An edit may drop what it holds.
            output.is_changed |= self.edit.is_holding();
            self.edit.end(&mut output);
        }
        if self.only_observes {
            return Edited::Unchanged;
        }
        let were_held = std::mem::replace(&mut self.was_holding, self.edit.is_holding());
        match output.data {
            _ if !output.is_changed && !were_held && !self.was_holding => Edited::Unchanged,
            Some(data) => Edited::Changed(data, output.memory),
            None => Edited::NoMemory { were_held },
        }
    }

    /// Whether bytes of the chunks that Envoy has got back are missing.
    pub fn is_holding(&self) -> bool {
        self.was_holding
    }
}
