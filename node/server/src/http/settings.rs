//! `/v1/settings`: the settings that are part of the replicated state.

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::http::{ErrorCode, SettingsBody, parse_body};
use quorate_limits::Settings;
use quorate_node_replica::admission::UnavailableReason;

use super::answer::{BoundedBody, HandlerResult, bad_request};
use super::{BODY_BYTES_MAX, CHANGE_DEADLINE, SharedHttpState, admin_requests, answer};

/// `GET /v1/settings`: as this node has applied them.
pub(super) async fn get(State(http_state): SharedHttpState) -> Response<Body> {
    match http_state.node.counters_max() {
        0 => answer::unavailable(UnavailableReason::NotJoined),
        counters_max => answer::json(StatusCode::OK, &SettingsBody { counters_max }),
    }
}

/// `PUT /v1/settings`.
pub(super) async fn put(
    State(http_state): SharedHttpState,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let SettingsBody { counters_max } = parse_body(&body).map_err(bad_request)?;
    if !Settings::COUNTERS_MAX_RANGE.contains(&counters_max) {
        let (min, max) = Settings::COUNTERS_MAX_RANGE.into_inner();
        return Err(bad_request(format!("countersMax: {counters_max} is out of bounds; give {min} to {max}")));
    }
    Ok(match http_state.node.limiter().set_counters_max(counters_max, CHANGE_DEADLINE).await {
        Ok(counters_max) => answer::json(StatusCode::OK, &SettingsBody { counters_max }),
        Err(UnavailableReason::OlderMembers) => answer::error(
            StatusCode::SERVICE_UNAVAILABLE,
            ErrorCode::OlderMembers,
            "countersMax was not changed, because a member runs a release before 0.3 or has just joined; upgrade all members first",
        ),
        Err(reason) => admin_requests::unknown(reason),
    })
}
