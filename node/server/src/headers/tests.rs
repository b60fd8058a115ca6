use quorate_limits::{Algorithm, LimitState};
use quorate_node_replica::testing::{admits, exceeded, policy, shadow, verdict};

use super::*;

fn headers(verdict: &Verdict) -> Vec<(String, String)> {
    let mut headers = HeaderMap::new();
    add_verdict(&mut headers, verdict);
    let mut all: Vec<_> =
        headers.iter().map(|(name, value)| (name.to_string(), value.to_str().unwrap().to_owned())).collect();
    all.sort();
    all
}

fn pairs<const N: usize>(expected: [(&str, &str); N]) -> Vec<(String, String)> {
    expected.map(|(name, value)| (name.to_owned(), value.to_owned())).into()
}

#[test]
fn headers_of_an_admitted_request_list_each_limit_and_window() {
    let verdict = verdict(
        vec![policy("p", &[("burst", 10, 1000), ("daily", 1000, 86_400_000)])],
        vec![admits(9, 300), admits(50, 3_600_001)],
    );
    let expected = pairs([
        ("ratelimit", r#""test/p/burst";r=9;t=1, "test/p/daily";r=50;t=3601"#),
        ("ratelimit-policy", r#""test/p/burst";q=10;w=1, "test/p/daily";q=1000;w=86400"#),
        ("x-ratelimit-decision", "admit"),
    ]);
    assert_eq!(headers(&verdict), expected);
}

#[test]
fn denied_request_gets_retry_after_rounded_up() {
    let verdict = verdict(
        vec![policy("p", &[("a", 10, 60_000), ("b", 10, 60_000), ("c", 5, 60_000)])],
        vec![exceeded(0, Some(1_001)), exceeded(2, Some(30_000)), admits(5, 0)],
    );
    let expected = pairs([
        ("ratelimit", r#""test/p/a";r=0;t=2, "test/p/b";r=2;t=30, "test/p/c";r=5;t=0"#),
        ("ratelimit-policy", r#""test/p/a";q=10;w=60, "test/p/b";q=10;w=60, "test/p/c";q=5;w=60"#),
        ("retry-after", "30"),
        ("x-ratelimit-decision", "deny"),
    ]);
    assert_eq!(headers(&verdict), expected);
}

/// `RateLimit` and `RateLimit-Policy` of one limit with a window of a minute.
fn fields(algorithm: Algorithm, (hits, burst): (u64, u64), state: LimitState) -> [String; 2] {
    let mut policy = policy("p", &[("a", hits, 60_000)]);
    (policy.limits[0].algorithm, policy.limits[0].burst) = (algorithm, burst);
    let headers = headers(&verdict(vec![policy], vec![state]));
    [0, 1].map(|index| headers[index].1.strip_prefix(r#""test/p/a";"#).unwrap().to_owned())
}

#[test]
fn bucket_announces_the_rate_that_it_sustains() {
    for (sizes, expected) in [
        ((10, 100), "q=10;w=60;quorate-burst=100"),
        ((100, 10), "q=100;w=60;quorate-burst=10"),
        ((10, 10), "q=10;w=60"),
    ] {
        assert_eq!(fields(Algorithm::TokenBucket, sizes, admits(1, 0))[1], expected);
    }
}

#[test]
fn bucket_announces_the_time_until_its_next_hit() {
    for (what, state, expected) in [
        ("full", admits(100, 0), "r=100;t=0"),
        ("one used", admits(99, 6_000), "r=99;t=6"),
        ("empty", admits(0, 600_000), "r=0;t=6"),
        ("partly refilled", admits(0, 595_500), "r=0;t=2"),
        ("owes 10", admits(0, 660_000), "r=0;t=66"),
        ("40 of those left are leased", admits(90, 300_000), "r=90;t=6"),
        ("denies 5 hits", exceeded(2, Some(18_000)), "r=2;t=18"),
    ] {
        assert_eq!(fields(Algorithm::TokenBucket, (10, 100), state)[0], expected, "{what}");
    }
}

#[test]
fn slots_are_concurrent_requests_that_may_be_free_in_a_second() {
    for (state, expected) in [(admits(0, 60_000), "r=0;t=1"), (admits(2, 0), "r=2;t=0")] {
        assert_eq!(fields(Algorithm::Concurrency, (2, 2), state), [expected, r#"q=2;qu="concurrent-requests""#]);
    }
}

#[test]
fn request_that_never_fits_gets_no_retry_after() {
    let verdict = verdict(
        vec![policy("p", &[("a", 10, 60_000), ("b", 20, 60_000)])],
        vec![exceeded(10, None), exceeded(0, Some(5_000))],
    );
    let headers = headers(&verdict);
    assert!(!headers.iter().any(|(name, _)| name == "retry-after"), "{headers:?}");
    assert_eq!(headers[0].1, r#""test/p/a";r=10, "test/p/b";r=0;t=5"#);
}

#[test]
fn limit_that_never_recovers_is_listed_without_a_time() {
    let never = LimitState { reset_ns: u64::MAX, ..admits(3, 0) };
    let found = headers(&verdict(
        vec![policy("p", &[("none", 0, 60_000), ("still", 9, 60_000)])],
        vec![exceeded(0, None), never],
    ));
    assert!(!found.iter().any(|(name, _)| name == "retry-after"), "{found:?}");
    assert_eq!(found[0].1, r#""test/p/none";r=0, "test/p/still";r=3"#);
}

#[test]
fn shadow_policy_is_not_in_the_headers() {
    let watched = verdict(vec![shadow("p", &[("a", 10, 60_000)])], vec![exceeded(0, Some(5_000))]);
    assert_eq!(headers(&watched), pairs([("x-ratelimit-decision", "admit")]));
}

#[test]
fn request_without_limits_has_only_its_decision() {
    assert_eq!(headers(&verdict(vec![], vec![])), pairs([("x-ratelimit-decision", "admit")]));
}

#[test]
fn fractional_window_is_omitted_and_large_limits_are_capped() {
    let verdict = verdict(
        vec![policy("p", &[("a", 1_000_000_000_000_000, 1500), ("b", 3, 500)])],
        vec![admits(1_000_000_000_000_000, 1), admits(3, 0)],
    );
    let expected = pairs([
        ("ratelimit", r#""test/p/a";r=999999999999999;t=1, "test/p/b";r=3;t=0"#),
        ("ratelimit-policy", r#""test/p/a";q=999999999999999, "test/p/b";q=3"#),
        ("x-ratelimit-decision", "admit"),
    ]);
    assert_eq!(headers(&verdict), expected);
}

#[test]
fn at_most_16_limits_are_listed_those_that_deny_first() {
    let names: Vec<_> = (0..20).map(|i| format!("p{i:02}")).collect();
    let policies = names.iter().map(|name| policy(name, &[("a", 10, 60_000)])).collect();
    let mut limits = vec![admits(5, 0); 19];
    limits.push(exceeded(0, Some(1_000)));
    let headers = headers(&verdict(policies, limits));
    let items: Vec<_> = headers[0].1.split(", ").collect();
    assert_eq!(items.len(), 16);
    assert_eq!((items[0], items[1]), (r#""test/p19/a";r=0;t=1"#, r#""test/p00/a";r=5;t=0"#));
}

#[test]
fn limit_with_several_counters_is_listed_once_by_the_tightest() {
    let name = quorate_limits::PolicyName { namespace: "n".to_owned(), name: "p".to_owned() };
    let report = |(remaining, exceeded)| LimitReport {
        descriptor: 0,
        policy: &name,
        name: "a",
        limit: 10,
        refill: None,
        window: Duration::from_mins(1),
        remaining,
        reset: Duration::from_secs(1),
        reset_at: None,
        retry: Some(Duration::from_secs(1)),
        exceeded,
        shadow: false,
        soft: false,
        total: quorate_limits::Total::Unknown,
        unit: None,
        overflow_to: None,
        is_late: false,
        blocked: None,
        next_hit: None,
    };
    for (met, found) in [
        (vec![(5, false), (3, false), (4, false)], (3, false)),
        (vec![(1, false), (7, true)], (7, true)),
        (vec![(7, true), (1, false)], (7, true)),
        (vec![(7, true), (2, true)], (2, true)),
    ] {
        let kept = tightest(met.into_iter().map(report));
        assert_eq!(kept[..], [report(found)]);
    }
}

#[test]
fn durations_are_rounded_up_to_whole_seconds() {
    for (millis, seconds) in [(0, 0), (1, 1), (999, 1), (1000, 1), (1001, 2)] {
        assert_eq!(whole_seconds(Duration::from_millis(millis)), seconds, "{millis}");
    }
}

#[test]
fn soft_limit_is_left_out_and_a_balance_has_a_unit_but_no_times() {
    let mut policy = policy("p", &[("soft", 10, 60_000), ("credit", 0, 0)]);
    policy.limits[0].soft = true;
    (policy.limits[1].algorithm, policy.limits[1].unit) = (Algorithm::Balance, Some("usd-micro".into()));
    let total = quorate_limits::Total::OfAccount { used: 497, allowance: 500, is_skipped: false };
    let verdict = verdict(vec![policy], vec![admits(0, 60_000), LimitState { total, ..exceeded(3, None) }]);
    let expected = pairs([
        ("ratelimit", r#""test/p/credit";r=3"#),
        ("ratelimit-policy", r#""test/p/credit";q=500;quorate-unit="usd-micro""#),
        ("x-ratelimit-decision", "deny"),
        ("x-should-retry", "false"),
    ]);
    assert_eq!(headers(&verdict), expected);
}

#[test]
fn used_up_sliding_window_announces_its_next_hit() {
    let state = LimitState { next_hit_seconds: 2, ..admits(0, 60_000) };
    assert_eq!(fields(Algorithm::SlidingWindow, (3, 3), state)[0], "r=0;t=2");
}

#[test]
fn blocked_bucket_announces_no_hit_before_the_block_ends() {
    let state = LimitState { blocked_seconds: 900, ..admits(0, 900_000) };
    assert_eq!(fields(Algorithm::TokenBucket, (10, 100), state)[0], "r=0;t=900");
}

#[test]
fn sdks_are_asked_not_to_sleep_for_more_than_a_minute() {
    for (millis, should_retry) in [(Some(1), true), (Some(60_000), true), (Some(60_001), false), (None, false)] {
        let denied = verdict(vec![policy("p", &[("a", 10, 90_000)])], vec![exceeded(0, millis)]);
        assert_eq!(headers(&denied).iter().all(|(name, _)| name != "x-should-retry"), should_retry, "{millis:?}");
        assert_eq!(retry_after(&denied), millis.map(Duration::from_millis));
    }
}
