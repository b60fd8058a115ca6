//! Which events are written, and which are kept.

use super::terms::{deal, free, price_list, pro};
use super::*;
use crate::tables::accounts::Events;
use crate::testing::{quota_override, settings};

/// The threshold and `used` of each event.
fn written(world: &World) -> Vec<(u16, u64)> {
    let page = StateMachine::decode(&world.bytes()).unwrap().events("test", None).unwrap();
    page.events().map(|(event, _)| (event.threshold, event.period.used)).collect()
}

/// `used` of each event that reports a denial.
fn denials(world: &World) -> Vec<u64> {
    let page = StateMachine::decode(&world.bytes()).unwrap().events("test", None).unwrap();
    page.events().filter(|(event, _)| event.is_denied).map(|(event, _)| event.period.used).collect()
}

impl World {
    /// Sends a request that is denied. Returns whether that has changed an account, which a node must have known before.
    fn denial_writes(&mut self, request: &Request) -> bool {
        let command = self.command(request);
        let now = ClusterTime(self.now);
        let denial = crate::testing::decision(self.machine.evaluate(now, &command));
        let Command::Decide { charges, .. } = &command else { unreachable!() };
        let is_expected = self.machine.denial_writes(now, charges, &denial);
        let before = self.machine.state.counters.sum();
        assert!(!self.admits(request));
        assert_eq!(self.machine.state.counters.sum() != before, is_expected);
        is_expected
    }
}

#[test]
fn client_that_is_cut_off_below_its_limit_gets_one_event_and_later_the_real_one() {
    let mut world = world(billed(vec![Limit { limit: 100, ..monthly() }]));
    assert!((0..14).all(|_| world.admits(&tokens("a", 7))));
    assert_eq!([101, 7, 7].map(|cost| world.denial_writes(&tokens("a", cost))), [false, true, false]);
    assert!(world.admits(&tokens("a", 2)) && !world.denial_writes(&tokens("a", 1)));
    assert_eq!((written(&world), denials(&world)), (vec![(80, 84), (100, 98), (100, 100)], vec![98]));
}

#[test]
fn end_of_a_trial_and_a_chargeback_give_an_event() {
    let mut trial = world(billed(vec![monthly()]));
    trial.put_overrides(vec![deal(100_000, Some("2027-03-31T00:00:00Z"))]);
    assert!(trial.admits(&tokens("a", 50_000)) && trial.advance(DAY).denial_writes(&client("a", 1)));
    assert_eq!(denials(&trial), [50_000]);

    for (used, events) in [(35, vec![(100, 35)]), (0, vec![(100, 0)])] {
        let mut world = world(billed(vec![credit()]));
        world.grant("pay", ("a", "credit"), 100);
        assert!(world.admits(&tokens("a", used)));
        world.grant("chargeback", ("a", "credit"), -100);
        world.denial_writes(&tokens("a", 1));
        assert_eq!(written(&world), events);
    }
}

#[test]
fn denial_gets_no_event_while_reservations_may_still_make_room() {
    let mut world = world(price_list(false));
    world.hold(1, &free(1000));
    assert!(!world.denial_writes(&free(1)));
    assert!(world.admits(&pro(50_000)));
    world.hold(2, &pro(4000));
    world.settle_tokens(1, 0);
    assert!(world.denial_writes(&free(1)), "this reservation lifts the limit only as long as it lasts");
    assert_eq!(denials(&world), [50_000]);
}

#[test]
fn denial_writes_only_if_it_has_other_terms_or_an_event() {
    let mut policy = price_list(false);
    policy.options.accounts = Some(AccountOptions::default());
    let mut world = world(policy);
    assert!(world.admits(&pro(50_000)));
    let denied = [free(1), free(1), tokens("a", 1), pro(60_000), pro(60_000)];
    assert_eq!(denied.map(|it| world.denial_writes(&it)), [true, false, true, true, false]);
    assert_eq!([(); 2].map(|()| world.advance(DAY).denial_writes(&free(2000))), [true, false]);

    let mut older = world_of_level_4(price_list(false));
    assert!(older.admits(&pro(50_000)) && !older.denial_writes(&free(1)));
}

#[test]
fn denial_stores_keys_that_matter_only_once_an_override_has_ended() {
    let mut world = world(price_list(false));
    world.put_overrides(vec![QuotaOverride { priority: 1, ..super::terms::deal(500, Some("2027-03-31T00:00:00Z")) }]);
    assert!(world.admits(&free(500)) && world.denial_writes(&pro(1)) && !world.denial_writes(&pro(1)));
    assert!(world.advance(DAY).admits(&report("a", 5000)));
    assert_eq!((world.row().plan_limit(), world.row().overage()), (100_000, 0));
}

#[test]
fn partial_request_that_needs_one_hit_for_each_descriptor_is_cut_off_with_an_event() {
    for (overdraft, hits) in [(Overdraft::Deny, 1), (Overdraft::Deny, 5), (Overdraft::Allow, 1), (Overdraft::Allow, 5)]
    {
        let mut policy = billed(vec![calendar("month", 101, Period::Month)]);
        policy.options.overdraft = overdraft;
        let mut world = world(policy);
        assert!(world.admits(&client("a", 100)));
        let mut twice = client("a", hits);
        twice.descriptors.push(twice.descriptors[0].clone());
        let Command::Decide { revision, charges } = world.command(&twice) else { unreachable!() };
        let attempt = Attempt { revision, charges, partial: true, key: None, reserve: None, owner: None };
        assert!(!world.attempt(attempt).decision.admitted);
        assert_eq!(denials(&world), [100], "{hits} hits, {overdraft:?}");
    }
}

#[test]
fn top_up_after_a_downgrade_warns_of_nothing_until_it_is_used_up() {
    let mut world = world(price_list(false));
    assert!(world.admits(&pro(50_000)) && !world.admits(&free(1)));
    world.grant("g", ("a", "month"), 5000);
    assert!(world.admits(&free(1)) && world.admits(&free(4999)));
    assert_eq!(written(&world), [(100, 50_000), (100, 55_000)]);
}

#[test]
fn plans_that_take_turns_give_two_events() {
    let mut world = world(price_list(false));
    assert!(world.admits(&free(800)));
    assert!((0..20).all(|_| world.admits(&pro(1)) && world.admits(&free(1))));
    assert_eq!(written(&world), [(80, 800), (80, 802)]);
}

#[test]
fn reservation_that_ends_after_an_upgrade_reaches_the_threshold_again() {
    let ends: [fn(&mut World); 3] = [
        |world| _ = world.settle_tokens(1, 900),
        |world| _ = world.reservation(ReservationCommand::Release(ReservationId(1))),
        |world| _ = world.advance(70 * SECOND),
    ];
    for end in ends {
        let mut world = world(billed(vec![Limit { soft: true, ..monthly() }]));
        assert!(world.admits(&tokens("a", 800)));
        world.hold(1, &tokens("a", 900));
        world.put_overrides(vec![deal(2000, None)]);
        end(&mut world);
        assert_eq!(written(&world), [(80, 800), (80, 1700)]);
    }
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
    let large = Event { domain: "x".repeat(100_000), ..small.clone() };
    let mut events = Events::default();
    events.add("small", &small);
    let kept = |events: &Events, namespace| events.span(&settings(), namespace).map(|cursor| cursor.number);
    (0..200).for_each(|_| events.add("one", &large));
    assert_eq!(kept(&events, "one"), [33, 200]);
    let when_full = events.bytes();
    events.add("one", &large);
    assert_eq!(events.bytes(), when_full);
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
