//! gRPC's own services, health and reflection, within bounds. tonic would accept messages of 4 MiB for them, and
//! reflection repeats each message in its response.

use std::net::Ipv4Addr;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use quorate_node_network::security::ConnectionLimiter;
use quorate_node_platform::Tokio;
use quorate_node_replica::node::Node;
use tonic::Status;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;
use tonic_reflection::server::{Builder, Error};

use super::{health, messages, status};
use crate::access::{Access, Origin, PeerAddress};

/// The maximum size of all messages of one call. Health checks need no credentials.
const HEALTH_BYTES_MAX: usize = 128;
const REFLECTION_BYTES_MAX: usize = 16 << 10;
/// The maximum number of open calls, in total and from each address. A watch stays open for as long as its client wants.
const CALLS_MAX: usize = 1024;
const ADDRESS_CALLS_MAX: usize = 64;

/// The routes of the gRPC port, except for Envoy's two services.
///
/// # Errors
/// The descriptors of the services cannot be parsed.
pub fn routes(node: &Arc<Node<Tokio>>, access: &Access) -> Result<Router, Error> {
    let described = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(messages::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    // tonic allocates as much as a message declares, before it arrives.
    let health = HealthServer::new(health::Readiness(Arc::clone(node))).max_decoding_message_size(HEALTH_BYTES_MAX);
    let routes = Routes::new(health)
        .add_service(described().build_v1()?.max_decoding_message_size(REFLECTION_BYTES_MAX))
        .add_service(described().build_v1alpha()?.max_decoding_message_size(REFLECTION_BYTES_MAX));
    let state = (access.clone(), ConnectionLimiter::new(CALLS_MAX, ADDRESS_CALLS_MAX));
    Ok(routes.into_axum_router().layer(from_fn_with_state(state, bound)))
}

async fn bound(
    State((access, calls)): State<(Access, Arc<ConnectionLimiter>)>,
    request: Request,
    next: Next,
) -> Response {
    let is_reflection = request.uri().path().starts_with("/grpc.reflection.");
    if is_reflection && let Err(status) = status::sender(&access, &request, Origin::of(&request)) {
        return status.into_http();
    }
    let from = match request.extensions().get::<Arc<Origin>>().map(|origin| origin.place) {
        Some(PeerAddress::Remote(address)) => address.ip().to_canonical(),
        _ => Ipv4Addr::UNSPECIFIED.into(),
    };
    let Some(place) = calls.take(from) else {
        return Status::resource_exhausted("too many health checks and reflections are open; try again").into_http();
    };
    let keep_place = move |frame| {
        let _ = &place;
        frame
    };
    let request = limited(request, if is_reflection { REFLECTION_BYTES_MAX } else { HEALTH_BYTES_MAX });
    next.run(request).await.map(|body| Body::new(body.map_frame(keep_place)))
}

fn limited(request: Request, bytes_max: usize) -> Request {
    let to_status = move |error: axum::BoxError| {
        if error.is::<LengthLimitError>() {
            Status::out_of_range(format!("the request is too long; send at most {bytes_max} bytes"))
        } else {
            status::of_body(&*error)
        }
    };
    request.map(|body| Body::new(Limited::new(body, bytes_max).map_err(to_status)))
}

#[cfg(test)]
mod tests {
    use tonic::codegen::Service as _;

    use super::*;
    use crate::http::testing::SingleNode;

    #[tokio::test(flavor = "multi_thread")]
    async fn long_health_checks_and_too_many_open_calls_are_refused() {
        let alone = SingleNode::ready().await;
        let mut routes = routes(&alone.node, &Access::default()).unwrap();
        let status = |response: &Response| response.headers().get("grpc-status").cloned();
        // The second only declares that it is long.
        for long in [vec![0; HEALTH_BYTES_MAX + 1], vec![0, 0, 0x10, 0, 0, 1]] {
            let request = Request::post("/grpc.health.v1.Health/Check").body(Body::from(long)).unwrap();
            assert_eq!(status(&routes.call(request).await.unwrap()).unwrap(), "11");
        }
        let mut watch = async || {
            let request = Request::post("/grpc.health.v1.Health/Watch").body(Body::from(vec![0; 5]));
            routes.call(request.unwrap()).await.unwrap()
        };
        let mut open = Vec::new();
        for _ in 0..ADDRESS_CALLS_MAX {
            open.push(watch().await);
        }
        assert_eq!(status(&watch().await).unwrap(), "8");
        assert_eq!(status(&open.pop().unwrap()), None);
        assert_eq!(status(&watch().await), None, "one has ended");
    }
}
