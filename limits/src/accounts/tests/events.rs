//! Which events are written, and which are kept.

use super::*;
use crate::tables::accounts::Events;
use crate::testing::{quota_override, settings};

/// The threshold and `used` of each event.
fn written(world: &World) -> Vec<(u16, u64)> {
    let page = StateMachine::decode(&world.bytes()).unwrap().events("test", None).unwrap();
    page.events().map(|(event, _)| (event.threshold, event.period.used)).collect()
}

#[test]
fn each_threshold_has_one_event_in_each_period() {
    let mut world = world(billed(vec![Limit { soft: true, ..monthly() }]));
    assert!([799, 1, 1, 500, 1].iter().all(|cost| world.admits(&tokens("a", *cost))));
    assert!(world.advance(2 * DAY).admits(&report("a", 1000)));
    assert_eq!(written(&world), [(80, 800), (100, 1301), (80, 1000), (100, 1000)]);
}

#[test]
fn reservation_reaches_a_threshold_only_when_it_is_used() {
    let mut world = world(billed(vec![monthly()]));
    ["settled", "refunded", "released", "forgotten"]
        .iter()
        .zip(1..)
        .for_each(|(id, number)| world.hold(number, &tokens(id, 900)));
    assert_eq!(written(&world), []);
    world.settle_tokens(1, 850);
    world.settle_tokens(2, 10);
    world.reservation(ReservationCommand::Release(ReservationId(3)));
    assert_eq!(written(&world), [(80, 850), (80, 900)]);
    assert_eq!(written(world.advance(70 * SECOND)).len(), 3);
}

#[test]
fn grant_raise_and_correction_arm_a_threshold_again() {
    let changes: [fn(&mut World); 3] = [
        |world| world.grant("g", ("a", "minute"), 1000),
        |world| world.put_overrides(vec![quota_override("a", "p", 2000)]),
        |world| _ = world.adjust("u", ("a", "minute"), AccountChange::Used(0)),
    ];
    for (change, used) in changes.into_iter().zip([1600, 1600, 800]) {
        let mut world = world(billed(vec![Limit { name: "minute".to_owned(), ..monthly() }]));
        assert!(world.admits(&tokens("a", 800)));
        change(&mut world);
        assert!(world.admits(&tokens("a", 800)));
        assert_eq!(written(&world), [(80, 800), (80, used)]);
    }
}

#[test]
fn balance_counts_from_what_was_left_after_its_latest_grant() {
    let mut world = world(billed(vec![credit()]));
    world.grant("pay-1", ("a", "credit"), 1000);
    assert!(world.admits(&tokens("a", 900)));
    world.grant("pay-2", ("a", "credit"), 100);
    assert!([159, 1, 40].iter().all(|cost| world.admits(&tokens("a", *cost))));
    assert_eq!(written(&world), [(80, 900), (80, 1060), (100, 1100)]);
}

#[test]
fn events_are_bounded_and_the_largest_namespace_gives_way() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 800)));
    let (small, _) = world.machine.events("test", None).unwrap().events().next().unwrap();
    let (large, mut events) = (Event { domain: "x".repeat(100_000), ..small.clone() }, Events::default());
    events.add("small", &small);
    let kept = |events: &Events, namespace| events.span(&settings(), namespace).map(|cursor| cursor.number);
    (0..200).for_each(|_| events.add("one", &large));
    assert_eq!(kept(&events, "one"), [33, 200]);
    (0..200).for_each(|_| ["two", "three"].iter().for_each(|namespace| events.add(namespace, &large)));
    assert!(events.bytes() <= EVENTS_BYTES_MAX && kept(&events, "one")[0] > 80);
    assert_eq!(kept(&events, "small"), [0, 1]);
    world.machine.state.events = events;
    let [oldest, end] = world.machine.state.events.span(&settings(), "one");
    for number in [oldest.number - 1, end.number + 1] {
        assert_eq!(world.machine.events("one", Some(EventCursor { number, ..oldest })).err(), Some(oldest));
    }
    assert_eq!(world.machine.events("one", Some(oldest)).unwrap().events().count(), 3, "a page is bounded too");
}

#[test]
fn grant_that_adds_nothing_leaves_the_thresholds_of_a_balance() {
    let mut world = world(billed(vec![Limit { limit: 100, ..credit() }]));
    assert!(world.admits(&tokens("a", 79)));
    world.grant("none", ("a", "credit"), 0);
    assert!(world.admits(&tokens("a", 1)));
    world.grant("back", ("a", "credit"), -20);
    assert_eq!(written(&world), [(80, 80), (100, 80)]);
}
