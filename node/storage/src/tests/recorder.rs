//! Records the calls of `file_system` below a folder, from all threads.

use std::collections::BTreeMap;
use std::panic::Location;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};

use parking_lot::Mutex;

/// The name of a source file, and a line in it.
pub type Site = (String, usize);

#[derive(Clone, Debug)]
pub enum Call {
    CreateFile,
    CreateFolder,
    Write(u64, Vec<u8>),
    SetLength(u64),
    Rename(PathBuf),
    Remove,
    Flush(Site),
}

static RECORDERS: Mutex<BTreeMap<PathBuf, Sender<(PathBuf, Call)>>> = Mutex::new(BTreeMap::new());

pub struct Recorder {
    root: PathBuf,
    /// Their paths are relative to the root.
    pub calls: Receiver<(PathBuf, Call)>,
}

impl Recorder {
    pub fn start(root: &Path) -> Self {
        let (sender, calls) = channel();
        RECORDERS.lock().insert(root.to_owned(), sender);
        Self { root: root.to_owned(), calls }
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        RECORDERS.lock().remove(&self.root);
    }
}

pub fn record(path: &Path, call: impl FnOnce() -> Call) {
    if let Some((root, sender)) = RECORDERS.lock().iter().find(|(root, _)| path.starts_with(root)) {
        let relative = |path: &Path| path.strip_prefix(root).unwrap().to_owned();
        let call = match call() {
            Call::Rename(to) => Call::Rename(relative(&to)),
            call => call,
        };
        sender.send((relative(path), call)).unwrap();
    }
}

/// Records a flush, and returns whether the real one is left out: in scratch folders and above them. On macOS each takes many
/// milliseconds.
#[track_caller]
pub fn simulates_flush(path: &Path) -> bool {
    let caller = Location::caller();
    let file = Path::new(caller.file()).file_name().unwrap();
    record(path, || Call::Flush((file.display().to_string(), caller.line() as usize)));
    path.to_string_lossy().contains(super::SCRATCH_PREFIX) || std::env::temp_dir().starts_with(path)
}
