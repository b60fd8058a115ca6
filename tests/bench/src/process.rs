//! Reads what the kernel reports about a process: CPU time, memory, bytes written.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;
use std::time::Duration;

use quorate_harness::server::Server;

use crate::cc;

/// The id of a running process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process(pub u32);

impl Process {
    pub fn of(server: &Server) -> Self {
        Self(server.pid())
    }

    fn file(self, name: &str) -> Result<String, String> {
        let path = format!("/proc/{}/{name}", self.0);
        fs::read_to_string(&path).map_err(|error| format!("{path}: {error}"))
    }

    /// The user and system time of all its threads, including those that have ended.
    pub fn cpu(self) -> Result<Duration, String> {
        static PROGRAM: LazyLock<Result<PathBuf, String>> = LazyLock::new(cc::cpu_time_program);
        let output = Command::new(PROGRAM.as_ref()?).arg(self.0.to_string()).output();
        let output = output.map_err(|error| format!("cpu_time does not start: {error}"))?;
        let nanoseconds = String::from_utf8_lossy(&output.stdout).parse();
        nanoseconds.map(Duration::from_nanos).map_err(|_| format!("process {} has exited", self.0))
    }

    /// The number of bytes that it caused to be written to disk, in whole pages.
    pub fn written(self) -> Result<u64, String> {
        self.figure("io", "write_bytes:")
    }

    /// Its resident memory in bytes.
    pub fn memory(self) -> Result<u64, String> {
        Ok(self.figure("status", "VmRSS:")? * 1024)
    }

    /// The peak of its resident memory in bytes since [`reset_memory_peak`](Self::reset_memory_peak).
    pub fn memory_peak(self) -> Result<u64, String> {
        Ok(self.figure("status", "VmHWM:")? * 1024)
    }

    /// Resets the peak to the current resident memory.
    pub fn reset_memory_peak(self) -> Result<(), String> {
        // proc(5): 5 resets the peak resident set size.
        fs::write(format!("/proc/{}/clear_refs", self.0), "5").map_err(|error| error.to_string())
    }

    fn figure(self, file: &str, name: &str) -> Result<u64, String> {
        let text = self.file(file)?;
        figure(&text, name).ok_or_else(|| format!("/proc/{}/{file} has no {name}", self.0))
    }
}

pub fn total_cpu(processes: &[Process]) -> Result<Duration, String> {
    processes.iter().map(|process| process.cpu()).sum()
}

fn figure(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_and_memory_of_this_process_are_read() {
        let own = Process(std::process::id());
        assert!(own.memory().unwrap() > 1 << 20);
        assert!(own.memory_peak().unwrap() >= own.memory().unwrap() / 2);
        let before = own.cpu().unwrap();
        own.memory().unwrap();
        assert!(own.cpu().unwrap() > before, "far less than a clock tick counts");
    }

    #[test]
    fn error_for_an_exited_process_names_its_file() {
        assert!(Process(u32::MAX).memory().unwrap_err().contains("/proc/4294967295/status"));
    }
}
