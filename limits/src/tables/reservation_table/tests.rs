use super::record::{COUNTER_BYTES, RECORD_BYTES};
use super::*;
use crate::policy::OnExpiry;

const NOW: ClusterTime = ClusterTime(7);

/// An id in the domain with this number.
fn id(domain: u64, number: u64) -> ReservationId {
    ReservationId(u128::from(domain) << 64 | u128::from(number))
}

/// A reservation with a thousand counters.
fn large(ttl_ns: u64) -> Reservation {
    let charge = |number: u32| ReservedCharge {
        policy: PolicyId(1),
        counting: 1,
        rate: 1,
        revision: 1,
        window_ns: 1,
        overridden: None,
        limit: "day".into(),
        algorithm: Algorithm::FixedWindow,
        capacity: 10,
        counter: CounterId(u128::from(number).to_le_bytes()),
        hits: 1,
        times: 1,
        used_before: 0,
        kept_at: NOW,
        on_expiry: OnExpiry::Keep,
    };
    let charges = (0..1000).map(charge).collect();
    Reservation {
        end: ClusterTime(NOW.0 + ttl_ns),
        charged_at: NOW,
        charges,
        ending: None,
        request: None,
        owner: None,
        is_lease: false,
    }
}

#[test]
fn domain_gets_half_of_the_memory_and_settling_frees_it() {
    let mut reservations = ReservationTable::default();
    let mut number = 0;
    while reservations.full(id(1, 0).0).is_none() {
        reservations.begin(id(1, number), large(KEPT_NS * 1000));
        number += 1;
    }
    let bytes = number * (RECORD_BYTES + 1000 * COUNTER_BYTES);
    assert_eq!(
        reservations.full(id(1, 0).0),
        Some(ReservationOutcome::Full { bytes, max: RESERVATIONS_BYTES_MAX / 2 })
    );
    assert_eq!(reservations.full(id(2, 0).0), None, "other domains are not affected");
    assert_eq!(reservations.kept(CounterId(5_u128.to_le_bytes()), NOW), number);
    for number in 0..number {
        reservations.end(id(1, number), Ending::Released, NOW);
    }
    assert_eq!(reservations.full(id(1, 0).0), None);
    assert_eq!(reservations.kept(CounterId(5_u128.to_le_bytes()), NOW), 0);
    reservations.advance(ClusterTime(NOW.0 + KEPT_NS));
    assert_eq!(
        (reservations.len(), &reservations.0.bytes, &reservations.0.due),
        (0, &DomainMemory::default(), &BTreeSet::new())
    );
}
