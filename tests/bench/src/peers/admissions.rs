//! Counts how many of 5000 concurrent requests each service admits when the limit is 1000.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::json;

use super::super::rows::LIMITED_PREFIX;
use super::redis;
use crate::report::Figure;
use quorate_harness::cluster::Cluster;
use quorate_harness::grpc::{Descriptor, GrpcConnection, OK, RateLimitRequest};
use quorate_harness::load::Load;

const REQUESTS: u64 = 5000;
const CONNECTIONS: usize = 192;

/// One figure for each service.
pub async fn measure(
    cluster: &Cluster,
    throttlecrab: SocketAddr,
    ratelimit: SocketAddr,
    redis: SocketAddr,
) -> Result<Vec<Figure>, String> {
    let load = Load::increments(cluster.addresses(), &format!("{LIMITED_PREFIX}0"));
    let quorate = Load { requests: REQUESTS, connections: CONNECTIONS, ..load };
    let body = json!({"key": "limited", "max_burst": 1000, "count_per_period": 1000, "period": 86_400});
    let targets = vec![throttlecrab];
    let throttlecrab = Load { targets, path: "/throttle".to_owned(), body, ..quorate.clone() };
    let redis = tokio::task::spawn_blocking(move || redis::admitted(redis, REQUESTS));
    let admitted = [
        ("Quorate, three nodes", quorate.run().await.admitted()),
        ("throttlecrab-server, one node", throttlecrab.run().await.admitted()),
        ("envoyproxy/ratelimit with Redis, one node", admitted_over_grpc(ratelimit).await?),
        ("Redis with a script", redis.await.map_err(|error| error.to_string())??),
    ];
    let figure = |(name, count)| {
        println!("{name}: admitted {count} of {REQUESTS} requests at a limit of 1000");
        Figure::new(format!("{name}, admitted at a limit of 1000"), "requests", vec![count as f64])
    };
    Ok(admitted.into_iter().map(figure).collect())
}

async fn admitted_over_grpc(target: SocketAddr) -> Result<u64, String> {
    let (sent, admitted) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let mut clients = tokio::task::JoinSet::new();
    for _ in 0..CONNECTIONS {
        let mut connection = GrpcConnection::open(target).await?;
        let (sent, admitted) = (Arc::clone(&sent), Arc::clone(&admitted));
        clients.spawn(async move {
            let request = RateLimitRequest::of(vec![Descriptor::of(&[("limited_id", "0")])]);
            while sent.fetch_add(1, Ordering::Relaxed) < REQUESTS {
                let response = connection.try_should_rate_limit(&request).await?;
                admitted.fetch_add(u64::from(response.overall_code == OK), Ordering::Relaxed);
            }
            Ok::<_, String>(())
        });
    }
    clients.join_all().await.into_iter().collect::<Result<(), _>>()?;
    Ok(admitted.load(Ordering::Relaxed))
}
