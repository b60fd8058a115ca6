mod holders;

use super::*;
use crate::locks::{Acquire, Acquired, LockName, Wait};
use crate::log::command::{Attempt, Command, Part, Run, SessionId};
use crate::log::part_outcome::PartOutcome;
use crate::policy::{Algorithm, KeyMatch, OnExpiry, Override, Policy, PolicyOptions, ValueMatch};
use crate::reservations::tests::ten_seconds;
use crate::testing::{SECOND, World, client, limit, members, policy};

const WALL_CLOCK_US: u64 = 1_800_000_000_000_000;
const RESTORE: Restore = Restore { backup: 7, age_ns: 0, wall_clock_us: WALL_CLOCK_US, pause_ns: None, voters: 3 };

fn world(policy: Policy) -> World {
    let mut world = World::new(vec![policy]);
    world.raise(LATEST);
    set_date(&mut world, Some(0));
    world
}

/// The voters agree on a date that is so many seconds ahead of that of the first cluster, or on none.
fn set_date(world: &mut World, seconds: Option<i64>) {
    let offset_ns = seconds.map(|seconds| (WALL_CLOCK_US * 1000).cast_signed() + seconds * SECOND.cast_signed());
    world.machine.apply(&world.batch(vec![Part::SetDate(offset_ns)]));
}

/// A new cluster from the state of `old`, which continues.
fn restored(old: &World, restore: Restore) -> World {
    let mut new = without_date(old, restore);
    set_date(&mut new, Some(0));
    new
}

fn without_date(old: &World, restore: Restore) -> World {
    let machine = old.machine.freeze().thaw().restore(&restore).unwrap();
    let rebuilt = StateMachine::decode(&machine.freeze().encode()).unwrap();
    assert_eq!(machine.stale_index(&rebuilt), None);
    let run = Run { boot: 1, name: 5 };
    let mut world = World { machine: rebuilt, now: old.now, sequence: 0, session: SessionId::of(9, run, 1) };
    let open = world.batch(vec![Part::OpenNumberedSession { node: 9, run, number: 1 }]);
    assert_eq!(world.machine.apply(&open), [PartOutcome::Done]);
    world
}

fn name(name: &str) -> LockName {
    LockName { domain: "default".into(), name: name.into() }
}

fn request(lock: &str, owner: &str, seconds: u64) -> Acquire {
    let lock = name(lock);
    let owner = owner.into();
    let ttl_ns = seconds * SECOND;
    Acquire { lock, owner, id: "".into(), ttl_ns, permits: 1, delay_ns: 0, wait: None }
}

fn send(world: &mut World, command: LockCommand) -> LockOutcome {
    world.send(vec![Command::Lock(command)]).remove(0).try_into().unwrap()
}

fn acquire(world: &mut World, request: Acquire) -> Option<u64> {
    match send(world, LockCommand::Acquire(request)) {
        LockOutcome::Acquired(Acquired { token, .. }) => Some(token),
        _ => None,
    }
}

#[test]
fn counters_policies_and_time_stay_and_members_and_sessions_go() {
    let mut old = world(policy("p"));
    assert!(old.admits(&client("a", 4)));
    old.machine.set_members(members(&[1]));
    let mut new = restored(&old, RESTORE);
    assert_eq!(
        (new.remaining("a"), new.machine.revision(), new.machine.now()),
        (6, old.machine.revision(), old.machine.now())
    );
    assert_eq!(*new.machine.members(), crate::Members::default());
    let late = old.part(vec![old.command(&client("a", 1))]);
    assert_eq!(new.machine.apply(&old.batch(vec![late])), [PartOutcome::UnknownSession]);
}

#[test]
fn state_of_an_older_feature_level_is_raised_and_an_empty_one_refused() {
    let mut old = World::new(vec![policy("p")]);
    assert!(old.admits(&client("a", 4)));
    let new = restored(&old, RESTORE);
    assert_eq!((new.remaining("a"), new.machine.feature_level()), (6, LATEST));
    assert!(StateMachine::default().restore(&RESTORE).is_err());
}

#[test]
fn no_lock_is_granted_for_the_longest_ttl_and_delay_ever_granted() {
    let mut old = world(policy("p"));
    assert_eq!(old.machine.safe_pause_ns(), 60 * SECOND);
    let token = acquire(&mut old, Acquire { delay_ns: 20 * SECOND, ..request("gone", "a", 10) }).unwrap();
    send(&mut old, LockCommand::Renew { lock: name("gone"), owner: "a".into(), token, ttl_ns: 100 * SECOND });
    assert_eq!(acquire(&mut old, request("gone", "refused", 9000)), None);
    send(&mut old, LockCommand::Release { lock: name("gone"), owner: "a".into(), token });
    let mut new = restored(&old, RESTORE);
    let LockOutcome::Held(status) = send(&mut new, LockCommand::Acquire(request("other", "b", 1))) else { panic!() };
    assert_eq!((status.delay_ns, new.machine.locks()), (120 * SECOND, 0), "a refusal takes no memory");
    assert_eq!(acquire(new.pass(120 * SECOND - 1), request("other", "b", 1)), None);
    assert_eq!(acquire(new.pass(1), request("other", "b", 1)), Some(WALL_CLOCK_US + 1));
}

#[test]
fn client_that_waits_during_the_pause_gets_the_lock_at_its_end() {
    let mut new = restored(&world(policy("p")), Restore { pause_ns: Some(2 * SECOND), ..RESTORE });
    let waiting = Acquire { wait: Some(Wait { ask: 1, for_ns: 9 * SECOND }), ..request("x", "b", 5) };
    assert_eq!(send(&mut new, LockCommand::Acquire(waiting)), LockOutcome::Queued);
    new.pass(2 * SECOND - 1).tick();
    assert_eq!(new.machine.granted_lock(&name("x"), 1), None);
    assert_eq!(new.machine.next_awaited().map(|at| at.0), Some(new.now + 1));
    new.pass(1).tick();
    assert!(new.machine.granted_lock(&name("x"), 1).is_some());
}

#[test]
fn tokens_rise_with_each_restore_even_after_a_clock_was_ahead() {
    let first_token = |old: &World, age_ns, wall_clock_us| {
        let mut new = restored(old, Restore { age_ns, wall_clock_us, pause_ns: Some(0), ..RESTORE });
        (acquire(&mut new, request(&format!("{age_ns}"), "a", 1)).unwrap(), new)
    };
    let (ahead, old) = first_token(&world(policy("p")), 0, 2 * WALL_CLOCK_US);
    let [once, twice] = [1, 2].map(|seconds| first_token(&old, seconds * SECOND, WALL_CLOCK_US).0);
    assert_eq!([once, twice], [ahead + 1_000_001, ahead + 2_000_001]);
}

#[test]
fn unknown_age_drops_every_holder_and_tokens_rise_with_any_clock() {
    let first_token = |old: &World, wall_clock_us| {
        let restore = Restore { age_ns: Restore::UNKNOWN_AGE, wall_clock_us, pause_ns: Some(0), ..RESTORE };
        let mut new = restored(old, restore);
        (acquire(&mut new, request(&format!("{wall_clock_us}"), "a", 3600)).unwrap(), new)
    };
    let (ahead, mut old) = first_token(&World::new(vec![policy("p")]), 2 * WALL_CLOCK_US);
    assert_eq!(ahead, 2 * WALL_CLOCK_US + 1);
    let offset_ns = Date(WALL_CLOCK_US * 1000).offset_from(old.machine.now());
    old.machine.apply(&old.batch(vec![Part::SetDate(Some(offset_ns))]));
    for (wall_clock_us, rise) in [(WALL_CLOCK_US + 500, 501), (WALL_CLOCK_US + 900, 901), (WALL_CLOCK_US - 700, 701)] {
        let (token, mut new) = first_token(&old, wall_clock_us);
        assert_eq!(token, ahead + rise);
        let lock = name(&format!("{}", 2 * WALL_CLOCK_US));
        let renew = LockCommand::Renew { lock, owner: "a".into(), token: ahead, ttl_ns: SECOND };
        assert!(!matches!(send(&mut new, renew), LockOutcome::Renewed { .. }));
    }
}

#[test]
fn pause_covers_the_slots_of_a_state_without_a_record_of_grants() {
    let slots = Policy { limits: vec![limit("slots", Algorithm::Concurrency, 5, 600 * SECOND)], ..policy("p") };
    let mut old = World::new(vec![policy("p")]);
    old.raise(2);
    old.put(slots);
    let reserve = crate::Reserve { ttl_ns: 500 * SECOND, ..ten_seconds(1) };
    old.attempt(Attempt { reserve: Some(reserve), ..old.attempt_of("a", 1) });
    assert_eq!(old.machine.safe_pause_ns(), 500 * SECOND);
}

#[test]
fn holder_is_kept_unless_the_old_cluster_may_have_passed_its_lock_on() {
    let mut old = world(policy("p"));
    let tokens =
        [("short", 10), ("long", 11)].map(|(lock, ttl)| (lock, acquire(&mut old, request(lock, "a", ttl)).unwrap()));
    let waiting = Acquire { wait: Some(Wait { ask: 1, for_ns: 9 * SECOND }), ..request("long", "b", 5) };
    assert_eq!(send(&mut old, LockCommand::Acquire(waiting)), LockOutcome::Queued);
    let mut new = restored(&old, Restore { age_ns: 10 * SECOND, pause_ns: Some(0), ..RESTORE });
    assert!(!new.machine.is_queued(&name("long"), 1));
    let renewed = tokens.map(|(lock, token)| {
        let renew = LockCommand::Renew { lock: name(lock), owner: "a".into(), token, ttl_ns: SECOND };
        matches!(send(&mut new, renew), LockOutcome::Renewed { .. })
    });
    assert_eq!(renewed, [false, true]);
    assert_eq!(acquire(&mut new, request("short", "b", 1)), None, "its time is not over in cluster time");
}

#[test]
fn former_holder_does_not_get_its_lock_by_asking_again() {
    let mut old = world(policy("p"));
    acquire(&mut old, request("job", "a", 60)).unwrap();
    for pause_ns in [None, Some(0)] {
        assert_eq!(acquire(&mut restored(&old, Restore { pause_ns, ..RESTORE }), request("job", "a", 60)), None);
    }
}

#[test]
fn reserved_hits_stay_charged_whether_they_are_settled_or_expire() {
    let options = PolicyOptions { on_expiry: OnExpiry::Refund, ..PolicyOptions::default() };
    let mut old = world(Policy { options, ..policy("p") });
    for (id, client) in [(1, "settled"), (2, "expired")] {
        old.attempt(Attempt { reserve: Some(ten_seconds(id)), ..old.attempt_of(client, 4) });
    }
    let mut new = restored(&old, RESTORE);
    for (world, left) in [(&mut old, [9, 10]), (&mut new, [6, 6])] {
        world.send(vec![ReservationCommand::Settle { reservation: ten_seconds(1).reservation, hits: 1 }.into()]);
        world.pass(11 * SECOND).tick();
        assert_eq!([world.remaining("settled"), world.remaining("expired")], left);
    }
}

#[test]
fn settlement_under_an_override_is_not_charged_by_the_policy_that_once_had_its_window() {
    let limits = |seconds| vec![limit("main", Algorithm::FixedWindow, 10, seconds * SECOND)];
    let matches = vec![KeyMatch { key: "client_id".into(), value: ValueMatch::Exact("a".into()) }];
    let plain = |seconds| Policy { limits: limits(seconds), ..policy("p") };
    let mut old = world(plain(10));
    old.put(Policy { overrides: vec![Override { matches, limits: limits(10), priority: 0 }], ..plain(60) });
    assert!(old.pass(SECOND).reserve(1, "a", 1));
    let mut new = restored(&old, RESTORE);
    new.settle(1, 5);
    assert_eq!(new.remaining("a"), 5);
    new.pass(11 * SECOND).put(plain(60));
    assert_eq!(new.remaining("a"), 10);
}

#[test]
fn no_slot_is_granted_during_the_pause_but_other_requests_are_decided() {
    let mut old =
        world(Policy { limits: vec![limit("slots", Algorithm::Concurrency, 5, 600 * SECOND)], ..policy("p") });
    let reserve = |world: &mut World, id| {
        let reserve = crate::Reserve { ttl_ns: 90 * SECOND, ..ten_seconds(id) };
        let attempt = Attempt { reserve: Some(reserve), ..world.attempt_of("a", 1) };
        match world.send(vec![ReservationCommand::Attempt(Box::new(attempt)).into()]).remove(0) {
            Outcome::Reservation(ReservationOutcome::Attempted(it)) => {
                (it.decision.admitted, it.decision.limits[0].retry_ns)
            }
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(reserve(&mut old, 1), (true, 0));
    assert_eq!(restored(&old, Restore { age_ns: 90 * SECOND, ..RESTORE }).remaining("a"), 5);
    let mut new = restored(&old, RESTORE);
    assert_eq!((reserve(&mut new, 2), new.remaining("a")), ((false, 90 * SECOND), 4));
    assert!(new.admits(&client("a", 1)));
    assert_eq!(reserve(new.pass(90 * SECOND), 3), (true, 0));
}

#[test]
fn voters_are_awaited_once() {
    let mut new = restored(&world(policy("p")), RESTORE).machine;
    let awaited = [1, 3, 1].map(|voters| {
        new.set_voters(voters);
        new.awaited_voters()
    });
    assert_eq!((awaited, new.restored_from()), ([Some(3), None, None], Some(7)));
}
