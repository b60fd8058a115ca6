//! Converts Envoy's messages to requests.

use std::time::Duration;

use foldhash::HashSet;
use quorate_api::http::parse_time;
use quorate_limits::{Costs, Descriptor, GivenLimit, Level, Limit, Request, WholePaths};

use super::messages::envoy::extensions::common::ratelimit::v3::RateLimitDescriptor;
use super::messages::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::{Entry, RateLimitOverride};
use super::messages::envoy::service::ratelimit::v3::RateLimitRequest;
use super::messages::envoy::service::ratelimit::v3::rate_limit_response::rate_limit::Unit as ResponseUnit;
use super::messages::envoy::r#type::v3::RateLimitUnit;
use crate::gateway_value::{gateway_value, is_changed};
use crate::request_bounds::HITS_MAX;

/// The key of an entry whose value is the unit of the descriptor's hits.
const UNIT_KEY: &str = "quorate.unit";
/// The key of an entry that makes hits above 0 a report. Gateways send the same descriptor before a request and after it.
const REPORT_KEY: &str = "quorate.report";
/// The key of an entry of a report whose value is when it was spent.
const TIME_KEY: &str = "quorate.time";

/// Converts a message to a request. An empty descriptor matches no policy, and keeps its place among the others.
pub(super) fn read(asked: RateLimitRequest, level: Level) -> Request {
    let hits = i64::from(asked.hits_addend.max(1));
    let descriptors = asked.descriptors.into_iter().map(|asked| descriptor(asked, hits, level)).collect();
    Request { domain: asked.domain.into(), descriptors, hits }
}

fn descriptor(asked: RateLimitDescriptor, hits: i64, level: Level) -> Descriptor {
    // A number beyond the range of `i64` is still refused as too large.
    let own = asked.hits_addend.map(|own| i64::try_from(own).unwrap_or(i64::MAX));
    let mut descriptor = Descriptor {
        whole_paths: whole_paths(&asked.entries),
        entries: asked
            .entries
            .into_iter()
            .map(|entry| (entry.key.into(), gateway_value(entry.value, level).into()))
            .collect(),
        hits: if asked.is_negative_hits { Some(-own.unwrap_or(hits)) } else { own },
        limit: asked.limit.and_then(given),
        costs: Costs::default(),
        has_own_costs: false,
        is_report: false,
        time: None,
    };
    if descriptor.entries.iter().any(|(key, _)| key.starts_with("quorate.")) {
        take_markers(&mut descriptor, hits);
    }
    descriptor
}

/// Any value may be a path. Conditions read only the first entry of a key.
fn whole_paths(entries: &[Entry]) -> WholePaths {
    let mut paths = WholePaths::default();
    if entries.iter().any(|entry| is_changed(&entry.value)) {
        let mut keys = HashSet::default();
        for Entry { key, value } in entries {
            if keys.insert(key) && is_changed(value) {
                paths.add(key, value);
            }
        }
    }
    paths
}

/// Removes the entries that say how a descriptor is charged, so that it matches the same policies as without them.
fn take_markers(descriptor: &mut Descriptor, hits_of_request: i64) {
    let hits = descriptor.hits.unwrap_or(hits_of_request);
    descriptor.is_report = hits > 0 && descriptor.value(REPORT_KEY).is_some_and(|value| value != "false");
    if let Some(unit) = descriptor.value(UNIT_KEY) {
        // Costs cannot be refunded, so negative hits stay, and get the request refused.
        descriptor.costs = [(unit, hits.max(0).unsigned_abs())].into_iter().collect();
        descriptor.has_own_costs = true;
        descriptor.hits = Some(hits.min(0));
    }
    descriptor.entries.retain(|(key, _)| key != UNIT_KEY && key != REPORT_KEY);
}

/// Gives all reports of a request the time that one of them has, and removes its entries. Returns whether there is one.
///
/// # Errors
/// It is invalid, or there are different ones.
pub(super) fn take_time(request: &mut Request) -> Result<bool, String> {
    let reports = request.descriptors.iter().filter(|descriptor| descriptor.is_report);
    let mut times = reports.filter_map(|report| report.value(TIME_KEY));
    let Some(text) = times.next() else { return Ok(false) };
    if times.any(|other| other != text) {
        return Err(format!("{TIME_KEY}: the descriptors have different values; send one request for each time"));
    }
    let time = parse_time(text).map_err(|error| format!("quorate.{error}"))?;
    for report in request.descriptors.iter_mut().filter(|descriptor| descriptor.is_report) {
        report.time = Some(time);
        report.entries.retain(|(key, _)| key != TIME_KEY);
    }
    Ok(true)
}

/// If a request has both reports and other descriptors, moves the former into a request of their own, so that they are charged
/// even if it is denied. In each of the two, the descriptors of the other only read.
pub(super) fn split_off_reports(request: &mut Request) -> Option<Request> {
    let count = request.descriptors.iter().filter(|descriptor| descriptor.is_report).count();
    if count == 0 || count == request.descriptors.len() {
        return None;
    }
    let mut reports = request.clone();
    for (own, other) in request.descriptors.iter_mut().zip(&mut reports.descriptors) {
        let reading = if own.is_report { own } else { other };
        (reading.hits, reading.costs, reading.is_report) = (Some(0), Costs::default(), true);
    }
    Some(reports)
}

/// The limit that a request contains, unless its unit is unknown.
fn given(limit: RateLimitOverride) -> Option<GivenLimit> {
    let (.., window) = UNITS.into_iter().find(|(unit, ..)| *unit == limit.unit())?;
    let window_ns = u64::try_from(window.as_nanos()).ok()?;
    Some(GivenLimit { hits: u64::from(limit.requests_per_unit), window_ns })
}

/// The units of requests and responses, with their length.
const UNITS: [(RateLimitUnit, ResponseUnit, Duration); 6] = [
    (RateLimitUnit::Second, ResponseUnit::Second, Duration::from_secs(1)),
    (RateLimitUnit::Minute, ResponseUnit::Minute, Duration::from_mins(1)),
    (RateLimitUnit::Hour, ResponseUnit::Hour, Duration::from_hours(1)),
    (RateLimitUnit::Day, ResponseUnit::Day, Duration::from_hours(24)),
    (RateLimitUnit::Month, ResponseUnit::Month, Duration::from_hours(30 * 24)),
    (RateLimitUnit::Year, ResponseUnit::Year, Duration::from_hours(365 * 24)),
];
/// Only responses have this unit.
const WEEK: Duration = Duration::from_hours(7 * 24);

/// The unit of Envoy's API for a window, if there is one.
pub(super) fn unit(window: Duration) -> ResponseUnit {
    if window == WEEK {
        return ResponseUnit::Week;
    }
    UNITS.iter().find(|(.., length)| *length == window).map_or(ResponseUnit::Unknown, |(_, unit, _)| *unit)
}

/// Whether a request has more hits or costs than can be counted, or negative costs. A client of Envoy can influence them, if they
/// are a number of bytes.
pub(super) fn has_too_many_hits(request: &Request) -> bool {
    let is_beyond = |descriptor: &Descriptor| {
        let hits = descriptor.hits.unwrap_or(request.hits);
        hits.abs() > HITS_MAX || descriptor.costs.iter().any(|(_, cost)| cost > Limit::LIMIT_MAX || hits < 0)
    };
    (request.hits > HITS_MAX && !request.spends()) || request.descriptors.iter().any(is_beyond)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(descriptor: RateLimitDescriptor) -> Request {
        read(
            RateLimitRequest { domain: "d".to_owned(), descriptors: vec![descriptor], hits_addend: 7 },
            Level::default(),
        )
    }

    #[test]
    fn request_without_hits_counts_as_one() {
        for (given, hits) in [(0, 1), (1, 1), (5, 5), (u32::MAX, i64::from(u32::MAX))] {
            let asked = RateLimitRequest { hits_addend: given, ..RateLimitRequest::default() };
            assert_eq!(read(asked, Level::default()).hits, hits);
        }
    }

    #[test]
    fn hits_of_a_descriptor_take_precedence_and_negative_ones_refund() {
        let of = |hits_addend, is_negative_hits| {
            let descriptor = RateLimitDescriptor { hits_addend, is_negative_hits, ..RateLimitDescriptor::default() };
            asked(descriptor).descriptors[0].hits
        };
        for (given, hits) in [
            (of(None, false), None),
            (of(Some(0), false), Some(0)),
            (of(Some(3), false), Some(3)),
            (of(Some(3), true), Some(-3)),
            (of(Some(0), true), Some(0)),
            (of(None, true), Some(-7)),
            (of(Some(u64::MAX), false), Some(i64::MAX)),
            (of(Some(u64::MAX), true), Some(-i64::MAX)),
        ] {
            assert_eq!(given, hits);
        }
    }

    fn marked(entries: &[(&str, &str)], hits: u64) -> RateLimitDescriptor {
        let entry = |(key, value): &(&str, &str)| Entry { key: (*key).to_owned(), value: (*value).into() };
        RateLimitDescriptor {
            entries: entries.iter().map(entry).collect(),
            hits_addend: Some(hits),
            ..Default::default()
        }
    }

    #[test]
    fn templates_get_the_original_of_the_first_entry_of_a_key() {
        let long = "/x".repeat(200);
        let mut descriptor = marked(&[("a", "/short"), ("a", &long), ("b", &long), ("b", "/short")], 1);
        descriptor.entries.push(Entry { key: "c".to_owned(), value: b"/\xff".into() });
        let request = asked(descriptor);
        let paths: Vec<_> = request.descriptors[0].whole_paths.iter().collect();
        assert_eq!(paths, [("b", long.as_bytes()), ("c", &b"/\xff"[..])]);
    }

    #[test]
    fn unit_makes_hits_a_cost_and_only_hits_above_zero_are_a_report() {
        for (hits, is_report) in [(0, false), (5_000_000_000, true)] {
            let request = asked(marked(&[(UNIT_KEY, "tokens"), ("team", "a"), (REPORT_KEY, "true")], hits));
            let costs = [("tokens", hits)].into_iter().collect();
            assert_eq!(
                request.descriptors[..],
                [Descriptor {
                    hits: Some(0),
                    costs,
                    has_own_costs: true,
                    is_report,
                    ..Descriptor::of([("team", "a")])
                }]
            );
            assert!(!has_too_many_hits(&request));
        }
        let negative = RateLimitDescriptor { is_negative_hits: true, ..marked(&[(UNIT_KEY, "tokens")], 1) };
        assert!(has_too_many_hits(&asked(negative)));
        assert!(has_too_many_hits(&asked(marked(&[(UNIT_KEY, "tokens")], Limit::LIMIT_MAX + 1))));
    }

    #[test]
    fn limit_of_a_request_is_ignored_if_its_unit_is_unknown() {
        let of = |unit: RateLimitUnit| {
            let limit = Some(RateLimitOverride { requests_per_unit: 9, unit: unit.into() });
            asked(RateLimitDescriptor { limit, ..RateLimitDescriptor::default() }).descriptors[0].limit
        };
        assert_eq!(of(RateLimitUnit::Unknown), None);
        assert_eq!(of(RateLimitUnit::Minute), Some(GivenLimit { hits: 9, window_ns: 60_000_000_000 }));
        assert_eq!(of(RateLimitUnit::Month), Some(GivenLimit { hits: 9, window_ns: 30 * 86_400_000_000_000 }));
    }

    #[test]
    fn windows_without_a_unit_in_envoys_api_are_unknown() {
        for (secs, word) in [
            (1, ResponseUnit::Second),
            (86_400, ResponseUnit::Day),
            (7 * 86_400, ResponseUnit::Week),
            (365 * 86_400, ResponseUnit::Year),
            (90, ResponseUnit::Unknown),
        ] {
            assert_eq!(unit(Duration::from_secs(secs)), word, "{secs} s");
        }
    }
}
