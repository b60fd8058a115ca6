//! What holds for any sequence of commands.

use proptest::prelude::*;

use super::*;

/// What a random client does.
#[derive(Clone, Debug)]
enum Step {
    Acquire { lock: u8, owner: u8, ttl: u64, permits: u32, waits: bool },
    Release { lock: u8, owner: u8 },
    GiveUp { lock: u8, owner: u8 },
    RenewOwner(u8),
    ReleaseOwner(u8),
    Pass(u64),
    Restore,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let lock = 0..2_u8;
    let owner = 0..4_u8;
    let step = prop_oneof![
        6 => (lock.clone(), owner.clone(), 1..8_u64, prop_oneof![Just(1), Just(1), Just(2)], any::<bool>())
            .prop_map(|(lock, owner, ttl, permits, waits)| Step::Acquire { lock, owner, ttl, permits, waits }),
        3 => (lock.clone(), owner.clone()).prop_map(|(lock, owner)| Step::Release { lock, owner }),
        1 => (lock, owner.clone()).prop_map(|(lock, owner)| Step::GiveUp { lock, owner }),
        1 => owner.clone().prop_map(Step::RenewOwner),
        1 => owner.prop_map(Step::ReleaseOwner),
        3 => (0..4_u64).prop_map(Step::Pass),
        1 => Just(Step::Restore),
    ];
    prop::collection::vec(step, 0..60)
}

proptest! {
    /// Whatever happens, the holders share the lock as all of them allow, tokens increase, and a restored copy of the
    /// state is the same and stays it.
    #[test]
    fn holders_never_exceed_what_each_of_them_allows(steps in steps()) {
        let mut world = world();
        let mut tokens = BTreeMap::new();
        let mut asks = BTreeMap::new();
        let mut last = 0;
        for (ask, step) in (1..).zip(steps) {
            let text = |number: u8| -> Arc<str> { number.to_string().into() };
            match step {
                Step::Acquire { lock, owner, ttl, permits, waits } => {
                    let wait = waits.then_some(Wait { ask, for_ns: 5 * SECOND });
                    asks.insert(ask, (lock, owner));
                    let acquire = Acquire {
                        ttl_ns: ttl * SECOND, permits, wait, ..acquire(&lock.to_string(), &owner.to_string())
                    };
                    if let LockOutcome::Acquired(acquired) = world.lock(LockCommand::Acquire(acquire)) {
                        let before = tokens.insert((lock, owner), acquired.token);
                        prop_assert!(acquired.token > last || before == Some(acquired.token));
                        last = last.max(acquired.token);
                    }
                }
                Step::Release { lock, owner } => {
                    let token = tokens.get(&(lock, owner)).copied().unwrap_or(0);
                    world.release(&lock.to_string(), &owner.to_string(), token);
                }
                Step::GiveUp { lock, owner } => {
                    let asks = world.machine.state.locks.0.locks.get(&name(&lock.to_string()));
                    let ask = asks.and_then(|lock| lock.queue.iter().find(|waiter| waiter.owner == text(owner)));
                    let ask = ask.map_or(0, |waiter| waiter.ask);
                    world.lock(LockCommand::GiveUp { lock: name(&lock.to_string()), ask });
                }
                Step::RenewOwner(owner) => {
                    world.lock(LockCommand::RenewOwner {
                        domain: "default".into(), owner: text(owner), ttl_ns: 4 * SECOND
                    });
                }
                Step::ReleaseOwner(owner) => {
                    world.lock(LockCommand::ReleaseOwner { domain: "default".into(), owner: text(owner) });
                }
                Step::Pass(seconds) => world.pass(seconds * SECOND).tick(),
                Step::Restore => {
                    let restored = StateMachine::decode(&world.bytes()).unwrap();
                    prop_assert_eq!(restored.state_hash(), world.machine.state_hash());
                    let LockTables { due, awaited, bytes, .. } = &*world.machine.state.locks.0;
                    let again = &restored.state.locks.0;
                    prop_assert_eq!((due, awaited, bytes), (&again.due, &again.awaited, &again.bytes));
                    world.machine = restored;
                }
            }
            for (ask, token) in world.granted() {
                let before = tokens.insert(asks[&ask], token);
                prop_assert!(token > last || before == Some(token), "ask {} got token {} after {}", ask, token, last);
                last = last.max(token);
            }
            for (name, lock) in &world.machine.state.locks.0.locks {
                let most = lock.holders.iter().map(|holder| holder.permits as usize).min();
                prop_assert!(lock.holders.len() <= most.unwrap_or(usize::MAX), "{:?}: {:?}", name, lock);
            }
        }
    }
}

/// Commands that do not depend on earlier outcomes.
fn commands() -> impl Strategy<Value = Vec<(u64, LockCommand)>> {
    let text = |number: u8| -> Arc<str> { number.to_string().into() };
    let lock = 0..4_u8;
    let owner = 0..2_u8;
    let command = prop_oneof![
        4 => (lock.clone(), owner.clone(), 1..20_u64, any::<bool>()).prop_map(move |(lock, owner, ttl, waits)| {
            let acquire = Acquire { ttl_ns: ttl * SECOND, ..acquire(&text(lock), &text(owner)) };
            LockCommand::Acquire(if waits { waiting(acquire, ttl) } else { acquire })
        }),
        1 => (lock.clone(), owner.clone(), 0..20_u64).prop_map(move |(lock, owner, token)| LockCommand::Release {
            lock: name(&text(lock)), owner: text(owner), token
        }),
        1 => (lock, 1..20_u64).prop_map(move |(lock, ask)| LockCommand::GiveUp { lock: name(&text(lock)), ask }),
        3 => (owner, 1..40_u64).prop_map(move |(owner, ttl)| LockCommand::RenewOwner {
            domain: "default".into(), owner: text(owner), ttl_ns: ttl * SECOND
        }),
    ];
    prop::collection::vec((0..3 * SECOND, command), 1..40)
}

proptest! {
    /// A node that starts from a snapshot must come to the same state as the others.
    #[test]
    fn restored_state_continues_like_the_original(commands in commands(), restored_at in 0..40_usize) {
        let mut original = world();
        let mut restored = world();
        for (at, (pause, command)) in commands.into_iter().enumerate() {
            if at == restored_at {
                restored.machine = StateMachine::decode(&restored.bytes()).unwrap();
            }
            original.pass(pause);
            restored.pass(pause);
            prop_assert_eq!(original.lock(command.clone()), restored.lock(command.clone()), "{:?}", command);
            prop_assert_eq!(original.machine.state_hash(), restored.machine.state_hash(), "{:?}", command);
        }
    }
}
