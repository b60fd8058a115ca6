//! The load for services that speak gRPC: requests of one client.

use std::fs::write;
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use bytes::BufMut as _;
use prost::Message as _;

use quorate_harness::grpc::{RateLimitRequest, SHOULD_RATE_LIMIT};

use crate::rows::Access;
use crate::wrk::Throughput;

/// Requests in flight on each connection.
pub const STREAMS: u32 = 32;
/// The `client_id` of all requests.
pub const CLIENT: &str = "client-0";

/// Sends requests of Envoy's rate limit service with h2load, one process for each target.
pub fn load(targets: &[SocketAddr], connections: u32, access: &Access, span: Duration) -> Result<Throughput, String> {
    let message = RateLimitRequest { hits_addend: 1, ..RateLimitRequest::of_client(CLIENT) }.encode_to_vec();
    // Not compressed, and the length.
    let mut body = vec![0];
    body.put_u32(u32::try_from(message.len()).map_err(|error| error.to_string())?);
    body.extend(message);
    let file = tempfile::NamedTempFile::new().map_err(|error| error.to_string())?;
    write(file.path(), body).map_err(|error| error.to_string())?;
    let start = |target: &SocketAddr| {
        let mut command = Command::new("h2load");
        command.args(["--clients", &connections.to_string(), "--threads", "1"]);
        command.args(["--max-concurrent-streams", &STREAMS.to_string()]);
        command.args(["--duration", &span.as_secs().to_string(), "--data"]).arg(file.path());
        command.args(["--header", "content-type: application/grpc", "--header", "te: trailers"]);
        // With the default deadline a busy node answers some requests without a decision, and h2load would count them.
        command.args(["--header", "grpc-timeout: 3S"]).args(access.arguments());
        command.arg(format!("http://{target}{SHOULD_RATE_LIMIT}")).stdin(Stdio::null()).stdout(Stdio::piped());
        command.spawn().map_err(|error| format!("h2load does not start ({error}); install nghttp2-client"))
    };
    let running: Vec<_> = targets.iter().map(start).collect();
    let mut requests = 0.0;
    for h2load in running {
        let output = h2load?.wait_with_output().map_err(|error| error.to_string())?;
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        requests += succeeded(&text).ok_or(text)?;
    }
    Ok(Throughput { requests: requests as u64, rate: requests / span.as_secs_f64() })
}

/// The number of successful requests in h2load's output; `None` if any failed.
fn succeeded(output: &str) -> Option<f64> {
    let line = output.lines().find_map(|line| line.strip_prefix("requests: "))?;
    let figure = |name: &str| {
        let field = line.split(", ").find_map(|field| field.strip_suffix(name));
        field.and_then(|number| number.trim().parse::<f64>().ok())
    };
    figure("succeeded").filter(|succeeded| *succeeded > 0.0 && figure("failed") == Some(0.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_successful_requests_count() {
        let line = |failed| {
            format!("requests: 12 total, 12 started, 12 done, 12 succeeded, {failed} failed, 0 errored, 0 timeout\n")
        };
        assert_eq!((succeeded(&line(0)), succeeded(&line(1)), succeeded("")), (Some(12.0), None, None));
    }
}
