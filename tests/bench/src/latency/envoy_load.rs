//! Calls Envoy's rate limit service, and measures each response time from the moment when its request was due.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use quorate_harness::grpc::{GrpcConnection, OK, RateLimitRequest};
use tokio::task::JoinSet;

use super::timer::Timer;
use crate::rows::{MANY, PREFIX};

/// Connections in all, as from the workers of several Envoys.
const CONNECTIONS: usize = 6;

#[derive(Clone, Copy, Debug)]
pub enum Pace {
    /// Requests per second, whether earlier ones have a response or not.
    Fixed(u32),
    /// One request after the other, to the first target.
    OneClient,
}

/// Returns the response times in milliseconds, sorted. Fails unless a limit admitted every request.
pub async fn run(targets: Vec<SocketAddr>, pace: Pace, span: Duration) -> Result<Vec<f64>, String> {
    // On one thread, because a hand-over to another would be part of each response time.
    let run = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| error.to_string())?.block_on(send(&targets, pace, span))
    };
    let mut times = tokio::task::spawn_blocking(run).await.map_err(|error| error.to_string())??;
    times.sort_by(f64::total_cmp);
    Ok(times)
}

async fn send(targets: &[SocketAddr], pace: Pace, span: Duration) -> Result<Vec<f64>, String> {
    let mut connections = vec![];
    for target in targets.iter().cycle().take(CONNECTIONS) {
        let connection = GrpcConnection::open(*target).await?;
        // The first call waits for the handshake.
        call(connection.clone(), 0, Instant::now()).await?;
        connections.push(connection);
    }
    let began = Instant::now();
    let Pace::Fixed(rate) = pace else {
        let mut times = vec![];
        while began.elapsed() < span {
            times.push(call(connections[0].clone(), times.len() as u32, Instant::now()).await?);
        }
        return Ok(times);
    };
    let (mut timer, mut calls) = (Timer::new().map_err(|error| error.to_string())?, JoinSet::new());
    for (number, connection) in (0..rate * span.as_secs() as u32).zip(connections.iter().cycle()) {
        let due = began + Duration::from_secs(number.into()) / rate;
        timer.wait_until(due).await.map_err(|error| error.to_string())?;
        calls.spawn(call(connection.clone(), number, due));
    }
    calls.join_all().await.into_iter().collect()
}

async fn call(mut connection: GrpcConnection, number: u32, due: Instant) -> Result<f64, String> {
    let request = RateLimitRequest::of_client(&format!("{PREFIX}{}", number % MANY));
    let response = connection.try_should_rate_limit(&request).await?;
    if response.overall_code != OK || response.statuses.iter().all(|status| status.current_limit.is_none()) {
        return Err(format!("no limit admitted a request: {response:?}"));
    }
    Ok(due.elapsed().as_secs_f64() * 1000.0)
}
