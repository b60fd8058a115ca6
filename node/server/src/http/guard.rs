//! Lets only some clients use a route.

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Request, State};
use axum::http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use axum::http::{HeaderName, Response, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::IntoResponse as _;
use http_body_util::BodyExt as _;
use quorate_node_network::security::Role;

use super::answer::error;
use super::error_codes::HasCode as _;
use crate::access::{Access, Denied, Origin, Sender};

/// The only header in which gateways send a token: they forward `Authorization` of their own clients.
const GATEWAY_TOKEN: HeaderName = HeaderName::from_static("x-quorate-token");
/// How much of the body of a refused request is read.
const DRAINED_BYTES_MAX: usize = 64 << 10;

/// Who calls a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Callers {
    Clients,
    /// Clients that ask only for decisions of this domain.
    ClientsOf(&'static str),
    /// They forward the `Authorization` of their own clients, so they send their token in another header. Whatever is
    /// wrong with it must not look like a decision about their client.
    Gateways,
    /// Readers of what belongs to all domains.
    ReadersOfAll,
}

impl Callers {
    /// The header in which they send their token.
    pub fn header(self) -> HeaderName {
        match self {
            Self::Clients | Self::ClientsOf(_) | Self::ReadersOfAll => AUTHORIZATION,
            Self::Gateways => GATEWAY_TOKEN,
        }
    }

    /// Checks whether a sender is one of them.
    pub fn check(self, sender: Sender) -> Result<Sender, Denied> {
        match self {
            Self::ClientsOf(domain) => sender.check_domain(domain).map(|()| sender),
            Self::ReadersOfAll => sender.check_all_domains().map(|()| sender),
            Self::Clients | Self::Gateways => Ok(sender),
        }
    }
}

#[derive(Clone)]
struct Guard {
    access: Access,
    role: Role,
    callers: Callers,
}

async fn pass(State(guard): State<Guard>, mut request: Request, next: Next) -> Response<Body> {
    let token = request.headers().get(guard.callers.header());
    let sender = guard.access.check(token, Origin::of(&request), guard.role);
    let allowed = sender.and_then(|sender| guard.callers.check(sender));
    match allowed {
        Ok(sender) => {
            request.extensions_mut().insert(sender);
            next.run(request).await
        }
        Err(denied) => {
            drain(request.into_body()).await;
            refuse(&denied, guard.callers)
        }
    }
}

/// Reads a small body. Over HTTP/2 some clients, such as curl 7.88, lose a response that arrives while they send.
async fn drain(mut body: Body) {
    let mut bytes = 0;
    while bytes < DRAINED_BYTES_MAX
        && let Some(Ok(frame)) = body.frame().await
    {
        bytes += frame.data_ref().map_or(0, Bytes::len);
    }
}

/// The response to a client that may not do something.
pub(super) fn refuse(denied: &Denied, callers: Callers) -> Response<Body> {
    let code = denied.code();
    let text = denied.to_string();
    match denied {
        _ if callers == Callers::Gateways => {
            let error_text = format!("the gateway is not authorized by its header X-Quorate-Token: {text}");
            error(StatusCode::INTERNAL_SERVER_ERROR, code, error_text)
        }
        Denied::Unknown(_) => {
            ([(WWW_AUTHENTICATE, "Bearer")], error(StatusCode::UNAUTHORIZED, code, text)).into_response()
        }
        Denied::Forbidden(_) => error(StatusCode::FORBIDDEN, code, text),
    }
}

/// Lets only clients with this role use the routes.
pub(super) fn guard<S: Clone + Send + Sync + 'static>(
    access: &Access,
    role: Role,
    callers: Callers,
    routes: Router<S>,
) -> Router<S> {
    let guard = Guard { access: access.clone(), role, callers };
    if access.is_required { routes.route_layer(from_fn_with_state(guard, pass)) } else { routes }
}

#[cfg(test)]
mod tests;
