//! How a limit counts, by docs/reference/policies.md.

use quorate_limits::{Algorithm, Consistency, GivenLimit, Limit, Policy};

use crate::SECOND;

/// The values of a limit that decide how long hits count. `rate` and `burst` are 0 for a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Terms {
    pub algorithm: Algorithm,
    pub window: u64,
    pub rate: u64,
    pub burst: u64,
}

/// A limit as it applies to one request.
#[derive(Clone, Copy, Debug)]
pub struct View {
    pub terms: Terms,
    pub capacity: u64,
    pub is_overridden: bool,
}

/// A limit with another name or unit has other counters.
pub fn label(limit: &Limit) -> String {
    format!("{} {}", limit.name, limit.unit.as_deref().unwrap_or_default())
}

impl View {
    pub fn of(policy: &Policy, stated: &Limit, given: Option<GivenLimit>) -> Self {
        let &Limit { name: _, algorithm, limit, window_ns: window, burst, calendar: _, unit: _, soft: _, block_ns: _ } =
            stated;
        let lease = (window / 20).min(SECOND);
        let lease = if policy.options.consistency == Consistency::Leased && lease >= SECOND / 20 { lease } else { 0 };
        if algorithm == Algorithm::TokenBucket {
            let refill = (limit * lease).div_ceil(window);
            let burst = if refill <= burst / 2 { burst - refill } else { burst };
            let capacity = if limit == 0 { 0 } else { burst };
            return Self { terms: Terms { algorithm, window, rate: limit, burst }, capacity, is_overridden: false };
        }
        let given = given.filter(|given| replaces(*given, stated));
        let window = if algorithm == Algorithm::SlidingWindow { window + lease } else { window };
        Self {
            terms: Terms { algorithm, window, rate: 0, burst: 0 },
            capacity: given.map_or(limit, |given| given.hits),
            is_overridden: false,
        }
    }

    /// The limit with this [`label`] and algorithm, without an override.
    pub fn plain(policy: &Policy, name: &str, algorithm: Algorithm) -> Option<Self> {
        let limit = policy.limits.iter().find(|limit| label(limit) == name && limit.algorithm == algorithm)?;
        Some(Self::of(policy, limit, None))
    }
}

/// Whether the limit that a request sets is meant for this one.
pub fn replaces(given: GivenLimit, limit: &Limit) -> bool {
    let is_window = !matches!(limit.algorithm, Algorithm::TokenBucket | Algorithm::Concurrency | Algorithm::Balance);
    is_window && given.window_ns == limit.window_ns && limit.unit.is_none()
}

impl Terms {
    pub fn is_bucket(self) -> bool {
        self.algorithm == Algorithm::TokenBucket
    }

    /// These terms after an edit of the policy's, if they have taken from it all the values that are equal.
    pub fn following(self, before: Self, after: Self) -> Self {
        let follow = |own: u64, before: u64, after: u64| if own == before { after } else { own };
        Self {
            window: follow(self.window, before.window, after.window),
            rate: follow(self.rate, before.rate, after.rate),
            burst: follow(self.burst, before.burst, after.burst),
            ..self
        }
    }

    /// Terms by which a hit counts at least as long as by either.
    pub fn slowest(self, other: Self) -> Self {
        let pace = |one: Self, other: Self| u128::from(one.rate) * u128::from(other.window);
        let is_slower =
            if self.is_bucket() { pace(self, other) < pace(other, self) } else { self.window > other.window };
        Self { burst: self.burst.max(other.burst), ..if is_slower { self } else { other } }
    }
}
