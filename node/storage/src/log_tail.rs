//! Reads the log at a start, and decides whether its end is torn or the log is damaged.
//!
//! A crash can leave a record half written. Such a record is at the very end and was never acknowledged, so it may be
//! cut off. Damage before the end of what was flushed, or followed by a valid record, is different: acknowledged data
//! is lost, and the node must not vote with the rest.
//!
//! There is one exception. A write into the padding of the last file may reach the disk in any order, so valid records can follow
//! a sector that still has its zeros.

use std::fs;
use std::io;
use std::path::Path;

use super::LogState;
use super::error::OpenError;
use super::file_system::{DataFile, remove_file, sync_path};
use super::flushed_mark::FlushedMark;
use super::layout::{ChunkFile, chunk_files};
use super::log_codec::{LogRecord, RECORD_TYPE_BYTES, Unreadable, valid_record_behind, without_padding};
use super::log_content::{LogContent, next_index};
use super::log_index::Place;

/// A disk writes at least this many bytes at once.
const SECTOR_BYTES: usize = 512;

pub(super) struct ReadLog {
    pub content: LogContent,
    /// What was cut off, without the padding.
    pub torn_bytes: u64,
}

/// Cuts a torn end off the log in `folder` and makes the rest durable. Returns its content, or why the log must not be
/// opened.
pub(super) fn read_log(folder: &Path) -> Result<ReadLog, OpenError> {
    let flushed = FlushedMark::open(folder)?.read().unwrap_or(0);
    let chunks = chunk_files(folder)?;
    let mut content = LogContent::default();
    let mut end = chunks.first().map_or(0, |first| first.start);
    let mut torn = None;
    for (at, chunk) in chunks.iter().enumerate() {
        let bytes = read(chunk)?;
        let begins_anew = bytes.is_empty() || chunk.start != end;
        if begins_anew && has_no_record(&chunks[at..])? && valid_record_behind(&bytes, 0).is_none() {
            torn = Some((at, 0));
            break;
        }
        if chunk.start != end {
            let reason = format!("it begins at {} of the log, but the files before it end at {end}", chunk.start);
            return Err(OpenError::damaged(&chunk.path, 0, reason));
        }
        let (valid, damage) = scan(&bytes, chunk.start, &mut content);
        end = chunk.start + valid as u64;
        match damage {
            None => sync_path(&chunk.path).map_err(|error| OpenError::io("sync", &chunk.path, error))?,
            Some(Damage::Misplaced(reason)) => {
                let reason = format!("it contains {reason}; it may be from another log, or an older copy");
                return Err(OpenError::damaged(&chunk.path, valid as u64, reason));
            }
            Some(Damage::Unreadable(reason)) => {
                let behind = match valid_record_behind(&bytes, valid) {
                    Some(offset) if end < flushed || at + 1 < chunks.len() || !has_hole(&bytes, valid, offset) => {
                        Some(format!("offset {offset}"))
                    }
                    _ => (!has_no_record(&chunks[at + 1..])?).then(|| "the next file".to_owned()),
                };
                if let Some(behind) = behind {
                    let reason = format!("{reason}, and valid records follow at {behind}, so it is not a torn end");
                    return Err(OpenError::damaged(&chunk.path, valid as u64, reason));
                }
                torn = Some((at, valid));
                break;
            }
        }
    }
    // A chunk file is created before its first record is written. Without a record there is no log yet.
    let end = content.end;
    if end < flushed {
        let chunk = torn.map(|(at, _)| &chunks[at]).or(chunks.last());
        let (path, offset) = chunk.map_or((folder, 0), |chunk| (chunk.path.as_path(), end.saturating_sub(chunk.start)));
        let reason = format!("the log was flushed up to byte {flushed}, but only {end} bytes are valid");
        return Err(OpenError::damaged(path, offset, reason));
    }
    check_start(&content, folder)?;
    let torn_bytes = torn.map_or(Ok(0), |(at, valid)| cut_off(&chunks[at..], valid))?;
    sync_path(folder).map_err(|error| OpenError::io("sync", folder, error))?;
    Ok(ReadLog { content, torn_bytes })
}

/// Checks that the log begins right after what was purged. Otherwise its first files are missing.
fn check_start(content: &LogContent, folder: &Path) -> Result<(), OpenError> {
    let LogState { purged, last, .. } = content.replay.state();
    let first = content.index.first();
    if first.map_or(last == purged, |first| first == next_index(purged)) {
        return Ok(());
    }
    let purged = purged.map_or("nothing".to_owned(), |purged| format!("everything up to record {purged}"));
    let first = first.map_or("none exists".to_owned(), |first| format!("the first one is {first}"));
    Err(OpenError::damaged(folder, None, format!("{purged} was purged, but of the records after it {first}")))
}

/// Keeps `keep` bytes of the first of these files, and nothing of the others. Returns how many bytes were torn.
fn cut_off(chunks: &[ChunkFile], keep: usize) -> Result<u64, OpenError> {
    let mut torn_bytes = 0;
    for (at, chunk @ ChunkFile { path, .. }) in chunks.iter().enumerate().rev() {
        let keep = if at == 0 { keep } else { 0 };
        let bytes = without_padding(&read(chunk)?).saturating_sub(keep);
        if bytes > 0 {
            tracing::warn!(file = %path.display(), offset = keep, bytes, "cutting a torn end off the log");
        }
        cut(path, keep)?;
        torn_bytes += bytes as u64;
    }
    Ok(torn_bytes)
}

fn read(chunk: &ChunkFile) -> Result<Vec<u8>, OpenError> {
    fs::read(&chunk.path).map_err(|error| OpenError::io("read", &chunk.path, error))
}

/// Why the valid records of a chunk end before the chunk does.
enum Damage {
    Unreadable(Unreadable),
    /// They are a record, but it does not fit those before it.
    Misplaced(String),
}

/// Adds the valid records of the file that begins at `start`. Returns their length, and what is wrong after them.
fn scan(bytes: &[u8], start: u64, content: &mut LogContent) -> (usize, Option<Damage>) {
    let mut valid = 0;
    while valid < bytes.len() {
        let (record, length) = match LogRecord::decode(&bytes[valid..]) {
            Ok(decoded) => decoded,
            Err(error) => return (valid, Some(Damage::Unreadable(error))),
        };
        if let Err(reason) = content.add(record, Place { offset: start + valid as u64, length }, valid == 0) {
            return (valid, Some(Damage::Misplaced(reason)));
        }
        content.index.evict(content.end);
        valid += length;
    }
    (valid, None)
}

/// Whether none of these files begins with a valid record.
fn has_no_record(chunks: &[ChunkFile]) -> Result<bool, OpenError> {
    for chunk in chunks {
        if LogRecord::decode(&read(chunk)?).is_ok() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a sector between the damaged record and the next valid one has only zeros, apart from earlier records.
fn has_hole(bytes: &[u8], damaged: usize, next: usize) -> bool {
    (damaged / SECTOR_BYTES..=next / SECTOR_BYTES).any(|sector| {
        let part = bytes.get(damaged.max(sector * SECTOR_BYTES)..(sector + 1) * SECTOR_BYTES);
        // Each record begins with fewer zeros.
        part.is_some_and(|part| part.len() >= RECORD_TYPE_BYTES && without_padding(part) == 0)
    })
}

fn cut(path: &Path, length: usize) -> Result<(), OpenError> {
    let shorten = || -> io::Result<()> {
        if length == 0 {
            return remove_file(path);
        }
        let file = DataFile::open(path)?;
        file.set_len(length as u64)?;
        file.sync_all()
    };
    shorten().map_err(|error| OpenError::io("cut the torn end off", path, error))
}
