//! The report that a replay must print, counted in the slowest and plainest way.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_api::http::policy_ref;
use quorate_limits::{Algorithm, Policy, Request};
use serde_json::{Value, json};

use super::case::{Case, Decided};

#[derive(Default)]
struct Client {
    times_ns: Vec<u64>,
    denied: usize,
}

pub fn expected(case: &Case, decided: &[Decided<'_>]) -> Value {
    let limits = case.policies.iter().flat_map(|it| (0..it.limits.len()).map(move |at| of_limit(it, at, decided)));
    json!({
        "requests": decided.len(),
        "admitted": decided.iter().filter(|it| it.verdict.admitted).count(),
        "denied": decided.iter().filter(|it| !it.verdict.admitted).count(),
        "unmatched": decided.iter().filter(|it| it.verdict.policies.is_empty()).count(),
        "unreadable": 0,
        "limits": limits.collect::<Value>(),
    })
}

fn of_limit(policy: &Policy, at: usize, decided: &[Decided<'_>]) -> Value {
    let mut clients = BTreeMap::<_, Client>::new();
    for Decided { date, request, verdict } in decided {
        let applied = verdict.policies.iter().find(|it| it.policy == policy.name);
        if let Some(state) = applied.and_then(|it| it.limits.get(at)) {
            let client = clients.entry(counted_values(policy, request)).or_default();
            client.times_ns.push(date.0);
            client.denied += usize::from(state.exceeded);
        }
    }
    let limit = &policy.limits[at];
    let has_window =
        matches!(limit.algorithm, Algorithm::FixedWindow | Algorithm::SlidingWindow | Algorithm::TokenBucket);
    let peaks: Vec<_> = clients.values().map(|it| peak(&it.times_ns, limit.window_ns)).collect();
    let percentiles = json!({"p99": sparing(&peaks, 990), "p999": sparing(&peaks, 999), "max": sparing(&peaks, 1000)});
    json!({
        "policy": policy_ref(&policy.name),
        "name": limit.name,
        "denied": clients.values().map(|it| it.denied).sum::<usize>(),
        "clients": clients.len(),
        "clientsDenied": clients.values().filter(|it| it.denied > 0).count(),
        "peak": has_window.then_some(percentiles),
    })
}

fn counted_values(policy: &Policy, request: &Request) -> Vec<String> {
    let counted = |key: &String| {
        let value = request.descriptors[0].value(key).unwrap();
        let Some(prefixes) = policy.options.addresses.iter().find(|it| it.key == *key) else { return value.to_owned() };
        match value.parse().unwrap() {
            IpAddr::V4(address) => format!("IPv4 {}", address.to_bits() >> (32 - prefixes.ipv4_prefix)),
            IpAddr::V6(address) => format!("IPv6 {}", address.to_bits() >> (128 - prefixes.ipv6_prefix)),
        }
    };
    policy.count_by.iter().map(counted).collect()
}

fn peak(times_ns: &[u64], window_ns: u64) -> usize {
    let count_from = |start: &u64| times_ns.iter().filter(|time| (*start..start + window_ns).contains(time)).count();
    times_ns.iter().map(count_from).max().unwrap()
}

/// The lowest limit that spares this share of the clients.
fn sparing(peaks: &[usize], per_mille: usize) -> usize {
    let spares = |limit: &usize| peaks.iter().filter(|peak| *peak <= limit).count() * 1000 >= peaks.len() * per_mille;
    (0..usize::MAX).find(spares).unwrap()
}
