//! `GET /v1/events/{namespace}`: the events behind a cursor. A request may wait for the first of them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse as _;
use quorate_api::accounts::{EventAnswer, EventList, MissedEvents, PAGE_MAX};
use quorate_api::http::ErrorCode;
use quorate_limits::{Event, EventCursor};

use super::Refusal;
use super::query::{count, distinct, entry};
use crate::access::Sender;
use crate::half_close::Connection;
use crate::http::answer::{self, PathParts};
use crate::http::locks::{WAIT_MAX, span};
use crate::http::masked_ids::mask;
use crate::http::{DECISION_DEADLINE, HttpState, SharedHttpState};

struct EventQuery {
    after: Option<EventCursor>,
    wait: Duration,
    limit: usize,
    /// The name of the policy, without its namespace.
    policy: Option<String>,
    /// Keys that the client must have, with their values.
    client: Vec<(String, String)>,
}

impl EventQuery {
    fn parse(query: Option<&str>) -> Result<Self, String> {
        let mut parsed = Self { after: None, wait: Duration::ZERO, limit: PAGE_MAX, policy: None, client: Vec::new() };
        for (key, value) in distinct(query)? {
            match key.as_str() {
                // So that a script can begin with an empty variable.
                "after" if value.is_empty() => {}
                "after" => {
                    parsed.after = Some(position(&value).ok_or("after: is no cursor; give `next` of the last answer")?);
                }
                "limit" => parsed.limit = count(&key, &value)?,
                "wait" if value == "0" || value == "0s" => {}
                "wait" => {
                    let wait = value.parse().map_err(|error| format!("wait: {error}"))?;
                    parsed.wait = span("wait", wait, (Duration::ZERO, WAIT_MAX))?;
                }
                "policy" if value.is_empty() || value.contains('/') => {
                    return Err(format!("policy: {value:?} is not a valid name; give it without the namespace"));
                }
                "policy" => parsed.policy = Some(value),
                _ => parsed.client.push(entry(&key, value, "after, wait, limit, policy or key.KEY")?),
            }
        }
        Ok(parsed)
    }

    /// A wanted event, as readers may see it. They can name a client by its masked id too.
    fn select(&self, event: Event) -> Option<Event> {
        let client = Arc::clone(&event.period.client);
        let event = Event { period: mask(&event.domain, event.period), ..event };
        let is_wanted = self.policy.as_ref().is_none_or(|policy| *policy == event.policy)
            && self.client.iter().all(|entry| client.contains(entry) || event.period.client.contains(entry));
        is_wanted.then_some(event)
    }
}

pub(super) async fn list(
    State(http_state): SharedHttpState,
    sender: Sender,
    connection: Connection,
    PathParts(namespace): PathParts<String>,
    RawQuery(query): RawQuery,
) -> Result<Response<Body>, Refusal> {
    let query = EventQuery::parse(query.as_deref())?;
    http_state.node.limiter().rules_with_accounts(DECISION_DEADLINE).await?;
    Ok(match connection.wait_for(query.wait, first_events(&http_state, &sender, &namespace, &query)).await {
        Ok(Ok(list)) => answer::json(StatusCode::OK, &list),
        Ok(Err(oldest)) => {
            let error = "events behind this cursor may be missing: it is too old, from before a restore, or from another \
                         namespace. Read the accounts to catch up, and go on with `next`";
            let missed = MissedEvents { error: error.to_owned(), next: cursor(oldest), code: ErrorCode::MissedEvents };
            answer::json(StatusCode::GONE, &missed)
        }
        Err(closed) => closed.into_response(),
    })
}

/// The next events that the sender may see. The error is the cursor of the oldest event.
async fn first_events(
    http_state: &HttpState,
    sender: &Sender,
    namespace: &str,
    query: &EventQuery,
) -> Result<EventList, EventCursor> {
    let limiter = http_state.node.limiter();
    let until = Instant::now() + query.wait;
    let mut after = query.after;
    loop {
        let page = limiter.events(namespace, after)?;
        let mut events = Vec::new();
        let mut next = page.from;
        for (event, behind) in page.events() {
            if events.len() == query.limit {
                break;
            }
            let shown = query.select(event).filter(|event| sender.check_domain(&event.domain).is_ok());
            events.extend(shown.map(|event| EventAnswer::new(namespace, &event)));
            next = behind;
        }
        if !events.is_empty() || (page.is_last && (Instant::now() >= until || !limiter.pause_for_events().await)) {
            return Ok(EventList { events, next: cursor(next) });
        }
        after = Some(next);
        tokio::task::yield_now().await;
    }
}

fn cursor(EventCursor { stream, number }: EventCursor) -> String {
    format!("{stream:016x}{number:016x}")
}

fn position(cursor: &str) -> Option<EventCursor> {
    let (stream, number) = cursor.split_at_checked(16).filter(|(_, number)| number.len() == 16)?;
    Some(EventCursor { stream: u64::from_str_radix(stream, 16).ok()?, number: u64::from_str_radix(number, 16).ok()? })
}
