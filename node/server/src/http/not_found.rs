//! Responses to requests that no route takes. Each says where to go instead. Their status is 404 also for a wrong method,
//! as released.

use axum::body::Body;
use axum::http::header::{ACCEPT, ALLOW};
use axum::http::{HeaderMap, Method, Response, StatusCode, Uri};
use axum::response::{IntoResponse as _, Redirect};
use quorate_api::http::ErrorCode;

use super::answer::error;

/// What is missing, until the router has added the methods that the path has.
#[derive(Clone)]
struct Missing(String);

fn missing(method: &Method, uri: &Uri) -> String {
    format!("there is no {method} {} on this port", uri.path().chars().take(256).collect::<String>())
}

pub(super) async fn not_found(method: Method, uri: Uri) -> Response<Body> {
    let hint = match uri.path() {
        "/" | "/ui" | "/ui/" => "The data port has a page at /ui if UI=true",
        "/rate/reset" => "The data port has it if RATE_RESET=true, and the admin port always has POST /v1/reset",
        path if ["/v1/locks", "/v1/owners", "/v1/holds", "/v1/check", "/v1/report", "/rate/"]
            .iter()
            .any(|it| path.starts_with(it)) =>
        {
            "Decisions and locks are on the data port"
        }
        path if path.starts_with("/v1/overrides") => "Overrides are changed and compared on the admin port",
        path if path.starts_with("/v1/bindings") => {
            "Bindings are changed at /v1/bindings/NAMESPACE/NAME on the admin port. Gateways call that path with /authorize on \
             the data port"
        }
        path if path.starts_with("/v1/accounts") || path.starts_with("/v1/events") => {
            "Accounts are at /v1/accounts/NAMESPACE/POLICY and events at /v1/events/NAMESPACE, on the admin port. The data port \
             has them if it requires tokens, and can read them if UI=true"
        }
        _ => "Policies and members are changed on the admin port",
    };
    let missing = missing(&method, &uri);
    let mut response = error(
        StatusCode::NOT_FOUND,
        ErrorCode::UnknownRoute,
        format!("{missing}. {hint}; GET /openapi.json on the data port lists all paths"),
    );
    // The data port only reads policies, overrides and bindings, and without tokens accounts.
    if method.is_safe()
        || !["/v1/policies", "/v1/overrides", "/v1/bindings", "/v1/accounts"]
            .iter()
            .any(|it| uri.path().starts_with(it))
    {
        response.extensions_mut().insert(Missing(missing));
    }
    response
}

/// `/` leads a browser to the page. Programs get 404, as released.
pub(super) async fn top(method: Method, uri: Uri, headers: HeaderMap) -> Response<Body> {
    if headers.get(ACCEPT).and_then(|accept| accept.to_str().ok()).is_some_and(|accept| accept.contains("text/html")) {
        // Relative, for a proxy that adds a prefix.
        return Redirect::temporary("ui").into_response();
    }
    error(
        StatusCode::NOT_FOUND,
        ErrorCode::UnknownRoute,
        format!("{}. The page is at /ui, and GET /openapi.json lists all paths", missing(&method, &uri)),
    )
}

/// `/ui/`
pub(super) async fn page() -> Redirect {
    Redirect::temporary("../ui")
}

/// Names the right methods in the router's response to a wrong one.
pub fn with_methods(mut response: Response<Body>) -> Response<Body> {
    if response.status() != StatusCode::NOT_FOUND {
        return response;
    }
    let (Some(Missing(missing)), Some(allow)) = (response.extensions_mut().remove(), response.headers().get(ALLOW))
    else {
        return response;
    };
    let methods: Vec<_> = allow.to_str().unwrap_or_default().split(',').filter(|method| *method != "HEAD").collect();
    let mut named =
        error(StatusCode::NOT_FOUND, ErrorCode::UnknownRoute, format!("{missing}; use {}", methods.join(" or ")));
    named.headers_mut().insert(ALLOW, allow.clone());
    named
}
