//! Accounts across changes of their policy, and restores.

use super::*;

#[test]
fn turning_accounts_on_keeps_the_count_and_settles_earlier_reservations() {
    let mut world = world(plain(vec![monthly()]));
    assert!(world.admits(&tokens("a", 300)));
    world.hold(1, &tokens("a", 400));
    world.put(billed(vec![monthly()]));
    assert_eq!((world.open("a"), world.remaining("a")), (vec![], 300));
    assert!(world.admits(&tokens("a", 1)));
    assert_eq!((world.settle_tokens(1, 100).refunded, world.open("a")), (300, vec![(401, 0)]));
}

#[test]
fn earlier_reservation_is_not_refunded_from_an_account_that_began_anew_at_the_same_time() {
    let mut world = world(plain(vec![monthly()]));
    world.hold(1, &tokens("a", 400));
    world.put(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 1)));
    world.account_command(AccountCommand::Forget { policy: policy_name("p"), client: named("a") });
    assert!(world.admits(&tokens("a", 900)));
    assert_eq!((world.settle_tokens(1, 0).refunded, world.open("a")), (0, vec![(900, 0)]));
}

#[test]
fn what_comes_back_within_35_days_continues() {
    let whole = || billed(vec![monthly(), credit()]);
    let slips = [
        None,
        Some(billed(vec![monthly()])),
        Some(plain(vec![monthly()])),
        Some(Policy { count_by: vec!["typo".to_owned()], ..whole() }),
        Some(billed(vec![monthly(), Limit { unit: Some("typo".into()), ..credit() }])),
    ];
    for (slip, days) in slips.iter().flat_map(|slip| [(slip, 34), (slip, 36)]) {
        let mut world = world(whole());
        world.grant("pay-1", ("a", "credit"), 500);
        assert!(world.admits(&tokens("a", 200)));
        match slip {
            None => _ = world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")])),
            Some(policy) => world.put(policy.clone()),
        }
        assert_eq!(world.advance(SECOND).open("a"), [(200, 0); 2], "it can be listed meanwhile: {slip:?}");
        world.advance(days * DAY).put(whole());
        let balance = world.decision(&client("a", 0)).limits[1].remaining;
        assert_eq!(balance, if days < 35 { 300 } else { 0 }, "{slip:?}");
        assert!(days > 35 || world.ended("a") == ["03-01T00 04-01T00 200/0 final"], "{slip:?}");
    }
}

#[test]
fn window_goes_on_counting_when_its_account_ends() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 900)));
    world.put(Policy {
        options: PolicyOptions { keep_use_ns: Some(0), ..PolicyOptions::default() },
        ..plain(vec![monthly()])
    });
    assert!(world.advance(SECOND).machine.account(&policy_name("p"), &named("a")).is_none());
    assert_eq!([101, 100].map(|cost| world.admits(&tokens("a", cost))), [false, true]);
    assert_eq!(world.machine.counters(), 1, "the name has gone");
}

#[test]
fn reservation_is_settled_in_its_period_while_the_policy_is_deleted() {
    let mut world = world(billed(vec![monthly()]));
    world.hold(1, &tokens("a", 400));
    world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
    assert_eq!((world.settle_tokens(1, 130).refunded, world.open("a")), (270, vec![(130, 0)]));
}

#[test]
fn restore_keeps_accounts_and_events_and_makes_cursors_stale() {
    let mut world = world(billed(vec![monthly(), credit()]));
    world.grant("pay-1", ("a", "credit"), 5000);
    assert!(world.admits(&tokens("a", 800)));
    world.hold(1, &tokens("a", 100));
    let events =
        |machine: &StateMachine, after| machine.events("test", after).map(|page| page.events().collect::<Vec<_>>());
    let (event, cursor) = events(&world.machine, None).unwrap().remove(0);
    let restore = Restore { backup: 1, age_ns: 0, wall_clock_us: 1, pause_ns: None, voters: 1 };
    world.machine = StateMachine::decode(&world.bytes()).unwrap().restore(&restore).unwrap();
    assert_eq!(world.open("a"), [(800, 100); 2]);
    let oldest = events(&world.machine, Some(cursor)).unwrap_err();
    assert_eq!(events(&world.machine, Some(oldest)).unwrap()[0].0, event);
}

#[test]
fn forgetting_a_client_touches_no_other_account_and_no_plain_counter() {
    let forget =
        |world: &mut World, client| world.account_command(AccountCommand::Forget { policy: policy_name("p"), client });
    let mut world = world(plain(vec![monthly()]));
    assert!(world.admits(&tokens("a", 50)));
    world.put(billed(vec![monthly()]));
    assert_eq!((forget(&mut world, named("a")), world.remaining("a")), (AccountOutcome::Forgotten(false), 950));

    assert!(world.admits(&tokens("a", 1)));
    world.put(Policy { count_by: vec!["client_id".to_owned(), "typo".to_owned()], ..billed(vec![monthly()]) });
    forget(&mut world, [named("a"), vec![("typo".to_owned(), "x".to_owned())]].concat());
    assert_eq!(world.open("a"), [(51, 0)]);

    let mut by_network = billed(vec![monthly()]);
    by_network.options.addresses = vec![AddressKey { key: "client_id".to_owned(), ipv4_prefix: 24, ipv6_prefix: 64 }];
    world.put(by_network);
    assert!(world.admits(&tokens("10.0.0.1", 7)));
    assert_eq!(
        (forget(&mut world, named("10.0.0.2")), world.open("10.0.0.2")),
        (AccountOutcome::Forgotten(false), vec![(7, 0)])
    );
    assert_eq!(forget(&mut world, named("10.0.0.0/24")), AccountOutcome::Forgotten(true));
}

#[test]
fn forgotten_client_that_was_idle_does_not_come_back_with_a_longer_period() {
    let daily = || of_tokens(calendar("day", 1000, Period::Day));
    let mut world = world(billed(vec![daily()]));
    assert!(world.admits(&tokens("a", 7)));
    // In one entry, so that the sweep does not come between.
    world.pass(3 * DAY).send(vec![
        Command::Account(AccountCommand::Forget { policy: policy_name("p"), client: named("a") }),
        Command::ChangePolicies(PolicyChange::Put(Owner::Api, vec![billed(vec![daily(), monthly()])])),
    ]);
    assert_eq!(world.ended("a"), [""; 0]);
}

#[test]
fn many_slips_do_not_push_out_the_limit_that_has_served() {
    let mut world = world(billed(vec![credit()]));
    world.grant("pay-1", ("a", "credit"), 500);
    world.advance(DAY);
    (0..100).for_each(|slip| world.pass(SECOND).put(billed(vec![Limit { name: format!("typo-{slip}"), ..credit() }])));
    world.put(billed(vec![credit()]));
    assert_eq!(world.remaining("a"), 500);
}

#[test]
fn reservation_that_a_restore_drops_is_used_and_reaches_its_threshold() {
    for age_ns in [0, Restore::UNKNOWN_AGE] {
        let mut world = world(billed(vec![monthly(), limit("slots", Algorithm::Concurrency, 1, DAY)]));
        world.hold(1, &tokens("a", 900));
        let restore = Restore { backup: 1, age_ns, wall_clock_us: 1, pause_ns: None, voters: 1 };
        world.machine = world.machine.restore(&restore).unwrap();
        world.set_date("2027-03-30T13:00:00Z");
        let events = world.machine.events("test", None).unwrap().events().count();
        assert_eq!((world.open("a"), events), (vec![(900, 0)], 1));
    }
}

#[test]
fn settlement_does_not_charge_a_limit_that_has_another_unit_now() {
    let mut world = world(plain(vec![monthly()]));
    world.hold(1, &tokens("a", 100));
    world.put(plain(vec![Limit { unit: None, ..monthly() }]));
    world.settle_tokens(1, 500);
    world.put(plain(vec![monthly()]));
    assert_eq!(world.remaining("a"), 900);
}

#[test]
fn account_that_outlives_its_field_gives_no_lease() {
    let limits = || vec![calendar("month", 1000, Period::Month)];
    let mut world = world(billed(limits()));
    assert!(world.admits(&client("a", 1)));
    world.put(Policy {
        options: PolicyOptions { consistency: Consistency::Leased, ..PolicyOptions::default() },
        ..plain(limits())
    });
    let leased = ["a", "new"].map(|id| {
        let Command::Decide { revision, charges } = world.command(&client(id, 10)) else { unreachable!() };
        let lease = Box::new(Lease { reservation: ReservationId(1), revision, charges });
        let ReservationOutcome::Leased(leased) = world.reservation(ReservationCommand::Lease(lease)) else { panic!() };
        leased.hits
    });
    assert_eq!(leased, [0, 10]);
}
