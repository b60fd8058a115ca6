//! Ends the streams of a node that stops, or that leaves its cluster. Only the end of a response has its true cost, so the
//! node waits for open streams before it lets them go.

use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::streams::{StreamPhase, Streams};

/// Released log filters name this target.
const LOG_TARGET: &str = "quorate_node_server::ext_proc";
/// How long the streams that were let go may take to settle, and to return the bytes that they hold back.
const SETTLING_GRACE: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Takes `streams` through their phases once they are closed. `hurry` ends the wait before `patience` is over.
pub(super) async fn run(streams: &Streams, patience: Duration, hurry: &Notify) {
    streams.until(StreamPhase::Closed).await;
    if streams.open() > 0 {
        tracing::info!(streams = streams.open(), timeout = ?patience, "waiting for running responses");
    }
    tokio::select! {
        biased;
        () = idle(streams) => {}
        _ = timeout(patience, hurry.notified()) => tracing::warn!(
            target: LOG_TARGET,
            streams = streams.open(),
            "responses are still running; charging them without their final cost, and letting them go on; to wait longer \
             after SIGTERM, raise STREAM_DRAIN_TIMEOUT"
        ),
    }
    streams.advance(StreamPhase::LetGo);
    if timeout(SETTLING_GRACE, idle(streams)).await.is_err() {
        tracing::warn!(
            streams = streams.open(),
            "streams have not ended in time; onExpiry decides what is charged for those that are not settled"
        );
    }
    streams.advance(StreamPhase::Drained);
}

pub(super) async fn idle(streams: &Streams) {
    while streams.open() > 0 {
        sleep(POLL_INTERVAL).await;
    }
}
