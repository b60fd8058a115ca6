//! `GET /v1/usage`: who has used the quotas of the cluster recently.

mod csv;
mod listing;

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse as _;
use axum::routing::get;
use quorate_api::usage::UsageAnswer;
use quorate_limits::PolicyName;
use quorate_node_platform::long_work;

use self::listing::to_answer;
use super::answer::{HandlerResult, PathParts, bad_request};
use super::query::parameter;
use super::{HttpState, SharedHttpState, answer, holds};
use crate::access::Sender;

/// All members are asked at most this often, however many clients ask.
const RECENT: Duration = Duration::from_secs(1);

pub(super) fn routes() -> Router<Arc<HttpState>> {
    Router::new()
        .route("/v1/usage", get(usage))
        .route("/v1/usage/{namespace}/{name}", get(usage_of))
        .route("/v1/holds", get(holds::list))
}

/// `GET /v1/usage`: the policies that are used most, and the heaviest clients of each.
async fn usage(State(http_state): SharedHttpState, sender: Sender, RawQuery(query): RawQuery) -> HandlerResult {
    let format = Format::of(query.as_deref()).map_err(bad_request)?;
    let mut recent = http_state.recent_usage.lock().await;
    let usage = match &*recent {
        Some((at, usage)) if at.elapsed() < RECENT => Arc::clone(usage),
        _ => Arc::clone(&recent.insert((Instant::now(), Arc::new(http_state.node.usage(None).await))).1),
    };
    drop(recent);
    // With thousands of policies this takes a tenth of a second.
    Ok(long_work(|| format.answer(&to_answer(Arc::unwrap_or_clone(usage), &http_state.node, &sender))))
}

/// `GET /v1/usage/{namespace}/{name}`: the heaviest clients of one policy.
async fn usage_of(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts((namespace, name)): PathParts<(String, String)>,
    RawQuery(query): RawQuery,
) -> HandlerResult {
    let format = Format::of(query.as_deref()).map_err(bad_request)?;
    let name = PolicyName { namespace, name };
    if http_state.node.rules().find(&name).is_none() {
        return Ok(super::policies::unknown(&name));
    }
    Ok(format.answer(&to_answer(http_state.node.usage(Some(&name)).await, &http_state.node, &sender)))
}

/// The parameters `format` and `bom`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Json,
    /// Without a byte order mark, Excel does not read it as UTF-8.
    Csv {
        has_bom: bool,
    },
}

impl Format {
    fn of(query: Option<&str>) -> Result<Self, String> {
        let has_bom = match parameter(query, "bom").as_ref().map(Option::as_deref) {
            Ok(None | Some("false")) => false,
            Ok(Some("true")) => true,
            _ => return Err("bom: give true or false".to_owned()),
        };
        match parameter(query, "format").as_ref().map(Option::as_deref) {
            Ok(None | Some("json")) if has_bom => Err("bom: needs format=csv".to_owned()),
            Ok(None | Some("json")) => Ok(Self::Json),
            Ok(Some("csv")) => Ok(Self::Csv { has_bom }),
            _ => Err("format: give json or csv".to_owned()),
        }
    }

    fn answer(self, usage: &UsageAnswer) -> Response<Body> {
        match self {
            Self::Json => answer::json(StatusCode::OK, usage),
            Self::Csv { has_bom } => {
                let text = [if has_bom { "\u{feff}" } else { "" }, &csv::of(usage)].concat();
                ([(CONTENT_TYPE, "text/csv; charset=utf-8")], text).into_response()
            }
        }
    }
}
