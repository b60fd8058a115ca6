//! Units, reports, soft limits and priorities, and costs that several descriptors bring to one account.

use super::terms::{deal, price_list, pro};
use super::*;
use crate::testing::{ALGORITHMS, quota_override};

/// A limit of 1,000 tokens of each algorithm that has counters, without accounts and with them.
fn policies() -> Vec<Policy> {
    let windows = ALGORITHMS.map(|algorithm| of_tokens(limit("t", algorithm, 1000, DAY)));
    let others = [plain(vec![monthly()]), billed(vec![monthly()]), billed(vec![Limit { limit: 1000, ..credit() }])];
    windows.into_iter().map(|limit| plain(vec![limit])).chain(others).collect()
}

fn left(world: &mut World) -> Vec<u64> {
    world.decision(&client("a", 0)).limits.iter().map(|it| it.remaining).collect()
}

/// The request with a second descriptor that has one more entry.
fn and_with(key: &str, value: &str, mut request: Request) -> Request {
    let mut second = request.descriptors[0].clone();
    second.entries.push((key.into(), value.into()));
    request.descriptors.push(second);
    request
}

#[test]
fn costs_reach_an_account_once_but_hits_and_costs_of_descriptors_add_up() {
    let minute = of_tokens(limit("minute", Algorithm::FixedWindow, 1000, DAY));
    let mut world = world(billed(vec![monthly(), calendar("calls", 10, Period::Month), minute]));
    let mut request = and_with("user", "u", tokens("a", 100));
    assert!(world.admits(&request));
    assert_eq!(left(&mut world), [900, 8, 800]);
    request.descriptors.iter_mut().for_each(|descriptor| descriptor.has_own_costs = true);
    assert!(world.admits(&request));
    assert_eq!(left(&mut world), [700, 6, 600]);
}

#[test]
fn settlement_reaches_an_account_once_even_if_its_reservation_named_no_cost() {
    let mut world = world(billed(vec![monthly()]));
    world.hold(1, &and_with("user", "u", tokens("a", 600)));
    world.hold(2, &and_with("user", "u", client("a", 1)));
    assert_eq!(world.open("a"), [(0, 600)]);
    assert_eq!([1, 2].map(|number| world.settle_tokens(number, 100).refunded), [500, 0]);
    assert_eq!(world.open("a"), [(200, 0)]);
}

#[test]
fn descriptor_with_the_best_override_or_the_most_keys_gives_an_account_its_terms() {
    let mut world = world(price_list(false));
    let request = and_with("plan", "pro", tokens("a", 5000));
    let remaining = |decision: Decision| decision.limits.iter().map(|it| it.remaining).collect::<Vec<_>>();
    assert_eq!(remaining(world.decision(&request)), [95_000; 2]);
    world.put_overrides(vec![QuotaOverride { priority: 1, ..deal(20_000, Some("2027-03-31T00:00:00Z")) }]);
    assert_eq!(remaining(world.decision(&request)), [10_000; 2]);
    assert_eq!(world.advance(DAY).periods("a", PeriodSpan::Open)[0].limit, 100_000);
}

#[test]
fn charge_is_given_back_to_accounts_in_its_own_period_unless_that_is_final() {
    let charge = |world: &mut World, request: &Request| {
        let Command::Decide { charges, .. } = world.command(request) else { unreachable!() };
        let decision = world.decision(request);
        AccountCommand::GiveBack(world.machine.rules().charged_to_accounts(&charges, &decision))
    };
    let mut world = world(price_list(false));
    let [early, late] = [and_with("user", "u", pro(5000)), pro(7)].map(|request| charge(&mut world, &request));
    assert_eq!(charge(&mut world, &pro(100_000)), AccountCommand::GiveBack(Vec::new()), "it was denied");
    assert!(!world.admits(&tokens("a", 1)));
    assert_eq!((world.account_command(early), world.remaining("a")), (AccountOutcome::GivenBack, 993));
    assert!(world.advance(2 * DAY).admits(&pro(20)));
    world.account_command(late);
    assert_eq!((world.ended("a"), world.open("a")), (vec!["03-01T00 04-01T00 7/0 final".to_owned()], vec![(20, 0)]));
}

#[test]
fn all_units_are_charged_or_none() {
    let dollars = Limit { unit: Some("usd".into()), ..limit("usd", Algorithm::TokenBucket, 50, DAY) };
    let mut world = world(plain(vec![limit("calls", Algorithm::FixedWindow, 10, DAY), monthly(), dollars]));
    assert!(world.admits(&spend("a", 1, &[("tokens", 400), ("usd", 30), ("typo", 9)])));
    assert!(!world.admits(&spend("a", 1, &[("tokens", 400), ("usd", 30)])));
    assert_eq!(left(&mut world), [9, 600, 20]);
}

#[test]
fn asking_first_and_reporting_later_stops_a_client() {
    for policy in policies() {
        let mut world = world(policy.clone());
        let mut call = |ask: &Request| world.admits(ask) && world.admits(&report("a", 600));
        assert_eq!(
            [client("a", 1), spend("a", 0, &[("tokens", 0)]), client("a", 1)].map(|it| call(&it)),
            [true, true, false],
            "{policy:?}"
        );
        assert!(!world.admits(&spend("a", 0, &[("other", 5)])), "{policy:?}");
        assert!(world.admits(&client("a", 0)) && world.admits(&client("a", -1)), "a read and a refund ask for nothing");
        assert_eq!(left(&mut world), [0], "{policy:?}");
    }
}

#[test]
fn report_reaches_the_month_although_the_minute_is_full() {
    let slots = limit("slots", Algorithm::Concurrency, 0, DAY);
    let mut world =
        world(plain(vec![of_tokens(limit("minute", Algorithm::FixedWindow, 2000, 60 * SECOND)), monthly(), slots]));
    assert!((0..10).all(|_| world.admits(&Request { hits: 1, ..report("a", 900) })));
    assert_eq!(world.decision(&client("a", 0)).limits[1].total, Total::OfWindow { used: 9000 });
}

#[test]
fn settlement_replaces_the_costs_that_it_names() {
    for policy in policies() {
        let mut world = world(policy.clone());
        world.hold(1, &tokens("a", 400));
        world.hold(2, &tokens("a", 100));
        world.hold(3, &client("a", 1));
        assert_eq!(world.settle_tokens(1, 130), Settled { charged: 130, refunded: 270, overdrawn: 0 }, "{policy:?}");
        assert_eq!(world.settle_tokens(1, 130).refunded, 270, "a repetition gets the first answer");
        let unnamed = world.reservation(ReservationCommand::Settle { reservation: ReservationId(2), hits: 0 });
        assert!(matches!(unnamed, ReservationOutcome::SettledCosts(it) if it.costs[0].1.charged == 100));
        assert_eq!(left(&mut world), [770], "{policy:?}");
        assert_eq!(world.settle_tokens(3, 800).overdrawn, 30, "{policy:?}");
        let other =
            ReservationCommand::SettleCosts { reservation: ReservationId(3), hits: None, costs: Costs::default() };
        assert_eq!(world.reservation(other), ReservationOutcome::OtherRequest);
    }
}

#[test]
fn client_that_gives_up_pays_no_costs() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 7)));
    world.hold(1, &tokens("a", 400));
    world.reservation(ReservationCommand::GiveUp { reservation: ReservationId(1), place: 1 });
    assert_eq!(world.open("a"), [(7, 0)]);
}

#[test]
fn partial_request_is_not_cut_by_soft_limits_or_units() {
    let soft = Limit { soft: true, ..calendar("soft", 1, Period::Day) };
    let mut world =
        world(plain(vec![limit("calls", Algorithm::FixedWindow, 7, DAY), soft, Limit { limit: 2, ..monthly() }]));
    let Command::Decide { revision, charges } = world.command(&client("a", 9)) else { unreachable!() };
    let attempted = world.attempt(Attempt { revision, charges, partial: true, key: None, reserve: None, owner: None });
    assert_eq!((attempted.hits, attempted.decision.limits[1].total), (7, Total::OfWindow { used: 7 }));
}

#[test]
fn another_unit_is_another_counter() {
    for policy in policies() {
        let mut world = world(policy.clone());
        let mut other = policy.clone();
        assert!(world.admits(&tokens("a", 900)));
        other.limits[0].unit = Some("usd".into());
        if other.limits[0].has_variants() {
            other.limits[0].window_ns = SECOND;
        }
        world.put(other);
        assert_eq!(left(world.advance(5 * SECOND)), [1000]);
        world.put(policy.clone());
        assert_eq!(left(&mut world), [100], "{policy:?}");
    }
}

#[test]
fn priority_comes_before_specificity_and_an_override_can_be_soft() {
    let day = |hits| calendar("minute", hits, Period::Day);
    let exact = |key: &str, value: &str| KeyMatch { key: key.to_owned(), value: ValueMatch::Exact(value.to_owned()) };
    let plan = |priority| {
        let overrides = vec![Override {
            matches: vec![exact("client_id", "a"), exact("plan", "pro")],
            limits: vec![day(20)],
            priority,
        }];
        Policy { overrides, ..plain(vec![day(10)]) }
    };
    let mut world = world(plan(0));
    let mut request = client("a", 0);
    request.descriptors[0].entries.push(("plan".into(), "pro".into()));
    let limit = |world: &mut World| {
        world.machine = StateMachine::decode(&world.bytes()).unwrap();
        world.decision(&request).limits[0].remaining
    };
    world.put_overrides(vec![quota_override("a", "p", 30)]);
    assert_eq!(limit(&mut world), 20);
    let mut deal = QuotaOverride { priority: 1, ..quota_override("a", "p", 30) };
    deal.limits[0].soft = Some(true);
    world.put_overrides(vec![deal]);
    assert_eq!(limit(&mut world), 30);
    world.put(plan(2));
    assert_eq!(limit(&mut world), 20);
    assert!(world.admits(&client("a", 31)) && !world.admits(&client("b", 11)));
}

#[test]
fn client_that_a_report_leaves_out_of_a_full_shadow_policy_is_shown_uncharged() {
    let mut world = world(Policy { enforcement: Enforcement::Shadow, ..billed(vec![monthly()]) });
    assert!(world.admits(&report("a", 1)));
    world.send(vec![Command::SetCountersMax(12)]);
    let mut both = report("a", 7);
    both.descriptors.extend(report("new", 7).descriptors);
    let remaining: Vec<_> = world.decision(&both).limits.iter().map(|state| state.remaining).collect();
    assert_eq!((remaining, world.open("a"), world.open("new")), (vec![992, 1000], vec![(8, 0)], vec![]));
}
