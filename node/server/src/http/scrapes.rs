//! The routes that read all metrics. With many policies that takes long, and anybody may request it. So each route reads
//! them once at a time, for all requests that wait, and on no thread that decides.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Instant;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse as _;
use prometheus::TEXT_FORMAT;
use quorate_api::http::ErrorCode;
use tokio::sync::Mutex;

use super::{HttpState, SharedHttpState, answer};

#[derive(Default)]
pub(super) struct Scrapes {
    with_clients: LastScrape,
    without_clients: LastScrape,
    denied: LastScrape,
}

/// When the last reading of a route began, and its result.
#[derive(Clone, Default)]
struct LastScrape(Arc<Mutex<Option<(Instant, Bytes)>>>);

impl LastScrape {
    /// The result of a reading that began after this call.
    async fn next<E: Display>(
        self,
        read: impl FnOnce() -> Result<String, E> + Send + 'static,
    ) -> Result<Bytes, String> {
        let arrived = Instant::now();
        let mut last = self.0.lock_owned().await;
        if let Some((_, body)) = last.as_ref().filter(|(began, _)| *began > arrived) {
            return Ok(body.clone());
        }
        // The thread keeps the lock even if the client gives up.
        let reading = tokio::task::spawn_blocking(move || {
            let began = Instant::now();
            let body = Bytes::from(read().map_err(|error| error.to_string())?);
            *last = Some((began, body.clone()));
            Ok(body)
        });
        reading.await.map_err(|error| error.to_string())?
    }
}

/// `GET /metrics` on the data port.
pub(super) async fn metrics(State(http_state): SharedHttpState) -> Response<Body> {
    encode(http_state.scrapes.with_clients.clone(), http_state, true).await
}

/// `GET /metrics` on the health port, which needs no credentials.
pub(super) async fn metrics_without_clients(State(http_state): SharedHttpState) -> Response<Body> {
    encode(http_state.scrapes.without_clients.clone(), http_state, false).await
}

async fn encode(last: LastScrape, http_state: Arc<HttpState>, names_clients: bool) -> Response<Body> {
    let text = last.next(move || http_state.metrics.text(&http_state.node.figures(), names_clients)).await;
    text.map_or_else(|error| failed(&error), |text| ([(CONTENT_TYPE, TEXT_FORMAT)], text).into_response())
}

/// `GET /v1/denied`: how many requests each policy denied on this node since its start.
pub(super) async fn denied(State(http_state): SharedHttpState) -> Response<Body> {
    let json =
        http_state.scrapes.denied.clone().next(move || serde_json::to_string(&http_state.metrics.denied())).await;
    json.map_or_else(|error| failed(&error), |json| answer::raw(StatusCode::OK, json))
}

fn failed(error: &str) -> Response<Body> {
    answer::error(StatusCode::INTERNAL_SERVER_ERROR, ErrorCode::Internal, format!("cannot encode the metrics: {error}"))
}

#[cfg(test)]
mod tests {
    use futures::future::{join, join_all};

    use super::*;

    #[tokio::test]
    async fn waiting_requests_share_a_reading_and_a_later_one_gets_its_own() {
        let last = LastScrape::default();
        let scrape = |number: u8| last.clone().next(move || Ok::<_, String>(number.to_string()));
        let busy = last.0.lock().await;
        let (bodies, ()) = join(join_all((0..20).map(scrape)), async { drop(busy) }).await;
        assert_eq!(bodies, vec![Ok(Bytes::from("0")); 20]);
        assert_eq!(scrape(99).await, Ok(Bytes::from("99")));
    }
}
