//! `/v1/locks` and `/v1/owners`: locks with fencing tokens.

use std::sync::Arc;
use std::time::{Duration as StdDuration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{Response, StatusCode};
use axum::response::IntoResponse;
use axum::routing::{get, post};
use quorate_api::Duration;
use quorate_api::http::{ErrorCode, parse_body};
use quorate_api::locks::{
    AcquireBody, AcquiredAnswer, HeldAnswer, HolderAnswer, LockAnswer, LocksAnswer, OwnerAnswer, ReleasedAnswer,
    ReleasedOwnerAnswer, RenewBody, RenewOwnerBody, RenewedAnswer, RenewedOwnerAnswer,
};
use quorate_api::spec::DEFAULT_DOMAIN;
use quorate_limits::{
    Acquire, LISTED_MAX, LockCommand, LockName, LockOutcome, LockQuery, LockStatus, OwnerStatus, PERMITS_MAX,
};
use quorate_node_replica::admission::Unavailable;
use serde::Serialize;

use super::answer::{BoundedBody, HandlerResult, PathParts, bad_request};
use super::guard::{Callers, refuse};
use super::query::parameter;
use super::{BODY_BYTES_MAX, HttpState, SharedHttpState, answer};
use crate::access::Sender;
use crate::half_close::Connection;
use crate::request_bounds::DOMAIN_BYTES_MAX;

/// Maximum length of the names of locks and owners, in bytes.
pub(super) const NAME_BYTES_MAX: usize = 256;
/// Maximum length of the id that a client chooses for a request, in bytes.
pub(super) const ID_BYTES_MAX: usize = 64;
pub(super) const TTL: (StdDuration, StdDuration) = (StdDuration::from_secs(1), StdDuration::from_hours(24));
pub(super) const WAIT_MAX: StdDuration = StdDuration::from_mins(1);
const DELAY_MAX: StdDuration = StdDuration::from_mins(1);
/// Clients lose this part of a lock's time, because clocks differ in speed.
const DRIFT: u64 = 100;

pub(super) fn routes() -> Router<Arc<HttpState>> {
    Router::new()
        .route("/v1/locks", get(list))
        .route("/v1/locks/{name}", post(acquire).put(renew).delete(release).get(find))
        .route("/v1/owners/{owner}", get(find_owner).delete(release_owner))
        .route("/v1/owners/{owner}/renew", post(renew_owner))
}

/// A field with its text, checked.
pub(super) fn text(field: &str, text: &str, bytes_max: usize) -> Result<Arc<str>, String> {
    if text.is_empty() {
        return Err(format!("{field}: is missing or empty; use 1 to {bytes_max} bytes"));
    }
    if text.len() > bytes_max {
        return Err(format!("{field}: has {} bytes; use 1 to {bytes_max}", text.len()));
    }
    Ok(text.into())
}

pub(super) fn span(field: &str, span: Duration, (min, max): (StdDuration, StdDuration)) -> Result<StdDuration, String> {
    let given = StdDuration::from_nanos(span.as_nanos());
    if given < min || given > max {
        let min = if min.is_zero() { "0s".to_owned() } else { format!("{min:?}") };
        return Err(format!("{field}: {span} is outside the range; use {min} to {max:?}"));
    }
    Ok(given)
}

pub(super) fn nanos(span: StdDuration) -> u64 {
    u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)
}

/// The domain of a request, which its sender may use.
struct Domain(Arc<str>);

impl Domain {
    /// The outer error is a response to a sender who may not use the domain.
    fn check(domain: &str, sender: &Sender) -> Result<Result<Self, Response<Body>>, String> {
        let name = text("domain", domain, DOMAIN_BYTES_MAX)?;
        Ok(sender.check_domain(domain).map(|()| Self(name)).map_err(|denied| refuse(&denied, Callers::Clients)))
    }

    fn lock(&self, name: &str) -> Result<LockName, String> {
        Ok(LockName { domain: Arc::clone(&self.0), name: text("the lock's name", name, NAME_BYTES_MAX)? })
    }
}

/// Checks the domain, or returns from the handler.
macro_rules! domain {
    ($domain:expr, $sender:expr) => {
        match Domain::check($domain, &$sender).map_err(bad_request)? {
            Ok(domain) => domain,
            Err(response) => return Ok(response),
        }
    };
}

/// A parameter of the query, or a default.
fn query<'a>(query: Option<&'a str>, name: &str, default: &'a str) -> Result<std::borrow::Cow<'a, str>, String> {
    match parameter(query, name) {
        Ok(value) => Ok(value.unwrap_or(default.into())),
        Err(_) => Err(format!("{name}: is not valid in a URL; encode it as UTF-8 with %XX")),
    }
}

fn number<T: std::str::FromStr>(name: &str, text: &str) -> Result<T, String> {
    if text.is_empty() {
        return Err(format!("{name}: is missing; add it to the query"));
    }
    text.parse().map_err(|_| format!("{name}: {text:?} is not a valid number"))
}

async fn acquire(
    State(http_state): SharedHttpState,
    connection: Connection,
    sender: Sender,
    PathParts(name): PathParts<String>,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let body: AcquireBody = parse_body(&body).map_err(bad_request)?;
    let domain = domain!(&body.domain, sender);
    let (acquire, wait) = to_acquire(&domain, &name, &body).map_err(bad_request)?;
    let since = Instant::now();
    let outcome = connection.wait_for(wait, http_state.node.limiter().acquire_lock(acquire, wait)).await;
    if !wait.is_zero() {
        http_state.metrics.waited("lock", since.elapsed());
    }
    Ok(outcome.map_or_else(IntoResponse::into_response, respond))
}

fn to_acquire(domain: &Domain, name: &str, body: &AcquireBody) -> Result<(Acquire, StdDuration), String> {
    let up_to = |max| (StdDuration::ZERO, max);
    let wait = body.wait.map_or(Ok(StdDuration::ZERO), |wait| span("wait", wait, up_to(WAIT_MAX)))?;
    let delay = body.lock_delay.map_or(Ok(StdDuration::ZERO), |delay| span("lockDelay", delay, up_to(DELAY_MAX)))?;
    if body.permits == 0 || body.permits > PERMITS_MAX {
        return Err(format!("permits: {} is outside the range; use 1 to {PERMITS_MAX}", body.permits));
    }
    if body.id.len() > ID_BYTES_MAX {
        return Err(format!("id: has {} bytes; use at most {ID_BYTES_MAX}", body.id.len()));
    }
    let acquire = Acquire {
        lock: domain.lock(name)?,
        owner: text("owner", &body.owner, NAME_BYTES_MAX)?,
        id: body.id.as_str().into(),
        ttl_ns: nanos(span("ttl", body.ttl, TTL)?),
        permits: body.permits,
        delay_ns: nanos(delay),
        wait: None,
    };
    Ok((acquire, wait))
}

async fn renew(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts(name): PathParts<String>,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let body: RenewBody = parse_body(&body).map_err(bad_request)?;
    let domain = domain!(&body.domain, sender);
    let command = || -> Result<LockCommand, String> {
        let ttl_ns = nanos(span("ttl", body.ttl, TTL)?);
        let owner = text("owner", &body.owner, NAME_BYTES_MAX)?;
        Ok(LockCommand::Renew { lock: domain.lock(&name)?, owner, token: body.token, ttl_ns })
    };
    Ok(respond(http_state.node.limiter().change_lock(command().map_err(bad_request)?).await))
}

async fn release(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts(name): PathParts<String>,
    RawQuery(raw): RawQuery,
) -> HandlerResult {
    let raw = raw.as_deref();
    let domain = domain!(&query(raw, "domain", DEFAULT_DOMAIN).map_err(bad_request)?, sender);
    let command = || -> Result<LockCommand, String> {
        let owner = text("owner", &query(raw, "owner", "")?, NAME_BYTES_MAX)?;
        let token = number("token", &query(raw, "token", "")?)?;
        Ok(LockCommand::Release { lock: domain.lock(&name)?, owner, token })
    };
    Ok(respond(http_state.node.limiter().change_lock(command().map_err(bad_request)?).await))
}

async fn find(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts(name): PathParts<String>,
    RawQuery(raw): RawQuery,
) -> HandlerResult {
    let raw = raw.as_deref();
    let domain = domain!(&query(raw, "domain", DEFAULT_DOMAIN).map_err(bad_request)?, sender);
    let lock = domain.lock(&name).map_err(bad_request)?;
    let wait = query(raw, "wait", "0s").map_err(bad_request)?.parse().map_err(bad_request)?;
    let wait = span("wait", wait, (StdDuration::ZERO, WAIT_MAX)).map_err(bad_request)?;
    let token = number("token", &query(raw, "token", "0").map_err(bad_request)?).map_err(bad_request)?;
    let found = http_state.node.limiter().await_change(lock, token, wait).await;
    Ok(match found {
        Ok(status) => ok(&to_answer(&domain.0, status)),
        Err(unavailable) => answer::unavailable(unavailable.reason),
    })
}

async fn list(State(http_state): SharedHttpState, sender: Sender, RawQuery(raw): RawQuery) -> HandlerResult {
    let raw = raw.as_deref();
    match &*query(raw, "allDomains", "false").map_err(bad_request)? {
        "true" => return list_all_domains(&http_state, &sender, raw).map(|locks| ok(&locks)).map_err(bad_request),
        "false" => {}
        other => return Err(bad_request(format!("allDomains: {other:?} is not valid; use true or false"))),
    }
    let domain = domain!(&query(raw, "domain", DEFAULT_DOMAIN).map_err(bad_request)?, sender).0;
    let list = || -> Result<LockQuery, String> {
        let max = listed_max(raw)?;
        let [prefix, after] = [query(raw, "prefix", "")?, query(raw, "after", "")?].map(|text| text.as_ref().into());
        Ok(LockQuery::List { domain: Arc::clone(&domain), prefix, after, max })
    };
    Ok(match http_state.node.limiter().query_locks(list().map_err(bad_request)?).await {
        Ok(LockOutcome::Locks(locks)) => {
            ok(&LocksAnswer { locks: locks.into_iter().map(|lock| to_answer(&domain, lock)).collect() })
        }
        outcome => respond(outcome),
    })
}

/// The locks of all domains that the sender may use. The leader answers only about one domain, so this node reads its own
/// state.
fn list_all_domains(http_state: &HttpState, sender: &Sender, raw: Option<&str>) -> Result<LocksAnswer, String> {
    for name in ["domain", "after"] {
        if !query(raw, name, "")?.is_empty() {
            return Err(format!("{name}: is only valid within one domain; leave out allDomains"));
        }
    }
    let prefix = query(raw, "prefix", "")?;
    let is_wanted =
        |lock: &LockName| lock.name.starts_with(&*prefix) && sender.may_use(|domain| *domain == *lock.domain);
    let held = http_state.node.limiter().held_locks(is_wanted, listed_max(raw)? as usize);
    Ok(LocksAnswer { locks: held.into_iter().map(|(domain, lock)| to_answer(&domain, lock)).collect() })
}

/// The parameter `limit`.
fn listed_max(raw: Option<&str>) -> Result<u32, String> {
    let max: u32 = number("limit", &query(raw, "limit", "100")?)?;
    if max == 0 || max as usize > LISTED_MAX {
        return Err(format!("limit: {max} is outside the range; use 1 to {LISTED_MAX}"));
    }
    Ok(max)
}

async fn renew_owner(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts(owner): PathParts<String>,
    BoundedBody(body): BoundedBody<BODY_BYTES_MAX>,
) -> HandlerResult {
    let body: RenewOwnerBody = parse_body(&body).map_err(bad_request)?;
    let domain = domain!(&body.domain, sender).0;
    let owner = text("owner", &owner, NAME_BYTES_MAX).map_err(bad_request)?;
    let ttl_ns = nanos(span("ttl", body.ttl, TTL).map_err(bad_request)?);
    let limiter = http_state.node.limiter();
    let renew = LockCommand::RenewOwner { domain: Arc::clone(&domain), owner: Arc::clone(&owner), ttl_ns };
    let mut outcome = limiter.change_lock(renew).await;
    if let Ok(LockOutcome::Owner(OwnerStatus { lost: 1.., lost_names, .. })) = &mut outcome
        && let Ok(LockOutcome::Owner(status)) = limiter.query_locks(LockQuery::FindOwner { domain, owner }).await
    {
        *lost_names = status.lost_names;
    }
    Ok(match outcome {
        Ok(LockOutcome::Owner(status)) => {
            let renewed = RenewedOwnerAnswer {
                renewed: status.held,
                lost: status.lost,
                lost_names: status.lost_names.iter().map(ToString::to_string).collect(),
                expires_in_seconds: own_seconds(status.left_ns),
            };
            ok(&renewed)
        }
        outcome => respond(outcome),
    })
}

async fn find_owner(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts(owner): PathParts<String>,
    RawQuery(raw): RawQuery,
) -> HandlerResult {
    let domain = domain!(&query(raw.as_deref(), "domain", DEFAULT_DOMAIN).map_err(bad_request)?, sender).0;
    let owner = text("owner", &owner, NAME_BYTES_MAX).map_err(bad_request)?;
    let found = http_state.node.limiter().query_locks(LockQuery::FindOwner { domain, owner: Arc::clone(&owner) }).await;
    Ok(match found {
        Ok(LockOutcome::Owner(status)) => {
            let texts = |names: &[Arc<str>]| names.iter().map(ToString::to_string).collect();
            let shown = OwnerAnswer {
                owner: owner.to_string(),
                held: status.held,
                names: texts(&status.names),
                lost: status.lost,
                lost_names: texts(&status.lost_names),
                expires_in_seconds: seconds(status.left_ns),
            };
            ok(&shown)
        }
        outcome => respond(outcome),
    })
}

async fn release_owner(
    State(http_state): SharedHttpState,
    sender: Sender,
    PathParts(owner): PathParts<String>,
    RawQuery(raw): RawQuery,
) -> HandlerResult {
    let domain = domain!(&query(raw.as_deref(), "domain", DEFAULT_DOMAIN).map_err(bad_request)?, sender).0;
    let owner = text("owner", &owner, NAME_BYTES_MAX).map_err(bad_request)?;
    Ok(match http_state.node.limiter().change_lock(LockCommand::ReleaseOwner { domain, owner }).await {
        Ok(LockOutcome::Owner(status)) => ok(&ReleasedOwnerAnswer { released: status.held }),
        outcome => respond(outcome),
    })
}

/// Seconds with three decimals, rounded down.
pub(super) fn seconds(ns: u64) -> f64 {
    #[expect(clippy::cast_precision_loss, reason = "milliseconds of at most a few days")]
    let millis = (ns / 1_000_000) as f64;
    millis / 1000.0
}

/// For the holder itself, whose clock may run more slowly.
pub(super) fn own_seconds(ns: u64) -> f64 {
    seconds(ns - ns / DRIFT)
}

fn to_answer(domain: &str, status: LockStatus) -> LockAnswer {
    let LockStatus { name, holder, holders, waiting, .. } = status;
    let holder = holder.map(|holder| HolderAnswer {
        owner: holder.owner.to_string(),
        token: holder.token,
        expires_in_seconds: seconds(holder.left_ns),
        holders,
        waiting,
    });
    LockAnswer { name: name.to_string(), held: holder.is_some(), holder, domain: domain.to_owned() }
}

fn ok(value: &impl Serialize) -> Response<Body> {
    answer::json(StatusCode::OK, value)
}

fn respond(outcome: Result<LockOutcome, Unavailable>) -> Response<Body> {
    match outcome {
        Err(unavailable) => answer::unavailable(unavailable.reason),
        Ok(LockOutcome::Acquired(acquired)) => ok(&AcquiredAnswer {
            acquired: true,
            token: acquired.token,
            expires_in_seconds: own_seconds(acquired.left_ns),
        }),
        Ok(LockOutcome::Held(status)) => answer::json(StatusCode::CONFLICT, &held(&status)),
        Ok(LockOutcome::Renewed { left_ns }) => ok(&RenewedAnswer { expires_in_seconds: own_seconds(left_ns) }),
        Ok(LockOutcome::Released) => ok(&ReleasedAnswer { released: true }),
        Ok(LockOutcome::NotHolder(status)) => {
            let holder = status
                .holder
                .map_or("nobody".to_owned(), |holder| format!("{} with token {}", holder.owner, holder.token));
            let text =
                format!("lock {:?} does not belong to this owner with this token; its holder is {holder}", status.name);
            answer::error(StatusCode::CONFLICT, ErrorCode::NotHolder, text)
        }
        Ok(LockOutcome::Full { bytes, max }) => {
            let text = format!("the locks take {bytes} bytes of memory, of {max} that they may have; release some");
            answer::error(StatusCode::INSUFFICIENT_STORAGE, ErrorCode::MemoryFull, text)
        }
        Ok(LockOutcome::TooManyLocks { max }) => {
            let text = format!("this owner holds or waits for {max} locks already; release some, or use another owner");
            answer::error(StatusCode::INSUFFICIENT_STORAGE, ErrorCode::TooMany, text)
        }
        Ok(LockOutcome::TooManyWaiters { max }) => answer::error(
            StatusCode::SERVICE_UNAVAILABLE,
            ErrorCode::TooManyWaiters,
            format!("{max} clients wait for this lock already"),
        ),
        Ok(LockOutcome::NotYet) => {
            let text = "not all members support locks yet; upgrade all of them";
            answer::error(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::OlderMembers, text)
        }
        // No command has these outcomes here.
        Ok(LockOutcome::Queued | LockOutcome::Locks(_) | LockOutcome::Owner(_) | LockOutcome::Noted) => {
            answer::error(StatusCode::INTERNAL_SERVER_ERROR, ErrorCode::Internal, "unexpected outcome")
        }
    }
}

fn held(status: &LockStatus) -> HeldAnswer {
    HeldAnswer {
        acquired: false,
        owner: status.holder.as_ref().map(|holder| holder.owner.to_string()),
        expires_in_seconds: status.holder.as_ref().map(|holder| seconds(holder.left_ns)),
        waiting: status.waiting,
        delayed_seconds: seconds(status.delay_ns),
    }
}

#[cfg(test)]
mod tests;
