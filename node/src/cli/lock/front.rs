//! The process that the user starts. It stands for the command: it takes its signals, and ends as it does.

use std::fs::File;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use quorate_node_platform::os::os;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process, wait};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use tokio::io::AsyncWriteExt as _;
use tokio::net::UnixListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{Receiver, channel};

use super::processes::{Descendants, KILL_EVERY};
use super::signals::{Received, die, exit_code, is_raised, passed_on};
use super::{SUPERVISE, SUPERVISOR_NAME};
use crate::cli::Failure;

/// Signals beyond these wait in the kernel.
const SIGNALS_MAX: usize = 64;
const POLL_EVERY: Duration = Duration::from_millis(200);

pub(in crate::cli) async fn run() -> Result<(), Failure> {
    let failed = |error| failure!("cannot start the process that renews the lock: {error}");
    let status = supervisor_status().await.map_err(failed)?;
    let Some(number) = status.terminating_signal() else {
        return Failure::of_exit_code(status.exit_status().and_then(|code| u8::try_from(code).ok()).unwrap_or(1));
    };
    if let Some(signal) = Signal::from_named_raw(number).filter(|signal| is_raised(*signal)) {
        return Err(die(signal));
    }
    eprintln!("ratelimiter: the process that renews the lock has died of signal {number}; the command was killed");
    Err(Failure::Exited(exit_code(number)))
}

/// Runs the supervisor to its end.
async fn supervisor_status() -> io::Result<WaitStatus> {
    let mut descendants = Descendants::follow()?;
    let mut children = signal(SignalKind::child())?;
    let signals = listen()?;
    // Unlike a pipe, the command does not inherit it.
    let name = format!("quorate-lock-{:032x}", rand::random::<u128>());
    let socket = UnixListener::bind(os().temporary_socket(&name))?;
    let supervisor = start(&name)?;
    descendants.group = Some(supervisor);
    tokio::spawn(pass_on(signals, socket, supervisor));
    let status = loop {
        match wait(WaitOptions::NOHANG | WaitOptions::UNTRACED)? {
            // The command would outlive its lock.
            Some((process, status)) if process == supervisor && status.stopped() => {
                kill_process(supervisor, Signal::CONT)?;
            }
            Some((process, status)) if process == supervisor => break status,
            Some(_) => {}
            None if descendants.need_polling() => {
                descendants.list();
                let _ = tokio::time::timeout(POLL_EVERY, children.recv()).await;
            }
            None => drop(children.recv().await),
        }
    };
    // The supervisor removes it, unless it has failed before it connected.
    let _ = std::fs::remove_file(os().temporary_socket(&name));
    if status.signaled() {
        kill_orphans(descendants).await;
    }
    Ok(status)
}

/// Starts the supervisor with the arguments of this process.
fn start(socket: &str) -> io::Result<Pid> {
    let mut supervisor = Command::new(os().own_program()?);
    supervisor.arg0(SUPERVISOR_NAME).args([SUPERVISE, socket]).args(std::env::args_os().skip(2));
    // With a terminal, the command must be in the job that the shell knows: only that may read it, with all programs of
    // a pipeline. Without one it gets a group of its own, so that a signal to this group does not reach it twice.
    if File::open("/dev/tty").is_err() {
        supervisor.process_group(0);
    }
    Ok(Pid::from_child(&supervisor.spawn()?))
}

/// Catches the signals that are passed on. The thread ends with the process.
fn listen() -> io::Result<Receiver<Received>> {
    let mut caught = SignalsInfo::<WithRawSiginfo>::new(passed_on().into_iter().map(Signal::as_raw))?;
    let (sender, signals) = channel(SIGNALS_MAX);
    std::thread::Builder::new().spawn(move || {
        for received in caught.forever().filter_map(|info| Received::new(info.si_signo, info.si_code)) {
            let _ = sender.blocking_send(received);
        }
    })?;
    Ok(signals)
}

/// Sends signals to the supervisor. When the connection ends, it knows that this process has died.
async fn pass_on(mut signals: Receiver<Received>, socket: UnixListener, supervisor: Pid) -> io::Result<()> {
    let mut connection = loop {
        // Every process of this machine can connect.
        let (connection, _) = socket.accept().await?;
        if connection.peer_cred()?.pid() == Some(supervisor.as_raw_nonzero().get()) {
            break connection;
        }
    };
    drop(socket);
    while let Some(received) = signals.recv().await {
        connection.write_u8(received.to_byte()).await?;
    }
    Ok(())
}

/// Ends what a dead supervisor has left behind, because nobody renews its lock.
async fn kill_orphans(mut descendants: Descendants) {
    loop {
        while let Ok(Some(_)) = wait(WaitOptions::NOHANG) {}
        let orphans = descendants.list();
        if orphans.is_empty() {
            return;
        }
        for orphan in orphans {
            let _ = kill_process(orphan, Signal::KILL);
        }
        tokio::time::sleep(KILL_EVERY).await;
    }
}
