use std::collections::BTreeMap;
use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::base::level::LATEST;
use crate::locks::{LockCommand, LockOutcome, OwnerStatus};
use crate::log::command::{Attempt, Command, Part, RequestKey, ReservationCommand, ReservationId, Run, SessionId};
use crate::log::outcome::{Attempted, Outcome, ReservationOutcome};
use crate::machine::StateMachine;
use crate::policy::{Algorithm, Enforcement, Policy};
use crate::reservations::tests::ten_seconds;
use crate::testing::{SECOND, World, client, limit, policy, request};

/// Three slots, each for at most a minute.
fn world() -> World {
    let mut world = World::new(vec![of_slots(3)]);
    world.raise(LATEST);
    world
}

fn of_slots(slots: u64) -> Policy {
    Policy { limits: vec![limit("inflight", Algorithm::Concurrency, slots, 60 * SECOND)], ..policy("p") }
}

impl World {
    fn take(&mut self, reserve: Reserve) -> Attempted {
        let attempt = Attempt { reserve: Some(reserve), ..self.attempt_of("a", 1) };
        self.attempt(attempt)
    }

    /// Asks for a slot, and waits up to 30 s for it. Returns whether the request has a place in the queue.
    fn wait(&mut self, reservation: u128) -> bool {
        let attempted = self.take(Reserve { wait_ns: 30 * SECOND, ..ten_seconds(reservation) });
        assert!(!attempted.decision.admitted);
        attempted.is_queued
    }

    fn called(&mut self) -> Vec<u128> {
        self.machine.take_called_waiters().into_iter().map(|reservation| reservation.0).collect()
    }
}

#[test]
fn slots_of_all_clients_are_summed_for_each_limit() {
    let mut world = world();
    let in_use =
        |world: &World| world.machine.slots_by_limit(crate::ClusterTime(world.now)).into_values().collect::<Vec<_>>();
    assert!(world.reserve(0, "a", 50) && world.reserve(1, "a", 1) && world.pass(SECOND).reserve(2, "b", 1));
    assert_eq!(in_use(&world), [3]);
    world.reservation(ReservationCommand::Release(ReservationId(0)));
    world.machine = StateMachine::decode(&world.bytes()).unwrap();
    assert_eq!(in_use(&world), [2]);
    world.pass(9 * SECOND).tick();
    assert_eq!(in_use(&world), [1]);
    world.pass(SECOND).tick();
    assert!(in_use(&world).is_empty());
}

#[test]
fn slots_are_free_again_after_release_settlement_or_time() {
    let mut world = world();
    assert!((0..3).all(|reservation| world.reserve(reservation, "a", 50)), "hits do not matter");
    assert!(!world.reserve(3, "a", 1) && world.reserve(4, "b", 1));
    assert_eq!(world.reservation(ReservationCommand::Release(ReservationId(0))), ReservationOutcome::Released(true));
    assert!(world.reserve(5, "a", 1) && !world.reserve(6, "a", 1));
    world.settle(1, 0);
    assert!(world.reserve(7, "a", 1) && !world.reserve(8, "a", 1));
    world.pass(10 * SECOND - 1);
    assert!(!world.reserve(10, "a", 1));
    assert_eq!(world.machine.next_expiry(), Some(crate::ClusterTime(world.now + 1)), "the leader writes an entry then");
    world.pass(1).tick();
    assert_eq!(world.remaining("a"), 3);
    assert!(world.reserve(11, "a", 1));
}

#[test]
fn requests_without_a_reservation_take_nothing_and_are_denied_when_no_slot_is_free() {
    let mut world = world();
    assert!((0..9).all(|_| world.admits(&client("a", 2))));
    assert!((0..3).all(|reservation| world.reserve(reservation, "a", 1)));
    assert!(!world.admits(&client("a", 1)) && world.admits(&client("a", 0)) && world.admits(&client("a", -1)));
    assert!(!world.reserve(3, "a", 1), "a refund gives back no slot");
    let command = world.command(&client("a", 1));
    let Command::Decide { revision, charges } = command else { panic!() };
    world.send(vec![Command::Reset { revision, charges }]);
    assert!(!world.reserve(4, "a", 1), "nor does a reset");
}

#[test]
fn reservation_lasts_no_longer_than_the_limit_allows() {
    let mut world = world();
    let hour = 3600 * SECOND;
    let attempted = world.take(Reserve { ttl_ns: hour, ..ten_seconds(1) });
    assert_eq!(attempted.reservation, Some((ReservationId(1), 60 * SECOND)));
    world.pass(SECOND);
    let renewed = world.reservation(ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns: hour });
    assert_eq!(renewed, ReservationOutcome::Live { left_ns: 60 * SECOND });
    world.pass(60 * SECOND - 1).tick();
    assert_eq!(world.remaining("a"), 2);
    world.pass(1).tick();
    assert_eq!(world.remaining("a"), 3);
    let matched = world.machine.rules().hold_timeout(&client("a", 1));
    assert_eq!(matched, Some(60 * SECOND));
}

#[test]
fn request_with_two_descriptors_of_one_client_takes_twice_the_slots() {
    let mut world = world();
    let twice = request(1, &[&[("client_id", "a")], &[("client_id", "a"), ("path", "/")]]);
    let attempt = Attempt { reserve: Some(ten_seconds(1)), ..world.attempt_for(&twice) };
    let attempted = world.attempt(attempt);
    assert!(attempted.decision.limits.iter().all(|limit| limit.remaining == 1), "{attempted:?}");
    assert!(!world.take(Reserve { slots: 2, ..ten_seconds(2) }).decision.admitted);
    assert!(world.take(ten_seconds(3)).decision.admitted);
    world.settle(1, 1);
    assert_eq!(world.remaining("a"), 2);
}

#[test]
fn those_who_wait_get_slots_in_their_order() {
    let mut world = world();
    assert!((0..3).all(|reservation| world.reserve(reservation, "a", 1)));
    assert!(world.wait(10) && world.wait(11) && world.wait(12));
    assert!(!world.take(Reserve { slots: 4, wait_ns: SECOND, ..ten_seconds(13) }).is_queued, "it can never fit");
    assert_eq!(world.called(), [0; 0]);
    world.reservation(ReservationCommand::Release(ReservationId(0)));
    assert_eq!(world.called(), [10]);
    assert!(!world.reserve(20, "a", 1), "a newcomer");
    assert!(!world.admits(&client("a", 1)), "a newcomer without a reservation");
    assert!(world.wait(11) && world.wait(12), "those behind");
    world.settle(1, 1);
    world.settle(2, 1);
    assert_eq!(world.called(), [10, 11, 12]);
    assert!(world.reserve(12, "a", 1) && world.reserve(10, "a", 1) && world.reserve(11, "a", 1));
    assert!(!world.reserve(21, "a", 1));
    world.pass(11 * SECOND).tick();
    assert!(world.called().is_empty() && world.machine.next_awaited().is_none(), "nobody waits");
}

#[test]
fn clients_that_have_gone_or_whose_node_is_silent_are_passed_over() {
    let mut world = world();
    assert!((0..3).all(|reservation| world.reserve(reservation, "a", 1)));
    assert!(world.wait(10) && world.wait(11));
    world.reservation(ReservationCommand::GiveUp { reservation: ReservationId(10), place: 10 });
    world.reservation(ReservationCommand::Release(ReservationId(0)));
    assert_eq!(world.called(), [11]);
    // Their node does not send anything any more.
    world.pass(3 * SECOND).tick();
    assert!(world.called().is_empty());
    assert!(!world.reserve(20, "a", 1), "this request shows that the node lives");
    world.pass(SECOND).tick();
    assert_eq!(world.called(), [11]);
    world.pass(60 * SECOND).tick();
    assert!(world.machine.next_awaited().is_none(), "places are forgotten");
}

#[test]
fn repeated_request_keeps_its_place_and_a_late_goodbye_does_not_end_it() {
    let mut world = world();
    assert!((0..3).all(|reservation| world.reserve(reservation, "a", 1)));
    let key = Some(RequestKey { id: 77, fingerprint: 1 });
    let ask = |world: &mut World, reservation: u128| {
        let reserve = Some(Reserve { wait_ns: 30 * SECOND, ..ten_seconds(reservation) });
        let attempt = Attempt { key, reserve, ..world.attempt_of("a", 1) };
        world.attempt(attempt)
    };
    assert!(ask(&mut world, 10).is_queued && world.wait(11));
    // A copy that its client has given up does not end the wait either.
    assert!(ask(&mut world, 20).is_queued);
    world.reservation(ReservationCommand::GiveUp { reservation: ReservationId(20), place: 77 });
    assert!(ask(&mut world, 12).is_queued);
    world.reservation(ReservationCommand::Release(ReservationId(0)));
    assert_eq!(world.called(), [10, 12], "either may reach the client, and both want the same slot");
    assert!(world.reserve(0, "b", 1) && !world.reserve(21, "a", 1));
    world.reservation(ReservationCommand::GiveUp { reservation: ReservationId(10), place: 77 });
    world.pass(SECOND).tick();
    assert_eq!(world.called(), [12]);
    assert!(ask(&mut world, 12).decision.admitted);
    world.reservation(ReservationCommand::GiveUp { reservation: ReservationId(12), place: 77 });
    assert_eq!(
        ask(&mut world, 13).reservation.map(|(reservation, _)| reservation),
        Some(ReservationId(12)),
        "it may be repeated"
    );
    assert_eq!(world.remaining("a"), 0);
    // Without an id nobody could know of the reservation.
    world.reservation(ReservationCommand::Release(ReservationId(1)));
    assert!(world.reserve(11, "a", 1));
    assert_eq!(
        world.reservation(ReservationCommand::GiveUp { reservation: ReservationId(11), place: 11 }),
        ReservationOutcome::Released(true)
    );
    assert_eq!(world.remaining("a"), 1);
}

#[test]
fn larger_limit_takes_effect_for_those_who_ask_again() {
    let mut world = world();
    assert!((0..3).all(|reservation| world.reserve(reservation, "a", 1)));
    assert!(world.wait(10));
    world.put(of_slots(4));
    assert!(world.reserve(10, "a", 1) && !world.reserve(11, "a", 1));
    world.put(of_slots(1));
    assert!((0..3).all(|reservation| world.reservation(ReservationCommand::Release(ReservationId(reservation)))
        == ReservationOutcome::Released(true)));
    assert!(!world.reserve(12, "a", 1), "the last one is in use");
}

#[test]
fn clients_of_a_node_that_has_restarted_do_not_wait_any_more() {
    let mut world = world();
    assert!((0..3).all(|reservation| world.reserve(reservation, "a", 1)));
    assert!(world.wait(10));
    let run = Run { boot: 2, name: 2 };
    let batch = world.batch(vec![Part::OpenNumberedSession { node: 1, run, number: 1 }]);
    world.machine.apply(&batch);
    let session = SessionId::of(1, run, 1);
    let release = Arc::new(vec![Command::Reservation(ReservationCommand::Release(ReservationId(0)))]);
    let batch = world.batch(vec![Part::Commands { session, sequence: 1, commands: release }]);
    world.machine.apply(&batch);
    assert_eq!(world.called(), [0; 0]);
    assert_eq!(world.remaining("a"), 1, "it is free for others");
}

#[test]
fn request_with_two_descriptors_waits_for_all_of_its_slots_in_front_of_others() {
    let mut world = world();
    assert!((0..2).all(|reservation| world.reserve(reservation, "a", 1)));
    let twice = request(1, &[&[("client_id", "a")], &[("client_id", "a"), ("path", "/")]]);
    let reserve = Some(Reserve { wait_ns: 30 * SECOND, ..ten_seconds(10) });
    let attempt = Attempt { reserve, ..world.attempt_for(&twice) };
    assert!(world.attempt(attempt.clone()).is_queued);
    assert_eq!(world.called(), [0; 0], "one slot is not enough");
    assert!(!world.reserve(20, "a", 1), "a newcomer");
    world.reservation(ReservationCommand::Release(ReservationId(0)));
    assert_eq!(world.called(), [10]);
    assert!(world.attempt(attempt).decision.admitted);
}

#[test]
fn request_whose_wait_has_ended_keeps_its_place_for_a_repetition() {
    let mut world = world();
    assert!((0..3).all(|reservation| world.reserve(reservation, "a", 1)));
    let ask = |world: &mut World, reservation: u128, wait_ns: u64| {
        let key = Some(RequestKey { id: 77, fingerprint: 1 });
        let reserve = Some(Reserve { wait_ns, ..ten_seconds(reservation) });
        let attempt = Attempt { key, reserve, ..world.attempt_of("a", 1) };
        world.attempt(attempt).is_queued
    };
    assert!(ask(&mut world, 10, SECOND) && world.wait(11));
    assert!(!ask(&mut world, 10, 0), "the last attempt of the first request");
    assert!(ask(&mut world, 12, SECOND));
    assert!(!ask(&mut world, 10, 0), "it has no effect on the repetition");
    world.reservation(ReservationCommand::Release(ReservationId(0)));
    assert_eq!(world.called(), [12]);
}

#[test]
fn shadow_policy_does_not_shorten_reservations() {
    let mut world = world();
    let limits = vec![limit("short", Algorithm::Concurrency, 1, SECOND)];
    world.put(Policy { enforcement: Enforcement::Shadow, limits, ..policy("shadow") });
    assert_eq!(world.machine.rules().hold_timeout(&client("a", 1)), Some(60 * SECOND));
    assert_eq!(world.take(ten_seconds(1)).reservation, Some((ReservationId(1), 10 * SECOND)));
}

#[test]
fn owner_renews_and_releases_reservations_together_with_locks() {
    let mut world = world();
    let owner: Arc<str> = "worker".into();
    for reservation in 0..3 {
        let id = ReservationId(world.machine.rules().id_in("default", reservation));
        let reserve = Some(Reserve { reservation: id, ..ten_seconds(0) });
        let owner = (reservation > 0).then(|| Arc::clone(&owner));
        let attempt = Attempt { reserve, owner, ..world.attempt_of("a", 1) };
        assert!(world.attempt(attempt).decision.admitted);
    }
    let of_owner = |world: &mut World, renew: bool| {
        let domain = "default".into();
        let owner = Arc::clone(&owner);
        let command = if renew {
            LockCommand::RenewOwner { domain, owner, ttl_ns: 20 * SECOND }
        } else {
            LockCommand::ReleaseOwner { domain, owner }
        };
        match world.send(vec![Command::Lock(command)]).remove(0) {
            Outcome::Lock(LockOutcome::Owner(OwnerStatus { held, lost, left_ns, .. })) => (held, lost, left_ns),
            other => panic!("{other:?}"),
        }
    };
    world.pass(5 * SECOND);
    assert_eq!(of_owner(&mut world, true), (2, 0, 20 * SECOND));
    world.pass(10 * SECOND).tick();
    assert_eq!(world.remaining("a"), 1, "only the one without an owner has ended");
    assert_eq!(of_owner(&mut world, false), (2, 0, 10 * SECOND));
    assert_eq!((world.remaining("a"), of_owner(&mut world, true)), (3, (0, 0, 0)));
    let reserve =
        Some(Reserve { reservation: ReservationId(world.machine.rules().id_in("default", 9)), ..ten_seconds(0) });
    let attempt = Attempt { reserve, owner: Some("worker".into()), ..world.attempt_of("a", 1) };
    world.attempt(attempt);
    world.pass(11 * SECOND);
    assert_eq!(of_owner(&mut world, true), (0, 1, 0), "it was lost");
    world.pass(60 * SECOND).tick();
    assert_eq!(of_owner(&mut world, true), (0, 0, 0));
}

#[derive(Clone, Debug)]
enum Step {
    Pass(u64),
    Take { slots: u64, ttl: u64, wait: bool },
    Release(usize),
    Settle(usize),
    Renew(usize, u64),
    GiveUp(usize),
    Restart,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        3 => (1..3 * SECOND).prop_map(Step::Pass),
        8 => (1..3_u64, 1..20_u64, any::<bool>())
            .prop_map(|(slots, ttl, wait)| Step::Take { slots, ttl: ttl * SECOND, wait }),
        2 => (0..20_usize).prop_map(Step::Release),
        2 => (0..20_usize).prop_map(Step::Settle),
        2 => (0..20_usize, 1..20 * SECOND).prop_map(|(reservation, ttl)| Step::Renew(reservation, ttl)),
        1 => (0..20_usize).prop_map(Step::GiveUp),
        1 => Just(Step::Restart),
    ];
    prop::collection::vec(step, 1..120)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    /// Compares with a list of reservations and their ends.
    #[test]
    fn reservations_never_have_more_slots_than_the_limit_and_none_is_lost(steps in steps()) {
        const LIMIT: u64 = 5;
        let mut world = World::new(vec![of_slots(LIMIT)]);
        world.raise(LATEST);
        // The slots and the end of each reservation in force.
        let mut live: BTreeMap<u128, (u64, u64)> = BTreeMap::new();
        let mut last = 0;
        let pick = |live: &BTreeMap<u128, (u64, u64)>, at: usize| live.keys().nth(at % live.len().max(1)).copied();
        for step in steps {
            match step {
                Step::Pass(ns) => _ = world.pass(ns),
                Step::Take { slots, ttl, wait } => {
                    last += 1;
                    let reserve = Reserve { reservation: ReservationId(last), ttl_ns: ttl, slots, wait_ns: if wait { SECOND } else { 0 } };
                    if world.take(reserve).decision.admitted {
                        live.insert(last, (slots, world.now + ttl));
                    }
                }
                Step::Release(at) => if let Some(reservation) = pick(&live, at) {
                    world.reservation(ReservationCommand::Release(ReservationId(reservation)));
                    live.remove(&reservation);
                }
                Step::Settle(at) => if let Some(reservation) = pick(&live, at) {
                    world.settle(reservation, 1);
                    live.remove(&reservation);
                }
                Step::Renew(at, ttl) => if let Some(reservation) = pick(&live, at)
                    && world.reservation(ReservationCommand::Renew { reservation: ReservationId(reservation), ttl_ns: ttl }) != ReservationOutcome::Ended
                    && let Some((_, end)) = live.get_mut(&reservation) {
                    *end = (*end).max(world.now + ttl);
                }
                Step::GiveUp(at) => _ = world.reservation(ReservationCommand::GiveUp { reservation: ReservationId(last + 1), place: at as u128 }),
                Step::Restart => {
                    let bytes = world.bytes();
                    world.machine = StateMachine::decode(&bytes).unwrap();
                    prop_assert_eq!(world.bytes(), bytes);
                }
            }
            live.retain(|_, (_, end)| *end > world.now);
            let in_use: u64 = live.values().map(|(slots, _)| *slots).sum();
            prop_assert!(in_use <= LIMIT);
        }
        world.pass(60 * SECOND).tick();
        prop_assert_eq!(world.remaining("a"), LIMIT);
        prop_assert!(world.machine.next_awaited().is_none());
    }
}
