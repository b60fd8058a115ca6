//! What reservations and leases have of each counter.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

use super::record::Reservation;
use crate::base::indexes::{change_sum, set_member};
use crate::base::time::ClusterTime;
use crate::log::command::{CounterId, ReservationId};
use crate::policy::{Algorithm, PolicyId};
use crate::tables::accounts::OpenCharges;
use crate::tables::algorithm::calendar_window;
use crate::tables::statements::{ReservedPeriod, UnsettledPeriods};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ChargeIndex {
    /// The hits that no other refund may give back, and the slots in use, by counter and by
    /// [`ReservedCharge::kept_at`](super::ReservedCharge::kept_at).
    kept: OrdMap<(CounterId, ClusterTime, PolicyId), u64>,
    /// The slots of all clients together, by `kept_at` and by their limit.
    slots: OrdMap<(ClusterTime, PolicyId, Arc<str>), u64>,
    /// The reservations that take slots of each counter.
    holders: OrdSet<(CounterId, ReservationId)>,
    /// The leases that were not returned, by their counters and ends, and the hits in them.
    leases: OrdSet<(CounterId, ClusterTime, ReservationId)>,
    leased: OrdMap<CounterId, u64>,
    /// The number of limits in these leases.
    leased_limits: usize,
    /// The charges of accounts are only in these two.
    pub(crate) open: OpenCharges,
    pub(crate) unsettled: UnsettledPeriods,
}

impl ChargeIndex {
    /// Adds the charges of a reservation, or removes them.
    pub(super) fn index(&mut self, id: ReservationId, reservation: &Reservation, is_added: bool) {
        for charge in reservation.charges.iter() {
            let counter = charge.counter;
            let total = charge.total(charge.hits);
            if let Some(period) = charge.period() {
                self.open.index((counter, period), charge.stint(), charge.revision, total, is_added);
                if charge.algorithm == Algorithm::CalendarWindow {
                    let period = ReservedPeriod {
                        policy: charge.policy,
                        end: calendar_window::end_seconds(charge.window_ns),
                        revision: charge.revision,
                        reserved_at: reservation.charged_at,
                        limit: Arc::clone(&charge.limit),
                    };
                    self.unsettled.index(period, is_added);
                }
                continue;
            }
            if charge.hits == 0 || reservation.is_refunded(charge) {
                continue;
            }
            if reservation.is_lease {
                set_member(&mut self.leases, (counter, reservation.end, id), is_added);
                change_sum(&mut self.leased, counter, total, is_added);
                let limits = usize::from(!charge.is_of_view());
                self.leased_limits = if is_added { self.leased_limits + limits } else { self.leased_limits - limits };
                continue;
            }
            change_sum(&mut self.kept, (counter, charge.kept_at, charge.policy), total, is_added);
            if charge.takes_slots() {
                change_sum(
                    &mut self.slots,
                    (charge.kept_at, charge.policy, Arc::clone(&charge.limit)),
                    total,
                    is_added,
                );
                set_member(&mut self.holders, (counter, id), is_added);
            }
        }
    }

    /// The hits in a counter that no other refund may give back, of those charged at `since` or later.
    pub fn kept(&self, counter: CounterId, since: ClusterTime) -> u64 {
        self.kept_since(counter, since).fold(0, |sum: u64, (_, hits)| sum.saturating_add(hits))
    }

    /// The same without the reservations of a deleted policy, whose counters had the same ids.
    pub fn kept_in(&self, counter: CounterId, policy: PolicyId, since: ClusterTime) -> u64 {
        let own = self.kept_since(counter, since).filter(|((_, other), _)| *other == policy);
        own.fold(0, |sum: u64, (_, hits)| sum.saturating_add(hits))
    }

    /// Whether a reservation or lease may give hits back to this counter.
    pub fn has_any(&self, counter: CounterId) -> bool {
        self.leased(counter) > 0 || self.kept_since(counter, ClusterTime(0)).next().is_some()
    }

    fn kept_since(
        &self,
        counter: CounterId,
        since: ClusterTime,
    ) -> impl DoubleEndedIterator<Item = ((ClusterTime, PolicyId), u64)> {
        let range = (counter, since, PolicyId(0))..=(counter, ClusterTime::NEVER, PolicyId(u32::MAX));
        self.kept.range(range).map(|((_, at, policy), hits)| ((*at, *policy), *hits))
    }

    pub fn slots_in_use(&self, counter: CounterId, now: ClusterTime) -> u64 {
        self.kept(counter, now.after(1))
    }

    /// The `kept_at` of the slots that are in use, in order.
    pub fn slot_ends(&self, counter: CounterId, now: ClusterTime) -> impl DoubleEndedIterator<Item = ClusterTime> {
        self.kept_since(counter, now.after(1)).map(|((end, _), _)| end)
    }

    pub(super) fn slot_holders(&self, counter: CounterId) -> impl Iterator<Item = ReservationId> {
        self.holders.range((counter, ReservationId(0))..=(counter, ReservationId(u128::MAX))).map(|(_, id)| *id)
    }

    /// The slots that all clients together use of each limit.
    pub fn slots_by_limit(&self, now: ClusterTime) -> BTreeMap<(PolicyId, Arc<str>), u64> {
        let mut limits = BTreeMap::new();
        for ((_, policy, limit), slots) in self.slots.iter().rev().take_while(|((free_at, ..), _)| *free_at > now) {
            *limits.entry((*policy, Arc::clone(limit))).or_default() += slots;
        }
        limits
    }

    /// Number of leases that were not returned; one of several limits counts for each.
    pub fn leases(&self) -> usize {
        self.leased_limits
    }

    /// The hits in leases of a counter that were not returned.
    pub fn leased(&self, counter: CounterId) -> u64 {
        self.leased.get(&counter).copied().unwrap_or(0)
    }

    /// The leases of a counter that end at `from` or later.
    pub(super) fn leases_of(&self, counter: CounterId, from: ClusterTime) -> impl Iterator<Item = ReservationId> {
        let last = (counter, ClusterTime::NEVER, ReservationId(u128::MAX));
        self.leases.range((counter, from, ReservationId(0))..=last).map(|(.., id)| *id)
    }

    /// Whether a node may still admit requests from a lease of this counter.
    pub fn is_leased(&self, counter: CounterId, now: ClusterTime) -> bool {
        self.leases_of(counter, now.after(1)).next().is_some()
    }
}
