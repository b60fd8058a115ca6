mod properties;
mod views;

use super::*;
use crate::base::level::LATEST;
use crate::log::command::Command;
use crate::log::outcome::Outcome;
use crate::machine::StateMachine;
use crate::testing::{SECOND, World};

fn world() -> World {
    let mut world = World::new(vec![]);
    world.raise(LATEST);
    world
}

fn name(name: &str) -> LockName {
    LockName { domain: "default".into(), name: name.into() }
}

fn acquire(lock: &str, owner: &str) -> Acquire {
    Acquire {
        lock: name(lock),
        owner: owner.into(),
        id: "".into(),
        ttl_ns: 10 * SECOND,
        permits: 1,
        delay_ns: 0,
        wait: None,
    }
}

fn waiting(acquire: Acquire, ask: u64) -> Acquire {
    Acquire { wait: Some(Wait { ask, for_ns: 20 * SECOND }), ..acquire }
}

impl World {
    fn lock(&mut self, command: LockCommand) -> LockOutcome {
        match self.send(vec![Command::Lock(command)]).remove(0) {
            Outcome::Lock(outcome) => outcome,
            other => panic!("{other:?}"),
        }
    }

    fn token(&mut self, acquire: Acquire) -> u64 {
        match self.lock(LockCommand::Acquire(acquire)) {
            LockOutcome::Acquired(acquired) => acquired.token,
            other => panic!("{other:?}"),
        }
    }

    fn release(&mut self, lock: &str, owner: &str, token: u64) -> LockOutcome {
        self.lock(LockCommand::Release { lock: name(lock), owner: owner.into(), token })
    }

    /// The requests that got a lock with the last batch, with their tokens.
    fn granted(&mut self) -> Vec<(u64, u64)> {
        let granted = self.machine.take_lock_events().into_iter().filter_map(|event| event.granted);
        granted.map(|(ask, acquired)| (ask, acquired.token)).collect()
    }

    fn still_waiting(&mut self) {
        self.lock(LockCommand::StillWaiting);
    }

    fn status(&self, lock: &str) -> LockStatus {
        match self.machine.state.locks.query(ClusterTime(self.now), &LockQuery::Find { lock: name(lock), token: None })
        {
            LockOutcome::Locks(mut locks) => locks.remove(0),
            other => panic!("{other:?}"),
        }
    }

    fn owner(&self, owner: &str) -> OwnerStatus {
        let query = LockQuery::FindOwner { domain: "default".into(), owner: owner.into() };
        match self.machine.state.locks.query(ClusterTime(self.now), &query) {
            LockOutcome::Owner(status) => status,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn lock_has_one_holder_until_it_is_released_or_its_time_ends() {
    let mut world = world();
    let first = world.token(acquire("l", "a"));
    assert!(matches!(world.lock(LockCommand::Acquire(acquire("l", "b"))), LockOutcome::Held(status)
        if status.holder.as_ref().is_some_and(|holder| &*holder.owner == "a" && holder.token == first)));
    assert_eq!(world.token(acquire("l", "a")), first, "the same acquisition gets the same token");
    assert!(matches!(world.release("l", "a", first + 1), LockOutcome::NotHolder(_)));
    assert_eq!(world.release("l", "a", first), LockOutcome::Released);
    assert_eq!(world.machine.locks(), 0, "a free lock takes no memory");
    let second = world.token(acquire("l", "b"));
    assert!(second > first);
    // Without any traffic.
    world.pass(10 * SECOND);
    assert_eq!(world.status("l").holder, None);
    assert!(world.token(acquire("l", "a")) > second);
    assert!(matches!(world.release("l", "b", second), LockOutcome::NotHolder(_)));
}

#[test]
fn renewed_lock_is_kept_and_a_lost_one_cannot_be_renewed() {
    let mut world = world();
    let token = world.token(acquire("l", "a"));
    let renew = || LockCommand::Renew { lock: name("l"), owner: "a".into(), token, ttl_ns: 10 * SECOND };
    world.pass(9 * SECOND);
    assert_eq!(world.lock(renew()), LockOutcome::Renewed { left_ns: 10 * SECOND });
    world.pass(9 * SECOND);
    assert_eq!(world.status("l").holder.unwrap().left_ns, SECOND);
    world.pass(SECOND);
    assert!(matches!(world.lock(renew()), LockOutcome::NotHolder(_)));
}

#[test]
fn queue_is_served_in_order_and_newcomers_do_not_pass_it() {
    let mut world = world();
    let token = world.token(acquire("l", "a"));
    for (owner, ask) in [("b", 2), ("c", 3)] {
        assert_eq!(world.lock(LockCommand::Acquire(waiting(acquire("l", owner), ask))), LockOutcome::Queued);
    }
    // It asks again through another node, and keeps its place.
    assert_eq!(world.lock(LockCommand::Acquire(waiting(acquire("l", "b"), 4))), LockOutcome::Queued);
    world.release("l", "a", token);
    assert_eq!(world.granted(), [(2, token + 1), (4, token + 1)], "either request may reach the client");
    assert!(matches!(world.lock(LockCommand::Acquire(acquire("l", "d"))), LockOutcome::Held(_)));
    world.release("l", "b", token + 1);
    assert_eq!(world.granted(), [(3, token + 2)]);
    world.lock(LockCommand::GiveUp { lock: name("l"), ask: 3 });
    assert_eq!(world.status("l").holder, None, "no client knows of it");
}

/// A client that gets no answer in time closes the connection, and sends its request to another node.
#[test]
fn closed_copy_of_a_request_takes_away_neither_the_lock_nor_the_place_in_the_queue() {
    let mut world = world();
    let once = |owner: &str, ask| Acquire { wait: Some(Wait { ask, for_ns: 0 }), ..acquire("l", owner) };
    let give_up = |ask| LockCommand::GiveUp { lock: name("l"), ask };
    // The copy arrives after the request that was answered.
    let token = world.token(once("a", 1));
    assert_eq!(world.token(once("a", 2)), token);
    world.lock(give_up(2));
    assert_eq!(world.status("l").holder.unwrap().token, token);
    // It arrives while the other one waits.
    world.lock(LockCommand::Acquire(waiting(acquire("l", "b"), 3)));
    world.lock(LockCommand::Acquire(waiting(acquire("l", "b"), 4)));
    world.lock(give_up(4));
    world.release("l", "a", token);
    assert_eq!(world.granted(), [(3, token + 1)]);
    world.release("l", "b", token + 1);
    // It arrives after the release.
    assert_eq!(world.token(once("b", 5)), token + 2);
    world.lock(give_up(5));
    assert_eq!(world.machine.locks(), 0);
}

#[test]
fn grant_that_no_node_confirms_ends_after_three_seconds() {
    let mut world = world();
    let token = world.token(acquire("l", "a"));
    world.lock(LockCommand::Acquire(waiting(acquire("l", "b"), 2)));
    world.pass(SECOND);
    world.release("l", "a", token);
    let events = world.machine.take_lock_events();
    // From the moment of the request, which was a second ago.
    let expected = Acquired { token: token + 1, left_ns: SECOND + UNCONFIRMED_NS };
    assert!(events.iter().any(|event| event.granted == Some((2, expected))), "{events:?}");
    world.pass(UNCONFIRMED_NS - 1);
    assert!(world.status("l").holder.is_some());
    world.pass(1);
    assert!(world.status("l").holder.is_none());
}

#[test]
fn client_of_a_silent_node_is_passed_over_and_keeps_its_place() {
    let mut world = world();
    let token = world.token(acquire("l", "a"));
    world.lock(LockCommand::Acquire(waiting(acquire("l", "b"), 2)));
    world.pass(SILENT_NS);
    // The release itself shows that the node lives, so the lock has to end by itself.
    world.tick();
    assert_eq!(world.granted(), []);
    world.pass(10 * SECOND - SILENT_NS);
    world.tick();
    assert_eq!(world.granted(), [], "its node may have failed");
    world.still_waiting();
    world.pass(SECOND);
    world.tick();
    assert_eq!(world.granted(), [(2, token + 1)]);
}

#[test]
fn short_turns_of_a_failed_nodes_clients_do_not_add_up() {
    for ttl_ns in [SECOND, 2 * SECOND, 3 * SECOND - 1, 10 * SECOND] {
        let mut world = world();
        let token = world.token(acquire("l", "a"));
        for ask in 0..5 {
            world.lock(LockCommand::Acquire(waiting(Acquire { ttl_ns, ..acquire("l", &ask.to_string()) }, ask)));
        }
        // The last message of the node.
        world.release("l", "a", token);
        let free_at = world.now + SILENT_NS;
        while world.now < free_at {
            world.now = world.machine.next_awaited().unwrap().0.min(free_at);
            world.tick();
        }
        assert_eq!(world.status("l").holder, None, "{ttl_ns} ns");
    }
}

/// 100,000 clients, and a million with `NIGHTLY=1`.
#[test]
#[expect(clippy::disallowed_methods, reason = "the variable sets only the length of this test")]
fn many_clients_that_stop_waiting_leave_nothing_behind() {
    const LOCKS: u64 = 250;
    let rounds = if std::env::var("NIGHTLY").is_ok_and(|value| value == "1") { 100 } else { 10 };
    let mut world = world();
    for round in 0..rounds {
        let reader = |ask: u64| Acquire { permits: 2, ..acquire(&(ask % LOCKS).to_string(), &ask.to_string()) };
        let asks = round * 10_500..(round + 1) * 10_500;
        let acquires = asks.clone().map(|ask| LockCommand::Acquire(waiting(reader(ask), ask)));
        // Two share each lock and renew it. Half of the others give up, and the rest time out.
        let renewals = asks.clone().take(500).map(|ask| {
            let Acquire { lock, owner, .. } = reader(ask);
            LockCommand::RenewOwner { domain: lock.domain, owner, ttl_ns: 30 * SECOND }
        });
        let give_ups = asks.skip(500).step_by(2).map(|ask| LockCommand::GiveUp { lock: reader(ask).lock, ask });
        let outcomes = world.send(acquires.chain(renewals).chain(give_ups).map(Command::Lock).collect());
        assert_eq!(outcomes.iter().filter(|it| **it == Outcome::Lock(LockOutcome::Queued)).count(), 10_000);
        world.pass(30 * SECOND).tick();
    }
    world.pass(60 * SECOND).tick();
    let LockTables { locks, owners, due, awaited, bytes, .. } = &*world.machine.state.locks.0;
    assert_eq!((locks.len(), owners.len(), due.len(), awaited.len(), bytes.of(&"default".into())), (0, 0, 0, 0, 0));
}

#[test]
fn one_entry_ends_at_most_4096_locks() {
    let mut world = world();
    let names = (0..5000).map(|number| number.to_string());
    world.send(names.map(|name| Command::Lock(LockCommand::Acquire(acquire(&name, &name)))).collect());
    for left in [5000 - 4096, 0] {
        world.pass(10 * SECOND).tick();
        assert_eq!(world.machine.locks(), left);
    }
}

#[test]
fn permits_limit_how_many_hold_a_lock_together() {
    let mut world = world();
    let shared = |owner: &str, permits| Acquire { permits, ..acquire("l", owner) };
    let readers = [1, 2].map(|reader| world.token(shared(&format!("reader-{reader}"), PERMITS_MAX)));
    assert_eq!(world.lock(LockCommand::Acquire(waiting(shared("writer", 1), 9))), LockOutcome::Queued);
    assert!(matches!(world.lock(LockCommand::Acquire(shared("reader-3", PERMITS_MAX))), LockOutcome::Held(_)));
    world.release("l", "reader-1", readers[0]);
    assert_eq!(world.granted(), []);
    world.release("l", "reader-2", readers[1]);
    assert_eq!(world.granted().len(), 1);
    assert!(matches!(world.lock(LockCommand::Acquire(shared("reader-3", PERMITS_MAX))), LockOutcome::Held(_)));
    // Each of several holders can be found by its token.
    let found = |world: &World, token| match world
        .machine
        .state
        .locks
        .query(ClusterTime(world.now), &LockQuery::Find { lock: name("s"), token: Some(token) })
    {
        LockOutcome::Locks(locks) => locks[0].holder.as_ref().map(|holder| holder.token),
        other => panic!("{other:?}"),
    };
    let semaphore = |owner: &str| Acquire { permits: 2, ..acquire("s", owner) };
    let tokens = [world.token(semaphore("a")), world.token(semaphore("b"))];
    assert_eq!(tokens.map(|token| found(&world, token)), tokens.map(Some));
    assert!(
        matches!(world.lock(LockCommand::Acquire(semaphore("c"))), LockOutcome::Held(status) if status.holders == 2)
    );
}

#[test]
fn lock_of_a_vanished_holder_stays_closed_for_its_delay() {
    let mut world = world();
    let delayed = || Acquire { delay_ns: 5 * SECOND, ..acquire("l", "a") };
    let token = world.token(delayed());
    world.release("l", "a", token);
    world.token(delayed());
    world.pass(10 * SECOND);
    world.lock(LockCommand::Acquire(waiting(acquire("l", "b"), 2)));
    assert_eq!(world.status("l").delay_ns, 5 * SECOND);
    world.pass(4 * SECOND).still_waiting();
    world.tick();
    assert_eq!(world.granted(), []);
    world.pass(SECOND).tick();
    assert_eq!(world.granted().len(), 1);
}

#[test]
fn owner_renews_all_its_locks_and_learns_which_it_has_lost() {
    let mut world = world();
    for lock in ["l", "m"] {
        world.token(acquire(lock, "a"));
    }
    world.token(Acquire { ttl_ns: SECOND, ..acquire("short", "a") });
    let renew = || LockCommand::RenewOwner { domain: "default".into(), owner: "a".into(), ttl_ns: 30 * SECOND };
    world.pass(2 * SECOND);
    let LockOutcome::Owner(renewed) = world.lock(renew()) else { panic!("no owner") };
    assert_eq!((renewed.held, renewed.lost, renewed.left_ns), (2, 1, 30 * SECOND));
    assert_eq!(world.owner("a").lost_names, ["short".into()]);
    world.pass(29 * SECOND).tick();
    assert_eq!(world.owner("a").names, ["l".into(), "m".into()]);
    world.lock(LockCommand::ReleaseOwner { domain: "default".into(), owner: "a".into() });
    assert_eq!((world.machine.locks(), world.owner("a").held, world.owner("a").lost), (0, 0, 1));
    world.pass(60 * SECOND).tick();
    assert!(world.machine.state.locks.0.owners.is_empty());
}

#[test]
fn renewal_of_an_owner_gives_no_time_to_locks_that_it_gets_later() {
    let mut world = world();
    let renew =
        |seconds| LockCommand::RenewOwner { domain: "default".into(), owner: "a".into(), ttl_ns: seconds * SECOND };
    world.token(acquire("old", "a"));
    world.lock(renew(1000));
    world.token(acquire("new", "a"));
    assert_eq!(world.status("old").holder.unwrap().left_ns, 1000 * SECOND);
    assert_eq!(world.status("new").holder.unwrap().left_ns, 10 * SECOND);
    // A shorter renewal extends only the newer one.
    world.lock(renew(100));
    assert_eq!(world.status("old").holder.unwrap().left_ns, 1000 * SECOND);
    assert_eq!(world.status("new").holder.unwrap().left_ns, 100 * SECOND);
    world.pass(100 * SECOND).tick();
    assert_eq!(world.owner("a").names, ["old".into()]);
}

#[test]
fn owner_may_hold_a_thousand_locks() {
    let mut world = world();
    for lock in 0..OWNER_LOCKS_MAX {
        world.token(acquire(&lock.to_string(), "a"));
    }
    let more = world.lock(LockCommand::Acquire(acquire("more", "a")));
    assert_eq!(more, LockOutcome::TooManyLocks { max: 1000 });
    let again = Acquire { id: "2".into(), permits: 2, ..acquire("0", "a") };
    assert_eq!(world.lock(LockCommand::Acquire(again)), LockOutcome::TooManyLocks { max: 1000 });
    world.token(acquire("more", "b"));
}

#[test]
fn locks_are_listed_by_prefix_in_pages() {
    let mut world = world();
    for lock in ["a/1", "a/2", "a/3", "b/1"] {
        world.token(acquire(lock, "owner"));
    }
    let list = |after: &str, max| {
        let query = LockQuery::List { domain: "default".into(), prefix: "a/".into(), after: after.into(), max };
        match world.machine.state.locks.query(ClusterTime(world.now), &query) {
            LockOutcome::Locks(locks) => locks.iter().map(|lock| lock.name.to_string()).collect::<Vec<_>>(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(list("", 2), ["a/1", "a/2"]);
    assert_eq!(list("a/2", 2), ["a/3"]);
    assert_eq!(list("a/3", 2), [""; 0]);
}

#[test]
fn queue_and_memory_are_bounded() {
    let mut world = world();
    world.token(acquire("l", "a"));
    for ask in 0..LOCK_WAITERS_MAX as u64 {
        world.lock(LockCommand::Acquire(waiting(acquire("l", &ask.to_string()), ask)));
    }
    let outcome = world.lock(LockCommand::Acquire(waiting(acquire("l", "late"), 9999)));
    assert_eq!(outcome, LockOutcome::TooManyWaiters { max: 4096 });
    // Clients whose node has failed ask again.
    assert_eq!(world.lock(LockCommand::Acquire(waiting(acquire("l", "7"), 9999))), LockOutcome::Queued);
    let bytes = world.machine.state.locks.0.bytes.clone();
    assert!((1200 * 4096..1300 * 4096).contains(&bytes.of(&"default".into())), "{bytes:?}");
    let rest = LOCKS_BYTES_MAX / 2 - bytes.of(&"default".into());
    Arc::make_mut(&mut world.machine.state.locks.0).bytes.resize("default".into(), 0, rest);
    let full = world.lock(LockCommand::Acquire(acquire("m", "a")));
    assert_eq!(full, LockOutcome::Full { bytes: LOCKS_BYTES_MAX / 2, max: LOCKS_BYTES_MAX / 2 });
}

#[test]
fn holder_that_asks_again_with_fewer_permits_is_refused_or_bound_by_them() {
    let mut world = world();
    let shared = |owner| Acquire { permits: 1000, ..acquire("l", owner) };
    let first = world.token(shared("r1"));
    let second = world.token(shared("r2"));
    assert!(
        matches!(world.lock(LockCommand::Acquire(acquire("l", "r1"))), LockOutcome::Held(status) if status.holders == 2)
    );
    world.release("l", "r2", second);
    assert_eq!(world.token(acquire("l", "r1")), first);
    assert!(matches!(world.lock(LockCommand::Acquire(shared("r2"))), LockOutcome::Held(_)), "it is exclusive now");
    // A repetition would get the lock together with the request that waits.
    assert_eq!(world.lock(LockCommand::Acquire(waiting(shared("r2"), 1))), LockOutcome::Queued);
    assert!(matches!(world.lock(LockCommand::Acquire(waiting(acquire("l", "r2"), 2))), LockOutcome::Held(_)));
}

#[test]
fn repetition_that_gets_the_lock_keeps_the_delay_of_the_request_that_waited() {
    let mut world = world();
    world.token(acquire("l", "first"));
    world.lock(LockCommand::Acquire(waiting(Acquire { delay_ns: 5 * SECOND, ..acquire("l", "next") }, 1)));
    // Its node has been silent, so the lock is still free when the repetition comes.
    world.pass(10 * SECOND).token(acquire("l", "next"));
    world.pass(14 * SECOND).tick();
    assert!(matches!(world.lock(LockCommand::Acquire(acquire("l", "last"))), LockOutcome::Held(_)));
}
