//! What is stored of one reservation, and of one answer.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::time::ClusterTime;
use crate::log::command::{CounterId, ReservationId};
use crate::log::outcome::{Attempted, Settled};
use crate::policy::{Algorithm, OnExpiry, PolicyId};

/// How long the answer to a request is kept, and how long after its end a reservation can be settled.
pub(super) const KEPT_NS: u64 = 60_000_000_000;
/// How long after its end a lease can be returned.
const LEASE_KEPT_NS: u64 = 5_000_000_000;
/// About the memory of a reservation or an answer, of each counter in it, and of each limit's state.
pub(super) const RECORD_BYTES: u64 = 260;
pub(super) const COUNTER_BYTES: u64 = 180;
const LIMIT_STATE_BYTES: u64 = 32;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reservation {
    pub end: ClusterTime,
    pub charged_at: ClusterTime,
    /// Empty once it is settled or released.
    pub charges: Vec<ReservedCharge>,
    pub ending: Option<Ending>,
    /// The id of the request, whose answer is kept as long as the reservation.
    pub request: Option<u128>,
    pub owner: Option<Arc<str>>,
    /// Whether a node admits requests from it. See [`leases`](crate::policy::leases).
    pub is_lease: bool,
}

/// How a reservation ended before its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ending {
    Settled(Settled),
    Released,
}

/// One counter that a reservation was charged to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReservedCharge {
    pub policy: PolicyId,
    /// How the policy counted. If that has changed, the override may be another one.
    pub counting: u64,
    pub overridden: Option<u16>,
    pub limit: Arc<str>,
    pub algorithm: Algorithm,
    pub window_ns: u64,
    /// The most hits that the limit admitted.
    pub capacity: u64,
    /// The limit's hits per window.
    pub rate: u64,
    /// The revision of all policies.
    pub revision: u64,
    pub counter: CounterId,
    /// The hits of the request; for `Concurrency` the slots that it took.
    pub hits: u64,
    /// How often the request was charged to this counter.
    pub times: u32,
    /// For a lease, the hits that were in use before it, and that are not in another reservation or lease.
    pub used_before: u64,
    /// When it was charged, rounded up: at most a few dozen different times count in a window, however many
    /// reservations there are. For `Concurrency` it is when the slots become free.
    pub kept_at: ClusterTime,
    pub on_expiry: OnExpiry,
}

/// A reservation in force, to show it.
#[derive(Clone, Debug)]
pub struct LiveReservation {
    pub id: ReservationId,
    pub left_ns: u64,
    pub(super) reservation: Arc<Reservation>,
}

impl LiveReservation {
    pub fn owner(&self) -> Option<&str> {
        self.reservation.owner.as_deref()
    }

    /// The limits that it was charged to, and its hits or slots there.
    pub fn charges(&self) -> impl Iterator<Item = (PolicyId, &str, u64)> {
        self.reservation.charges.iter().map(|charge| (charge.policy, &*charge.limit, charge.hits))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IdempotencyRecord {
    pub fingerprint: u128,
    pub attempted: Attempted,
    pub until: ClusterTime,
}

impl Reservation {
    pub fn is_live(&self, now: ClusterTime) -> bool {
        self.ending.is_none() && now < self.end
    }

    pub(super) fn forgotten_at(&self) -> ClusterTime {
        ClusterTime(self.end.0.saturating_add(if self.is_lease { LEASE_KEPT_NS } else { KEPT_NS }))
    }

    /// Whether hits are given back when its time ends.
    pub(super) fn has_refund(&self) -> bool {
        self.charges.iter().any(|charge| charge.is_refunded_at_end() && charge.hits > 0)
    }

    pub(super) fn bytes(&self) -> u64 {
        let owner = self.owner.as_ref().map_or(0, |owner| owner.len() as u64);
        RECORD_BYTES + owner + self.charges.len() as u64 * COUNTER_BYTES
    }
}

impl IdempotencyRecord {
    pub(super) fn bytes(&self) -> u64 {
        RECORD_BYTES + self.attempted.decision.limits.len() as u64 * LIMIT_STATE_BYTES
    }
}

impl ReservedCharge {
    /// The hits that the counter gets for a request of so many hits.
    pub fn total(&self, hits: u64) -> u64 {
        hits.saturating_mul(u64::from(self.times))
    }

    /// When its slots become free, and their limit. `None` for hits.
    pub(super) fn slots_key(&self) -> Option<(ClusterTime, PolicyId, Arc<str>)> {
        (self.algorithm == Algorithm::Concurrency).then(|| (self.kept_at, self.policy, Arc::clone(&self.limit)))
    }

    /// Whether its hits are given back if the reservation is not settled.
    pub fn is_refunded_at_end(&self) -> bool {
        self.on_expiry == OnExpiry::Refund && self.algorithm != Algorithm::Concurrency
    }
}
