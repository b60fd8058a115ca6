//! Measures the maximum throughput. One wrk process per target runs at the same time, and each connection has one
//! request in flight.

use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::rows::{Access, Row};
use quorate_harness::files::repository_path;

/// The sum over all load generators of a measurement.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Throughput {
    /// The number of responses.
    pub requests: u64,
    /// Responses per second.
    pub rate: f64,
}

/// What one load generator has counted.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Summary {
    /// The number of responses, including those that are `refused`.
    requests: u64,
    refused: u64,
    unanswered: u64,
    span: Duration,
}

impl Summary {
    pub fn succeeded(self) -> Throughput {
        let requests = self.requests.saturating_sub(self.refused);
        Throughput { requests, rate: requests as f64 / self.span.as_secs_f64() }
    }

    pub fn failed(self) -> u64 {
        self.refused + self.unanswered
    }

    fn all_succeeded(self) -> Result<Throughput, String> {
        let Self { requests, refused, unanswered, .. } = self;
        if self.failed() > 0 || requests == 0 {
            return Err(format!("of {requests} requests {refused} were refused, and {unanswered} got no response"));
        }
        Ok(self.succeeded())
    }
}

/// Sends the load of a row to the targets for `span`. It fails if a request does.
pub fn load(targets: &[SocketAddr], row: Row, access: &Access, span: Duration) -> Result<Throughput, String> {
    let mut throughput = Throughput::default();
    for summary in run(targets, row, access, span)? {
        let one = summary.all_succeeded()?;
        throughput.requests += one.requests;
        throughput.rate += one.rate;
    }
    Ok(throughput)
}

/// Sends the same load, and returns the summary for each target, also if requests have failed.
pub fn run(targets: &[SocketAddr], row: Row, access: &Access, span: Duration) -> Result<Vec<Summary>, String> {
    let running: Vec<_> =
        targets.iter().zip(0..).map(|(target, index)| start(*target, index, row, access, span)).collect();
    let finish = |wrk: Result<Child, String>| {
        let output = wrk?.wait_with_output().map_err(|error| format!("wrk: {error}"))?;
        let text = String::from_utf8_lossy(&output.stdout);
        read(&text).ok_or_else(|| {
            format!("wrk exited with {}:\n{text}{}", output.status, String::from_utf8_lossy(&output.stderr))
        })
    };
    running.into_iter().map(finish).collect()
}

fn start(target: SocketAddr, index: u32, row: Row, access: &Access, span: Duration) -> Result<Child, String> {
    // Each process starts at a different key.
    let first = (row.keys / 3 * index).to_string();
    let scheme = if access.is_encrypted { "https" } else { "http" };
    Command::new("wrk")
        .args(["--threads", "1", "--connections", &row.connections.to_string()])
        .args(["--duration", &format!("{}s", span.as_secs()), "--timeout", "10s"])
        .args(access.arguments())
        .arg("--script")
        .arg(repository_path("tests/bench/load.lua"))
        .arg(format!("{scheme}://{target}"))
        .args(["--", row.kind.wrk_name(), row.kind.prefix(), &row.keys.to_string(), &first])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| format!("wrk does not start ({error}); install it: apt-get install wrk"))
}

/// Parses the line that the script prints at its end.
fn read(output: &str) -> Option<Summary> {
    let line = output.lines().find_map(|line| line.strip_prefix("counted "))?;
    let figure = |name: &str| {
        let mut fields = line.split(' ').filter_map(|field| field.split_once('='));
        fields.find(|(found, _)| *found == name)?.1.parse::<u64>().ok()
    };
    let (requests, span) = (figure("requests")?, Duration::from_micros(figure("microseconds")?));
    Some(Summary { requests, refused: figure("refused")?, unanswered: figure("failed")?, span })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_line_of_the_wrk_script_is_parsed() {
        let text = "Running 2s test\n  10 requests\ncounted requests=10 microseconds=2000000 refused=0 failed=0\n";
        assert_eq!(read(text).unwrap().all_succeeded(), Ok(Throughput { requests: 10, rate: 5.0 }));
        assert_eq!(read("unable to connect"), None);
    }

    #[test]
    fn one_failed_request_fails_the_measurement() {
        for (refused, failed) in [(1, 0), (0, 1)] {
            let text = format!("counted requests=10 microseconds=2000000 refused={refused} failed={failed}");
            let error = read(&text).unwrap().all_succeeded().unwrap_err();
            assert!(error.contains(&format!("{refused} were refused, and {failed} got no response")), "{error}");
        }
    }

    #[test]
    fn failed_requests_do_not_count_as_throughput() {
        let summary = read("counted requests=10 microseconds=2000000 refused=4 failed=1").unwrap();
        assert_eq!((summary.succeeded(), summary.failed()), (Throughput { requests: 6, rate: 3.0 }, 5));
    }
}
