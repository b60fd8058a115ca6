//! Renders the responses to Envoy.

use axum::body::{Body, Bytes};
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderName, Response};
use axum::response::IntoResponse as _;
use http_body_util::{BodyExt as _, Full};
use prost::Message as _;
use prost_types::Duration;
use quorate_limits::{OnUnavailable, SmallVec};
use quorate_node_replica::admission::{LimitReport, Unavailable, Verdict};
use tonic::Status;

use super::messages::envoy::config::core::v3::HeaderValue;
use super::messages::envoy::service::ratelimit::v3::RateLimitResponse;
use super::messages::envoy::service::ratelimit::v3::rate_limit_response::{Code, DescriptorStatus, RateLimit};
use super::request;
use crate::headers::{self, Retry, whole_seconds};

const OUT_OF_RANGE: &str = "11";

/// The response with a decision. The status of each descriptor reports its tightest limit, and leaves out soft limits and policies in
/// shadow mode.
pub(super) fn decided(verdict: &Verdict, descriptors: usize) -> RateLimitResponse {
    let mut tightest: SmallVec<Option<LimitReport<'_>>, 2> = std::iter::repeat_n(None, descriptors).collect();
    for limit in verdict.quotas().filter(LimitReport::is_enforced) {
        if let Some(kept) = tightest.get_mut(limit.descriptor)
            && kept.as_ref().is_none_or(|kept| is_tighter(&limit, kept))
        {
            *kept = Some(limit);
        }
    }
    let mut added = Vec::with_capacity(4);
    added.push(header(&headers::DECISION, headers::decision(verdict).as_bytes()));
    headers::for_each_quota(verdict, |name, value| added.push(header(&name, value)));
    RateLimitResponse {
        overall_code: if verdict.admitted { Code::Ok } else { Code::OverLimit }.into(),
        statuses: tightest.iter().map(|limit| limit.as_ref().map_or_else(|| status(Code::Ok), limit_status)).collect(),
        response_headers_to_add: added,
    }
}

pub(super) fn undecided(unavailable: &Unavailable, descriptors: usize) -> RateLimitResponse {
    let decision = headers::without_verdict(unavailable);
    match unavailable.on_unavailable {
        OnUnavailable::Allow => all(Code::Ok, decision, descriptors),
        OnUnavailable::Deny => all_denied(Retry::SOON, decision, descriptors),
    }
}

/// Denies a request that is too large to be counted.
pub(super) fn refused(descriptors: usize) -> RateLimitResponse {
    all_denied(Retry::Never, headers::REFUSED, descriptors)
}

/// Replaces the error for a message that was too large to be read. Envoy would let the request pass after an error.
pub(super) fn deny_if_too_large(response: Response<Body>) -> Response<Body> {
    if response.headers().get(Status::GRPC_STATUS).is_none_or(|status| status != OUT_OF_RANGE) {
        return response;
    }
    let message = refused(0).encode_to_vec();
    let frame = [&[0][..], &u32::try_from(message.len()).unwrap_or_default().to_be_bytes(), &message].concat();
    let trailers = HeaderMap::from_iter([(Status::GRPC_STATUS, 0.into())]);
    let body = Full::new(Bytes::from(frame)).with_trailers(std::future::ready(Some(Ok(trailers))));
    ([(CONTENT_TYPE, "application/grpc")], Body::new(body)).into_response()
}

fn all_denied(retry: Retry, decision: &'static str, descriptors: usize) -> RateLimitResponse {
    let mut response = all(Code::OverLimit, decision, descriptors);
    retry.for_each_header(|name, value| response.response_headers_to_add.push(header(&name, value)));
    response
}

fn all(code: Code, decision: &'static str, descriptors: usize) -> RateLimitResponse {
    RateLimitResponse {
        overall_code: code.into(),
        statuses: vec![status(code); descriptors],
        response_headers_to_add: vec![header(&headers::DECISION, decision.as_bytes())],
    }
}

fn status(code: Code) -> DescriptorStatus {
    DescriptorStatus { code: code.into(), ..DescriptorStatus::default() }
}

/// Orders limits that deny the request before others, and the longest wait first.
fn is_tighter(one: &LimitReport<'_>, other: &LimitReport<'_>) -> bool {
    match (one.exceeded, other.exceeded) {
        (true, true) => one.wait() > other.wait(),
        (false, false) => one.remaining < other.remaining,
        (is_exceeded, _) => is_exceeded,
    }
}

fn limit_status(limit: &LimitReport<'_>) -> DescriptorStatus {
    let narrow = |hits: u64| u32::try_from(hits).unwrap_or(u32::MAX);
    DescriptorStatus {
        code: if limit.exceeded { Code::OverLimit } else { Code::Ok }.into(),
        current_limit: Some(RateLimit {
            requests_per_unit: narrow(headers::quota(limit)),
            unit: request::unit(limit.window).into(),
            name: [&limit.policy.namespace, "/", &limit.policy.name, "/", limit.name].concat(),
        }),
        limit_remaining: narrow(limit.remaining),
        // Only whole seconds, rounded up: Envoy drops fractions, and its clients would retry too early.
        duration_until_reset: headers::wait(limit)
            .map(|wait| Duration { seconds: i64::try_from(whole_seconds(wait)).unwrap_or(i64::MAX), nanos: 0 }),
    }
}

fn header(name: &HeaderName, value: &[u8]) -> HeaderValue {
    let value = str::from_utf8(value).unwrap_or_default().to_owned();
    HeaderValue { key: name.as_str().to_owned(), value, ..HeaderValue::default() }
}

#[cfg(test)]
mod tests {
    use quorate_node_replica::admission::UnavailableReason;
    use quorate_node_replica::testing::{admits, exceeded, policy, shadow, verdict};

    use super::*;

    fn seconds(status: &DescriptorStatus) -> i64 {
        status.duration_until_reset.map_or(-1, |duration| duration.seconds)
    }

    fn name(status: &DescriptorStatus) -> &str {
        status.current_limit.as_ref().map_or("", |limit| &limit.name)
    }

    #[test]
    fn admitted_descriptor_reports_the_limit_with_the_fewest_hits_left() {
        let limits = [("burst", 10, 1000), ("daily", 1000, 86_400_000)];
        let verdict = verdict(vec![policy("p", &limits)], vec![admits(9, 301), admits(5, 3_600_001)]);
        let response = decided(&verdict, 2);
        assert_eq!(response.overall_code(), Code::Ok);
        let [first, second] = &response.statuses[..] else { panic!("one for each descriptor") };
        assert_eq!((first.code(), name(first), first.limit_remaining), (Code::Ok, "test/p/daily", 5));
        assert_eq!((first.current_limit.as_ref().unwrap().unit, seconds(first)), (4, 3601));
        assert_eq!(*second, status(Code::Ok), "no limit applies to it");
    }

    #[test]
    fn denied_descriptor_reports_the_limit_that_denies_longest() {
        let limits = [("burst", 10, 1000), ("daily", 1000, 86_400_000), ("hourly", 100, 3_600_000)];
        let verdict =
            verdict(vec![policy("p", &limits)], vec![exceeded(0, Some(900)), exceeded(3, Some(7000)), admits(0, 1)]);
        let response = decided(&verdict, 1);
        assert_eq!((response.overall_code(), response.statuses[0].code()), (Code::OverLimit, Code::OverLimit));
        assert_eq!((name(&response.statuses[0]), seconds(&response.statuses[0])), ("test/p/daily", 7));
        let header = |name: &str| response.response_headers_to_add.iter().find(|header| header.key == name).unwrap();
        assert_eq!(header("x-ratelimit-decision").value, "deny");
        assert_eq!(header("retry-after").value, "7");
    }

    #[test]
    fn request_that_never_fits_is_over_limit_without_a_duration() {
        for (hits, left) in [(10, 4), (10, 10), (0, 0)] {
            let response = decided(&verdict(vec![policy("p", &[("a", hits, 60_000)])], vec![exceeded(left, None)]), 1);
            let status = &response.statuses[0];
            assert_eq!((status.code(), status.limit_remaining), (Code::OverLimit, u32::try_from(left).unwrap()));
            assert_eq!(status.duration_until_reset, None, "{left} of {hits} left");
        }
    }

    #[test]
    fn shadow_policy_is_not_in_the_response() {
        let response = decided(&verdict(vec![shadow("p", &[("a", 10, 60_000)])], vec![exceeded(0, Some(1))]), 1);
        assert_eq!((response.overall_code(), response.statuses), (Code::Ok, vec![status(Code::Ok)]));
    }

    #[test]
    fn values_above_32_bits_are_capped() {
        let most = verdict(vec![policy("p", &[("a", 1 << 40, 60_000)])], vec![admits(1 << 39, 0)]);
        let capped = decided(&most, 1).statuses.remove(0);
        assert_eq!((capped.current_limit.unwrap().requests_per_unit, capped.limit_remaining), (u32::MAX, u32::MAX));
    }

    #[test]
    fn missing_decision_is_answered_by_the_policies() {
        for (on_unavailable, code, decision) in [
            (OnUnavailable::Allow, Code::Ok, "allow-unavailable"),
            (OnUnavailable::Deny, Code::OverLimit, "unavailable"),
        ] {
            let response = undecided(&Unavailable { reason: UnavailableReason::Deadline, on_unavailable }, 2);
            assert_eq!((response.overall_code(), response.statuses), (code, vec![status(code); 2]));
            let retry = (code == Code::OverLimit).then(|| header(&axum::http::header::RETRY_AFTER, b"1"));
            assert_eq!(&response.response_headers_to_add[1..], retry.as_slice());
            assert_eq!(response.response_headers_to_add[0].value, decision);
        }
    }
}
