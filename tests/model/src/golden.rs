//! Logs with the hash of the state after each entry. They fail when a feature level changes its meaning.
//!
//! A record is the length of a batch (u32), the batch, and the low half of the state's hash (u64). The hash covers the
//! outcomes too, because sessions keep them.

use std::fs;
use std::path::PathBuf;

use quorate_limits::feature_level::LATEST;
use quorate_limits::{Batch, StateMachine};

use crate::History;

const ENTRIES: usize = 3000;

fn path(level: u32) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("golden/level-{level}.log"))
}

fn hash(machine: &StateMachine) -> Vec<u8> {
    machine.state_hash().to_le_bytes()[..8].to_vec()
}

fn record(seed: u64, level: u32, entries: usize) -> Vec<u8> {
    let (mut history, mut machine) = (History::new(seed, level), StateMachine::default());
    history.is_checked = false;
    while history.log.len() < entries {
        history.step().unwrap();
    }
    let record = |batch: &Batch| {
        let bytes = batch.encode();
        machine.apply(batch);
        [u32::try_from(bytes.len()).unwrap().to_le_bytes().to_vec(), bytes, hash(&machine)].concat()
    };
    history.log.iter().take(entries).flat_map(record).collect()
}

/// Replays a log, with a restart from a snapshot now and then. Returns the number of entries.
fn replay(mut log: &[u8]) -> Result<usize, String> {
    let (mut machine, mut entries) = (StateMachine::default(), 0);
    while let Some((length, rest)) = log.split_first_chunk() {
        let (bytes, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
        let batch = Batch::decode(bytes).unwrap();
        let outcomes = machine.apply(&batch);
        entries += 1;
        if entries % 7 == 0 {
            machine = StateMachine::decode(&machine.freeze().encode()).unwrap();
        }
        if hash(&machine) != rest[..8] {
            return Err(format!("entry {entries} leads to another state: {batch:?} had the outcome {outcomes:?}"));
        }
        log = &rest[8..];
    }
    Ok(entries)
}

/// The logs of levels 1 and 2 have the hashes that version 0.2.0 computes. They never change.
#[test]
fn log_of_each_feature_level_leads_to_the_recorded_states() {
    for level in 1..=LATEST {
        assert_eq!(replay(&fs::read(path(level)).unwrap()), Ok(ENTRIES), "level {level}");
    }
}

#[test]
#[ignore = "writes a file; run it after a deliberate change of the level that is not released yet"]
fn record_the_log_of_the_latest_level() {
    fs::write(path(LATEST), record(1, LATEST, ENTRIES)).unwrap();
}
