//! `/v1/holds`: reservations, which are charged first and settled later. And checks that wait, or are charged once for each id.

use std::sync::Arc;
use std::time::{Duration as StdDuration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse as _;
use axum::routing::{get, post};
use quorate_api::http::{
    CheckBody, ErrorCode, HoldAnswer, HoldBody, HoldOptions, RenewHoldBody, SettleBody, SettledAnswer, parse_body,
    policy_ref,
};
use quorate_api::locks::{ReleasedAnswer, RenewedAnswer};
use quorate_api::usage::{HeldCharge, HoldList, LiveHold};
use quorate_limits::{
    Override, Request, RequestKey, ReservationCommand, ReservationId, ReservationOutcome, Rules, SLOTS_MAX, SentNonce,
};
use quorate_node_replica::admission::{
    AttemptOptions, AttemptResult, AttemptVerdict, Reservation, Unavailable, UnavailableReason,
};

use super::answer::{BoundedBody, HandlerResult, PathParts, bad_request};
use super::check_headers::Timeout;
use super::check_json::{self, Granted, bounded, status_of};
use super::guard::{Callers, refuse};
use super::idempotency_key::IdempotencyKey;
use super::locks::{ID_BYTES_MAX, NAME_BYTES_MAX, TTL, WAIT_MAX, nanos, own_seconds, seconds, span, text};
use super::nonce::{NonceHeader, refuse_stale};
use super::{BODY_BYTES_MAX, DECISION_DEADLINE, HttpState, SharedHttpState, answer, older_members};
use crate::access::Sender;
use crate::half_close::Connection;
use crate::request_bounds::HITS_MAX;

/// Maximum number of reservations in a list, and of the limits of each.
const LISTED_MAX: usize = 100;
const LISTED_CHARGES_MAX: usize = 10;

pub(super) fn routes() -> Router<Arc<HttpState>> {
    Router::new()
        .route("/v1/holds", post(reserve))
        .route("/v1/holds/{id}", get(find).delete(release))
        .route("/v1/holds/{id}/settle", post(settle))
        .route("/v1/holds/{id}/renew", post(renew))
}

/// `GET /v1/holds`: reservations in force, of the domains that the sender may use.
pub(super) async fn list(State(http_state): SharedHttpState, sender: Sender) -> Response<Body> {
    let rules = http_state.node.rules();
    let live = http_state.node.limiter().live_reservations(LISTED_MAX).into_iter();
    let own = live.filter(|hold| sender.may_use(|domain| rules.is_id_in(domain, hold.id.0)));
    let holds = own.map(|hold| LiveHold {
        owner: hold.owner().map(ToOwned::to_owned),
        expires_in_seconds: seconds(hold.left_ns),
        charges: hold
            .charges()
            .filter_map(|(policy, limit, hits)| Some((&rules.policy(policy)?.name, limit, hits)))
            .take(LISTED_CHARGES_MAX)
            .map(|(policy, limit, hits)| HeldCharge { policy: policy_ref(policy), limit: limit.to_owned(), hits })
            .collect(),
    });
    answer::json(StatusCode::OK, &HoldList { holds: holds.collect() })
}

async fn reserve(
    State(http_state): SharedHttpState,
    sender: Sender,
    connection: Connection,
    key: IdempotencyKey,
    nonce: NonceHeader,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let (check, options) = parse_body::<HoldBody>(&body).map_err(bad_request)?.into_check();
    if let Err(denied) = sender.check_domain(&check.domain) {
        return Ok(refuse(&denied, Callers::Clients));
    }
    if check.hits < 0 || (check.hits == 0 && check.costs.is_empty()) {
        return Err(bad_request(format!("hits: {} cannot be reserved; give 1 or more", check.hits)));
    }
    let check = key.add_to(check);
    let response =
        attempt(&http_state, &sender, &connection, check, Some(options), nonce.nonce()?, Timeout::DEFAULT).await;
    Ok(nonce.renew(&http_state, http_state.with_role(response)))
}

/// The reservation for a request, within its bounds.
fn reservation(options: HoldOptions, request: &Request, rules: &Rules) -> Result<Reservation, String> {
    let HoldOptions { owner, ttl, slots, wait } = options;
    let ttl = match (ttl, rules.hold_timeout(request)) {
        (Some(ttl), _) => span("ttl", ttl, TTL)?,
        (None, Some(timeout_ns)) => StdDuration::from_nanos(timeout_ns),
        (None, None) => return Err(
            "ttl is missing; give when the reservation ends, such as 30s, or create a policy with a Concurrency limit"
                .to_owned(),
        ),
    };
    if !(1..=SLOTS_MAX).contains(&slots) {
        return Err(format!("slots: {slots} is out of bounds; give 1 to {SLOTS_MAX}"));
    }
    let wait = bounded_wait(wait)?;
    let owner = owner.map(|owner| text("owner", &owner, NAME_BYTES_MAX)).transpose()?;
    Ok(Reservation { ttl, slots, wait, owner })
}

fn bounded_wait(wait: Option<quorate_api::Duration>) -> Result<StdDuration, String> {
    wait.map_or(Ok(StdDuration::ZERO), |wait| span("wait", wait, (StdDuration::ZERO, WAIT_MAX)))
}

/// What identifies the repetitions of a check or a reservation, if it has an id. `check` must have no `wait`.
pub(super) fn request_key(
    rules: &Rules,
    sender: &Sender,
    check: &CheckBody,
    hold: Option<&HoldOptions>,
) -> Result<Option<RequestKey>, String> {
    let Some(id) = &check.id else { return Ok(None) };
    let id = text("id", id, ID_BYTES_MAX)?;
    // How long it waits may differ between repetitions.
    let lasting = hold.cloned().map(|hold| HoldOptions { wait: None, ..hold });
    let content = serde_json::to_vec(&(check, lasting)).unwrap_or_default();
    Ok(Some(rules.request_key(sender.name(), &check.domain, &id, &content)))
}

/// Decides a check that has an id, waits, may be charged partly, or is a reservation.
pub(super) async fn attempt(
    http_state: &HttpState,
    sender: &Sender,
    connection: &Connection,
    mut check: CheckBody,
    hold: Option<HoldOptions>,
    nonce: Option<SentNonce>,
    timeout: Timeout,
) -> HandlerResult {
    let since = Instant::now();
    let rules = http_state.node.rules();
    let check_wait = bounded_wait(check.wait.take()).map_err(bad_request)?;
    let key = request_key(&rules, sender, &check, hold.as_ref()).map_err(bad_request)?;
    let is_partial = check.partial;
    let is_patient = timeout.is_patient(&check);
    let request = bounded(check).map_err(bad_request)?;
    let is_reservation = hold.is_some();
    let reservation = hold.map(|hold| reservation(hold, &request, &rules)).transpose().map_err(bad_request)?;
    let wait = reservation.as_ref().map_or(check_wait, |reservation| reservation.wait);
    let options = AttemptOptions { is_partial, key, nonce, reservation, is_patient };
    let limiter = http_state.node.limiter();
    let outcome = async {
        if check_wait.is_zero() {
            limiter.attempt(&request, options, timeout.deadline).await
        } else {
            limiter.check_and_wait(&request, options, check_wait, timeout.deadline).await
        }
    };
    let outcome = match connection.wait_for(wait, outcome).await {
        Ok(Err(Unavailable { reason: UnavailableReason::OlderMembers, .. })) if !check_wait.is_zero() => {
            return Ok(older_members::refuse("a check with wait"));
        }
        Ok(outcome) => outcome,
        Err(closed) => return Ok(closed.into_response()),
    };
    if !wait.is_zero() {
        http_state.metrics.waited(if is_reservation { "hold" } else { "check" }, since.elapsed());
    }
    // A client that has agreed to wait does not make the decision slow.
    let since = since + wait.min(since.elapsed());
    Ok(respond_to_attempt(http_state, &Asked { request: &request, is_partial, is_reservation, since }, outcome))
}

/// What the response to an attempt depends on, besides its outcome.
#[derive(Clone, Copy)]
pub(super) struct Asked<'a> {
    pub request: &'a Request,
    pub is_partial: bool,
    pub is_reservation: bool,
    pub since: Instant,
}

/// The response to an attempt. It also counts the decision.
pub(super) fn respond_to_attempt(http_state: &HttpState, asked: &Asked<'_>, outcome: AttemptResult) -> Response<Body> {
    let Asked { request, is_partial, is_reservation, since } = *asked;
    let (verdict, hits, hold) = match outcome {
        Ok(Ok(AttemptVerdict { verdict, hits, reservation, .. })) => (verdict, hits, reservation),
        Ok(Err(ReservationOutcome::Ended)) => {
            let text = "this reservation has ended, or was made before a restore; make a new one, with a new id";
            return answer::error(StatusCode::CONFLICT, ErrorCode::ReservationEnded, text);
        }
        Ok(Err(outcome)) => return respond(&outcome),
        Err(unavailable) => {
            let answer = if is_reservation {
                // There is no reservation, so nothing can be settled.
                answer::unavailable(unavailable.reason)
            } else {
                check_json::undecided(&unavailable, http_state.node.rules().revision())
            };
            http_state.callers.count(since, &Err(unavailable));
            return answer;
        }
    };
    let hold = hold
        .map(|(id, left)| HoldAnswer { id: format!("{:032x}", id.0), expires_in_seconds: own_seconds(nanos(left)) });
    let granted = Granted { hits: is_partial.then_some(hits), hold };
    let response = check_json::respond(status_of(&verdict), request, &verdict, &granted);
    http_state.callers.check_request(request, &verdict);
    http_state.callers.count(since, &Ok(verdict));
    response
}

/// Sends a command for the reservation with this id.
async fn send(
    http_state: &HttpState,
    sender: &Sender,
    id: &str,
    command: impl FnOnce(ReservationId) -> ReservationCommand,
) -> HandlerResult {
    let Some(hold) = u128::from_str_radix(id, 16).ok().filter(|_| id.len() == 32) else {
        return Err(bad_request(format!("{id:?} is not the id of a reservation; use hold.id of the response")));
    };
    let rules = http_state.node.rules();
    if !sender.may_use(|domain| rules.is_id_in(domain, hold)) {
        return Ok(respond(&ReservationOutcome::Unknown));
    }
    let command = command(ReservationId(hold));
    let is_settlement = matches!(command, ReservationCommand::Settle { .. } | ReservationCommand::SettleCosts { .. });
    Ok(match http_state.node.limiter().change_reservation(command, DECISION_DEADLINE).await {
        Ok(ReservationOutcome::OtherRequest) => answer::error(
            StatusCode::CONFLICT,
            ErrorCode::AlreadySettled,
            "this reservation was settled with other hits or costs; nothing was changed",
        ),
        Ok(ReservationOutcome::Ended) if is_settlement => answer::error(
            StatusCode::CONFLICT,
            ErrorCode::ReservationEnded,
            "this reservation has ended by its release, so it cannot be settled",
        ),
        Ok(ReservationOutcome::SettledCosts(settled)) => {
            let mut shown = SettledAnswer::from(&*settled);
            shown.unused_costs.retain(|unit| !may_be_exempt(&rules, hold, unit));
            http_state.callers.note_unused_costs(&shown.unused_costs);
            answer::json(StatusCode::OK, &shown)
        }
        Ok(outcome) => respond(&outcome),
        Err(Unavailable { reason, .. }) => answer::unavailable(reason),
    })
}

/// Whether a policy with this unit may have exempted the client of a reservation, which then has no record of that policy.
fn may_be_exempt(rules: &Rules, hold: u128, unit: &str) -> bool {
    rules.policies().any(|(.., policy)| {
        policy.limits.iter().any(|limit| limit.unit.as_deref() == Some(unit))
            && (policy.overrides.iter().any(Override::is_exempt) || rules.overrides().count_of(&policy.name) > 0)
            && rules.is_id_in(&policy.domain, hold)
    })
}

async fn settle(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts(id): PathParts<String>,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let SettleBody { hits, costs } = parse_body(&body).map_err(bad_request)?;
    if let Some(hits) = hits.filter(|hits| *hits > HITS_MAX.unsigned_abs()) {
        return Err(bad_request(format!("hits: {hits} is out of bounds; give 0 to {HITS_MAX}")));
    }
    if hits.is_none() && costs.is_none() {
        return Err(bad_request("missing field `hits`; give the hits or the costs that were used"));
    }
    let command = |reservation| match (hits, costs.unwrap_or_default().0) {
        // Older members know only this one.
        (Some(hits), costs) if costs.is_empty() => ReservationCommand::Settle { reservation, hits },
        (hits, costs) => ReservationCommand::SettleCosts { reservation, hits, costs },
    };
    send(&http_state, &sender, &id, command).await
}

async fn renew(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts(id): PathParts<String>,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let RenewHoldBody { ttl } = parse_body(&body).map_err(bad_request)?;
    let ttl_ns = nanos(span("ttl", ttl, TTL).map_err(bad_request)?);
    send(&http_state, &sender, &id, |hold| ReservationCommand::Renew { reservation: hold, ttl_ns }).await
}

async fn release(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts(id): PathParts<String>,
) -> HandlerResult {
    send(&http_state, &sender, &id, ReservationCommand::Release).await
}

async fn find(State(http_state): SharedHttpState, sender: Sender, PathParts(id): PathParts<String>) -> HandlerResult {
    send(&http_state, &sender, &id, ReservationCommand::Find).await
}

pub(super) fn respond(outcome: &ReservationOutcome) -> Response<Body> {
    match *outcome {
        ReservationOutcome::Settled(settled) => answer::json(StatusCode::OK, &SettledAnswer::from(settled)),
        ReservationOutcome::SettledCosts(ref settled) => answer::json(StatusCode::OK, &SettledAnswer::from(&**settled)),
        ReservationOutcome::Live { left_ns } => {
            answer::json(StatusCode::OK, &RenewedAnswer { expires_in_seconds: own_seconds(left_ns) })
        }
        ReservationOutcome::Released(released) => answer::json(StatusCode::OK, &ReleasedAnswer { released }),
        ReservationOutcome::OtherRequest => answer::error(
            StatusCode::CONFLICT,
            ErrorCode::IdReused,
            "this id was used for another request; nothing was changed",
        ),
        ReservationOutcome::Ended => answer::error(
            StatusCode::CONFLICT,
            ErrorCode::ReservationEnded,
            "this reservation has ended; make a new one, with a new id",
        ),
        ReservationOutcome::Unknown => {
            let text = "there is no such reservation, or it has ended; it can be settled for a minute after its end";
            answer::error(StatusCode::NOT_FOUND, ErrorCode::UnknownReservation, text)
        }
        ReservationOutcome::TooManyOfOwner { max } => {
            let text = format!("this owner has {max} reservations already, or fewer with many limits; release some");
            answer::error(StatusCode::INSUFFICIENT_STORAGE, ErrorCode::TooMany, text)
        }
        ReservationOutcome::Full { bytes, max } => {
            let text = format!("reservations and kept answers take {bytes} bytes of memory, of {max}; settle some");
            answer::error(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::MemoryFull, text)
        }
        ReservationOutcome::TooOld { horizon } => {
            let text = format!(
                "time: the ids of reports up to {horizon} are forgotten, so this one may have counted already; nothing was \
                 charged. If it has not, send it without time"
            );
            answer::error(StatusCode::UNPROCESSABLE_ENTITY, ErrorCode::ReportTooOld, text)
        }
        ReservationOutcome::StaleNonce(current) => refuse_stale(current),
        ReservationOutcome::NotYet => {
            let text = "not all members support reservations and ids yet; upgrade all of them";
            answer::error(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::OlderMembers, text)
        }
        // The limiter turns these into verdicts and leases.
        ReservationOutcome::Attempted(_)
        | ReservationOutcome::Repeated(_)
        | ReservationOutcome::AlreadyReported(_)
        | ReservationOutcome::Withdrawn
        | ReservationOutcome::Leased(_) => {
            answer::error(StatusCode::INTERNAL_SERVER_ERROR, ErrorCode::Internal, "unexpected outcome")
        }
    }
}

#[cfg(test)]
mod tests;
