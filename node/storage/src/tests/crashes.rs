//! Cuts the power at each call of a node's life, and at each call of the recovery from a crash at each call.
//!
//! The node must start, with all that it has acknowledged. Without any one of the flushes in this crate, it must not.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;

use super::attacks::{figure, flush, records};
use super::disk_model::{DiskModel, Files, SECTOR_BYTES};
use super::recorder::{Call, Recorder, Site};
use super::scratch;
use super::workload::{Event, Stored, found_at_start, life_of_a_node, restart};
use crate::file_log::LogOptions;
use crate::flushed_mark::FlushedMark;
use crate::layout::chunk_path;
use crate::mark_writer::MarkWriter;
use crate::{Change, FileLog, LogStore as _};

/// A disk, and what a start may find on it.
#[derive(Clone)]
struct Moment {
    disk: DiskModel,
    allowed: Vec<Stored>,
}

/// Most crashes leave the same files as others, so a node starts only once with each.
struct Explorer {
    root: TempDir,
    starts: HashMap<Files, Result<Stored, String>>,
    restarts: HashMap<Files, std::rc::Rc<[Event]>>,
    /// The flush that does nothing.
    skipped: Option<Site>,
    power_failures: usize,
}

impl Explorer {
    /// Returns the first broken promise.
    fn explore(&mut self, life: &[Event]) -> Result<(), String> {
        let mut moment = Moment { disk: DiskModel::default(), allowed: vec![Stored::default()] };
        let mut crashes = Vec::new();
        for (at, event) in life.iter().enumerate() {
            self.step(&mut moment, event).map_err(|error| format!("event {at}: {error}"))?;
            if matches!(event, Event::Call(..)) {
                let torn = moment.disk.after_power_failure(|change| (change + at) % 2 == 0);
                crashes.push((at, "a kill", moment.clone()));
                crashes.push((at, "a power failure", Moment { disk: torn, allowed: moment.allowed.clone() }));
            }
        }
        crashes.into_iter().try_for_each(|(at, crash, moment)| {
            self.recover(moment).map_err(|error| format!("in the recovery from {crash} at event {at}: {error}"))
        })
    }

    fn recover(&mut self, mut moment: Moment) -> Result<(), String> {
        self.check(moment.disk.files(), &moment.allowed)?;
        let events = self.restarts.entry(moment.disk.files()).or_insert_with_key(|files| {
            files.write_to(self.root.path());
            restart(self.root.path()).into()
        });
        events.clone().iter().try_for_each(|event| self.step(&mut moment, event))
    }

    /// Applies an event, and cuts the power after it.
    fn step(&mut self, moment: &mut Moment, event: &Event) -> Result<(), String> {
        match event {
            Event::Call(_, Call::Flush(site)) if self.skipped.as_ref() == Some(site) => {}
            Event::Call(path, call) => moment.disk.call(path, call),
            Event::Begun(stored) => moment.allowed.push(stored.clone()),
            Event::Acknowledged(stored) => moment.allowed = vec![stored.clone()],
            Event::Flushed(path) if moment.disk.is_flushed(path) => {}
            Event::Flushed(path) => return Err(format!("{} is not flushed", path.display())),
        }
        // These add no outcome and forbid none, so the check before them holds.
        if matches!(event, Event::Call(_, Call::Flush(_)) | Event::Begun(_) | Event::Flushed(_)) {
            return Ok(());
        }
        moment.disk.outcomes().try_for_each(|files| self.check(files, &moment.allowed))
    }

    fn check(&mut self, files: Files, allowed: &[Stored]) -> Result<(), String> {
        self.power_failures += 1;
        let found = self.starts.entry(files).or_insert_with_key(|files| {
            files.write_to(self.root.path());
            found_at_start(self.root.path()).map_err(|error| error.to_string())
        });
        match found {
            Ok(found) if allowed.contains(found) => Ok(()),
            Ok(found) => Err(format!("the node finds {found:?}, but has acknowledged {:?}", allowed[0])),
            Err(refusal) => Err(format!("the node does not start: {refusal}")),
        }
    }
}

/// Each line of the product below `folder` that flushes, apart from the module through which all of them must go.
fn flush_sites(folder: &Path) -> BTreeSet<Site> {
    let mut sites = BTreeSet::new();
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        let path = entry.path();
        if name.starts_with('.') || ["tests", "tests.rs", "file_system.rs"].contains(&name.as_str()) {
            continue;
        }
        if path.is_dir() {
            sites.extend(flush_sites(&path));
            continue;
        }
        let calls = ["sync_all(", "sync_data(", "sync_path(", "sync_folder_of(", "fsync(", "fdatasync("];
        let text = fs::read_to_string(path).unwrap();
        let lines = text.lines().zip(1..).filter(|(line, _)| calls.iter().any(|call| line.contains(call)));
        sites.extend(lines.map(|(_, number)| (name.clone(), number)));
    }
    sites
}

#[test]
fn crash_at_any_call_loses_nothing_acknowledged_and_each_flush_is_needed_for_that() {
    let root = scratch();
    let mut disk = DiskModel::default();
    let life = life_of_a_node(root.path());
    let mut removals = 0;
    for event in &life {
        if let Event::Call(path, call) = event {
            disk.call(path, call);
            removals += usize::from(matches!(call, Call::Remove));
        }
    }
    disk.files().assert_same_as(root.path());
    assert!(removals >= 2, "the log must be purged by several files");

    let mut explorer =
        Explorer { root, starts: HashMap::new(), restarts: HashMap::new(), skipped: None, power_failures: 0 };
    assert_eq!(explorer.explore(&life), Ok(()));
    let failures = explorer.power_failures;
    let different = explorer.starts.len();

    let sites = flush_sites(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    for event in life.iter().chain(explorer.restarts.values().flat_map(|events| events.iter())) {
        if let Event::Call(_, Call::Flush(site)) = event {
            assert!(sites.contains(site), "the search of the sources misses the flush at {site:?}");
        }
    }
    for site in &sites {
        explorer.skipped = Some(site.clone());
        let Err(broken) = explorer.explore(&life) else {
            panic!("nothing needs the flush at {site:?}; delete it, or extend the workload");
        };
        println!("without {site:?}: {broken:.200}");
    }
    figure(&format!("power failures: {failures}, {different} different; each of {} flushes is needed", sites.len()));
}

#[test]
fn sector_lost_with_the_power_is_refused_once_the_running_log_has_flushed_its_mark() {
    let root = scratch();
    let after = scratch();
    let mut disk = DiskModel::default();
    assert_eq!(LogOptions::of(root.path()).mark_delay, Duration::from_secs(1));
    let recorder = Recorder::start(root.path());
    let log = FileLog::open(root.path()).unwrap();
    log.write(Change::Append(records(1, 0..40))).unwrap();
    flush(&log);
    recorder.calls.try_iter().for_each(|(path, call)| disk.call(&path, &call));
    while !disk.is_flushed(Path::new("flushed")) {
        let (path, call) = recorder.calls.recv_timeout(Duration::from_mins(2)).expect("the mark is flushed");
        disk.call(&path, &call);
    }
    disk.after_power_failure(|_| false).files().write_to(after.path());
    let file = chunk_path(after.path(), 0);
    let whole = fs::read(&file).unwrap();
    for start in (0..crate::log_codec::without_padding(&whole)).step_by(SECTOR_BYTES) {
        let mut bytes = whole.clone();
        bytes[start..start + SECTOR_BYTES].fill(0);
        fs::write(&file, bytes).unwrap();
        let refusal = FileLog::open(after.path()).err().expect("a refusal").to_string();
        assert!(refusal.contains("is damaged at offset"), "{refusal}");
    }
}

#[test]
fn changes_of_the_mark_share_a_flush_and_an_idle_log_causes_none() {
    let flushes = |delay, ends: &[u64]| {
        let root = scratch();
        let recorder = Recorder::start(root.path());
        let mut mark = MarkWriter::start(FlushedMark::open(root.path()).unwrap(), delay).unwrap();
        for end in ends {
            mark.advance(*end);
            std::thread::yield_now();
        }
        mark.close();
        recorder.calls.try_iter().filter(|(_, call)| matches!(call, Call::Flush(_))).count()
    };
    assert_eq!(flushes(Duration::MAX, &[1, 2, 3]), 1);
    assert_eq!(flushes(Duration::ZERO, &[]), 0);
    assert_eq!(flushes(Duration::ZERO, &[1; 100]), 1);
}
