//! gRPC's health service. It reports the same status as `/ready`.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, stream};
use quorate_node_platform::Tokio;
use quorate_node_replica::node::Node;
use tonic::server::NamedService as _;
use tonic::{Request, Response, Status, async_trait};
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_server::Health;
use tonic_health::pb::{HealthCheckRequest, HealthCheckResponse};

use super::{RateLimitServiceServer, RateLimiter};

/// Interval at which the status is polled for a client that watches it.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Readiness(pub Arc<Node<Tokio>>);

fn status(node: &Node<Tokio>) -> ServingStatus {
    if node.ready().is_ok() { ServingStatus::Serving } else { ServingStatus::NotServing }
}

/// The empty name stands for the whole node.
fn is_known(service: &str) -> bool {
    ["", RateLimitServiceServer::<RateLimiter>::NAME, "envoy.service.ext_proc.v3.ExternalProcessor"].contains(&service)
}

fn answer(status: ServingStatus) -> HealthCheckResponse {
    HealthCheckResponse { status: status.into() }
}

#[async_trait]
impl Health for Readiness {
    async fn check(&self, asked: Request<HealthCheckRequest>) -> Result<Response<HealthCheckResponse>, Status> {
        let service = &asked.get_ref().service;
        if is_known(service) {
            Ok(Response::new(answer(status(&self.0))))
        } else {
            Err(Status::not_found(format!("there is no service {service:?} here")))
        }
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    /// Sends each change, and ends when the node drains, so that the connection can be closed.
    async fn watch(&self, asked: Request<HealthCheckRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let is_known = is_known(&asked.get_ref().service);
        let changes = stream::unfold((Arc::clone(&self.0), None), move |(node, reported)| async move {
            loop {
                let now = if is_known { status(&node) } else { ServingStatus::ServiceUnknown };
                if reported != Some(now) {
                    return Some((Ok(answer(now)), (node, Some(now))));
                }
                if node.is_draining() {
                    return None;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        Ok(Response::new(Box::pin(changes)))
    }
}
