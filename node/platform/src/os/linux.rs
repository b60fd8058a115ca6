//! Linux, with `/proc` and `prctl`.

use std::fmt::Display;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use rustix::process::{Pid, Signal, getpid, set_child_subreaper, set_parent_process_death_signal};
use rustix::thread::{disable_transparent_huge_pages, sched_getaffinity};
use rustix::time::{ClockId, clock_gettime};
use socket2::SockRef;
use tokio::net::TcpStream;

use super::{Os, Process, TERMINAL_SIGNALS};

/// The `si_code` of a signal that no process has sent.
const SI_KERNEL: i32 = 0x80;

pub(super) struct Linux;

impl Os for Linux {
    fn suspended(&self) -> Duration {
        let awake = clock_gettime(ClockId::Monotonic);
        let all = clock_gettime(ClockId::Boottime);
        let nanos = (all.tv_sec - awake.tv_sec) * 1_000_000_000 + all.tv_nsec - awake.tv_nsec;
        Duration::from_nanos(u64::try_from(nanos).unwrap_or_default())
    }

    fn allowed_cores(&self) -> Option<usize> {
        sched_getaffinity(None).ok()?.count().try_into().ok()
    }

    fn bound_sending(&self, stream: &TcpStream, silence_max: Duration, unsent_bytes_max: u32) -> io::Result<()> {
        let socket = SockRef::from(stream);
        // Not every sandbox supports it.
        let _ = socket.set_tcp_notsent_lowat(unsent_bytes_max);
        socket.set_tcp_user_timeout(Some(silence_max))
    }

    /// It is the same program even if an upgrade has replaced its file.
    fn own_program(&self) -> io::Result<PathBuf> {
        Ok("/proc/self/exe".into())
    }

    fn set_process_name(&self, name: &str) {
        let _ = fs::write("/proc/self/comm", name);
    }

    /// An abstract socket needs no writable folder.
    fn temporary_socket(&self, name: &str) -> PathBuf {
        format!("\0{name}").into()
    }

    fn processes(&self) -> Vec<Process> {
        // In the `/proc` of another namespace, the ids are those of other processes.
        if !fs::read_link("/proc/self").is_ok_and(|own| own.to_str() == Some(&getpid().to_string())) {
            return vec![];
        }
        let process = |entry: fs::DirEntry| {
            let id = pid(entry.file_name().to_str()?)?;
            let stat = Stat::read(id)?;
            Some(Process { id, parent: stat.parent?, group: stat.group })
        };
        fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(process).collect()
    }

    fn adopt_orphans(&self) -> io::Result<bool> {
        set_child_subreaper(Some(getpid()))?;
        Ok(true)
    }

    fn prepare_exec(&self) -> io::Result<()> {
        // Our allocator has turned them off, which the command would inherit. Without them it is only slower.
        let _ = disable_transparent_huge_pages(false);
        Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
    }

    fn extra_signals(&self) -> &'static [Signal] {
        &[Signal::POWER]
    }

    fn ignores(&self, signal: Signal) -> bool {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
        mask.unwrap_or(0) & (1 << (signal.as_raw() - 1)) != 0
    }

    fn is_from_terminal(&self, signal: Signal, code: i32) -> bool {
        // A terminal that closes signals only the leader of its session.
        let leads_session = || Stat::read("self").is_some_and(|stat| stat.session == stat.id);
        let is_for_group = TERMINAL_SIGNALS.contains(&signal) || (signal == Signal::HUP && !leads_session());
        code == SI_KERNEL && is_for_group
    }
}

fn pid(text: &str) -> Option<Pid> {
    Pid::from_raw(text.parse().ok().filter(|id| *id > 0)?)
}

/// The ids of a process. Linux reports 0 for those outside this container, which rustix's `getpgid` and `getsid` do not allow for.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Stat {
    id: Option<Pid>,
    parent: Option<Pid>,
    pub group: Option<Pid>,
    session: Option<Pid>,
}

impl Stat {
    pub(super) fn read(process: impl Display) -> Option<Self> {
        Self::parse(&fs::read(format!("/proc/{process}/stat")).ok()?)
    }

    /// Reads `ID (NAME) STATE PARENT GROUP SESSION …`. The name may contain any bytes.
    fn parse(stat: &[u8]) -> Option<Self> {
        let stat = String::from_utf8_lossy(stat);
        let mut ids = stat.rsplit_once(')')?.1.split_whitespace().skip(1).map(pid);
        Some(Self { id: pid(stat.split_once(' ')?.0), parent: ids.next()?, group: ids.next()?, session: ids.next()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_found_behind_any_name_and_may_be_outside_the_container() {
        let [id, parent, group, session] = [71, 12, 70, 69].map(Pid::from_raw);
        assert_eq!(Stat::parse(b"71 (a) R 9 \xff) S 12 70 69 0"), Some(Stat { id, parent, group, session }));
        assert_eq!(Stat::parse(b"71 (sh) S 0 0 0 0"), Some(Stat { id, parent: None, group: None, session: None }));
    }

    #[test]
    fn only_signals_of_the_keyboard_are_from_the_terminal() {
        let signals = [(Signal::INT, SI_KERNEL), (Signal::INT, 0), (Signal::ALARM, SI_KERNEL)];
        assert_eq!(signals.map(|(signal, code)| Linux.is_from_terminal(signal, code)), [true, false, false]);
    }
}
