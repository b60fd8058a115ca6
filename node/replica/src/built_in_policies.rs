//! The policies with which a cluster is bootstrapped.

use std::ops::RangeInclusive;
use std::time::Duration;

use quorate_limits::{Algorithm, ClientNameId, Enforcement, Limit, OnUnavailable, Policy, PolicyName, PolicyOptions};

/// The domain of `GET /example`.
pub const BUCKET_DOMAIN: &str = "bucket";
/// The key of its descriptors. The value is the id of a bucket.
pub const BUCKET_KEY: &str = "api_id";
/// The hex digits that a masked id keeps: enough to tell buckets apart, while 90 random bits stay secret.
const SHOWN_DIGITS: usize = 8;
/// What stands for the rest.
const MASK: &str = "...";

/// The value of an entry as people may see it. Whoever knows the id of a bucket can use its quota, so that is masked.
pub fn shown_value(domain: &str, key: &str, value: &str) -> String {
    let is_id = domain == BUCKET_DOMAIN && key == BUCKET_KEY && value.parse::<ClientNameId>().is_ok();
    value.get(..SHOWN_DIGITS).filter(|_| is_id).map_or_else(|| value.to_owned(), |start| [start, MASK].concat())
}

/// The ids that [`shown_value`] turns into this value; `None` if it is no masked id.
pub fn masked_ids(domain: &str, key: &str, value: &str) -> Option<RangeInclusive<ClientNameId>> {
    let is_start = |start: &&str| domain == BUCKET_DOMAIN && key == BUCKET_KEY && start.len() == SHOWN_DIGITS;
    let start = u128::from_str_radix(value.strip_suffix(MASK).filter(is_start)?, 16).ok()?;
    let first = start << (128 - 4 * SHOWN_DIGITS);
    Some(ClientNameId(first)..=ClientNameId(first | (u128::MAX >> (4 * SHOWN_DIGITS))))
}

/// `DEFAULT_LIMIT`: the limit for clients that no other policy matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DefaultLimit {
    /// Hits per window, 0 to [`Limit::LIMIT_MAX`].
    pub limit: u64,
    /// 1 ms to 366 days.
    pub window: Duration,
}

impl DefaultLimit {
    /// The policy `quorate/default` of domain `default`, counted by `client_id`.
    pub fn policy(self) -> Policy {
        self.built_in("default", "client_id")
    }

    /// The policy of this name in namespace `quorate`. It applies to requests that no other policy of the domain
    /// matches.
    fn built_in(self, name: &str, count_by: &str) -> Policy {
        let limit = Limit {
            name: "default".to_owned(),
            algorithm: Algorithm::FixedWindow,
            limit: self.limit,
            window_ns: u64::try_from(self.window.as_nanos()).unwrap_or(Limit::WINDOW_NS_MAX),
            burst: self.limit,
            calendar: None,
            soft: false,
            unit: None,
            block_ns: 0,
        };
        Policy {
            name: PolicyName { namespace: "quorate".to_owned(), name: name.to_owned() },
            domain: name.to_owned(),
            matches: Vec::new(),
            count_by: vec![count_by.to_owned()],
            limits: vec![limit],
            overrides: Vec::new(),
            enforcement: Enforcement::Enforce,
            on_unavailable: OnUnavailable::Deny,
            options: PolicyOptions { fallback: true, ..PolicyOptions::default() },
        }
    }
}

/// The policy `quorate/bucket` of domain [`BUCKET_DOMAIN`], counted by [`BUCKET_KEY`]: 100 requests in 60 s, as in the
/// API that `/bucket` is modelled on.
pub fn bucket_policy() -> Policy {
    DefaultLimit { limit: 100, window: Duration::from_mins(1) }.built_in(BUCKET_DOMAIN, BUCKET_KEY)
}
