//! `GET /v1/backup`: streams the state of this node.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse as _;
use futures::stream;
use quorate_api::http::ErrorCode;
use quorate_node_platform::long_work;
use quorate_node_replica::backup_file;
use quorate_node_replica::node::Backup;

use super::admin_requests::flag;
use super::answer::HandlerResult;
use super::error_codes::HasCode as _;
use super::{SharedHttpState, answer};

pub(super) async fn backup(State(http_state): SharedHttpState, RawQuery(query): RawQuery) -> HandlerResult {
    let stale = flag(query.as_deref(), "stale")?;
    let is_dry_run = flag(query.as_deref(), "dryRun")?;
    let unavailable = |code, reason: &str| Ok(answer::error(StatusCode::SERVICE_UNAVAILABLE, code, reason));
    // Each copy of the state may come to take as much memory as the state itself.
    let Ok(turn) = Arc::clone(&http_state.backing_up).try_lock_owned() else {
        let text = "this node is sending another backup; try again when that has ended, or ask another node";
        return unavailable(ErrorCode::Overloaded, text);
    };
    let Backup { header, state } =
        match if stale { http_state.node.stale_backup() } else { http_state.node.backup().await } {
            Ok(backup) => backup,
            Err(reason) => return unavailable(reason.code(), &reason.to_string()),
        };
    if is_dry_run {
        return Ok(answer::json(StatusCode::OK, &header));
    }
    let pieces = stream::unfold((backup_file::encode(&header, state), turn), async |(mut pieces, turn)| {
        let piece = long_work(|| pieces.next())?;
        Some((Ok::<_, Infallible>(piece), (pieces, turn)))
    });
    let headers = [(CONTENT_TYPE, "application/octet-stream"), (CACHE_CONTROL, "no-store")];
    Ok::<Response<Body>, _>((headers, Body::from_stream(pieces)).into_response())
}
