//! Encodes a state piece by piece.

use std::sync::Arc;
use std::vec;

use super::counter_bytes::encode_counter;
use super::header::encode_header;
use super::version_of;
use crate::state::{HashOfRest, ReplicatedState};
use crate::tables::counters::{self, CounterShard};

pub(super) struct PieceEncoder {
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

impl PieceEncoder {
    pub fn new(state: ReplicatedState, piece_bytes: usize) -> Self {
        let version = version_of(&state);
        let header = encode_header(&state, version);
        let mut piece = vec![version];
        piece.extend((header.len() as u64).to_le_bytes());
        piece.extend(header);
        piece.extend(state.counters.len().to_le_bytes());
        let rest = Some(state.hash_of_rest());
        let shards = state.counters.into_shards().into_iter();
        Self { version, piece_bytes, piece, shards, shard: None, rest, sum: 0 }
    }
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
