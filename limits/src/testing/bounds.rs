//! A small command costs little whatever the state holds, and no client fills a bound without using its quota.

use std::sync::Arc;

use super::combinations::{DAY, of, world};
use super::{SECOND, World, client, limit, policy, request, settings};
use crate::base::level::LATEST;
use crate::base::settings::Settings;
use crate::base::step_count;
use crate::base::time::ClusterTime;
use crate::locks::{Acquire, LOCK_WAITERS_MAX, LockCommand, LockName, LockOutcome, OWNER_LOCKS_MAX, OwnerStatus, Wait};
use crate::log::command::{
    Attempt, AttemptKind, Command, PolicyChange, RequestKey, ReservationCommand, ReservationId, Reserve,
};
use crate::log::nonce::{Nonce, SentNonce};
use crate::log::outcome::{Outcome, ReservationOutcome};
use crate::machine::StateMachine;
use crate::policy::accounts::AccountOptions;
use crate::policy::request::Request;
use crate::policy::{Algorithm, Enforcement, Limit, OnExpiry, Owner, Policy};
use crate::reservations::tests::ten_seconds;
use crate::tables::reservation_table::RESERVATIONS_BYTES_MAX;

/// 100 policies of 16 limits each.
fn wide_world(algorithm: Algorithm) -> World {
    let limits: Vec<_> = (0..16).map(|at| limit(&format!("l{at}"), algorithm, 1000, DAY)).collect();
    let policies = (0..100).map(|at| Policy { limits: limits.clone(), ..policy(&format!("p{at}")) }).collect();
    let mut world = World::with(Settings { counters_max: 1_000_000, ..settings() }, policies);
    world.raise(LATEST);
    world
}

fn sixteen_clients(hits: i64) -> Request {
    let names: Vec<String> = (0..16).map(|at| at.to_string()).collect();
    let entries: Vec<_> = names.iter().map(|name| [("client_id", name.as_str())]).collect();
    request(hits, &entries.iter().map(|entries| &entries[..]).collect::<Vec<_>>())
}

fn key(id: u128) -> Option<RequestKey> {
    (id > 0).then_some(RequestKey { id, fingerprint: 0 })
}

impl World {
    fn id(&self, number: u64) -> ReservationId {
        ReservationId(self.machine.rules().id_in("default", number))
    }

    fn owned(&self, number: u64) -> Command {
        let reserve = Some(Reserve { reservation: self.id(number), ..ten_seconds(0) });
        ReservationCommand::Attempt(Box::new(Attempt { reserve, owner: Some("o".into()), ..self.attempt_of("a", 1) }))
            .into()
    }

    fn with_full_owner(algorithm: Algorithm) -> Self {
        let mut world = world(of(algorithm, 1_000_000, DAY));
        let commands = (0..OWNER_LOCKS_MAX as u64).map(|number| world.owned(number)).collect();
        world.send(commands);
        world
    }
}

fn renew_owner(owner: &str, ttl_ns: u64) -> Command {
    Command::Lock(LockCommand::RenewOwner { domain: "default".into(), owner: owner.into(), ttl_ns })
}

#[test]
fn renewal_of_25600_counters_costs_no_more_than_one_of_a_single_counter() {
    for algorithm in [Algorithm::FixedWindow, Algorithm::Concurrency] {
        let mut world = wide_world(algorithm);
        let attempt = Attempt { reserve: Some(ten_seconds(1)), ..world.attempt_for(&sixteen_clients(1)) };
        assert_eq!(world.attempt(attempt).decision.limits.len(), 25_600);
        step_count::take();
        for ttl_ns in (1..=200).map(|round| round * 100 * SECOND) {
            let renewed = world.reservation(ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns });
            assert_eq!(renewed, ReservationOutcome::Live { left_ns: ttl_ns });
        }
        assert_eq!(step_count::take(), 2 * 200, "{algorithm:?}");
        let release = world.part(vec![ReservationCommand::Release(ReservationId(1)).into()]);
        assert_eq!(world.long_steps(vec![release]), 1, "{algorithm:?}");
    }
}

#[test]
fn renewals_of_an_owner_in_one_entry_visit_each_reservation_once() {
    let mut world = World::with_full_owner(Algorithm::Concurrency);
    step_count::take();
    let outcomes = world.send((1..=500).map(|round| renew_owner("o", round * 100 * SECOND)).collect());
    assert_eq!(step_count::take(), 2 * 1000);
    let status = OwnerStatus { held: 1000, left_ns: 50_000 * SECOND, ..OwnerStatus::default() };
    assert_eq!(outcomes.last(), Some(&Outcome::Lock(LockOutcome::Owner(status))));
    world.pass(50_000 * SECOND - 1).tick();
    assert_eq!(world.remaining("a"), 999_000);
}

#[test]
fn renewals_of_many_owners_are_spread_over_entries_and_lose_no_reservation() {
    let mut world = world(of(Algorithm::Concurrency, 1_000_000, 30 * SECOND));
    let reserve = |number: u64| {
        let Command::Reservation(ReservationCommand::Attempt(attempt)) = world.owned(number) else { unreachable!() };
        ReservationCommand::Attempt(Box::new(Attempt { owner: Some((number % 10).to_string().into()), ..*attempt }))
            .into()
    };
    let commands = (0..3000).map(reserve).collect();
    world.send(commands);
    step_count::take();
    world.pass(SECOND).send((0..10).map(|owner| renew_owner(&owner.to_string(), DAY)).collect());
    assert_eq!(step_count::take(), 2 * 300);
    // The others are pending, also in a snapshot, when their old time ends.
    world.machine = StateMachine::decode(&world.bytes()).unwrap();
    let find = ReservationCommand::Find(world.id(9));
    assert_eq!(world.pass(20 * SECOND).reservation(find), ReservationOutcome::Live { left_ns: 10 * SECOND });
    (0..10).for_each(|_| world.tick());
    assert_eq!(world.remaining("a"), 997_000);
    step_count::take();
    world.pass(10 * SECOND).tick();
    assert!((997_001..1_000_000).contains(&world.remaining("a")), "expiries are spread too");
    (0..2).for_each(|_| world.tick());
    assert_eq!(world.remaining("a"), 1_000_000);
}

#[test]
fn read_with_an_id_is_not_kept_and_a_wide_answer_is_kept_small() {
    let mut world = wide_world(Algorithm::FixedWindow);
    for (hits, records) in [(0, 0), (1, 1)] {
        let attempt = Attempt { key: key(1), ..world.attempt_for(&sixteen_clients(hits)) };
        assert!(world.attempt(attempt).decision.admitted);
        assert_eq!(world.machine.reservations(), records);
    }
    assert!((4000..5000).contains(&world.machine.counted_bytes()), "{}", world.machine.counted_bytes());
}

/// Reserves for all clients of a wide world until the domain has used `part` of its share of the memory.
fn fill(world: &mut World, part: u64) {
    let mut number = 1000;
    while world.machine.counted_bytes() < RESERVATIONS_BYTES_MAX / 2 / part {
        number += 1;
        let attempt = Attempt { reserve: Some(ten_seconds(number)), ..world.attempt_for(&sixteen_clients(1)) };
        assert!(world.attempt(attempt).decision.admitted);
    }
}

#[test]
fn what_uses_no_quota_gets_only_half_of_the_memory_and_a_domain_only_its_share() {
    let mut world = wide_world(Algorithm::FixedWindow);
    let send = |world: &mut World, id: u128, reservation: u128, request: &Request| {
        let reserve = (reservation > 0).then(|| ten_seconds(reservation));
        let before = world.machine.reservations();
        let attempt = Attempt { key: key(id), reserve, ..world.attempt_for(request) };
        let is_full = matches!(
            world.reservation(ReservationCommand::Attempt(Box::new(attempt))),
            ReservationOutcome::Full { .. }
        );
        (is_full, world.machine.reservations() - before)
    };
    let unmatched = request(1, &[&[("other", "a")]]);
    assert_eq!((send(&mut world, 1, 0, &unmatched), send(&mut world, 0, 1, &unmatched)), ((false, 1), (false, 1)));
    fill(&mut world, 2);
    assert_eq!((send(&mut world, 2, 0, &unmatched), send(&mut world, 0, 2, &unmatched)), ((false, 0), (true, 0)));
    assert_eq!(send(&mut world, 3, 0, &client("a", -1)), (true, 0), "a refund needs its record");
    for (id, used, records) in [(4, 0, 0), (5, 1, 2)] {
        let before = world.machine.reservations();
        assert_eq!(send(&mut world, id, id, &client("a", 1)), (false, 2));
        world.settle(id, used);
        assert_eq!(world.machine.reservations() - before, records);
    }
    fill(&mut world, 1);
    assert_eq!(
        (send(&mut world, 6, 0, &client("a", 1)), send(&mut world, 7, 0, &client("a", 0))),
        ((true, 0), (false, 0))
    );
    assert_eq!(send(&mut world, 1 << 64, 0, &client("a", 1)), (false, 1), "other domains are not affected");
    world.settle(1001, 1);
    assert_eq!(send(&mut world, 6, 0, &client("a", 1)), (false, 1));
}

/// Whether a new reservation is made.
fn reserve_with(world: &mut World, id: u128, sent: SentNonce) -> bool {
    let attempt = Attempt { key: key(id), reserve: Some(ten_seconds(id)), ..world.attempt_of("a", 1) };
    let command = ReservationCommand::AttemptWithNonce(Box::new(attempt), AttemptKind::Immediate, sent);
    matches!(world.reservation(command), ReservationOutcome::Attempted(_))
}

#[test]
fn copy_of_a_refunded_reservation_is_refused_although_its_record_had_no_room() {
    let mut world = wide_world(Algorithm::FixedWindow);
    fill(world.pass(SECOND), 2);
    let nonce = Nonce::at(ClusterTime(world.now));
    assert!(reserve_with(&mut world, 1, SentNonce::first(nonce)));
    world.pass(SECOND).settle(1, 0);
    let copies = [(1, nonce), (2, nonce), (1, Nonce(nonce.0 + 1))];
    assert_eq!(copies.map(|(id, it)| reserve_with(&mut world, id, SentNonce::first(it))), [false, true, true]);
}

#[test]
fn copy_of_a_retried_reservation_of_slots_is_refused_although_its_record_had_no_room() {
    let mut world = wide_world(Algorithm::Concurrency);
    fill(world.pass(SECOND), 2);
    let nonce = Nonce::at(ClusterTime(world.now));
    let [first, retry] = [SentNonce::first(nonce), SentNonce::retry(nonce)];
    // The retry makes the reservation, finds it, or finds it while it is being withdrawn.
    let made = [(1, retry), (2, first), (2, retry), (3, first)].map(|(id, it)| reserve_with(&mut world, id, it));
    assert_eq!(made, [true, true, false, true]);
    world.reservation(ReservationCommand::Withdraw(key(3).unwrap(), nonce));
    for id in 1..=3 {
        world.pass(SECOND).settle(id, 0);
        assert!(!reserve_with(&mut world, id, first), "{id}");
        assert!(reserve_with(&mut world, id, SentNonce::first(Nonce(nonce.0 + 1))), "{id}");
    }
}

#[test]
fn reservations_of_slots_that_were_sent_once_take_no_room_from_the_retries_of_others() {
    let mut world = wide_world(Algorithm::Concurrency);
    fill(world.pass(SECOND), 2);
    let first = SentNonce::first(Nonce::at(ClusterTime(world.now)));
    assert!(reserve_with(&mut world, 1, first));
    world.settle(1, 0);
    assert!(reserve_with(&mut world, 1, first), "its id has left nothing behind");
}

#[test]
fn report_with_a_nonce_is_refused_if_nothing_can_remember_it() {
    let mut world = wide_world(Algorithm::FixedWindow);
    fill(world.pass(SECOND), 1);
    // A report without tokens writes no account.
    let credit = Limit { unit: Some("tokens".into()), ..limit("credit", Algorithm::Balance, 0, 0) };
    let mut billed = Policy { limits: vec![credit], ..policy("billed") };
    billed.options.accounts = Some(AccountOptions::default());
    world.set_date("2027-03-30T12:00:00Z");
    world.change(PolicyChange::Put(Owner::Api, vec![billed]));
    let mut report = client("a", 1);
    report.descriptors[0].is_report = true;
    let attempt = Box::new(Attempt { key: key(1), ..world.attempt_for(&report) });
    let nonce = SentNonce::first(Nonce::at(ClusterTime(world.now)));
    let before = world.remaining("a");
    let outcome = world.reservation(ReservationCommand::AttemptWithNonce(attempt.clone(), AttemptKind::Report, nonce));
    assert!(matches!(outcome, ReservationOutcome::Full { .. }), "{outcome:?}");
    assert_eq!(world.remaining("a"), before);
    assert!(matches!(world.reservation(ReservationCommand::Report(attempt)), ReservationOutcome::Attempted(_)));
}

#[test]
fn reservation_that_expires_late_leaves_the_next_request_with_its_id_its_record() {
    let mut policy = of(Algorithm::FixedWindow, 1_000_000, DAY);
    policy.options.on_expiry = OnExpiry::Refund;
    let mut world = world(policy);
    let reserve = |world: &World, id: u128, reservation| Attempt {
        key: key(id),
        reserve: Some(ten_seconds(reservation)),
        ..world.attempt_of("a", 1)
    };
    let commands = (1..=3000).map(|id| ReservationCommand::Attempt(Box::new(reserve(&world, id, id))).into()).collect();
    world.send(commands);
    let [first, copy] = [4000, 4001].map(|reservation| reserve(&world, 3000, reservation));
    let granted = world.pass(71 * SECOND).attempt(first).reservation;
    (0..8).for_each(|_| world.tick());
    assert_eq!(world.attempt(copy).reservation, granted);
}

#[test]
fn expired_reservations_do_not_count_against_their_owner() {
    let mut world = World::with_full_owner(Algorithm::FixedWindow);
    let one_more = |world: &mut World| {
        let command = world.owned(5000);
        world.send(vec![command]).remove(0)
    };
    assert_eq!(one_more(&mut world), Outcome::Reservation(ReservationOutcome::TooManyOfOwner { max: 1000 }));
    assert!(matches!(one_more(world.pass(10 * SECOND)), Outcome::Reservation(ReservationOutcome::Attempted(_))));
    let status = OwnerStatus { held: 1, lost: 1000, left_ns: 10 * SECOND, ..OwnerStatus::default() };
    assert_eq!(world.send(vec![renew_owner("o", SECOND)]), [Outcome::Lock(LockOutcome::Owner(status))]);
}

#[test]
fn places_that_are_only_kept_give_way_in_a_full_queue_for_slots() {
    let mut world = world(of(Algorithm::Concurrency, 1, DAY));
    assert!(world.reserve(1, "a", 1));
    let wait = |world: &World, id: u128| Attempt {
        key: key(id),
        reserve: Some(Reserve { wait_ns: SECOND, ..ten_seconds(id) }),
        ..world.attempt_of("a", 1)
    };
    let commands = (2..4098).map(|id| ReservationCommand::Attempt(Box::new(wait(&world, id))).into()).collect();
    world.send(commands);
    let one_more = wait(&world, 5000);
    assert!(!world.attempt(one_more.clone()).is_queued);
    assert!(world.pass(SECOND).attempt(one_more).is_queued);
}

fn acquire(lock: &str, owner: &str, ttl_ns: u64, for_ns: u64) -> Command {
    let lock = LockName { domain: "default".into(), name: lock.into() };
    let wait = Some(Wait { ask: 0, for_ns });
    Command::Lock(LockCommand::Acquire(Acquire {
        lock,
        owner: Arc::from(owner),
        id: "".into(),
        ttl_ns,
        permits: 1,
        delay_ns: 0,
        wait,
    }))
}

#[test]
fn waiters_that_have_timed_out_count_neither_for_the_lock_nor_for_their_owner() {
    let mut world = world(policy("p"));
    let lock = |world: &mut World, command| LockOutcome::try_from(world.send(vec![command]).remove(0)).unwrap();
    world.send((0..=LOCK_WAITERS_MAX).map(|at| acquire("l", &at.to_string(), DAY, SECOND)).collect());
    world.send(
        (0..OWNER_LOCKS_MAX)
            .flat_map(|at| ["holder", "o"].map(|owner| acquire(&at.to_string(), owner, DAY, SECOND)))
            .collect(),
    );
    assert_eq!(lock(&mut world, acquire("l", "new", DAY, SECOND)), LockOutcome::TooManyWaiters { max: 4096 });
    assert_eq!(lock(&mut world, acquire("free", "o", DAY, 0)), LockOutcome::TooManyLocks { max: 1000 });
    world.pass(SECOND);
    assert_eq!(lock(&mut world, acquire("l", "new", DAY, SECOND)), LockOutcome::Queued);
    assert!(matches!(lock(&mut world, acquire("free", "o", DAY, 0)), LockOutcome::Acquired(_)));
    assert_eq!(lock(&mut world, acquire("other", "holder", DAY, 0)), LockOutcome::TooManyLocks { max: 1000 });
}

#[test]
fn names_of_lost_locks_are_counted_and_dropped_while_their_owner_holds_another() {
    let mut world = world(policy("p"));
    world.send(vec![acquire("kept", "o", DAY, 0)]);
    let counted = world.machine.counted_bytes();
    world.send((0..100).map(|at| acquire(&format!("{at:256}"), "o", SECOND, 0)).collect());
    let has_names = |world: &mut World| {
        (0..64).for_each(|_| drop(world.send(Vec::new())));
        (world.machine.counted_bytes() > counted + 25_600, world.bytes().len() > 25_600)
    };
    assert_eq!(has_names(world.pass(SECOND)), (true, true));
    assert_eq!(has_names(world.pass(60 * SECOND)), (false, false));
    assert_eq!(world.machine.counted_bytes(), counted);
}

#[test]
fn settlement_does_not_grow_a_counter_beyond_the_bound() {
    let mut world =
        World::with(Settings { counters_max: 4, ..settings() }, vec![of(Algorithm::SlidingWindow, 100, DAY)]);
    world.raise(LATEST);
    assert!((0..20).all(|id| world.reserve(id, ["a", "b"][id as usize % 2], 1)));
    (0..20).for_each(|id| _ = world.pass(SECOND).settle(id, 2));
    assert_eq!((world.machine.counters(), world.remaining("a")), (3, 80), "one and a half shares");
}

#[test]
fn places_that_are_only_kept_give_way_when_their_domain_has_half_of_its_share() {
    let mut world = world(of(Algorithm::Concurrency, 1, DAY));
    let wait = |world: &World, id: u128, wait_ns: u64| Attempt {
        key: key(id),
        reserve: Some(Reserve { wait_ns, ..ten_seconds(id) }),
        ..world.attempt_of(&(id % 8).to_string(), 1)
    };
    // The first request of each client takes its slot. The queues are half as long as they may be.
    let attempts = (1..=16_384 + 8).map(|id| ReservationCommand::Attempt(Box::new(wait(&world, id, SECOND))).into());
    let commands = attempts.collect();
    world.send(commands);
    let newcomer = wait(&world, 20_000, 20 * SECOND);
    assert_eq!(world.machine.state.slot_queues.places(), 16_384);
    assert!(world.pass(SECOND).attempt(newcomer).is_queued);
    assert_eq!(world.machine.state.slot_queues.places(), 16_384 - 2048 + 1);
}

#[test]
fn answer_beyond_a_shadow_limit_is_kept_only_while_there_is_plenty_of_memory() {
    let mut world = wide_world(Algorithm::FixedWindow);
    let limits = vec![limit("none", Algorithm::FixedWindow, 0, DAY)];
    world.put(Policy { count_by: vec!["other".into()], limits, enforcement: Enforcement::Shadow, ..policy("shadow") });
    let kept = |world: &mut World, id| {
        let before = world.machine.reservations();
        world.attempt(Attempt { key: key(id), ..world.attempt_for(&request(1, &[&[("other", "a")]])) });
        world.machine.reservations() - before
    };
    assert_eq!(kept(&mut world, 1), 1);
    fill(&mut world, 2);
    assert_eq!(kept(&mut world, 2), 0);
}

/// The bound decides which reservations are refused, so a released level must count as it did.
#[test]
fn reservation_counts_for_the_released_number_of_bytes_at_feature_level_2() {
    let mut world = World::new(vec![policy("p"), policy("q")]);
    world.raise(2);
    world.attempt(Attempt { reserve: Some(ten_seconds(1)), owner: Some("owner".into()), ..world.attempt_of("a", 1) });
    assert_eq!(world.machine.counted_bytes(), 260 + 5 + 2 * 180);
    let live = world.machine.live_reservations(ClusterTime(world.now), 1);
    assert_eq!(live[0].owner(), Some("owner"));
}

#[test]
fn renewal_of_an_owner_does_not_revive_a_reservation_that_ends_in_that_moment() {
    let mut world = world(of(Algorithm::Concurrency, 1_000_000, DAY));
    let reserve = |number: u64| {
        let Command::Reservation(ReservationCommand::Attempt(attempt)) = world.owned(number) else { unreachable!() };
        let owner = Some((number % 10).to_string().into());
        ReservationCommand::Attempt(Box::new(Attempt { owner, ..*attempt })).into()
    };
    // More than one entry lets expire.
    let commands = (0..5000).map(reserve).collect();
    world.send(commands);
    world.pass(10 * SECOND).send((0..10).map(|owner| renew_owner(&owner.to_string(), DAY)).collect());
    (0..20).for_each(|_| world.tick());
    assert_eq!(world.remaining("a"), 1_000_000);
}
