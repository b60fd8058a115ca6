//! The reservations of each owner.
//!
//! A renewal of an owner only notes a [`Renewal`], whatever the owner has. The table applies it to the single reservations
//! afterwards, a bounded number with each entry, and at the latest when one of them would expire.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::record::Reservation;
use crate::base::indexes::{change_sum, set_member};
use crate::base::time::ClusterTime;
use crate::locks::{OWNER_LOCKS_MAX, OwnerStatus};
use crate::log::command::ReservationId;

/// Maximum number of counters in all reservations of one owner, apart from the last one.
const CHARGES_MAX: u64 = 4 * OWNER_LOCKS_MAX as u64;

/// The part of an id that shows its domain, and the name of an owner in that domain.
pub type OwnerKey = (u64, Arc<str>);

/// One or more renewals of an owner that its reservations do not show yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// When the first and the last of them were applied.
    since: ClusterTime,
    pub at: ClusterTime,
    pub until: ClusterTime,
}

impl Renewal {
    pub fn covers(self, reservation: &Reservation) -> bool {
        reservation.charged_at <= self.at && reservation.end > self.since
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Owners {
    /// The reservations that were not settled or released and have not expired, by their ends.
    open: OrdSet<(OwnerKey, ClusterTime, ReservationId)>,
    /// How many of these have each [`Summary::timeout_ns`](super::Summary::timeout_ns).
    timeouts: OrdMap<(OwnerKey, u64), u64>,
    /// How many of them have each [`Reservation::deadline`].
    deadlines: OrdMap<(OwnerKey, ClusterTime), u64>,
    totals: OrdMap<OwnerKey, Totals>,
    pub renewals: OrdMap<OwnerKey, Renewal>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Totals {
    open: u64,
    /// The counters of the open reservations.
    charges: u64,
    /// Those that have expired and are not forgotten yet.
    expired: u64,
}

impl Owners {
    /// Adds a reservation to the indexes, or removes it.
    pub fn index(&mut self, owner: &OwnerKey, id: ReservationId, reservation: &Reservation, is_added: bool) {
        let change = |total: &mut u64, by: u64| *total = if is_added { *total + by } else { *total - by };
        let totals = self.totals.entry(owner.clone()).or_default();
        if reservation.summary.is_some_and(|summary| summary.has_expired) {
            change(&mut totals.expired, 1);
        } else {
            change(&mut totals.open, 1);
            change(&mut totals.charges, reservation.charges.len() as u64);
            let timeout = (owner.clone(), reservation.summary.map_or(0, |summary| summary.timeout_ns));
            set_member(&mut self.open, (owner.clone(), reservation.end, id), is_added);
            change_sum(&mut self.timeouts, timeout, 1, is_added);
            if let Some(deadline) = reservation.deadline {
                change_sum(&mut self.deadlines, (owner.clone(), deadline), 1, is_added);
            }
        }
        if *totals == Totals::default() {
            self.totals.remove(owner);
        }
    }

    /// The open reservations of an owner with their ends, from the next one that ends.
    pub fn open(&self, owner: &OwnerKey) -> impl Iterator<Item = (ClusterTime, ReservationId)> {
        let last = (owner.clone(), ClusterTime::NEVER, ReservationId(u128::MAX));
        self.open.range((owner.clone(), ClusterTime(0), ReservationId(0))..=last).map(|(_, end, id)| (*end, *id))
    }

    /// Whether an owner has as many reservations as one may have, or fewer with many counters.
    pub fn is_full(&self, owner: &OwnerKey) -> bool {
        self.totals
            .get(owner)
            .is_some_and(|totals| totals.open >= OWNER_LOCKS_MAX as u64 || totals.charges >= CHARGES_MAX)
    }

    /// The counters in the open reservations of an owner.
    pub fn charges(&self, owner: &OwnerKey) -> usize {
        self.totals.get(owner).map_or(0, |totals| usize::try_from(totals.charges).unwrap_or(usize::MAX))
    }

    pub fn renew(&mut self, owner: OwnerKey, now: ClusterTime, until: ClusterTime) {
        if self.open(&owner).next().is_some() {
            let renewal = self.renewals.entry(owner).or_insert(Renewal { since: now, at: now, until });
            (renewal.at, renewal.until) = (now, renewal.until.max(until));
        }
    }

    /// How many reservations an owner holds and has lost, and a time that all of those it holds have left.
    pub fn status(&self, owner: &OwnerKey, now: ClusterTime) -> OwnerStatus {
        let totals = self.totals.get(owner).copied().unwrap_or_default();
        let renewal = self.renewals.get(owner);
        let in_force_at = renewal.map_or(now, |renewal| renewal.since);
        // There are some only until the next entry has applied their expiry.
        let late = self.open(owner).take_while(|(end, _)| *end <= in_force_at).count();
        let first_end = self.open(owner).nth(late).map(|(end, _)| end);
        let shortest = self.timeouts.range((owner.clone(), 0)..).next().map_or(0, |((_, timeout_ns), _)| *timeout_ns);
        let mut deadlines = self.deadlines.range((owner.clone(), ClusterTime(0))..=(owner.clone(), ClusterTime::NEVER));
        let latest =
            deadlines.next().map_or(ClusterTime::NEVER, |((_, deadline), _)| *deadline).min(now.after(shortest));
        let renewed = renewal.filter(|renewal| renewal.at == now).map(|renewal| renewal.until.min(latest));
        let left_ns = first_end.map_or(0, |end| end.max(renewed.unwrap_or(end)).0.saturating_sub(now.0));
        let held = totals.open - late as u64;
        let lost = totals.expired + late as u64;
        OwnerStatus { held, lost, left_ns, ..OwnerStatus::default() }
    }
}
