//! Headers that report the state of a client's quota: `RateLimit-Policy` and `RateLimit` of
//! draft-ietf-httpapi-ratelimit-headers-10, `Retry-After`, and `X-RateLimit-Decision` for gateways that cannot read
//! bodies.

use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use foldhash::HashMap;
use quorate_limits::{OnUnavailable, SmallVec};
use quorate_node_replica::admission::{LimitReport, Unavailable, Verdict};

pub(super) use self::retry::Retry;

mod retry;

const POLICY: HeaderName = HeaderName::from_static("ratelimit-policy");
const LIMIT: HeaderName = HeaderName::from_static("ratelimit");
pub(super) const DECISION: HeaderName = HeaderName::from_static("x-ratelimit-decision");
const ROLE: HeaderName = HeaderName::from_static("quorate-role");
/// The maximum number of limits in the headers, because proxies refuse long headers. The body contains all limits.
const ITEMS_MAX: usize = 16;
/// The reset time of a limit that never recovers completely.
const NEVER: Duration = Duration::from_nanos(u64::MAX);
/// When to ask again for a slot. Nobody knows when the next one is released.
const SLOT_WAIT: Duration = Duration::from_secs(1);
/// The largest integer in a structured field.
const INTEGER_MAX: u64 = 999_999_999_999_999;

/// The decision about a request that is invalid or too large to be counted.
pub(super) const REFUSED: &str = "refused";

/// The decision about a request without a verdict in time, as its policies say.
pub(super) fn without_verdict(unavailable: &Unavailable) -> &'static str {
    match unavailable.on_unavailable {
        OnUnavailable::Allow => "allow-unavailable",
        OnUnavailable::Deny => "unavailable",
    }
}

/// Enough for the value of a header with one or two limits.
const VALUE_BYTES_USUAL: usize = 128;

/// Adds `X-RateLimit-Decision`.
pub(super) fn mark(headers: &mut HeaderMap, decision: &'static str) {
    headers.insert(DECISION, HeaderValue::from_static(decision));
}

/// Adds `Quorate-Role`.
pub(super) fn add_role(headers: &mut HeaderMap, leads: bool) {
    headers.insert(ROLE, if leads { HeaderValue::from_static("leader") } else { HeaderValue::from_static("follower") });
}

/// Adds all headers of a verdict.
pub(super) fn add_verdict(headers: &mut HeaderMap, verdict: &Verdict) {
    mark(headers, decision(verdict));
    for_each_quota(verdict, |name, text| insert(headers, name, text));
}

fn insert(headers: &mut HeaderMap, name: HeaderName, text: &[u8]) {
    if let Ok(value) = HeaderValue::from_bytes(text) {
        headers.insert(name, value);
    }
}

/// The value of `X-RateLimit-Decision`.
pub(super) fn decision(verdict: &Verdict) -> &'static str {
    if verdict.admitted { "admit" } else { "deny" }
}

/// Calls `add` with each of the other headers of a verdict. They leave out soft limits and policies in shadow mode,
/// because clients wait when a limit has nothing left.
pub(super) fn for_each_quota(verdict: &Verdict, mut add: impl FnMut(HeaderName, &[u8])) {
    let limits = verdict.visit_limits(|| tightest(verdict.quotas().filter(LimitReport::is_enforced)));
    if limits.is_empty() {
        return;
    }
    let mut text = Vec::with_capacity(VALUE_BYTES_USUAL);
    add(POLICY, policy_field(&mut text, &limits));
    add(LIMIT, limit_field(&mut text, &limits));
    if let Some(retry) = Retry::of(verdict) {
        retry.for_each_header(add);
    }
}

/// The time after which the same request may be admitted. `None` if it never will be, or if no limit denies it.
pub(super) fn retry_after(verdict: &Verdict) -> Option<Duration> {
    Retry::of(verdict)?.wait()
}

/// Rounds up to whole seconds, so that a client which waits this long has waited long enough.
pub(super) fn whole_seconds(span: Duration) -> u64 {
    span.as_secs() + u64::from(span.subsec_nanos() > 0)
}

/// The hits that a client can use in every window. The burst of a bucket is available only once.
pub(super) fn quota(limit: &LimitReport<'_>) -> u64 {
    limit.refill.unwrap_or(limit.limit)
}

/// How long to wait for a limit. If it denies the request, until it no longer does; otherwise until more of it is
/// available. `None` if no wait is long enough.
pub(super) fn wait(limit: &LimitReport<'_>) -> Option<Duration> {
    if limit.exceeded {
        return limit.retry;
    }
    if limit.reset >= NEVER || limit.is_balance() {
        return None;
    }
    let until_more = match limit.refill {
        Some(refill) => until_next_hit(limit, refill),
        None if limit.window.is_zero() => limit.reset.min(SLOT_WAIT),
        // Only a sliding window with nothing left says when its oldest hit leaves. By `reset` it certainly has.
        None => limit.next_hit.unwrap_or(limit.reset),
    };
    // A refund or a report is admitted during a block.
    Some(until_more.max(limit.blocked.unwrap_or_default()))
}

/// The time until a bucket has one more hit: until it is full, less the time for the hits after that one.
fn until_next_hit(bucket: &LimitReport<'_>, refill: u64) -> Duration {
    let time_for = |hits: u64| {
        let nanos = bucket.window.as_nanos().saturating_mul(hits.into()) / u128::from(refill.max(1));
        Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
    };
    let later_hits = bucket.limit.saturating_sub(bucket.remaining).saturating_sub(1);
    let next = bucket.reset.saturating_sub(time_for(later_hits));
    // Only a bucket in debt takes longer than for one hit. Otherwise `reset` includes hits that are leased but not used.
    if bucket.remaining > 0 { next.min(time_for(1)) } else { next }
}

/// At most [`ITEMS_MAX`] limits, those that deny the request first. A request with several descriptors may have several
/// counters of one limit; the one with the least remaining is reported.
fn tightest<'a>(limits: impl Iterator<Item = LimitReport<'a>>) -> SmallVec<LimitReport<'a>, 1> {
    let mut limits = limits;
    let Some(first) = limits.next() else { return SmallVec::new() };
    // Most requests match only one.
    let Some(second) = limits.next() else { return [first].into() };
    let limits = [first, second].into_iter().chain(limits);
    let mut kept: Vec<LimitReport<'a>> = Vec::with_capacity(4);
    // A request can match thousands of limits, so they are not searched one by one.
    let mut places = HashMap::default();
    for limit in limits {
        let place = *places.entry((limit.policy, limit.name)).or_insert(kept.len());
        match kept.get_mut(place) {
            None => kept.push(limit),
            Some(other) if (!limit.exceeded, limit.remaining) < (!other.exceeded, other.remaining) => *other = limit,
            Some(_) => {}
        }
    }
    if kept.len() > ITEMS_MAX {
        kept.sort_by_key(|limit| !limit.exceeded);
        kept.truncate(ITEMS_MAX);
    }
    kept.into()
}

/// `"ns/name/limit";q=100;w=60`. `w` is optional, and left out if the window is not a whole number of seconds. The draft
/// has no parameter for a burst or for units of our own, and asks for the vendor's name in additional ones.
fn policy_field<'a>(text: &'a mut Vec<u8>, limits: &[LimitReport<'_>]) -> &'a [u8] {
    field(text, limits, |text, limit| {
        push_number(text, ";q=", quota(limit));
        if limit.window.is_zero() && !limit.is_balance() {
            text.extend_from_slice(br#";qu="concurrent-requests""#);
        } else if !limit.window.is_zero() && limit.window.subsec_nanos() == 0 {
            push_number(text, ";w=", limit.window.as_secs());
        }
        if quota(limit) != limit.limit {
            push_number(text, ";quorate-burst=", limit.limit);
        }
        // The name of a unit needs no escaping.
        for part in limit.unit.into_iter().flat_map(|unit| [";quorate-unit=\"", unit, "\""]) {
            text.extend_from_slice(part.as_bytes());
        }
    })
}

/// `"ns/name/limit";r=99;t=60`. If the limit denies the request, `t` is when it no longer does, so that `t` is never
/// later than `Retry-After`.
fn limit_field<'a>(text: &'a mut Vec<u8>, limits: &[LimitReport<'_>]) -> &'a [u8] {
    field(text, limits, |text, limit| {
        push_number(text, ";r=", limit.remaining);
        if let Some(wait) = wait(limit) {
            push_number(text, ";t=", whole_seconds(wait));
        }
    })
}

/// Replaces `text` by a list of the limits, each with its parameters.
fn field<'a>(
    text: &'a mut Vec<u8>,
    limits: &[LimitReport<'_>],
    parameters: impl Fn(&mut Vec<u8>, &LimitReport<'_>),
) -> &'a [u8] {
    text.clear();
    for limit in limits {
        if !text.is_empty() {
            text.extend_from_slice(b", ");
        }
        // These names are DNS names and labels, so they need no escaping. Without formatting this takes a third of the time.
        for (before, name) in [(b'"', &*limit.policy.namespace), (b'/', &limit.policy.name), (b'/', limit.name)] {
            text.push(before);
            text.extend_from_slice(name.as_bytes());
        }
        text.push(b'"');
        parameters(text, limit);
    }
    text
}

fn push_number(text: &mut Vec<u8>, name: &str, number: u64) {
    text.extend_from_slice(name.as_bytes());
    text.extend_from_slice(itoa::Buffer::new().format(number.min(INTEGER_MAX)).as_bytes());
}

#[cfg(test)]
mod tests;
