//! Converts Envoy's messages to requests.

use std::time::Duration;

use quorate_limits::{Descriptor, GivenLimit, Level, Request};

use super::messages::envoy::extensions::common::ratelimit::v3::RateLimitDescriptor;
use super::messages::envoy::extensions::common::ratelimit::v3::rate_limit_descriptor::RateLimitOverride;
use super::messages::envoy::service::ratelimit::v3::RateLimitRequest;
use super::messages::envoy::service::ratelimit::v3::rate_limit_response::rate_limit::Unit as ResponseUnit;
use super::messages::envoy::r#type::v3::RateLimitUnit;
use crate::gateway_value::gateway_value;
use crate::request_bounds::HITS_MAX;

/// Converts a message to a request. An empty descriptor matches no policy, and keeps its place among the others.
pub(super) fn read(asked: RateLimitRequest, level: Level) -> Request {
    let hits = i64::from(asked.hits_addend.max(1));
    let descriptors = asked.descriptors.into_iter().map(|asked| descriptor(asked, hits, level)).collect();
    Request { domain: asked.domain, descriptors, hits }
}

fn descriptor(asked: RateLimitDescriptor, hits: i64, level: Level) -> Descriptor {
    // A number beyond the range of `i64` is still refused as too large.
    let own = asked.hits_addend.map(|own| i64::try_from(own).unwrap_or(i64::MAX));
    Descriptor {
        entries: asked.entries.into_iter().map(|entry| (entry.key, gateway_value(entry.value, level))).collect(),
        hits: if asked.is_negative_hits { Some(-own.unwrap_or(hits)) } else { own },
        limit: asked.limit.and_then(given),
    }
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

/// Whether a request has more hits than can be counted. A client of Envoy can influence them, if they are a number of bytes.
pub(super) fn has_too_many_hits(request: &Request) -> bool {
    let mut own = request.descriptors.iter().filter_map(|descriptor| descriptor.hits);
    request.hits > HITS_MAX || own.any(|hits| hits.abs() > HITS_MAX)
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
