//! Reservations in a snapshot. The indexes are not stored.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::ReservationTable;
use super::idempotency::IdempotencyRecord;
use super::owners::{OwnerKey, Renewal};
use super::record::{Reservation, ReservedSpending, Summary};
use crate::base::time::ClusterTime;
use crate::log::command::ReservationId;
use crate::log::outcome::LimitLabel;

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredReservations {
    reservations: Vec<(ReservationId, Arc<Reservation>)>,
    records: Vec<(u128, Arc<IdempotencyRecord>)>,
}

/// What snapshots of version 3 add, in the order of the lists above.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ReservationAdditions {
    summaries: Vec<Summary>,
    labels: Vec<Option<Arc<[LimitLabel]>>>,
    renewals: Vec<(OwnerKey, Renewal)>,
}

/// What snapshots of version 4 add for reservations with costs or accounts: the deadline, and one entry for each charge.
pub(crate) type StoredSpendings = BTreeMap<ReservationId, (Option<ClusterTime>, Vec<Option<Arc<ReservedSpending>>>)>;

impl ReservationTable {
    pub fn spendings(&self) -> StoredSpendings {
        let spends =
            |it: &Reservation| it.deadline.is_some() || it.charges.iter().any(|charge| charge.spending.is_some());
        let spending = self.reservations.iter().filter(|(_, it)| spends(it));
        spending
            .map(|(id, it)| (*id, (it.deadline, it.charges.iter().map(|charge| charge.spending.clone()).collect())))
            .collect()
    }

    pub fn to_stored(&self) -> StoredReservations {
        StoredReservations {
            reservations: self.reservations.iter().map(|(id, reservation)| (*id, Arc::clone(reservation))).collect(),
            records: self.records.iter().map(|(id, record)| (*id, Arc::clone(record))).collect(),
        }
    }

    pub fn additions(&self) -> ReservationAdditions {
        ReservationAdditions {
            summaries: self.reservations.values().filter_map(|reservation| reservation.summary).collect(),
            labels: self.records.values().map(|record| record.labels.clone()).collect(),
            renewals: self.owners.renewals.iter().map(|(owner, renewal)| (owner.clone(), *renewal)).collect(),
        }
    }

    /// The error says what is inconsistent.
    pub fn from_stored(
        stored: StoredReservations,
        added: ReservationAdditions,
        mut spendings: StoredSpendings,
    ) -> Result<Self, &'static str> {
        if !stored.reservations.is_sorted_by(|one, next| one.0 < next.0) {
            return Err("reservations out of order");
        }
        if !stored.records.is_sorted_by(|one, next| one.0 < next.0) {
            return Err("answers out of order");
        }
        let mut table = Self::default();
        let mut summaries = added.summaries.into_iter();
        let mut labels = added.labels.into_iter();
        for (id, reservation) in stored.reservations {
            let mut reservation = Reservation { summary: summaries.next(), ..Arc::unwrap_or_clone(reservation) };
            if let Some((deadline, of_charges)) = spendings.remove(&id) {
                reservation.deadline = deadline;
                let charges = Arc::make_mut(&mut reservation.charges).iter_mut();
                charges.zip(of_charges).for_each(|(charge, spending)| charge.spending = spending);
            }
            table.begin(id, reservation);
        }
        for (id, record) in stored.records {
            table.insert_record(
                id,
                IdempotencyRecord { labels: labels.next().flatten(), ..Arc::unwrap_or_clone(record) },
            );
        }
        table.owners.renewals = added.renewals.into_iter().collect();
        Ok(table)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::command::{Attempt, RequestKey};
    use crate::reservations::tests::ten_seconds;
    use crate::testing::{World, policy};

    #[test]
    fn record_that_is_stored_twice_is_refused() {
        let mut world = World::new(vec![policy("p")]);
        world.raise(crate::base::level::LATEST);
        let key = Some(RequestKey { id: 1, fingerprint: 0 });
        world.attempt(Attempt { key, reserve: Some(ten_seconds(1)), ..world.attempt_of("a", 1) });
        let table = &world.machine.state.reservations;
        let mut reservations = table.to_stored();
        let mut records = table.to_stored();
        reservations.reservations.extend_from_within(..);
        records.records.extend_from_within(..);
        let refusal = |stored| ReservationTable::from_stored(stored, table.additions(), table.spendings()).err();
        assert_eq!(refusal(reservations), Some("reservations out of order"));
        assert_eq!(refusal(records), Some("answers out of order"));
    }
}
