//! `/v1/authorize`: the external authorization API for gateways. A gateway sends the head of each request and admits or
//! denies it by the status of the response. The API accepts any method and any path suffix, because gateways forward
//! those of the original request. `binding` is the same API with the domain, keys and timeout of a binding.
//!
//! Whatever a client of the gateway sends, the status is 200 or that of a denial. Gateways treat any other status as a
//! failure of the limiter, and may let the request through.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, Response, StatusCode, Uri};
use axum::response::IntoResponse as _;
use axum::routing::any;
use quorate_api::http::{ErrorCode, Problem, policy_ref};
use quorate_limits::{Level, OnUnavailable, Request};
use quorate_node_replica::admission::{Unavailable, UnavailableReason, Verdict};

use self::binding::BindingPath;
use self::head::ForwardedHead;
use super::error_codes::HasCode as _;
use super::guard::{Callers, refuse};
use super::query::{BadEncoding, parameter};
use super::{DECISION_DEADLINE, HttpState, SharedHttpState, answer};
use crate::access::Sender;
use crate::gateway_value::check_paths;
use crate::headers::{self, Retry};
use crate::request_bounds::check_domain;
use crate::template::DescriptorTemplate;

mod binding;
mod head;

/// The deadline of a decision, unless `timeout` sets another. It outlasts an election, but not the recipes' timeouts.
const DEADLINE_DEFAULT: Duration = Duration::from_secs(2);
const PROBLEM: HeaderValue = HeaderValue::from_static("application/problem+json");
/// Registered by draft-ietf-httpapi-ratelimit-headers-10.
const QUOTA_EXCEEDED: &str = "https://iana.org/assignments/http-problem-types#quota-exceeded";
const REDUCED_CAPACITY: &str = "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity";

/// The parameters of the URL that is configured in the gateway.
#[derive(Debug, PartialEq, Eq)]
struct GatewayParameters<'a> {
    domain: String,
    deny_status: StatusCode,
    deadline: Duration,
    /// The path and query of the original request, if the gateway appends them to the URL.
    original: Option<&'a str>,
}

/// The routes, for any method and path suffix.
pub(super) fn routes() -> Router<Arc<HttpState>> {
    let paths = [PATH, "/v1/authorize/", "/v1/authorize/{*original}"];
    paths.into_iter().chain(binding::PATHS).fold(Router::new(), |routes, path| routes.route(path, any(authorize)))
}

/// Whether the shortcut may pass a request for this path to [`decide`].
pub(super) fn has_shortcut(path: &str) -> bool {
    path == PATH || BindingPath::parse(path).is_some()
}

async fn authorize(State(http_state): SharedHttpState, sender: Sender, uri: Uri, headers: HeaderMap) -> Response<Body> {
    decide(&http_state, &sender, &uri, &headers).await
}

pub(super) async fn decide(http_state: &HttpState, sender: &Sender, uri: &Uri, headers: &HeaderMap) -> Response<Body> {
    if let Some(path) = BindingPath::parse(uri.path()) {
        return binding::decide(http_state, sender, path, uri, headers).await;
    }
    let parameters = match GatewayParameters::read(uri) {
        Ok(parameters) => parameters,
        Err(error) => return answer::error(StatusCode::BAD_REQUEST, ErrorCode::Invalid, error),
    };
    if let Err(denied) = sender.check_domain(&parameters.domain) {
        return refuse(&denied, Callers::Gateways);
    }
    let head = ForwardedHead { headers, original: parameters.original };
    if let Some(key) = http_state.settings.authorize.key_with_list(&head) {
        http_state.gateways.list_warning.log(&parameters.domain, key);
    }
    match parameters.request(&http_state.settings.authorize, &head, http_state.gateways.feature_level()) {
        Ok(request) if let Err(error) = check_paths(&http_state.node, &request) => {
            refused(parameters.deny_status, ErrorCode::Invalid, error.to_string())
        }
        Ok(request) => {
            for descriptor in &request.descriptors {
                http_state.gateways.missing_keys.note(None, http_state.settings.authorize.keys(), descriptor);
            }
            charge(http_state, &request, parameters.deadline, parameters.deny_status).await
        }
        Err(error) => refused(parameters.deny_status, ErrorCode::Invalid, error),
    }
}

async fn charge(
    http_state: &HttpState,
    request: &Request,
    deadline: Duration,
    deny_status: StatusCode,
) -> Response<Body> {
    match http_state.gateways.decide_for_gateway(Instant::now(), request, deadline).await {
        Ok(verdict) => decided(&verdict, deny_status),
        Err(Unavailable { reason: reason @ UnavailableReason::TooLarge(_), .. }) => {
            refused(deny_status, reason.code(), reason.to_string())
        }
        Err(unavailable) => undecided(&unavailable, deny_status),
    }
}

/// Parses a setting, and a gateway's request by that setting, for the fuzzer. `header` is the value of every header
/// that the setting names.
///
/// # Panics
/// The result violates an invariant, which the fuzzer reports.
#[cfg(feature = "testing")]
pub fn parse(setting: &str, path: &str, header: &[u8]) {
    let Ok(template) = setting.parse::<DescriptorTemplate>() else { return };
    assert!(template.to_string().parse() == Ok(template.clone()), "it changed in a round trip");
    let (Ok(uri), Ok(value)) = (Uri::try_from(path), HeaderValue::from_bytes(header)) else { return };
    drop(BindingPath::parse(uri.path()).map(|path| path.parameters(uri.query())));
    let Ok(parameters) = GatewayParameters::read(&uri) else { return };
    let headers: HeaderMap = template.headers().map(|name| (name, value.clone())).collect();
    let head = ForwardedHead { headers: &headers, original: parameters.original };
    let _ = parameters.request(&template, &head, Level(quorate_limits::feature_level::LATEST));
}

impl<'a> GatewayParameters<'a> {
    fn read(uri: &'a Uri) -> Result<Self, String> {
        let (own, original) = split(uri.path().strip_prefix(PATH).unwrap_or_default(), uri.query());
        let domain = parameter(Some(own), "domain").map_err(|BadEncoding| "domain is not percent-encoded UTF-8")?;
        Ok(Self {
            domain: domain.as_deref().unwrap_or("default").to_owned(),
            deny_status: deny_status(own)?,
            deadline: deadline(own)?,
            original,
        })
    }

    /// The request to count, unless the domain or a header is invalid. The template bounds the rest.
    fn request(
        &self,
        template: &DescriptorTemplate,
        head: &ForwardedHead<'_>,
        level: Level,
    ) -> Result<Request, String> {
        check_domain(&self.domain)?;
        let descriptor = template.fill(head, level)?;
        Ok(Request::of(&self.domain, descriptor))
    }
}

const PATH: &str = "/v1/authorize";

/// The gateway's own parameters, and the original URI if the URL has it.
///
/// With a suffix, the query is that of the original request, so its sender must not control the parameters. Neither may it
/// through `uri=`, so everything after that belongs to the original URI.
fn split<'a>(suffix: &'a str, query: Option<&'a str>) -> (&'a str, Option<&'a str>) {
    if !suffix.is_empty() {
        return ("", Some(suffix));
    }
    let query = query.unwrap_or_default();
    if let Some(original) = query.strip_prefix("uri=") {
        return ("", Some(original));
    }
    query.split_once("&uri=").map_or((query, None), |(own, original)| (own, Some(original)))
}

fn deny_status(query: &str) -> Result<StatusCode, String> {
    match parameter(Some(query), "deny_status").as_ref().map(Option::as_deref) {
        Ok(None | Some("429")) => Ok(StatusCode::TOO_MANY_REQUESTS),
        Ok(Some("403")) => Ok(StatusCode::FORBIDDEN),
        Ok(Some(_)) | Err(BadEncoding) => Err("deny_status must be 403 or 429".to_owned()),
    }
}

fn deadline(query: &str) -> Result<Duration, String> {
    let wrong = || format!("timeout must be a duration of at most {DECISION_DEADLINE:?}, as in timeout=500ms");
    let Some(text) = parameter(Some(query), "timeout").map_err(|BadEncoding| wrong())? else {
        return Ok(DEADLINE_DEFAULT);
    };
    let span: quorate_api::Duration = text.parse().map_err(|_| wrong())?;
    let span = Duration::from_nanos(span.as_nanos());
    if span > DECISION_DEADLINE { Err(wrong()) } else { Ok(span) }
}

pub(crate) fn decided(verdict: &Verdict, deny_status: StatusCode) -> Response<Body> {
    let mut response = if verdict.admitted {
        Response::new(Body::empty())
    } else {
        let against = verdict.quotas().filter(|limit| limit.exceeded && !limit.shadow);
        let violated: Vec<_> = against.map(|limit| format!("{}/{}", policy_ref(limit.policy), limit.name)).collect();
        let kind = QUOTA_EXCEEDED;
        let title = "The quota is used up";
        problem(deny_status, &Problem { kind, title, violated_policies: Some(violated), code: None, detail: None })
    };
    headers::add_verdict(response.headers_mut(), verdict);
    response
}

pub(crate) fn undecided(unavailable: &Unavailable, deny_status: StatusCode) -> Response<Body> {
    let reason = unavailable.reason.to_string();
    let mut response = match unavailable.on_unavailable {
        OnUnavailable::Allow => Response::new(Body::empty()),
        // A node without state knows no policies, so the gateway's own rule for failures applies.
        OnUnavailable::Deny if unavailable.reason == UnavailableReason::NotJoined => {
            answer::error(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::NotJoined, reason)
        }
        OnUnavailable::Deny => {
            let title = "There is no decision in time";
            let code = unavailable.reason.code();
            let body = Problem {
                kind: REDUCED_CAPACITY,
                title,
                violated_policies: None,
                code: Some(code),
                detail: Some(reason),
            };
            let mut response = problem(deny_status, &body);
            Retry::SOON.set(response.headers_mut());
            response
        }
    };
    headers::mark(response.headers_mut(), headers::without_verdict(unavailable));
    response
}

/// Denies a request that cannot be counted.
pub(crate) fn refused(deny_status: StatusCode, code: ErrorCode, error: String) -> Response<Body> {
    let mut response = answer::error(deny_status, code, error);
    headers::mark(response.headers_mut(), headers::REFUSED);
    if deny_status.is_client_error() {
        Retry::Never.set(response.headers_mut());
    }
    response
}

fn problem(status: StatusCode, body: &Problem) -> Response<Body> {
    ([(CONTENT_TYPE, PROBLEM)], answer::json(status, body)).into_response()
}

#[cfg(test)]
mod tests;
