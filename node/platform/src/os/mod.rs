//! All that differs between operating systems. Production runs on Linux. The portable implementation is for development on
//! macOS, and tests run it on Linux too.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(not(target_os = "linux"), feature = "testing"))]
mod portable;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::{Pid, Signal};
use tokio::net::TcpStream;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    pub id: Pid,
    pub parent: Pid,
    /// `None` for a kernel thread, and for a group that began outside this container.
    pub group: Option<Pid>,
}

pub trait Os: Sync {
    /// A clock that advances only while the host is suspended.
    fn suspended(&self) -> Duration;

    /// The number of cores on which this process may run, whatever its CPU quota. `None` if it is unknown.
    fn allowed_cores(&self) -> Option<usize>;

    /// Lets the kernel close the connection when sent data is not acknowledged for `silence_max`, and keep only about
    /// `unsent_bytes_max` that it cannot send yet.
    ///
    /// # Errors
    /// When the kernel refuses the timeout.
    fn bound_sending(&self, stream: &TcpStream, silence_max: Duration, unsent_bytes_max: u32) -> io::Result<()>;

    /// The path that starts this program again.
    ///
    /// # Errors
    /// When the system does not know it.
    fn own_program(&self) -> io::Result<PathBuf>;

    /// Sets the name by which `ps` and `killall` know this process.
    fn set_process_name(&self, name: &str);

    /// The address for a temporary Unix socket. Its user removes the file, if there is one.
    fn temporary_socket(&self, name: &str) -> PathBuf;

    /// The processes of this host. Those that have exited may be listed until their parent has waited for them.
    fn processes(&self) -> Vec<Process>;

    /// Makes this process the parent of all descendants whose own parent exits. Returns false if the system cannot do that.
    ///
    /// # Errors
    /// When the kernel refuses.
    fn adopt_orphans(&self) -> io::Result<bool>;

    /// Prepares this process to become a user's command, which should not outlive its parent.
    ///
    /// # Errors
    /// When the kernel refuses.
    fn prepare_exec(&self) -> io::Result<()>;

    /// The signals that end a process and that POSIX does not define.
    fn extra_signals(&self) -> &'static [Signal];

    /// Whether this process ignores the signal, as under `nohup`.
    fn ignores(&self, signal: Signal) -> bool;

    /// Whether a terminal has sent this signal to the whole process group. `code` is its `si_code`.
    fn is_from_terminal(&self, signal: Signal, code: i32) -> bool;
}

/// The signals that a terminal sends to its foreground process group, besides those that stop it.
const TERMINAL_SIGNALS: [Signal; 3] = [Signal::INT, Signal::QUIT, Signal::WINCH];

#[cfg(target_os = "linux")]
pub fn os() -> &'static dyn Os {
    #[cfg(feature = "testing")]
    {
        use std::sync::LazyLock;
        static IS_PORTABLE: LazyLock<bool> = LazyLock::new(|| std::env::var_os("QUORATE_TEST_PORTABLE").is_some());
        if *IS_PORTABLE {
            return &portable::Portable;
        }
    }
    &linux::Linux
}

#[cfg(not(target_os = "linux"))]
pub fn os() -> &'static dyn Os {
    &portable::Portable
}

#[cfg(all(test, feature = "testing"))]
mod tests {
    use std::os::unix::process::CommandExt as _;
    use std::process::{Command, Stdio};

    use rustix::process::getpid;

    use super::*;

    #[test]
    fn both_implementations_find_a_child_and_this_program() {
        for os in [os(), &portable::Portable] {
            let mut child = Command::new("cat").stdin(Stdio::piped()).process_group(0).spawn().unwrap();
            let id = Pid::from_child(&child);
            assert!(os.processes().contains(&Process { id, parent: getpid(), group: Some(id) }));
            child.wait().unwrap();
            let program = os.own_program().unwrap().canonicalize().unwrap();
            assert_eq!(program, std::env::current_exe().unwrap().canonicalize().unwrap());
        }
    }

    #[test]
    fn time_awake_does_not_count_as_suspended() {
        const AWAKE: Duration = Duration::from_millis(100);
        for os in [os(), &portable::Portable] {
            // A reading is too high if the thread was preempted between its two clocks.
            let read = || (0..100).map(|_| os.suspended()).min().unwrap();
            let before = read();
            std::thread::sleep(AWAKE);
            assert!(read().abs_diff(before) < AWAKE / 2);
        }
    }
}
