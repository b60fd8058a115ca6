//! Any Unix system. `docs/internals/platforms.md` says what it lacks.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime};

use rustix::process::{Pid, Signal, getpgrp};
use rustix::termios::tcgetpgrp;
use sysinfo::{ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System};
use tokio::net::TcpStream;

use super::{Os, Process, TERMINAL_SIGNALS};

pub(super) struct Portable;

impl Os for Portable {
    /// The wall clock continues during a suspension. If it is set, that looks like one, and only ends leases early.
    fn suspended(&self) -> Duration {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        let awake = START.elapsed();
        SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(awake)
    }

    fn allowed_cores(&self) -> Option<usize> {
        None
    }

    /// The system's own timeouts and buffer sizes apply.
    fn bound_sending(&self, _: &TcpStream, _: Duration, _: u32) -> io::Result<()> {
        Ok(())
    }

    fn own_program(&self) -> io::Result<PathBuf> {
        std::env::current_exe()
    }

    fn set_process_name(&self, _: &str) {}

    /// Not in `TMPDIR`, which may be too long for the address of a socket.
    fn temporary_socket(&self, name: &str) -> PathBuf {
        Path::new("/tmp").join(name)
    }

    fn processes(&self) -> Vec<Process> {
        let Ok(mut system) = System::new() else { return vec![] };
        system.refresh_processes_specifics(ProcessesToUpdate::All, true, ProcessRefreshKind::nothing().without_tasks());
        let pid = |id: sysinfo::Pid| Pid::from_raw(id.as_u32().try_into().ok()?);
        // It may be that nobody ever waits for an orphan.
        let living = system.processes().values().filter(|process| process.status() != ProcessStatus::Zombie);
        let described = living.filter_map(|process| {
            let id = pid(process.pid())?;
            Some(Process { id, parent: pid(process.parent()?)?, group: group(id) })
        });
        described.collect()
    }

    fn adopt_orphans(&self) -> io::Result<bool> {
        Ok(false)
    }

    fn prepare_exec(&self) -> io::Result<()> {
        Ok(())
    }

    fn extra_signals(&self) -> &'static [Signal] {
        &[]
    }

    /// Safe Rust cannot ask `sigaction`. But a child inherits what is ignored, and then survives the signal.
    fn ignores(&self, signal: Signal) -> bool {
        let name = match signal {
            Signal::HUP => "HUP",
            Signal::TERM => "TERM",
            // Shells ignore both for a job in the background, and SIGQUIT would leave a crash report.
            Signal::INT | Signal::QUIT => "INT",
            _ => return false,
        };
        Command::new("/bin/sh")
            .args(["-c", &format!("kill -s {name} $$")])
            .status()
            .is_ok_and(|status| status.success())
    }

    /// The sender is unknown, so it is taken for the terminal while this process is in the foreground.
    fn is_from_terminal(&self, signal: Signal, _: i32) -> bool {
        TERMINAL_SIGNALS.contains(&signal)
            && File::open("/dev/tty").is_ok_and(|terminal| tcgetpgrp(terminal) == Ok(getpgrp()))
    }
}

#[cfg(not(target_os = "linux"))]
fn group(process: Pid) -> Option<Pid> {
    rustix::process::getpgid(Some(process)).ok()
}

#[cfg(target_os = "linux")]
fn group(process: Pid) -> Option<Pid> {
    super::linux::Stat::read(process)?.group
}
