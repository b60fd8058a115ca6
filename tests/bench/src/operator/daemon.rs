//! A program that runs in the background during a measurement.

use std::fs::{self, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use quorate_harness::cluster::{TIMEOUT, eventually};
use rustix::process::{Pid, Signal, kill_process};

use crate::process::Process;

const LOG_TAIL_LINES: usize = 20;

/// The process is killed when this is dropped.
pub struct Daemon {
    child: Child,
    log: PathBuf,
}

impl Daemon {
    /// Starts `command`, and appends its output to `log`.
    pub fn start(command: &mut Command, log: &Path) -> Result<Self, String> {
        let open = || OpenOptions::new().create(true).append(true).open(log).map_err(|error| error.to_string());
        let child = command.stdin(Stdio::null()).stdout(open()?).stderr(open()?).spawn().map_err(|error| {
            format!("{}: {error}; `make bench ONLY=operator` builds or installs it", command.get_program().display())
        })?;
        Ok(Self { child, log: log.to_owned() })
    }

    pub fn process(&self) -> Process {
        Process(self.child.id())
    }

    pub fn assert_running(&mut self) {
        assert!(matches!(self.child.try_wait(), Ok(None)), "the program that writes {} has exited", self.log.display());
    }

    /// Sends SIGTERM and waits for the exit.
    pub async fn stop(&mut self) -> Result<(), String> {
        kill_process(Pid::from_child(&self.child), Signal::TERM).map_err(|error| error.to_string())?;
        eventually(TIMEOUT, "the program exits after SIGTERM", async || {
            self.child.try_wait().map_err(|error| error.to_string())?.ok_or_else(|| "it still runs".to_owned())
        })
        .await;
        Ok(())
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // It may have exited by itself.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            let log = fs::read_to_string(&self.log).unwrap_or_default();
            let tail: Vec<_> = log.lines().skip(log.lines().count().saturating_sub(LOG_TAIL_LINES)).collect();
            eprintln!("--- the last lines of {}\n{}", self.log.display(), tail.join("\n"));
        }
    }
}
