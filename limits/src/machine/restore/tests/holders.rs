//! What the holders that a restore has kept can renew.

use super::*;
use crate::log::command::RequestKey;

/// One client has the lock `job` and the only slot for 30 s. Returns its token too.
fn holding() -> (World, u64) {
    let mut old =
        world(Policy { limits: vec![limit("slots", Algorithm::Concurrency, 1, 600 * SECOND)], ..policy("p") });
    assert!(matches!(reserve(&mut old), ReservationOutcome::Attempted(Attempted { reservation: Some(_), .. })));
    let token = acquire(&mut old, request("job", "a", 30)).unwrap();
    (old, token)
}

fn to_slot(world: &mut World, command: ReservationCommand) -> ReservationOutcome {
    world.send(vec![command.into()]).remove(0).try_into().unwrap()
}

fn slot(world: &World) -> crate::Reserve {
    let reservation = crate::ReservationId(world.machine.rules().id_in("default", 1));
    crate::Reserve { reservation, ttl_ns: 30 * SECOND, ..ten_seconds(1) }
}

fn reserve(world: &mut World) -> ReservationOutcome {
    let key = Some(RequestKey { id: 1, fingerprint: 0 });
    let reserve = Some(slot(world));
    let owner = Some("a".into());
    let attempt = Attempt { key, reserve, owner, ..world.attempt_of("a", 1) };
    to_slot(world, ReservationCommand::Attempt(Box::new(attempt)))
}

fn renew_slot(world: &mut World) -> ReservationOutcome {
    to_slot(world, ReservationCommand::Renew { reservation: slot(world).reservation, ttl_ns: 30 * SECOND })
}

fn renew_lock(world: &mut World, lock: &str, token: u64) -> LockOutcome {
    send(world, LockCommand::Renew { lock: name(lock), owner: "a".into(), token, ttl_ns: 30 * SECOND })
}

/// How much the owner holds, and for how many seconds.
fn renew_owner(world: &mut World) -> Option<(u64, u64)> {
    match send(world, LockCommand::RenewOwner { domain: "default".into(), owner: "a".into(), ttl_ns: 60 * SECOND }) {
        LockOutcome::Owner(status) => Some((status.held, status.left_ns / SECOND)),
        _ => None,
    }
}

#[test]
fn holder_renews_only_if_its_end_lies_after_the_first_date_of_the_new_cluster() {
    let (old, token) = holding();
    for (seconds, is_kept) in [(Some(0), true), (Some(27), true), (Some(28), false), (Some(-3), false), (None, false)] {
        let mut new = without_date(&old, RESTORE);
        assert_eq!(renew_lock(&mut new, "job", token), LockOutcome::NotYet);
        assert_eq!((renew_slot(&mut new), renew_owner(&mut new)), (ReservationOutcome::NotYet, None));
        set_date(&mut new, seconds);
        set_date(&mut new, Some(3600));
        let has_lock = matches!(renew_lock(&mut new, "job", token), LockOutcome::Renewed { .. });
        let has_slot = matches!(renew_slot(&mut new), ReservationOutcome::Live { .. });
        assert_eq!([has_lock, has_slot], [is_kept; 2], "{seconds:?} s after the backup");
    }
}

#[test]
fn repeated_id_gets_no_restored_slot_until_its_holder_has_renewed_it() {
    let mut new = restored(&holding().0, RESTORE);
    assert_eq!(reserve(&mut new), ReservationOutcome::Ended);
    assert_eq!(renew_slot(&mut new), ReservationOutcome::Live { left_ns: 30 * SECOND });
    assert!(matches!(reserve(&mut new), ReservationOutcome::Repeated(_)));
}

#[test]
fn owner_renews_only_what_its_own_token_or_id_has_renewed_since_the_restore() {
    let (mut old, token) = holding();
    acquire(&mut old, request("released", "a", 30)).unwrap();
    let mut new = restored(&old, Restore { pause_ns: Some(0), ..RESTORE });
    assert_eq!(renew_owner(new.pass(10 * SECOND)), Some((3, 20)));
    assert!(matches!(renew_lock(&mut new, "job", token), LockOutcome::Renewed { .. }));
    new.machine = StateMachine::decode(&new.bytes()).unwrap();
    assert_eq!(renew_owner(new.pass(19 * SECOND)), Some((3, 1)));
    assert_eq!(renew_owner(new.pass(SECOND)), Some((1, 60)));
    assert!(acquire(&mut new, request("released", "b", 1)).is_some());
    assert_eq!((acquire(new.pass(59 * SECOND), request("job", "b", 1)), new.remaining("a")), (None, 1));
}

#[test]
fn owner_keeps_its_time_from_before_the_backup_and_renews_a_slot_after_its_id_has() {
    let (mut old, _) = holding();
    renew_owner(&mut old);
    let mut new = restored(&old, RESTORE);
    assert_eq!(renew_owner(new.pass(50 * SECOND)), Some((2, 10)));
    renew_slot(&mut new);
    assert_eq!(renew_owner(new.pass(10 * SECOND)), Some((1, 60)));
}
