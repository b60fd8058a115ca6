//! Accounts across changes of their policy, and restores.

use super::*;

/// Like [`world`], with the rules of 0.4.
pub(super) fn world_of_level_4(policy: Policy) -> World {
    world_of_level(feature_level::ACCOUNTS, policy)
}

pub(super) fn renamed(limit: Limit) -> Limit {
    Limit { name: "renamed".to_owned(), ..limit }
}

pub(super) fn yearly() -> Limit {
    of_tokens(calendar("year", 1000, Period::Year))
}

pub(super) fn delete_policy(world: &mut World) {
    world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
}

#[test]
fn renamed_limit_ends_its_period_and_keeps_the_final_row() {
    let mut world = world(billed(vec![yearly()]));
    assert!(world.admits(&tokens("a", 700)));
    world.put(billed(vec![renamed(yearly())]));
    let open = world.advance_to("2027-05-04T11:59:59Z").periods("a", PeriodSpan::Open).remove(0);
    assert_eq!((describe(&open), open.is_retired), ("01-01T00 01-01T00 700/0".to_owned(), true));
    assert_eq!(world.advance(SECOND).ended("a"), ["01-01T00 05-04T12 700/0 final"]);
    assert_eq!(world.open("a"), []);
    assert_eq!(world.advance_to("2027-06-08T11:59:59Z").ended("a").len(), 1);
    assert_eq!(world.advance(SECOND).ended("a"), [""; 0]);
}

#[test]
fn limit_that_comes_back_continues_only_a_period_that_was_not_ended() {
    for (days, left, ended) in [(34, 300, None), (36, 1000, Some("01-01T00 05-04T12 700/0 final")), (71, 1000, None)] {
        for slip in [delete_policy, |world: &mut World| world.put(billed(vec![renamed(yearly())]))] {
            let mut world = world(billed(vec![yearly()]));
            assert!(world.admits(&tokens("a", 700)));
            slip(&mut world);
            world.advance(days * DAY).put(billed(vec![yearly()]));
            assert_eq!(world.remaining("a"), left, "after {days} days");
            assert!(world.admits(&tokens("a", 1)));
            assert_eq!(world.advance(40 * DAY).ended("a"), ended.as_slice(), "after {days} days");
            assert_eq!(world.open("a"), [(1001 - left, 0)]);
        }
    }
}

#[test]
fn retirement_after_a_set_back_date_shortens_no_final_period() {
    let keeping = |limit| {
        let mut policy = billed(vec![limit]);
        policy.options.keep_use_ns = Some(3600 * SECOND);
        policy
    };
    let mut world = world(keeping(monthly()));
    assert!(world.admits(&tokens("a", 7)));
    let march = world.advance_to("2027-04-01T00:00:01Z").ended("a");
    world.set_date("2027-03-31T20:00:00Z");
    world.put(keeping(renamed(monthly())));
    assert_eq!(world.advance(5400 * SECOND).ended("a"), march);
}

#[test]
fn retired_limit_has_its_final_row_even_after_the_date_was_far_ahead() {
    let mut world = world(billed(vec![yearly()]));
    assert!(world.admits(&tokens("a", 700)));
    world.set_date("2027-09-01T00:00:00Z");
    world.set_date("2027-03-30T12:00:00Z");
    world.put(billed(vec![renamed(yearly())]));
    assert_eq!(world.advance_to("2027-10-01T00:00:00Z").ended("a"), ["01-01T00 09-01T00 700/0 final"]);
    assert_eq!(world.last_ended().end, Date::parse("2027-09-01T00:01:00Z"), "the date has not been there yet");
}

#[test]
fn leap_back_reopens_no_period_that_a_closing_has_ended() {
    let mut world = world(billed(vec![yearly()]));
    assert!(world.advance_to("2028-01-02T12:00:00Z").admits(&tokens("a", 700)));
    world.put(billed(vec![renamed(yearly())]));
    assert_eq!(world.advance(36 * DAY).ended("a"), ["01-01T00 02-06T12 700/0 final"]);
    world.set_date("2027-12-20T00:00:00Z");
    assert_eq!(world.ended("a"), ["01-01T00 02-06T12 700/0 final"]);
}

#[test]
fn leap_back_behind_a_closing_gives_no_second_quota() {
    for returns_first in [true, false] {
        let mut world = world(billed(vec![yearly()]));
        assert!(world.admits(&tokens("a", 700)));
        world.put(billed(vec![renamed(yearly())]));
        world.advance(36 * DAY);
        if returns_first {
            world.put(billed(vec![yearly()]));
        }
        world.set_date("2027-04-20T00:00:00Z");
        world.put(billed(vec![yearly()]));
        assert!(world.admits(&tokens("b", 1000)));
        assert!(!world.advance_to("2027-05-10T00:00:00Z").admits(&tokens("b", 1)));
        assert_eq!([world.ended("a"), world.ended("b")].concat(), ["01-01T00 05-04T12 700/0 final"]);
    }
}

#[test]
fn adjustment_follows_its_period_when_that_gets_another_end() {
    let ends = |world: &World| {
        let of_client = world.machine.account(&policy_name("p"), &named("a")).unwrap().adjustments.remove(0);
        let mut of_all = world.machine.adjustments(&policy_name("p"), AccountPosition::default()).unwrap();
        [of_client, of_all.adjustments.remove(0).1].map(|adjustment| adjustment.trace.unwrap().end)
    };
    let mut moved = world(billed(vec![monthly()]));
    assert!(moved.advance_to("2027-04-20T00:00:00Z").admits(&tokens("a", 1)));
    moved.set_date("2027-03-25T00:00:00Z");
    moved.grant("g", ("a", "month"), 100);
    assert_eq!(ends(&moved), [Date::parse("2027-04-01T00:00:00Z"); 2]);
    moved.set_date("2027-04-20T00:00:00Z");
    assert_eq!(ends(&moved), [Date::parse("2027-05-01T00:00:00Z"); 2]);

    let mut retired = world(billed(vec![yearly()]));
    retired.grant("g", ("a", "year"), 100);
    retired.put(billed(vec![renamed(yearly())]));
    retired.advance(36 * DAY);
    assert_eq!(ends(&retired), [Date::parse("2027-05-04T12:00:00Z"); 2]);
}

#[test]
fn retired_balance_stays_until_it_is_empty_or_deleted() {
    for slip in [delete_policy, |world: &mut World| world.put(billed(vec![renamed(credit())]))] {
        let mut world = world(billed(vec![credit()]));
        for (id, cost) in [("left", 200), ("empty", 500), ("owing", 600)] {
            world.grant(id, (id, "credit"), 500);
            assert!(world.admits(&report(id, cost)));
        }
        slip(&mut world);
        let listed = |world: &World| ["left", "empty", "owing"].map(|id| world.open(id).len());
        assert_eq!(listed(world.advance(34 * DAY)), [1, 1, 1]);
        assert_eq!(listed(world.advance(4000 * DAY)), [1, 0, 1]);
        assert!(world.periods("left", PeriodSpan::Open)[0].is_retired);
        for id in ["left", "owing"] {
            world.account_command(AccountCommand::Forget { policy: policy_name("p"), client: named(id) });
        }
        let page = world.advance(SECOND).advance(SECOND).machine.account(&policy_name("p"), &named("left"));
        assert!(page.is_none_or(|page| page.names() == ["renamed"]));
        assert_eq!((world.machine.counters(), world.machine.state.table.kept_rows().count()), (0, 0));
    }
}

#[test]
fn raise_gives_what_was_retired_the_new_rules() {
    for slip in [delete_policy, |world: &mut World| world.put(billed(vec![monthly()]))] {
        let mut world = world_of_level_4(billed(vec![yearly(), credit()]));
        world.grant("pay-1", ("a", "credit"), 900);
        assert!(world.admits(&tokens("a", 700)));
        slip(&mut world);
        assert!(world.periods("a", PeriodSpan::Open).iter().all(|period| period.is_retired));
        world.advance(10 * DAY).raise(LATEST);
        assert_eq!(world.advance(30 * DAY).ended("a"), ["01-01T00 05-04T12 700/0 final"]);
        assert_eq!((world.advance(31 * DAY).ended("a").len(), world.open("a")), (0, vec![(700, 0)]));
    }
}

#[test]
fn client_with_fewer_keys_than_a_retired_limit_needs_a_scan() {
    let by = |keys: &[&str]| Policy {
        count_by: keys.iter().map(|&key| key.to_owned()).collect(),
        ..billed(vec![monthly()])
    };
    let mut world = world(by(&["client_id", "team"]));
    let verdicts = |world: &World, keys: &[&str]| {
        let client: Vec<_> = keys.iter().map(|&key| (key.to_owned(), "a".to_owned())).collect();
        let page = world.machine.account(&policy_name("p"), &client).unwrap();
        (page.is_whole(&client), page.has_retired_with(&client))
    };
    assert_eq!(verdicts(&world, &["client_id"]), (false, false));
    world.put(by(&["client_id"]));
    let all = [&["client_id"][..], &["client_id", "team"], &[]].map(|keys| verdicts(&world, keys));
    assert_eq!(all, [(false, true), (true, true), (false, false)]);
}

#[test]
fn turning_accounts_on_keeps_the_count_and_settles_earlier_reservations() {
    let policy = || plain(vec![monthly()]);
    for (mut world, listed) in [(world_of_level_4(policy()), vec![]), (world(policy()), vec![(700, 0)])] {
        assert!(world.admits(&tokens("a", 300)));
        world.hold(1, &tokens("a", 400));
        world.put(billed(vec![monthly()]));
        assert_eq!((world.open("a"), world.remaining("a")), (listed, 300));
        assert!(world.admits(&tokens("a", 1)));
        assert_eq!((world.settle_tokens(1, 100).refunded, world.open("a")), (300, vec![(401, 0)]));
    }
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
fn what_comes_back_within_35_days_continues_at_level_4() {
    let whole = || billed(vec![monthly(), credit()]);
    let slips = [
        None,
        Some(billed(vec![monthly()])),
        Some(plain(vec![monthly()])),
        Some(Policy { count_by: vec!["typo".to_owned()], ..whole() }),
        Some(billed(vec![monthly(), Limit { unit: Some("typo".into()), ..credit() }])),
    ];
    for (slip, days) in slips.iter().flat_map(|slip| [(slip, 34), (slip, 36)]) {
        let mut world = world_of_level_4(whole());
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

/// The restore itself drops a reservation of slots whose time has ended.
#[test]
fn restored_reservation_is_refunded_if_its_policy_says_so() {
    for limits in [vec![monthly()], vec![monthly(), limit("slots", Algorithm::Concurrency, 1, DAY)]] {
        let mut policy = billed(limits);
        policy.options.on_expiry = OnExpiry::Refund;
        let mut world = world(policy);
        assert!(world.admits(&report("a", 7)));
        world.hold(1, &tokens("a", 900));
        world.restore_at(&world.bytes(), "2027-03-30T13:00:00Z");
        assert_eq!(world.advance(100 * SECOND).open("a"), [(7, 0)]);
    }
}

#[test]
fn retired_period_is_not_ended_before_its_time_is_over() {
    let mut world = world(billed(vec![yearly()]));
    assert!(world.advance(SECOND / 2).admits(&tokens("a", 700)));
    world.put(billed(vec![renamed(yearly())]));
    assert_eq!(world.advance(36 * DAY).last_ended().end, Date::parse("2027-05-04T12:01:00Z"));
}

#[test]
fn accounts_outlast_the_period_that_a_closing_has_cut() {
    let mut world = world(billed(vec![yearly()]));
    assert!(world.admits(&tokens("a", 700)));
    world.put(billed(vec![renamed(yearly())]));
    world.advance(36 * DAY).put(billed(vec![yearly()]));
    assert!(world.admits(&tokens("a", 1)));
    world.put(plain(vec![yearly()]));
    assert_eq!(world.advance(200 * DAY).open("a"), [(1, 0)]);
}
