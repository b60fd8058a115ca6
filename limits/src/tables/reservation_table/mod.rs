//! Reservations and leases: charges that are kept until they are settled. And the idempotency records of requests.
//!
//! A reservation is in force until its time ends, in cluster time and whether or not there is traffic. It can be settled
//! for a minute longer. Until then other refunds and resets leave its hits charged, so that nothing is given back twice.

mod charges;
mod idempotency;
pub mod legacy;
mod owners;
mod record;
mod restore;
mod sizes;
mod stored;

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};

pub(crate) use self::charges::ChargeIndex;
use self::idempotency::IdempotencyRecord;
pub(crate) use self::owners::OwnerKey;
use self::owners::Owners;
pub use self::record::LiveReservation;
pub(crate) use self::record::{Ending, Reservation, ReservedCharge, ReservedSpending, Summary};
pub use self::sizes::RESERVATIONS_BYTES_MAX;
pub(crate) use self::stored::{ReservationAdditions, StoredReservations, StoredSpendings};
use crate::base::domain_memory::{DomainMemory, domain_of};
use crate::base::indexes::set_member;
use crate::base::step_count;
use crate::base::time::ClusterTime;
use crate::log::command::{CounterId, RequestKey, ReservationId};
use crate::log::nonce::KEPT_NS;
use crate::log::outcome::{Attempted, LimitLabel, ReservationOutcome};

/// Of how many reservations, from the next one that ends, those in force are listed. Many may be settled.
const LISTED_FROM: usize = 4096;
/// With more holders of slots than this, a decision does not search for the last one that ends.
const HOLDERS_READ_MAX: usize = 16;

/// Clones share all entries that neither of them changes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ReservationTable {
    reservations: OrdMap<ReservationId, Arc<Reservation>>,
    /// By the id in their [`RequestKey`].
    records: OrdMap<u128, Arc<IdempotencyRecord>>,
    /// When each of both is forgotten.
    due: OrdSet<(ClusterTime, ReservationSubject)>,
    /// See [`Reservation::expires_at`].
    expiries: OrdSet<(ClusterTime, ReservationId)>,
    pub charges: ChargeIndex,
    pub owners: Owners,
    /// The memory of each domain's records, by [`domain_of`] their ids.
    bytes: DomainMemory<u64>,
    /// The reservations of slots that a restore has kept, until they are renewed by their ids.
    restored: OrdSet<ReservationId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ReservationSubject {
    Reservation(ReservationId),
    Record(u128),
}

fn owner_of(id: ReservationId, reservation: &Reservation) -> Option<OwnerKey> {
    let owner = reservation.owner.as_ref().filter(|_| reservation.ending.is_none());
    owner.map(|owner| (domain_of(id.0), Arc::clone(owner)))
}

impl ReservationTable {
    pub fn get(&self, id: ReservationId) -> Option<&Arc<Reservation>> {
        self.reservations.get(&id)
    }

    /// The time that a reservation has left, if it is in force.
    pub fn left_ns(&self, id: ReservationId, now: ClusterTime) -> Option<u64> {
        let mut reservation = Reservation::clone(self.get(id).filter(|reservation| reservation.ending.is_none())?);
        self.catch_up(id, &mut reservation);
        reservation.end.0.checked_sub(now.0).filter(|left_ns| *left_ns > 0)
    }

    /// Applies the pending renewal of its owner to a reservation.
    fn catch_up(&self, id: ReservationId, reservation: &mut Reservation) {
        let renewal = owner_of(id, reservation).and_then(|owner| self.owners.renewals.get(&owner).copied());
        if let Some(renewal) = renewal.filter(|renewal| renewal.covers(reservation) && !self.is_restored(id)) {
            reservation.extend(renewal.at, renewal.until);
        }
    }

    /// Reservations in force, from the next one that ends. Leases are not among them.
    pub fn live(&self, now: ClusterTime) -> impl Iterator<Item = LiveReservation> {
        let first = (now.after(KEPT_NS), ReservationSubject::Reservation(ReservationId(0)));
        self.due.range(first..).take(LISTED_FROM).filter_map(move |(_, subject)| {
            let ReservationSubject::Reservation(id) = *subject else { return None };
            let reservation = Arc::clone(self.get(id).filter(|reservation| !reservation.is_lease)?);
            Some(LiveReservation { id, left_ns: self.left_ns(id, now)?, reservation })
        })
    }

    /// Number of reservations and idempotency records in memory.
    pub fn len(&self) -> usize {
        self.reservations.len() + self.records.len()
    }

    /// When the last reservation ends that takes slots of a counter. With many of them, `timeout_ns` from now.
    pub fn last_slot_end(&self, counter: CounterId, now: ClusterTime, timeout_ns: u64) -> Option<ClusterTime> {
        let last = self.charges.slot_ends(counter, now).next_back()?;
        if last < ClusterTime::NEVER {
            return Some(last);
        }
        let mut holders = self.charges.slot_holders(counter);
        let left_ns = holders.by_ref().take(HOLDERS_READ_MAX).filter_map(|id| self.left_ns(id, now)).max();
        Some(now.after(if holders.next().is_some() { timeout_ns } else { left_ns? }))
    }

    /// Forgets the leases of a counter that gets hits back. Their time is over, so all of them count as used. If a node
    /// returned one later, hits of others would be given back in its place.
    pub fn forget_leases(&mut self, counter: CounterId) {
        for id in self.charges.leases_of(counter, ClusterTime(0)).collect::<Vec<_>>() {
            self.forget(id);
        }
    }

    /// The answer to a request that was admitted before.
    pub fn repeat(&self, key: RequestKey, now: ClusterTime) -> Option<ReservationOutcome> {
        #[cfg(feature = "testing")]
        if crate::bugs::FORGOTTEN_ANSWERS.get() {
            return None;
        }
        let record = self.records.get(&key.id).filter(|record| now < record.until)?;
        // A restored one may have been released, and a new request with the same id must not get its slots.
        let reservation = record.attempted.reservation.filter(|(id, _)| !self.is_restored(*id));
        Some(record.repeat(key.fingerprint, reservation.and_then(|(id, _)| self.left_ns(id, now))))
    }

    /// The refusal of a request with this id, if its domain has used up its share of `bytes_max`.
    pub fn full(&self, id: u128, bytes_max: u64) -> Option<ReservationOutcome> {
        self.bytes.full(&domain_of(id), bytes_max).map(|(bytes, max)| ReservationOutcome::Full { bytes, max })
    }

    pub fn begin(&mut self, id: ReservationId, reservation: Reservation) {
        self.forget(id);
        self.index_charges(id, &reservation, true);
        self.index_times(id, &reservation, true);
        self.reservations.insert(id, Arc::new(reservation));
    }

    pub fn forget(&mut self, id: ReservationId) {
        if let Some(reservation) = self.reservations.remove(&id) {
            self.restored.remove(&id);
            self.index_charges(id, &reservation, false);
            self.index_times(id, &reservation, false);
        }
    }

    /// Keeps an answer for a minute, or until its reservation is forgotten. Returns the reservation of the answer that it replaces.
    pub fn keep_answer(
        &mut self,
        key: RequestKey,
        attempted: Attempted,
        labels: Option<Arc<[LimitLabel]>>,
        now: ClusterTime,
    ) -> Option<ReservationId> {
        let reservation = attempted.reservation.and_then(|(id, _)| self.get(id));
        let until = reservation.map_or(now.after(KEPT_NS), |reservation| reservation.forgotten_at());
        // The time of an earlier one can be over, although it is not forgotten yet.
        let replaced = self.remove_record(key.id);
        self.insert_record(
            key.id,
            IdempotencyRecord { fingerprint: key.fingerprint, attempted: attempted.into(), until, labels },
        );
        Some(replaced?.attempted.reservation?.0)
    }

    /// Keeps a reservation in force for `ttl_ns`. Its cost does not depend on the charges.
    pub fn renew(&mut self, id: ReservationId, now: ClusterTime, ttl_ns: u64) {
        self.change_times(id, |reservation| reservation.extend(now, now.after(ttl_ns)));
        self.restored.remove(&id);
    }

    /// Keeps the reservations of an owner in force until `until`, except restored ones.
    pub fn renew_owned(&mut self, owner: &OwnerKey, now: ClusterTime, until: ClusterTime) {
        self.owners.renew(owner.clone(), now, until);
        // The status of an owner assumes that a pending renewal extends all of them.
        if self.has_restored(owner) {
            self.apply_renewal(owner, &mut 0);
        }
    }

    /// Changes a reservation, but not its charges. Applies its owner's pending renewal first.
    pub fn change_times(&mut self, id: ReservationId, change: impl FnOnce(&mut Reservation)) {
        let Some(before) = self.get(id).map(Arc::clone) else { return };
        let mut after = Reservation::clone(&before);
        self.catch_up(id, &mut after);
        change(&mut after);
        self.index_times(id, &before, false);
        self.index_times(id, &after, true);
        if let Some((request, record)) = after.request.and_then(|request| Some((request, self.remove_record(request)?)))
        {
            self.insert_record(
                request,
                IdempotencyRecord { until: after.forgotten_at(), ..Arc::unwrap_or_clone(record) },
            );
        }
        self.reservations.insert(id, Arc::new(after));
    }

    pub fn change_charges(
        &mut self,
        id: ReservationId,
        change: impl FnOnce(&mut Reservation, &mut Vec<ReservedCharge>),
    ) {
        let Some(before) = self.get(id).map(Arc::clone) else { return };
        self.index_charges(id, &before, false);
        self.change_times(id, |reservation| {
            let mut charges = reservation.charges.to_vec();
            change(reservation, &mut charges);
            reservation.charges = charges.into();
        });
        if let Some(after) = self.get(id).map(Arc::clone) {
            self.index_charges(id, &after, true);
        }
    }

    /// When the next reservation expires.
    pub fn next_expiry(&self) -> Option<ClusterTime> {
        self.expiries.get_min().map(|(at, _)| *at)
    }

    /// The next reservation that has expired, which the caller must [change](Self::change_charges). Once there is none,
    /// forgets what is due. Subtracts the records and charges that this costs from `budget`, and passes each reservation that it
    /// forgets to `forgotten`.
    pub fn next_expired(
        &mut self,
        now: ClusterTime,
        budget: &mut usize,
        mut forgotten: impl FnMut(&Reservation),
    ) -> Option<ReservationId> {
        while *budget > 0 {
            let Some((_, id)) = self.expiries.get_min().copied().filter(|(at, _)| *at <= now) else {
                let (_, subject) = self.due.get_min().copied().filter(|(due, _)| *due <= now)?;
                *budget = budget.saturating_sub(self.forget_subject(subject, &mut forgotten));
                continue;
            };
            let reservation = self.get(id)?;
            let Some(owner) = owner_of(id, reservation).filter(|owner| self.owners.renewals.contains_key(owner)) else {
                *budget = budget.saturating_sub(1 + reservation.charges.len());
                return Some(id);
            };
            self.apply_renewal(&owner, budget);
        }
        None
    }

    /// Returns the number of records and charges.
    fn forget_subject(&mut self, subject: ReservationSubject, forgotten: impl FnOnce(&Reservation)) -> usize {
        match subject {
            ReservationSubject::Record(id) => usize::from(self.remove_record(id).is_some()),
            ReservationSubject::Reservation(id) => {
                let charges = self.get(id).inspect(|it| forgotten(it)).map_or(0, |it| it.charges.len());
                self.forget(id);
                1 + charges
            }
        }
    }

    /// Applies pending renewals of owners to about `budget` reservations.
    pub fn apply_renewals(&mut self, mut budget: usize) {
        while budget > 0
            && let Some((owner, _)) = self.owners.renewals.get_min().cloned()
        {
            self.apply_renewal(&owner, &mut budget);
        }
    }

    fn apply_renewal(&mut self, owner: &OwnerKey, budget: &mut usize) {
        let ids: Vec<ReservationId> = self.owners.open(owner).map(|(_, id)| id).collect();
        *budget = budget.saturating_sub(1 + ids.len());
        for id in ids {
            self.change_times(id, |_| ());
        }
        self.owners.renewals.remove(owner);
    }

    fn index_times(&mut self, id: ReservationId, reservation: &Reservation, is_added: bool) {
        step_count::add();
        set_member(&mut self.due, (reservation.forgotten_at(), ReservationSubject::Reservation(id)), is_added);
        if let Some(at) = reservation.expires_at() {
            set_member(&mut self.expiries, (at, id), is_added);
        }
        if let Some(owner) = owner_of(id, reservation) {
            self.owners.index(&owner, id, reservation, is_added);
        }
    }

    fn index_charges(&mut self, id: ReservationId, reservation: &Reservation, is_added: bool) {
        reservation.charges.iter().for_each(|_| step_count::add());
        let bytes = sizes::of_reservation(reservation);
        let (before, after) = if is_added { (0, bytes) } else { (bytes, 0) };
        self.bytes.resize(domain_of(id.0), before, after);
        self.charges.index(id, reservation, is_added);
    }

    fn insert_record(&mut self, id: u128, record: IdempotencyRecord) {
        self.bytes.resize(domain_of(id), 0, sizes::of_record(&record));
        self.due.insert((record.until, ReservationSubject::Record(id)));
        self.records.insert(id, Arc::new(record));
    }

    pub fn remove_record(&mut self, id: u128) -> Option<Arc<IdempotencyRecord>> {
        let record = self.records.remove(&id)?;
        self.bytes.resize(domain_of(id), sizes::of_record(&record), 0);
        self.due.remove(&(record.until, ReservationSubject::Record(id)));
        Some(record)
    }

    /// The memory that all records count for.
    #[cfg(any(test, feature = "testing"))]
    pub fn counted_bytes(&self) -> u64 {
        self.bytes.total()
    }
}
