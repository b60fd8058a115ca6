//! `POST /v1/report`: charges what was spent already, so no limit denies it.

use std::time::Instant;

use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::http::{CheckBody, ReportBody, parse_body};
use quorate_node_replica::admission::AttemptOptions;

use super::answer::{BoundedBody, HandlerResult, bad_request};
use super::check_json::{Granted, bounded, respond};
use super::guard::{Callers, refuse};
use super::idempotency_key::IdempotencyKey;
use super::locks::{ID_BYTES_MAX, text};
use super::{BODY_BYTES_MAX, DECISION_DEADLINE, Doors, SharedDoors, answer, holds};
use crate::access::Sender;

pub(super) async fn report(
    State(doors): SharedDoors,
    sender: Sender,
    key: IdempotencyKey,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> Response<Body> {
    doors.with_role(charge(&doors, &sender, key, &body).await)
}

async fn charge(doors: &Doors, sender: &Sender, key: IdempotencyKey, body: &[u8]) -> HandlerResult {
    let since = Instant::now();
    let check = key.add_to(CheckBody::from(parse_body::<ReportBody>(body).map_err(bad_request)?));
    if let Err(denied) = sender.check_domain(&check.domain) {
        return Ok(refuse(&denied, Callers::Clients));
    }
    if check.hits < 0 {
        return Err(bad_request(format!("hits: {} cannot be reported; give 0 or more", check.hits)));
    }
    let id = check.id.as_ref().map(|id| text("id", id, ID_BYTES_MAX)).transpose().map_err(bad_request)?;
    let key = id.map(|id| {
        // Reports have ids of their own, so that one can have the id of the check before it. No token has this name.
        let sender = format!("{}\0report", sender.name());
        doors.node.rules().request_key(&sender, &check.domain, &id, &serde_json::to_vec(&check).unwrap_or_default())
    });
    let mut request = bounded(check).map_err(bad_request)?;
    request.descriptors.iter_mut().for_each(|descriptor| descriptor.is_report = true);
    let limiter = doors.node.limiter();
    let decision = if key.is_none() {
        limiter.decide(&request, DECISION_DEADLINE).await
    } else {
        match limiter.attempt(&request, AttemptOptions { key, ..AttemptOptions::default() }, DECISION_DEADLINE).await {
            Ok(Ok(attempt)) => Ok(attempt.verdict),
            Ok(Err(outcome)) => return Ok(holds::respond(&outcome)),
            Err(unavailable) => Err(unavailable),
        }
    };
    doors.callers.count(since, &decision);
    Ok(match &decision {
        Ok(verdict) => {
            doors.callers.check_request(&request, verdict);
            respond(StatusCode::OK, &request, verdict, &Granted::default())
        }
        Err(unavailable) => answer::unavailable(unavailable.reason),
    })
}
