//! Calls Envoy's rate limit service at a [`Pace`].

use std::net::SocketAddr;
use std::time::Duration;

use quorate_harness::grpc::{GrpcConnection, OK, RateLimitRequest};

use super::arrivals::{self, Pace};
use crate::rows::{MANY, PREFIX};

/// Connections in all, as from the workers of several Envoys.
const CONNECTIONS: usize = 6;

/// Returns the response times in milliseconds, sorted. Fails unless a limit admitted every request. One client sends to the
/// first target.
pub async fn run(targets: Vec<SocketAddr>, pace: Pace, span: Duration) -> Result<Vec<f64>, String> {
    arrivals::on_one_thread(async move || {
        let mut connections = vec![];
        for target in targets.iter().cycle().take(CONNECTIONS) {
            let connection = GrpcConnection::open(*target).await?;
            // The first call waits for the handshake.
            call(connection.clone(), 0).await?;
            connections.push(connection);
        }
        let used = if matches!(pace, Pace::OneClient) { 1 } else { CONNECTIONS };
        arrivals::send(pace, span, |number| call(connections[number as usize % used].clone(), number)).await
    })
    .await
}

async fn call(mut connection: GrpcConnection, number: u32) -> Result<(), String> {
    let request = RateLimitRequest::of_client(&format!("{PREFIX}{}", number % MANY));
    let response = connection.try_should_rate_limit(&request).await?;
    if response.overall_code != OK || response.statuses.iter().all(|status| status.current_limit.is_none()) {
        return Err(format!("no limit admitted a request: {response:?}"));
    }
    Ok(())
}
