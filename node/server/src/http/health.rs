//! The routes for probes: `/health` and `/ready`.

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::http::{HealthAnswer, ReadinessAnswer};

use super::error_codes::HasCode as _;
use super::{SharedHttpState, answer};

/// `GET /health`: succeeds if the process responds. It also reports lost data and low disk space, but still succeeds,
/// because a restart would not help.
pub(super) async fn health(State(http_state): SharedHttpState) -> Response<Body> {
    if let Some(loss) = http_state.node.data_loss() {
        return answer::json(StatusCode::OK, &HealthAnswer { status: "ok", warning: Some(loss.to_string()) });
    }
    let disk = &http_state.node.disk_space;
    if disk.is_low() {
        let free = disk.free().unwrap_or(0);
        let reserve = disk.reserve();
        let warning = format!("low disk space: {free} bytes are free, DISK_RESERVE is {reserve}");
        return answer::json(StatusCode::OK, &HealthAnswer { status: "ok", warning: Some(warning) });
    }
    answer::raw(StatusCode::OK, r#"{"status":"ok"}"#)
}

pub(super) async fn ready(State(http_state): SharedHttpState) -> Response<Body> {
    match http_state.node.ready() {
        Ok(()) => answer::raw(StatusCode::OK, r#"{"status":"ready"}"#),
        Err(reason) => {
            let body =
                ReadinessAnswer { reason: Some(reason.to_string()), status: "not ready", code: Some(reason.code()) };
            answer::json(StatusCode::SERVICE_UNAVAILABLE, &body)
        }
    }
}
