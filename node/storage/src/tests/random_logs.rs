//! Compares the log with the crate `raft-log`, with which releases up to 0.4.0 write and read it.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use raft_log::api::raft_log_writer::RaftLogWriter as _;
use raft_log::{Config, RaftLog, chunked_wal};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::released_codec::{Kinds, Payload, StoredVote};
use crate::layout::chunk_files;
use crate::log_codec::Owner;
use crate::log_content::next_index;
use crate::{Change, FileLog, LogId, LogState, LogStore as _, Record, Vote};

const CHUNK_BYTES_MAX: u16 = 700;

fn open_released(folder: &Path) -> RaftLog<Kinds> {
    let wal = chunked_wal::Config {
        read_buffer_size: Some(4096),
        chunk_max_size: Some(CHUNK_BYTES_MAX.into()),
        truncate_incomplete_record: Some(false),
        ..chunked_wal::Config::new(folder.display())
    };
    RaftLog::open(Arc::new(Config { wal, log_cache_max_items: None, log_cache_capacity: None })).unwrap()
}

fn apply_released(log: &mut RaftLog<Kinds>, change: Change) {
    let written = match change {
        Change::Append(records) => log.append(records.into_iter().map(|it| (it.id, Payload(it.payload)))),
        Change::Vote(vote) => log.save_vote(StoredVote(vote)),
        Change::Committed(id) => log.commit(id),
        Change::TruncateAfter(last) => log.truncate(next_index(last)),
        Change::Purge(upto) => log.purge(upto),
    };
    written.unwrap();
}

/// A change that has an effect, as Raft could make it.
fn random_change(random: &mut StdRng, state: LogState, records: &[Record]) -> Change {
    let term = state.vote.map_or(1, |vote| vote.term);
    let chosen = records.get(random.random_range(0..=records.len())).map(|record| record.id);
    match (random.random_range(0..12), chosen) {
        (0, _) => Change::Vote(Vote { term: term + 1, node: 3, committed: random.random() }),
        (1, Some(id)) if chosen > state.committed => Change::Committed(id),
        (2, Some(_)) if chosen >= state.committed && chosen < state.last => Change::TruncateAfter(chosen),
        (3, Some(id)) => Change::Purge(id),
        (4, None) => Change::Purge(LogId { term, index: next_index(state.last) + 5 }),
        _ => {
            let indexes = (next_index(state.last)..).take(random.random_range(1..4));
            let mut payload = || vec![random.random(); random.random_range(0..200)].into();
            Change::Append(indexes.map(|index| Record { id: LogId { term, index }, payload: payload() }).collect())
        }
    }
}

fn files(folder: &Path) -> Vec<(u64, Vec<u8>)> {
    chunk_files(folder).unwrap().into_iter().map(|chunk| (chunk.start, fs::read(chunk.path).unwrap())).collect()
}

#[test]
fn random_changes_give_the_same_entries_and_the_same_files_as_in_earlier_releases() {
    for seed in 0..20 {
        let own = super::scratch();
        let other = super::scratch();
        let mut random = StdRng::seed_from_u64(seed);
        for boot in 1..=5 {
            let log = FileLog::open_with(own.path(), CHUNK_BYTES_MAX.into()).unwrap();
            let mut released = open_released(other.path());
            log.bind(7, boot).unwrap();
            released.save_user_data(Some(Owner { node: 7, boot })).unwrap();
            for _ in 0..40 {
                let records = log.read(0..u64::MAX, usize::MAX).unwrap();
                let expected = released.read(0, u64::MAX).map(Result::unwrap);
                assert!(expected.eq(records.iter().map(|it| (it.id, Payload(it.payload.clone())))), "seed {seed}");
                let change = random_change(&mut random, log.state(), &records);
                apply_released(&mut released, change.clone());
                log.write(change).unwrap();
                if random.random() {
                    log.flush(Box::new(Result::unwrap));
                }
            }
            released.flush(true, None).unwrap();
            released.wait_worker_idle().unwrap();
            drop((log, released));
            assert!(files(own.path()) == files(other.path()), "seed {seed}");
        }
    }
}
