//! `POST /v1/restore`: starts a new cluster on an empty node. A backup is larger than a body may be, so it arrives in pieces.

use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{Response, StatusCode};
use quorate_api::SET_BYTES_MAX;
use quorate_api::http::{ErrorCode, RestoreAnswer};
use quorate_limits::Date;
use quorate_node_platform::{ClusterId, Platform as _, Tokio, long_work};
use quorate_node_replica::backup_file::{self, BackupError, Header, Reader, Restored};
use quorate_node_replica::membership::bootstrap::NODES_MAX;
use quorate_node_replica::node::RestoreError;
use tokio::sync::Mutex;

use super::answer::{BadRequest, BoundedBody, HandlerResult, bad_request};
use super::error_codes::HasCode as _;
use super::{HttpState, SharedHttpState, answer, query};

/// After this long without a piece, the memory of an unfinished upload is freed.
const SILENCE_MAX: Duration = Duration::from_mins(2);

/// The one backup that is arriving.
#[derive(Default)]
pub(super) struct Upload(Mutex<Pieces>);

#[derive(Default)]
struct Pieces {
    reader: Option<Reader>,
    /// The number of pieces of all uploads so far.
    count: u64,
}

pub(super) async fn restore(
    State(http_state): SharedHttpState,
    RawQuery(query): RawQuery,
    BoundedBody(piece): BoundedBody<SET_BYTES_MAX>,
) -> HandlerResult {
    let query = query.as_deref();
    let members = parameter(query, "members")?.filter(|members| (1..=NODES_MAX).contains(members));
    let members = members.ok_or_else(|| {
        bad_request(format!("members: give the number of nodes of the new cluster, 1 to {NODES_MAX}"))
    })?;
    let pause =
        parameter::<quorate_api::Duration>(query, "lockPause")?.map(|pause| Duration::from_nanos(pause.as_nanos()));
    let offset: u64 = parameter(query, "offset")?.unwrap_or(0);
    let has_more: bool = parameter(query, "more")?.unwrap_or(false);

    let mut upload = http_state.upload.0.lock().await;
    let continued = upload.reader.take().filter(|reader| reader.bytes() == offset);
    let Some(mut reader) = continued.or_else(|| (offset == 0).then(Reader::with_state)) else {
        let text = format!("this node has not received the {offset} bytes before this piece; repeat the restore");
        return Ok(answer::error(StatusCode::CONFLICT, ErrorCode::Incomplete, text));
    };
    long_work(|| reader.push(&piece)).map_err(invalid)?;
    if let Some(cluster) = reader.header().map(Header::id).and_then(|backup| http_state.node.restored_from(backup)) {
        return Ok(restored(cluster, None));
    }
    if let Err(reason) = http_state.node.identity().check_unused() {
        return Ok(answer::error(StatusCode::CONFLICT, ErrorCode::AlreadyInCluster, reason.to_string()));
    }
    if has_more {
        *upload = Pieces { reader: Some(reader), count: upload.count + 1 };
        tokio::spawn(drop_if_abandoned(Arc::clone(&http_state), upload.count));
        return Ok(answer::json(StatusCode::ACCEPTED, &RestoreAnswer::default()));
    }
    let (summary, state) = long_work(|| reader.finish()).map_err(invalid)?;
    let restore = || backup_file::restore(&summary.header, state, members, pause, Date(Tokio::wall_clock()));
    let Restored { state, pause_seconds } = long_work(restore).map_err(bad_request)?;
    Ok(match Box::pin(http_state.node.restore(state)).await {
        Ok(cluster) => restored(cluster, Some(pause_seconds)),
        Err(error @ RestoreError::Refused(_)) => answer::error(StatusCode::CONFLICT, error.code(), error.to_string()),
        Err(error @ RestoreError::NotWritten { is_full: true, .. }) => {
            answer::error(StatusCode::INSUFFICIENT_STORAGE, error.code(), error.to_string())
        }
        Err(error) => answer::error(StatusCode::INTERNAL_SERVER_ERROR, error.code(), error.to_string()),
    })
}

async fn drop_if_abandoned(http_state: Arc<HttpState>, count: u64) {
    tokio::time::sleep(SILENCE_MAX).await;
    let mut upload = http_state.upload.0.lock().await;
    if upload.count == count {
        upload.reader = None;
    }
}

fn restored(cluster: ClusterId, lock_pause_seconds: Option<u64>) -> Response<Body> {
    answer::json(StatusCode::OK, &RestoreAnswer { cluster_id: Some(cluster.to_string()), lock_pause_seconds })
}

#[allow(clippy::needless_pass_by_value, reason = "as `map_err` calls it")]
fn invalid(error: BackupError) -> BadRequest {
    bad_request(format!("the file {error}"))
}

fn parameter<T: FromStr<Err: std::fmt::Display>>(query: Option<&str>, name: &str) -> Result<Option<T>, BadRequest> {
    let text = query::parameter(query, name).map_err(|_| bad_request(format!("{name}: is not valid UTF-8")))?;
    text.map(|text| text.parse().map_err(|error| bad_request(format!("{name}: {error}")))).transpose()
}
