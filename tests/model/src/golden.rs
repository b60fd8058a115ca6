//! Logs with the hash of the state after each entry. They fail when a feature level changes its meaning.
//!
//! A record is the length of a batch (u32), the batch, and the low half of the state's hash (u64). The hash covers the
//! outcomes too, because sessions keep them.

use std::fs;
use std::path::PathBuf;

use quorate_limits::feature_level::{EVERYDAY, LATEST};
use quorate_limits::{Batch, Outcome, PartOutcome, StateMachine};

use crate::History;
use crate::tests::setting;

const ENTRIES: usize = 3000;

/// The checksums of the logs of the released levels, from level 1. Those of levels 1 and 2 have the hashes that version
/// 0.2.0 computes, and each later one those of the release that added its level. A release appends its level; no entry
/// ever changes.
const RELEASED: [u64; 5] =
    [0x3d95_e3c5_212e_20e1, 0x0c3b_738e_1de0_38b4, 0x6875_6765_5d2d_887e, 0x7481_9cea_e6ef_f82f, 0x0d86_c0b8_acd4_c0fd];

fn path(level: u32) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("golden/level-{level}.log"))
}

/// The file to which the log of a level may be written.
fn path_to_record(level: u32) -> Result<PathBuf, String> {
    if level as usize <= RELEASED.len() {
        return Err(format!("feature level {level} is released, so its log never changes; add a new level"));
    }
    Ok(path(level))
}

/// FNV-1a.
fn checksum(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |sum, byte| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}

fn hash(machine: &StateMachine) -> Vec<u8> {
    machine.state_hash().to_le_bytes()[..8].to_vec()
}

fn record(seed: u64, level: u32, entries: usize) -> Vec<u8> {
    let (mut history, mut machine) = (History::new(seed, level), StateMachine::default());
    history.is_checked = false;
    while history.log.len() < entries {
        if history.log.len() >= entries / 4 {
            history.favour_lockouts();
        }
        if history.log.len() >= entries / 2 {
            history.favour_accounts();
        }
        if history.log.len() >= entries * 11 / 16 {
            history.favour_plans();
        }
        if history.log.len() >= entries * 13 / 16 {
            history.favour_one_customer();
        }
        history.step().unwrap();
    }
    let record = |batch: &Batch| {
        let bytes = batch.encode();
        machine.apply(batch);
        [u32::try_from(bytes.len()).unwrap().to_le_bytes().to_vec(), bytes, hash(&machine)].concat()
    };
    history.log.iter().take(entries).flat_map(record).collect()
}

/// Each batch of a log, with the hash of the state after it.
fn records(mut log: &[u8]) -> impl Iterator<Item = (Batch, &[u8])> {
    std::iter::from_fn(move || {
        let (length, rest) = log.split_first_chunk()?;
        let (bytes, rest) = rest.split_at(u32::from_le_bytes(*length) as usize);
        log = &rest[8..];
        Some((Batch::decode(bytes).unwrap(), &rest[..8]))
    })
}

/// Replays a log, with a restart from a snapshot now and then. Returns the number of entries.
fn replay(log: &[u8]) -> Result<usize, String> {
    let (mut machine, mut entries) = (StateMachine::default(), 0);
    for (batch, recorded) in records(log) {
        let outcomes = machine.apply(&batch);
        entries += 1;
        if entries % 7 == 0 {
            machine = StateMachine::decode(&machine.freeze().encode()).unwrap();
        }
        if hash(&machine) != recorded {
            return Err(format!("entry {entries} leads to another state: {batch:?} had the outcome {outcomes:?}"));
        }
    }
    Ok(entries)
}

#[test]
fn log_of_each_feature_level_leads_to_the_recorded_states() {
    for level in 1..=LATEST {
        assert_eq!(replay(&fs::read(path(level)).unwrap()), Ok(ENTRIES), "level {level}");
    }
}

#[test]
fn log_of_level_6_has_blocks_waiting_attempts_nonces_templates_and_keyless_policies() {
    let log = fs::read(path(EVERYDAY)).unwrap();
    let mut machine = StateMachine::default();
    let mut missing = vec!["WaitingAttempt", "AttemptWithNonce", "Withdraw", "Template", "count_by: []"];
    let mut has_block = false;
    for (batch, _) in records(&log) {
        let text = format!("{batch:?}");
        missing.retain(|word| !text.contains(word));
        for part in machine.apply(&batch) {
            if let PartOutcome::Applied(outcomes) = part
                && let [Outcome::Decided(decision)] = &outcomes.to_vec()[..]
            {
                has_block |= decision.limits.iter().any(|state| state.blocked_seconds > 0);
            }
        }
    }
    assert_eq!((missing, has_block), (Vec::new(), true));
}

#[test]
fn log_of_a_released_level_is_unchanged_and_cannot_be_recorded() {
    for (level, released) in (1..).zip(RELEASED) {
        assert_eq!(checksum(&fs::read(path(level)).unwrap()), released, "restore the log of level {level}");
        assert!(path_to_record(level).is_err(), "level {level}");
    }
    assert!(path_to_record(u32::try_from(RELEASED.len()).unwrap() + 1).is_ok());
}

#[test]
#[ignore = "writes a file; run it after a deliberate change of the level that is not released yet"]
fn record_the_log_of_the_latest_level() {
    fs::write(path_to_record(LATEST).unwrap(), record(setting("FIRST", 6), LATEST, ENTRIES)).unwrap();
}
