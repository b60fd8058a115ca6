//! The command of the user, with all processes that it starts.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use quorate_node_platform::os::os;
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpgid, getpid, getppid, kill_current_process_group, kill_process, setsid, wait,
};

use super::EXEC;
use super::processes::Descendants;
use super::signals::exit_code;
use crate::cli::Failure;

/// The exit codes of shells for a command that they cannot run, and for one that they do not find.
const NOT_EXECUTABLE: u8 = 126;
const NOT_FOUND: u8 = 127;

/// All descendants of the supervisor.
pub(super) struct Job {
    command: Pid,
    processes: Descendants,
    /// The exit code of the command itself, once it has ended.
    pub code: Option<u8>,
}

impl Job {
    /// Starts the command in the process group of this process. Call it on the main thread: the command is killed when
    /// its thread ends.
    pub(super) fn start(command: &[OsString], token: u64) -> io::Result<Self> {
        let mut processes = Descendants::follow()?;
        let mut program = Command::new(os().own_program()?);
        program.arg0("ratelimiter").args([EXEC, &getpid().to_string(), "--"]).args(command);
        let child = program.env("QUORATE_LOCK_TOKEN", token.to_string()).spawn()?;
        // The group may be a job of the user's shell, which can stop or kill all of it, so this process leaves it. That
        // fails only for the leader of a group, which is then a new one.
        processes.group = setsid().is_err().then(getpid);
        Ok(Self { command: Pid::from_child(&child), processes, code: None })
    }

    /// Whether a process can get out of sight by detaching from the command.
    pub(super) fn may_miss_daemons(&self) -> bool {
        self.processes.need_polling()
    }

    /// Collects the processes that have exited. Returns whether none is left.
    pub(super) fn is_over(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((process, status))) if process == self.command && self.code.is_none() => {
                    let code = status.exit_status().and_then(|code| u8::try_from(code).ok());
                    self.code = code.or(status.terminating_signal().map(exit_code));
                }
                Ok(Some(_)) => {}
                other => {
                    // Where orphans are adopted, every living descendant is a child, or is below one.
                    let has_others = self.processes.need_polling() && !self.processes.list().is_empty();
                    return matches!(other, Err(Errno::CHILD)) && !has_others;
                }
            }
        }
    }

    /// Signals the command, unless it has ended. What it has left behind does not expect the signal.
    pub(super) fn signal_command(&self, signal: Signal) {
        if self.code.is_none() {
            let _ = kill_process(self.command, signal);
        }
    }

    /// Signals each process once. Errors are ignored: a process may have ended, or belong to another user, and the lock
    /// is kept for as long as it lives.
    pub(super) fn signal_all(&mut self, signal: Signal) {
        // A signal to a group also reaches a process that starts in this moment. The supervisor survives all but one.
        let group = self.processes.group.filter(|_| signal != Signal::KILL);
        let mut processes = self.processes.list();
        if self.code.is_none() && !processes.contains(&self.command) {
            processes.push(self.command);
        }
        if group.is_some() {
            let _ = kill_current_process_group(signal);
            processes.retain(|process| getpgid(Some(*process)).ok() != group);
        }
        for process in processes {
            let _ = kill_process(process, signal);
        }
    }
}

/// Replaces this process by a command that is killed when the supervisor exits. Returns only if that fails.
pub(in crate::cli) fn exec(supervisor: i32, command: &[OsString]) -> Failure {
    let Some((program, arguments)) = command.split_first() else { return Failure::Invalid(vec![]) };
    if let Err(error) = os().prepare_exec() {
        return Failure::of(error);
    }
    if Pid::as_raw(getppid()) != supervisor {
        return Failure::of("the process that renews the lock has exited, so the command was not run");
    }
    let error = Command::new(program).args(arguments).exec();
    eprintln!("ratelimiter: cannot run {}: {error}", program.display());
    Failure::Exited(if error.kind() == io::ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE })
}
