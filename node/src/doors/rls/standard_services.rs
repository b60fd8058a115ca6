//! gRPC's own services, health and reflection, within bounds. tonic would accept messages of 4 MiB for them, and
//! reflection repeats each message in its response.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::service::Routes;
use tonic_health::pb::health_server::HealthServer;
use tonic_reflection::server::{Builder, Error};

use super::{health, messages, status};
use crate::doors::access::Access;
use crate::node::Node;
use crate::platform::Tokio;

/// The maximum size of a health check, which needs no credentials. That many bytes on every stream of every connection
/// still leave memory for the bodies of other requests.
const HEALTH_BYTES_MAX: usize = 128;
/// The maximum size of all messages of one call of reflection, and the maximum number of such calls at a time.
const REFLECTION_BYTES_MAX: usize = 16 << 10;
const REFLECTIONS_MAX: usize = 64;

/// The routes of the gRPC port, except for the rate limit service.
///
/// # Errors
/// The descriptors of the services cannot be parsed.
pub fn routes(node: &Arc<Node<Tokio>>, access: &Access) -> Result<Router, Error> {
    let described = || {
        Builder::configure()
            .register_encoded_file_descriptor_set(messages::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let routes = Routes::new(HealthServer::new(health::Readiness(Arc::clone(node))))
        .add_service(described().build_v1()?)
        .add_service(described().build_v1alpha()?);
    let state = (access.clone(), Arc::new(Semaphore::new(REFLECTIONS_MAX)));
    Ok(routes.into_axum_router().layer(from_fn_with_state(state, bound)))
}

async fn bound(
    State((access, reflections)): State<(Access, Arc<Semaphore>)>,
    request: Request,
    next: Next,
) -> Response {
    if !request.uri().path().starts_with("/grpc.reflection.") {
        return next.run(limited(request, HEALTH_BYTES_MAX)).await;
    }
    if let Err(status) = status::sender(&access, &request) {
        return status.into_http();
    }
    let Ok(permit) = reflections.try_acquire_owned() else {
        return Status::resource_exhausted(format!("{REFLECTIONS_MAX} calls of reflection are open; try again"))
            .into_http();
    };
    let keep_permit = move |frame| {
        let _ = &permit;
        frame
    };
    next.run(limited(request, REFLECTION_BYTES_MAX)).await.map(|body| Body::new(body.map_frame(keep_permit)))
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
    use std::io;

    use axum::body::Bytes;
    use futures::stream;
    use tonic::codegen::Service as _;

    use super::*;
    use crate::doors::http::testing::Alone;

    #[tokio::test(flavor = "multi_thread")]
    async fn long_health_checks_and_too_many_reflections_are_refused() {
        let alone = Alone::ready().await;
        let mut routes = routes(&alone.node, &Access::default()).unwrap();
        let status = |response: &Response| response.headers().get("grpc-status").cloned();
        let long = Request::post("/grpc.health.v1.Health/Check").body(Body::from(vec![0; HEALTH_BYTES_MAX + 1]));
        assert_eq!(status(&routes.call(long.unwrap()).await.unwrap()).unwrap(), "11");
        let mut reflect = async || {
            let request = Request::post("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo");
            routes.call(request.body(Body::from_stream(stream::pending::<io::Result<Bytes>>())).unwrap()).await.unwrap()
        };
        let mut open = Vec::new();
        for _ in 0..REFLECTIONS_MAX {
            open.push(reflect().await);
        }
        assert_eq!(status(&reflect().await).unwrap(), "8");
        assert_eq!(status(&open.pop().unwrap()), None);
        assert_eq!(status(&reflect().await), None, "one has ended");
    }
}
