//! What becomes of reservations when a new cluster starts from a backup.

use super::{ReservationTable, ReservedCharge};
use crate::base::time::ClusterTime;
use crate::log::command::ReservationId;
use crate::policy::OnExpiry;

impl ReservationTable {
    /// When the last slot becomes free, unless it is renewed.
    pub fn end_of_all_slots(&self) -> ClusterTime {
        let open = self.reservations.iter().map(|(_, it)| it).filter(|it| it.ending.is_none());
        open.filter(|it| it.charges.iter().any(ReservedCharge::takes_slots)).map(|it| it.end).max().unwrap_or_default()
    }

    /// Keeps all hits charged, because the old cluster may have used or refunded them. Forgets leases, whose nodes are gone, and
    /// reservations of slots whose time ends by `ended`: the old cluster may have passed these slots on.
    pub fn restore(&mut self, ended: ClusterTime) {
        self.apply_renewals(usize::MAX);
        let open = self.reservations.iter().filter(|(_, reservation)| reservation.ending.is_none());
        let open: Vec<(ReservationId, bool)> = open
            .map(|(id, it)| {
                (*id, it.is_lease || (it.end <= ended && it.charges.iter().any(ReservedCharge::takes_slots)))
            })
            .collect();
        for (id, is_over) in open {
            if is_over {
                self.forget(id);
                continue;
            }
            self.change_charges(id, |reservation, charges| {
                // No policy can trace a charge of revision 0, so it is never given back.
                for charge in charges.iter_mut().filter(|charge| charge.hits > 0 && !reservation.is_refunded(charge)) {
                    (charge.revision, charge.on_expiry) = (0, OnExpiry::Keep);
                }
                reservation.summary.iter_mut().for_each(|summary| summary.has_refund = false);
            });
        }
    }
}
