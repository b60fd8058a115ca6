//! Reservations: charges that are kept until they are settled; and the answers to requests that may be repeated.
//!
//! A reservation is in force until its time ends, in cluster time and whether or not there is traffic. It can be settled
//! for a minute longer. Until then other refunds and resets leave its hits charged, so that nothing is given back twice.

mod record;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use siphasher::sip128::SipHasher13;

pub use self::record::LiveReservation;
pub(crate) use self::record::{Ending, Reservation, ReservedCharge};
use self::record::{IdempotencyRecord, KEPT_NS};
use crate::base::codec;
use crate::base::domain_memory::DomainMemory;
use crate::base::time::ClusterTime;
use crate::locks::OWNER_LOCKS_MAX;
use crate::log::command::{CounterId, RequestKey, ReservationId};
use crate::log::outcome::{Attempted, ReservationOutcome};
use crate::policy::{Algorithm, PolicyId};

/// Maximum memory of all reservations and kept answers, in bytes. Those of one domain may take half of it.
pub const RESERVATIONS_BYTES_MAX: u64 = 128 << 20;
/// Maximum number of reservations and answers that end while one entry is applied. The next entry continues.
const DUE_MAX: usize = 4096;
/// About how many counters get hits back at the end of reservations while one entry is applied.
const REFUNDED_MAX: usize = 2048;
/// Maximum number of counters in all reservations of one owner, apart from the last one.
const OWNER_CHARGES_MAX: usize = 4 * OWNER_LOCKS_MAX;

/// Of how many reservations, from the next one that ends, those in force are listed. Many may be settled.
const LISTED_FROM: usize = 4096;

/// A slot becomes free at most this part of its reservation's time after the end. So at most a few dozen different ends
/// count for each limit, however many reservations there are.
const ENDS: u64 = 32;

/// All reservations and answers. Clones share them until one of the clones changes.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReservationTable(Arc<Tables>);

#[derive(Clone, Debug, Default)]
struct Tables {
    reservations: BTreeMap<ReservationId, Arc<Reservation>>,
    /// By the id in their [`RequestKey`].
    answers: BTreeMap<u128, Arc<IdempotencyRecord>>,
    due: BTreeSet<(ClusterTime, Subject)>,
    /// The hits that no other refund may give back, by their counter and by [`ReservedCharge::kept_at`]. And the slots in
    /// use, which are those that become free later.
    kept: BTreeMap<(CounterId, ClusterTime), u64>,
    /// The slots of all clients together, by when they become free and by their limit.
    slots: BTreeMap<(ClusterTime, PolicyId, Arc<str>), u64>,
    /// The reservations of each owner in a domain, until they are forgotten.
    owners: BTreeMap<(u64, Arc<str>), Owned>,
    /// The leases that were not returned, by their counters and ends.
    leases: BTreeSet<(CounterId, ClusterTime, ReservationId)>,
    /// The hits in these leases.
    leased: BTreeMap<CounterId, u64>,
    /// The memory of each domain's records, by [`domain_of`] their ids.
    bytes: DomainMemory<u64>,
}

/// The reservations of one owner that were not settled or released.
#[derive(Clone, Debug, Default)]
struct Owned {
    ids: BTreeSet<ReservationId>,
    /// The counters in all of them. It bounds the cost of renewing them together.
    charges: usize,
}

/// What is forgotten, or given back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Reservation(ReservationId),
    IdempotencyRecord(u128),
    /// The hits of this reservation are given back, because it was not settled.
    Refund(ReservationId),
}

/// When the slots of a reservation become free that is made or renewed now: a little after its end.
pub fn slots_free_at(now: ClusterTime, end: ClusterTime) -> ClusterTime {
    #[cfg(feature = "testing")]
    let end = if crate::bugs::SLOTS_FREED_EARLY.get() { ClusterTime(now.0.midpoint(end.0)) } else { end };
    let slice = (end.0.saturating_sub(now.0) / (2 * ENDS)).max(1).next_power_of_two();
    ClusterTime(end.0.checked_next_multiple_of(slice).unwrap_or(u64::MAX))
}

/// The part of an id that shows its domain; see [`Rules::id_in`](crate::Rules::id_in).
fn domain_of(id: u128) -> u64 {
    u64::try_from(id >> 64).unwrap_or_default()
}

fn add<K: Ord>(sums: &mut BTreeMap<K, u64>, key: K, amount: u64) {
    let sum = sums.entry(key).or_default();
    *sum = sum.saturating_add(amount);
}

/// A sum of 0 takes no memory.
fn subtract<K: Ord>(sums: &mut BTreeMap<K, u64>, key: K, amount: u64) {
    if let Entry::Occupied(mut sum) = sums.entry(key) {
        *sum.get_mut() = sum.get().saturating_sub(amount);
        if *sum.get() == 0 {
            sum.remove();
        }
    }
}

impl ReservationTable {
    pub fn get(&self, id: ReservationId) -> Option<&Arc<Reservation>> {
        self.0.reservations.get(&id)
    }

    /// Reservations in force, from the next one that ends. Leases are not among them.
    pub fn live(&self, now: ClusterTime) -> impl Iterator<Item = LiveReservation> {
        let first = (ClusterTime(now.0.saturating_add(KEPT_NS)), Subject::Reservation(ReservationId(0)));
        let reservations = self.0.due.range(first..).take(LISTED_FROM).filter_map(|(_, subject)| match subject {
            Subject::Reservation(id) => Some((*id, self.0.reservations.get(id)?)),
            _ => None,
        });
        let live = reservations.filter(move |(_, reservation)| reservation.is_live(now) && !reservation.is_lease);
        live.map(move |(id, reservation)| LiveReservation {
            id,
            left_ns: reservation.end.0 - now.0,
            reservation: Arc::clone(reservation),
        })
    }

    /// Number of reservations and answers in memory.
    pub fn len(&self) -> usize {
        self.0.reservations.len() + self.0.answers.len()
    }

    /// The hits in a counter that no other refund may give back, of those charged at `since` or later.
    pub fn kept(&self, counter: CounterId, since: ClusterTime) -> u64 {
        let range = (counter, since)..=(counter, ClusterTime(u64::MAX));
        self.0.kept.range(range).fold(0, |sum: u64, (_, hits)| sum.saturating_add(*hits))
    }

    /// The reservations of an owner in the domain of `any`, which is an id in that domain.
    pub fn owned(&self, any: ReservationId, owner: &Arc<str>) -> impl Iterator<Item = ReservationId> {
        self.0.owners.get(&(domain_of(any.0), Arc::clone(owner))).into_iter().flat_map(|owned| &owned.ids).copied()
    }

    /// Whether an owner has as many reservations as one may have, or fewer with many counters.
    pub fn is_owner_full(&self, any: ReservationId, owner: &Arc<str>) -> bool {
        let found = self.0.owners.get(&(domain_of(any.0), Arc::clone(owner)));
        found.is_some_and(|found| found.ids.len() >= OWNER_LOCKS_MAX || found.charges >= OWNER_CHARGES_MAX)
    }

    /// The slots of a limit that are in use.
    pub fn slots_in_use(&self, counter: CounterId, now: ClusterTime) -> u64 {
        self.kept(counter, ClusterTime(now.0 + 1))
    }

    /// The slots that all clients together use of each limit.
    pub fn slots_by_limit(&self, now: ClusterTime) -> BTreeMap<(PolicyId, Arc<str>), u64> {
        let mut limits = BTreeMap::new();
        for ((_, policy, limit), slots) in self.0.slots.iter().rev().take_while(|((free_at, ..), _)| *free_at > now) {
            add(&mut limits, (*policy, Arc::clone(limit)), *slots);
        }
        limits
    }

    /// When slots of a limit become free, and how many, in order.
    pub fn slot_ends(
        &self,
        counter: CounterId,
        now: ClusterTime,
    ) -> impl DoubleEndedIterator<Item = (ClusterTime, u64)> {
        let range = (counter, ClusterTime(now.0 + 1))..=(counter, ClusterTime(u64::MAX));
        self.0.kept.range(range).map(|((_, end), slots)| (*end, *slots))
    }

    /// The hits in leases of a counter that were not returned.
    pub fn leased(&self, counter: CounterId) -> u64 {
        self.0.leased.get(&counter).copied().unwrap_or(0)
    }

    /// Forgets the leases of a counter that gets hits back. Their time is over, so all of them count as used. If a node
    /// returned one later, hits of others would be given back in its place.
    pub fn forget_leases(&mut self, counter: CounterId) {
        if self.leased(counter) == 0 {
            return;
        }
        let tables = Arc::make_mut(&mut self.0);
        let first = (counter, ClusterTime(0), ReservationId(0));
        let all: Vec<_> = tables.leases.range(first..).take_while(|(other, ..)| *other == counter).copied().collect();
        for (_, _, id) in all {
            tables.remove_hold(id);
        }
    }

    /// Number of leases that were not returned.
    pub fn leases(&self) -> usize {
        self.0.leases.len()
    }

    /// Whether a node may still admit requests from a lease of this counter.
    pub fn is_leased(&self, counter: CounterId, now: ClusterTime) -> bool {
        let first = (counter, ClusterTime(now.0 + 1), ReservationId(0));
        self.0.leases.range(first..).next().is_some_and(|(other, ..)| *other == counter)
    }

    /// The answer to a request that was admitted before.
    pub fn answer(&self, key: RequestKey, now: ClusterTime) -> Option<ReservationOutcome> {
        #[cfg(feature = "testing")]
        if crate::bugs::FORGOTTEN_ANSWERS.get() {
            return None;
        }
        let answer = self.0.answers.get(&key.id).filter(|answer| now < answer.until)?;
        if answer.fingerprint != key.fingerprint {
            return Some(ReservationOutcome::OtherRequest);
        }
        let mut attempted = answer.attempted.clone();
        if let Some((id, left_ns)) = &mut attempted.reservation {
            let Some(live) = self.get(*id).filter(|reservation| reservation.is_live(now)) else {
                return Some(ReservationOutcome::Ended);
            };
            *left_ns = live.end.0 - now.0;
        }
        Some(ReservationOutcome::Attempted(attempted))
    }

    /// The outcome of a request with this id for which there is no memory; `None` if there is enough.
    pub fn full(&self, id: u128) -> Option<ReservationOutcome> {
        let full = self.0.bytes.full(&domain_of(id), RESERVATIONS_BYTES_MAX);
        full.map(|(bytes, max)| ReservationOutcome::Full { bytes, max })
    }

    /// Whether leases with this id must leave the rest of the memory to reservations.
    pub fn is_half_full(&self, id: u128) -> bool {
        self.0.bytes.full(&domain_of(id), RESERVATIONS_BYTES_MAX / 2).is_some()
    }

    pub fn begin(&mut self, id: ReservationId, reservation: Reservation) {
        Arc::make_mut(&mut self.0).insert_hold(id, Arc::new(reservation));
    }

    /// Keeps the answer for a minute, or until its reservation is forgotten.
    pub fn keep_answer(&mut self, key: RequestKey, attempted: Attempted, now: ClusterTime) {
        let held = attempted.reservation.and_then(|(id, _)| self.get(id)).map(|reservation| reservation.forgotten_at());
        let until = held.unwrap_or(ClusterTime(now.0.saturating_add(KEPT_NS)));
        let tables = Arc::make_mut(&mut self.0);
        // The time of an earlier one can be over, although it is not forgotten yet.
        tables.remove_answer(key.id);
        tables.insert_answer(key.id, Arc::new(IdempotencyRecord { fingerprint: key.fingerprint, attempted, until }));
    }

    /// Ends a reservation before its time.
    pub fn end(&mut self, id: ReservationId, ending: Ending, now: ClusterTime) {
        self.change(id, |reservation| {
            reservation.ending = Some(ending);
            reservation.end = reservation.end.min(now);
            reservation.charges = Vec::new();
        });
    }

    pub fn forget(&mut self, id: ReservationId) {
        Arc::make_mut(&mut self.0).remove_hold(id);
    }

    /// Lets a reservation end at this time, if that is later than before.
    pub fn renew(&mut self, id: ReservationId, end: ClusterTime, now: ClusterTime) {
        // An owner may be renewed many times in one entry.
        if self.get(id).is_none_or(|reservation| end <= reservation.end) {
            return;
        }
        self.change(id, |reservation| {
            reservation.end = end;
            let slots = reservation.charges.iter_mut().filter(|charge| charge.algorithm == Algorithm::Concurrency);
            slots.for_each(|charge| charge.kept_at = slots_free_at(now, end));
        });
    }

    /// Notes that the hits are no longer charged that are given back at the end of a reservation.
    pub fn refunded(&mut self, id: ReservationId) {
        self.change(id, |reservation| {
            let refunded = reservation.charges.iter_mut().filter(|charge| charge.is_refunded_at_end());
            refunded.for_each(|charge| charge.hits = 0);
        });
    }

    fn change(&mut self, id: ReservationId, change: impl FnOnce(&mut Reservation)) {
        let tables = Arc::make_mut(&mut self.0);
        let Some(mut reservation) = tables.remove_hold(id) else { return };
        change(Arc::make_mut(&mut reservation));
        if let Some((request, mut answer)) = reservation.request.and_then(|id| Some((id, tables.remove_answer(id)?))) {
            Arc::make_mut(&mut answer).until = reservation.forgotten_at();
            tables.insert_answer(request, answer);
        }
        tables.insert_hold(id, reservation);
    }

    /// Forgets what is due. Returns the reservations whose hits must be given back.
    pub fn advance(&mut self, now: ClusterTime) -> Vec<ReservationId> {
        let mut refunds = Vec::new();
        if self.0.due.first().is_none_or(|(due, _)| *due > now) {
            return refunds;
        }
        let tables = Arc::make_mut(&mut self.0);
        let mut refunded = 0;
        for _ in 0..DUE_MAX {
            let Some((_, subject)) = tables.due.first().copied().filter(|(due, _)| *due <= now) else { break };
            match subject {
                Subject::Reservation(id) => _ = tables.remove_hold(id),
                Subject::IdempotencyRecord(id) => _ = tables.remove_answer(id),
                Subject::Refund(_) if refunded >= REFUNDED_MAX => break,
                Subject::Refund(id) => {
                    tables.due.pop_first();
                    refunded += tables.reservations.get(&id).map_or(0, |reservation| reservation.charges.len());
                    refunds.push(id);
                }
            }
        }
        refunds
    }

    pub fn hash(&self, hasher: &mut SipHasher13) {
        use std::hash::Hasher as _;
        hasher.write(&codec::encode(&self.to_stored()));
    }

    pub fn to_stored(&self) -> StoredReservations {
        let reservations = self.0.reservations.iter().map(|(id, reservation)| (*id, Arc::clone(reservation))).collect();
        StoredReservations {
            reservations,
            answers: self.0.answers.iter().map(|(id, answer)| (*id, Arc::clone(answer))).collect(),
        }
    }

    /// The error says what is inconsistent.
    pub fn from_stored(stored: StoredReservations) -> Result<Self, &'static str> {
        let mut tables = Tables::default();
        for (id, reservation) in stored.reservations {
            if tables.reservations.last_key_value().is_some_and(|(last, _)| *last >= id) {
                return Err("reservations out of order");
            }
            tables.insert_hold(id, reservation);
        }
        for (id, answer) in stored.answers {
            if tables.answers.last_key_value().is_some_and(|(last, _)| *last >= id) {
                return Err("answers out of order");
            }
            tables.insert_answer(id, answer);
        }
        Ok(Self(Arc::new(tables)))
    }
}

impl Tables {
    fn insert_hold(&mut self, id: ReservationId, reservation: Arc<Reservation>) {
        self.bytes.resize(domain_of(id.0), 0, reservation.bytes());
        self.due.insert((reservation.forgotten_at(), Subject::Reservation(id)));
        if let Some(owner) = reservation.owner.as_ref().filter(|_| reservation.ending.is_none()) {
            let owned = self.owners.entry((domain_of(id.0), Arc::clone(owner))).or_default();
            owned.ids.insert(id);
            owned.charges += reservation.charges.len();
        }
        if reservation.has_refund() {
            self.due.insert((reservation.end, Subject::Refund(id)));
        }
        for charge in reservation.charges.iter().filter(|_| reservation.is_lease) {
            self.leases.insert((charge.counter, reservation.end, id));
            add(&mut self.leased, charge.counter, charge.total(charge.hits));
        }
        for charge in reservation.charges.iter().filter(|charge| charge.hits > 0 && !reservation.is_lease) {
            add(&mut self.kept, (charge.counter, charge.kept_at), charge.total(charge.hits));
            if let Some(key) = charge.slots_key() {
                add(&mut self.slots, key, charge.total(charge.hits));
            }
        }
        self.reservations.insert(id, reservation);
    }

    fn remove_hold(&mut self, id: ReservationId) -> Option<Arc<Reservation>> {
        let reservation = self.reservations.remove(&id)?;
        self.bytes.resize(domain_of(id.0), reservation.bytes(), 0);
        self.due.remove(&(reservation.forgotten_at(), Subject::Reservation(id)));
        self.due.remove(&(reservation.end, Subject::Refund(id)));
        if let Some(owner) = &reservation.owner
            && let Entry::Occupied(mut owned) = self.owners.entry((domain_of(id.0), Arc::clone(owner)))
        {
            if owned.get_mut().ids.remove(&id) {
                owned.get_mut().charges -= reservation.charges.len();
            }
            if owned.get().ids.is_empty() {
                owned.remove();
            }
        }
        for charge in reservation.charges.iter().filter(|_| reservation.is_lease) {
            self.leases.remove(&(charge.counter, reservation.end, id));
            subtract(&mut self.leased, charge.counter, charge.total(charge.hits));
        }
        for charge in reservation.charges.iter().filter(|_| !reservation.is_lease) {
            subtract(&mut self.kept, (charge.counter, charge.kept_at), charge.total(charge.hits));
            if let Some(key) = charge.slots_key() {
                subtract(&mut self.slots, key, charge.total(charge.hits));
            }
        }
        Some(reservation)
    }

    fn insert_answer(&mut self, id: u128, answer: Arc<IdempotencyRecord>) {
        self.bytes.resize(domain_of(id), 0, answer.bytes());
        self.due.insert((answer.until, Subject::IdempotencyRecord(id)));
        self.answers.insert(id, answer);
    }

    fn remove_answer(&mut self, id: u128) -> Option<Arc<IdempotencyRecord>> {
        let answer = self.answers.remove(&id)?;
        self.bytes.resize(domain_of(id), answer.bytes(), 0);
        self.due.remove(&(answer.until, Subject::IdempotencyRecord(id)));
        Some(answer)
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct StoredReservations {
    reservations: Vec<(ReservationId, Arc<Reservation>)>,
    answers: Vec<(u128, Arc<IdempotencyRecord>)>,
}

#[cfg(test)]
mod tests;
