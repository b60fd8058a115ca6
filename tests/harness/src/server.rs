//! Runs another project's server, such as a gateway or Redis, for the time of a test.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::net::TcpStream;

use crate::cluster::{TIMEOUT, eventually};
use crate::deadline::with_deadline;

/// How long a program may take to exit after SIGTERM.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);

/// A running server. It exits when this is dropped.
pub struct Server {
    pub address: SocketAddr,
    child: Child,
    log: PathBuf,
}

impl Server {
    /// Starts a command with its output in `log`, and waits until it listens at `address`.
    pub async fn start(mut command: Command, address: SocketAddr, log: PathBuf) -> Self {
        let out = std::fs::File::create(&log).expect("the log opens");
        let child =
            command.stdin(Stdio::null()).stdout(out.try_clone().expect("the log opens twice")).stderr(out).spawn();
        let child = child.unwrap_or_else(|error| panic!("{}: {error}", command.get_program().display()));
        let mut program = Self { address, child, log };
        eventually(TIMEOUT, "the program listens", async || {
            if let Ok(Some(status)) = program.child.try_wait() {
                panic!("the program exited with {status}:\n{}", program.log());
            }
            TcpStream::connect(address).await.map(drop).map_err(|error| error.to_string())
        })
        .await;
        program
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if matches!(self.child.try_wait(), Ok(None)) {
            terminate(&mut self.child);
        }
        if std::thread::panicking() {
            eprintln!("--- the log of the program at {}\n{}", self.address, self.log());
        }
    }
}

/// Sends SIGTERM and waits until the process has exited. After [`EXIT_TIMEOUT`] it is killed. On SIGTERM nginx also
/// ends its workers; SIGKILL leaves them running.
fn terminate(child: &mut Child) {
    let pid = Pid::from_raw(child.id().cast_signed()).expect("a process has an id");
    let _ = kill_process(pid, Signal::TERM);
    let kill = || {
        let _ = kill_process(pid, Signal::KILL);
    };
    let _ = with_deadline(EXIT_TIMEOUT, kill, || child.wait());
}
