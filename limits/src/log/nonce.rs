//! The nonce of a request with an idempotency key. It keeps a delayed copy from being charged after its key is forgotten.

use serde::{Deserialize, Serialize};

use crate::base::time::ClusterTime;

/// How long an idempotency record is kept, and how long after its end a reservation can be settled.
pub(crate) const KEPT_NS: u64 = 60_000_000_000;
const MILLISECOND_NS: u64 = 1_000_000;

/// A cluster time in milliseconds that a client has learned before it sent the first copy of its request.
///
/// No copy is charged before that time, so the key of any charged copy is known for at least a minute after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Nonce(pub u64);

/// The nonce of one copy of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentNonce {
    pub nonce: Nonce,
    /// Whether an earlier copy may have been charged, or may still be.
    pub is_retry: bool,
}

impl SentNonce {
    pub fn first(nonce: Nonce) -> Self {
        Self { nonce, is_retry: false }
    }

    pub fn retry(nonce: Nonce) -> Self {
        Self { nonce, is_retry: true }
    }
}

impl Nonce {
    /// From a client that asks for a nonce. It is never valid.
    pub const MISSING: Self = Self(0);

    pub fn at(now: ClusterTime) -> Self {
        Self(now.0 / MILLISECOND_NS)
    }

    /// Whether it is invalid at this time and ever after.
    pub fn has_expired(self, now: ClusterTime) -> bool {
        self == Self::MISSING || now >= ClusterTime(self.0.saturating_mul(MILLISECOND_NS)).after(KEPT_NS)
    }

    /// Whether an unknown key proves that no copy of the request was charged.
    pub(crate) fn is_valid(self, now: ClusterTime) -> bool {
        self <= Self::at(now) && !self.has_expired(now)
    }
}
