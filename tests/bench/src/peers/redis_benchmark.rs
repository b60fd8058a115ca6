//! The load for services that speak the Redis protocol.

use std::net::SocketAddr;
use std::process::{Command, Stdio};

/// What each redis-benchmark process sends. It takes a number of commands, not a duration.
#[derive(Clone, Copy, Debug)]
pub struct CommandLoad {
    pub connections: u32,
    /// Commands in flight on each connection.
    pub pipelined: u32,
    /// redis-benchmark replaces [`RANDOM_KEY`] in each command with a random number below this.
    pub keys: u32,
    /// redis-benchmark rounds this up to a multiple of `pipelined`.
    pub commands: u64,
}

pub const RANDOM_KEY: &str = "__rand_int__";

/// What [`RANDOM_KEY`] becomes for this number.
pub fn key_suffix(number: u32) -> String {
    format!("{number:012}")
}

impl CommandLoad {
    /// Runs one process for each target. Returns the commands per second of all together, until the last one is done.
    /// An error reply ends a process, and fails the load.
    pub fn run(self, targets: &[SocketAddr], words: &[&str]) -> Result<f64, String> {
        let start = |target: &SocketAddr| {
            let mut command = Command::new("redis-benchmark");
            command.args(["-h", &target.ip().to_string(), "-p", &target.port().to_string(), "--csv"]);
            command.args(["-c", &self.connections.to_string(), "-P", &self.pipelined.to_string()]);
            command.args(["-n", &self.commands.to_string(), "-r", &self.keys.to_string()]).args(words);
            command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
        };
        let running: Vec<_> = targets.iter().map(start).collect();
        // Waits for all, so that none keeps running after another has failed.
        let outputs: Vec<_> = running.into_iter().map(|process| process?.wait_with_output()).collect();
        let mut slowest = f64::INFINITY;
        for output in outputs {
            let output = output.map_err(|error| format!("redis-benchmark: {error}; install redis-tools"))?;
            let (table, errors) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
            let rate = rate(&table).filter(|_| output.status.success());
            slowest = slowest.min(rate.ok_or_else(|| format!("redis-benchmark failed: {errors}{table}"))?);
        }
        Ok(slowest * targets.len() as f64)
    }
}

/// The commands per second in redis-benchmark's CSV. Counts columns from the right, because the first one is the command.
fn rate(table: &str) -> Option<f64> {
    table.lines().last()?.rsplit("\",\"").nth(6)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_that_ended_before_its_result_has_no_rate() {
        let head = r#""test","rps","avg","min","p50","p95","p99","max""#;
        let result = r#""INCR a","1250.50","0.1","0.1","0.1","0.2","0.3","0.4""#;
        assert_eq!((rate(&format!("{head}\n{result}\n")), rate(head), rate("")), (Some(1250.5), None, None));
    }
}
