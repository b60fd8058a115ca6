//! What is stored of one reservation or lease.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::time::ClusterTime;
use crate::log::command::{CounterId, ReservationId};
use crate::log::nonce::KEPT_NS;
use crate::log::outcome::{Settled, SettledCosts};
use crate::policy::quota_override::Overridden;
use crate::policy::{Algorithm, Limit, OnExpiry, PolicyId};
use crate::tables::accounts::PeriodId;
use crate::tables::override_table::OverrideTable;
use crate::tables::policy_table::PolicyTable;
use crate::tables::views;

/// How long after its end a lease can be returned.
const LEASE_KEPT_NS: u64 = 5_000_000_000;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reservation {
    /// An owner's [`Renewal`](super::owners::Renewal) may have extended it.
    pub end: ClusterTime,
    pub charged_at: ClusterTime,
    /// Empty once it is settled or released.
    pub charges: Arc<[ReservedCharge]>,
    pub ending: Option<Ending>,
    /// The id of the request, whose idempotency record is kept as long as the reservation.
    pub request: Option<u128>,
    pub owner: Option<Arc<str>>,
    /// Whether a node admits requests from it. See [`leases`](crate::leases).
    pub is_lease: bool,
    /// `None` below [`EXACT_COMBINATIONS`](crate::base::level::EXACT_COMBINATIONS). Snapshots store it separately.
    #[serde(skip)]
    pub summary: Option<Summary>,
    /// No renewal extends it beyond this, so that the periods of its accounts become final. Snapshots store it separately.
    #[serde(skip)]
    pub deadline: Option<ClusterTime>,
}

/// What holds for all charges together. A renewal needs nothing else, so it never reads them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Summary {
    /// The hits of the request. A bucket that owes its burst has added fewer.
    pub hits: u64,
    pub renewed_at: ClusterTime,
    /// The longest time for which a renewal extends the reservation.
    pub timeout_ns: u64,
    /// The shortest `holdTimeout` of the slots that it still takes. That of a shadow policy does not shorten the
    /// reservation, but frees its own slots.
    pub slots_ns: Option<u64>,
    /// Whether hits are given back when it expires.
    pub has_refund: bool,
    /// Whether its expiry was applied.
    pub has_expired: bool,
}

/// How a reservation ended before its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Ending {
    Settled(Settled),
    Released,
    /// With a hash of what the settlement has named.
    SettledCosts(Arc<SettledCosts>, u64),
}

impl Ending {
    /// Whether anything stays charged.
    pub fn uses_quota(&self) -> bool {
        match self {
            Self::Settled(settled) => settled.charged > 0,
            Self::Released => true,
            Self::SettledCosts(settled, _) => {
                settled.hits.charged > 0 || settled.costs.iter().any(|(_, it)| it.charged > 0)
            }
        }
    }
}

/// What a charge has if its limit has a unit, or its counter is an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReservedSpending {
    /// The limit's unit, and the request's cost in it. A bucket that owes its burst has added less.
    pub cost: Option<(Arc<str>, u64)>,
    pub period: Option<PeriodId>,
}

/// One counter that a reservation was charged to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReservedCharge {
    pub policy: PolicyId,
    /// How the policy counted. If that has changed, the override may be another one.
    pub counting: u64,
    /// Or [`Self::VIEW`].
    pub overridden: Overridden,
    pub limit: Arc<str>,
    pub algorithm: Algorithm,
    /// For a `CalendarWindow`, its [end](crate::tables::algorithm::calendar_window::end_of) instead.
    pub window_ns: u64,
    /// The most hits that the limit admitted.
    pub capacity: u64,
    /// The limit's hits per window.
    pub rate: u64,
    /// The revision of all policies.
    pub revision: u64,
    pub counter: CounterId,
    /// The hits of the request that were added to the counter and not given back; for `Concurrency` the slots that it takes.
    pub hits: u64,
    /// How often the request was charged to this counter.
    pub times: u32,
    /// For a lease, the hits that were in use before it, and that are not in another reservation or lease. From level 4
    /// on, a `FixedWindow` has the [age of its window](Self::latest_window_start) here instead, and an account its
    /// [stint](Self::stint).
    pub used_before: u64,
    /// When it was charged, rounded up: at most a few dozen different times count in a window, however many
    /// reservations there are. For `Concurrency` it is [`ClusterTime::NEVER`]: slots are in use until they are freed.
    pub kept_at: ClusterTime,
    pub on_expiry: OnExpiry,
    /// Snapshots store it separately.
    #[serde(skip)]
    pub spending: Option<Arc<ReservedSpending>>,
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
        let charges = self.reservation.charges.iter().filter(|charge| !charge.is_of_view());
        charges.map(|charge| (charge.policy, &*charge.limit, charge.hits))
    }
}

impl Summary {
    pub fn of(charges: &[ReservedCharge], hits: u64, renewed_at: ClusterTime, timeout_ns: u64) -> Self {
        let slots_ns = charges.iter().filter(|charge| charge.takes_slots()).map(|charge| charge.window_ns).min();
        let has_refund = charges.iter().any(ReservedCharge::is_refunded_at_end);
        Self { hits, renewed_at, timeout_ns, slots_ns, has_refund, has_expired: false }
    }
}

impl Reservation {
    pub(super) fn forgotten_at(&self) -> ClusterTime {
        self.end.after(if self.is_lease { LEASE_KEPT_NS } else { KEPT_NS })
    }

    /// When something must be freed or given back, unless it is renewed or ends before.
    pub(super) fn expires_at(&self) -> Option<ClusterTime> {
        let Some(summary) = self.summary else {
            return self.charges.iter().any(ReservedCharge::is_refunded_at_end).then_some(self.end);
        };
        let slots = summary.slots_ns.map(|ns| summary.renewed_at.after(ns).min(self.end));
        let end = (summary.has_refund || self.owner.is_some()).then_some(self.end);
        slots.or(end).filter(|_| self.ending.is_none() && !summary.has_expired)
    }

    /// The hits of a charge that a settlement need not charge again.
    pub fn covered(&self, charge: &ReservedCharge) -> u64 {
        let unrefunded = self.summary.filter(|summary| !summary.has_expired || charge.on_expiry == OnExpiry::Keep);
        unrefunded.map_or(0, |summary| charge.cost().map_or(summary.hits, |(_, cost)| cost)).max(charge.hits)
    }

    /// Whether a charge was given back at the expiry, as far as that was possible.
    pub fn is_refunded(&self, charge: &ReservedCharge) -> bool {
        charge.is_refunded_at_end() && self.summary.is_some_and(|summary| summary.has_expired)
    }

    /// The periods of accounts that it can still change.
    pub fn periods(&self) -> impl Iterator<Item = (PolicyId, CounterId, PeriodId)> {
        self.charges.iter().filter_map(|charge| Some((charge.policy, charge.counter, charge.period()?)))
    }

    /// All its charges, if it has any such period.
    pub fn charges_to_accounts(&self) -> Option<Arc<[ReservedCharge]>> {
        self.periods().next().map(|_| Arc::clone(&self.charges))
    }

    /// Keeps it in force until `until`, as far as its timeout and its deadline allow at `now`.
    pub(super) fn extend(&mut self, now: ClusterTime, until: ClusterTime) {
        if let Some(summary) = &mut self.summary {
            summary.renewed_at = summary.renewed_at.max(now);
            self.end = self.end.max(until.min(now.after(summary.timeout_ns)).min(self.deadline.unwrap_or(until)));
        }
    }
}

impl ReservedCharge {
    /// In place of an override, this marks the counter of a [view](views). Its terms never change.
    pub const VIEW: Overridden = Overridden::Inline(u16::MAX);

    /// The unit of its limit, and what the request has reserved in it.
    pub fn cost(&self) -> Option<(&Arc<str>, u64)> {
        self.spending.as_ref()?.cost.as_ref().map(|(unit, cost)| (unit, *cost))
    }

    /// The period that it was charged to, if its counter is an account.
    pub fn period(&self) -> Option<PeriodId> {
        self.spending.as_ref()?.period
    }

    /// The [stint](crate::tables::accounts::cover) of its [period](Self::period) in which it was made.
    pub fn stint(&self) -> u32 {
        self.used_before.try_into().unwrap_or(u32::MAX)
    }

    pub fn is_of_view(&self) -> bool {
        self.overridden == Self::VIEW
    }

    /// The hits that the counter gets for a request of so many hits.
    pub fn total(&self, hits: u64) -> u64 {
        hits.saturating_mul(u64::from(self.times))
    }

    /// A fixed window that began after this instant lacks the hits. The commands of a batch share one instant, in which a
    /// shorter window can follow the older one that was charged.
    pub fn latest_window_start(&self, charged_at: ClusterTime) -> ClusterTime {
        let was_open = self.algorithm == Algorithm::FixedWindow && self.used_before > 0;
        ClusterTime(charged_at.0.saturating_sub(u64::from(was_open)))
    }

    pub fn takes_slots(&self) -> bool {
        self.algorithm == Algorithm::Concurrency && self.hits > 0
    }

    /// Whether it has hits that are given back if the reservation is not settled.
    pub fn is_refunded_at_end(&self) -> bool {
        self.on_expiry == OnExpiry::Refund && self.algorithm != Algorithm::Concurrency && self.hits > 0
    }

    /// The limit by which it was charged.
    pub fn own_limit(&self) -> Limit {
        let name = self.limit.to_string();
        let algorithm = self.algorithm;
        let window_ns = self.window_ns;
        Limit {
            name,
            algorithm,
            limit: self.rate,
            window_ns,
            burst: self.capacity,
            calendar: None,
            unit: self.cost().map(|(unit, _)| Arc::clone(unit)),
            soft: false,
            block_ns: 0,
        }
    }

    /// The limit that counts in its counter now. `None` if that is gone, or if a change of the policy or of its override has
    /// left open which override applies, and that makes a difference.
    pub fn limit_in(&self, table: &PolicyTable, overrides: &OverrideTable) -> Option<Limit> {
        let row = table.row(self.policy)?;
        if self.is_of_view() {
            return Some(self.own_limit());
        }
        let is_it = |limit: &&Limit| limit.name == *self.limit && limit.algorithm == self.algorithm;
        if let Overridden::Object(_) = self.overridden {
            // An object changes the terms of buckets only.
            if self.algorithm != Algorithm::TokenBucket {
                return row.limits(None)?.iter().find(is_it).cloned();
            }
            let present = overrides.plan(row, self.overridden)?.counted().iter().find(is_it)?.clone();
            return Some(present).filter(|present| present.terms() == self.own_limit().terms());
        }
        if row.counting == self.counting {
            return row.limits(self.overridden.inline())?.iter().find(is_it).cloned();
        }
        let variants = row.variants(&self.limit, self.algorithm);
        variants.first().copied().filter(|_| views::are_alike(&variants)).cloned()
    }
}
