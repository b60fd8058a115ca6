//! Where an account gets its keys from, and what they may cost.

use super::slips::{renamed, world_of_level_4};
use super::terms::{FREE, PRO, extension, free, keys, on_plan, price_list, pro};
use super::*;
use crate::AddressKey;

/// The price list with another limit in place of each one.
fn edited(mut policy: Policy, edit: fn(Limit) -> Limit) -> Policy {
    for limit in policy.limits.iter_mut().chain(&mut policy.overrides[0].limits) {
        *limit = edit(limit.clone());
    }
    policy
}

/// The open period of client `a` that is not retired.
fn present(world: &World) -> AccountPeriod {
    let page = world.machine.accounts(&policy_name("p"), AccountPosition::default()).unwrap();
    page.periods(PeriodSpan::Open).map(|(_, period)| period).find(|period| !period.is_retired).unwrap()
}

#[test]
fn first_report_or_top_up_after_an_edit_takes_the_keys_of_the_retired_account() {
    let by_team = Policy { count_by: vec!["team".to_owned(), "client_id".to_owned()], ..price_list(false) };
    let daily = edited(price_list(false), |limit| of_tokens(calendar("month", limit.limit, Period::Day)));
    for policy in [edited(price_list(false), renamed), daily, by_team] {
        for is_report in [true, false] {
            let mut world = world(price_list(false));
            assert!(world.admits(&pro(1)));
            world.put(policy.clone());
            if is_report {
                let mut request = report("a", 5000);
                request.descriptors[0].entries.push(("team".into(), "search".into()));
                assert!(world.admits(&request));
            } else {
                let client = [named("a"), vec![("team".to_owned(), "search".to_owned())]].concat();
                let adjust = world.adjustment("g", &client, &policy.limits[0].name, AccountChange::Grant(1));
                world.account_command(AccountCommand::Adjust(adjust));
            }
            let row = present(&world);
            assert_eq!((row.limit, row.overage(), keys(&row).as_deref()), (PRO, 0, Some("plan=pro")));
        }
    }
}

#[test]
fn inherited_keys_choose_the_billing_day_too() {
    let mut policy = price_list(false);
    for (limit, starts_on) in [(&mut policy.limits[0], 1), (&mut policy.overrides[0].limits[0], 15)] {
        limit.calendar = Some(Calendar { period: Period::Month, time_zone: "Asia/Tokyo".into(), starts_on });
    }
    let mut world = world(policy.clone());
    assert!(world.admits(&pro(1)));
    world.put(edited(policy, renamed));
    assert!(world.admits(&report("a", 7)));
    assert_eq!(describe(&present(&world)), "03-14T15 04-14T15 7/0");
}

#[test]
fn report_or_top_up_without_the_plan_begins_a_period_on_the_present_billing_day() {
    for is_report in [true, false] {
        let mut policy = price_list(false);
        policy.limits[0].calendar.as_mut().unwrap().starts_on = 10;
        let mut world = world(policy);
        assert!(world.admits(&free(1)) && world.admits(&pro(1)));
        world.advance_to("2027-04-12T00:00:00Z");
        if is_report {
            assert!(world.admits(&report("a", 7)));
        } else {
            world.grant("g", ("a", "month"), 100);
        }
        assert_eq!((present(&world).end, present(&world).limit), (Date::parse("2027-05-01T00:00:00Z"), PRO));
    }
}

#[test]
fn period_that_begins_without_the_plan_has_the_time_zone_of_the_plan() {
    let mut policy = price_list(false);
    policy.limits[0].calendar.as_mut().unwrap().time_zone = "Asia/Tokyo".into();
    for (is_report, is_renamed) in [(true, false), (true, true), (false, false), (false, true)] {
        let mut world = world(policy.clone());
        assert!(world.admits(&free(1)) && world.admits(&pro(1)));
        if is_renamed {
            world.put(edited(policy.clone(), renamed));
        }
        // May has begun in Tokyo.
        world.advance_to("2027-04-30T20:00:00Z");
        if is_report {
            assert!(world.admits(&report("a", 7)));
        } else {
            let name = if is_renamed { renamed(monthly()).name } else { monthly().name };
            world.grant("g", ("a", &name), 100);
        }
        assert_eq!(present(&world).end, Date::parse("2027-05-01T00:00:00Z"), "{is_report} {is_renamed}");
    }
}

#[test]
fn client_with_only_retired_accounts_keeps_the_plan_of_a_request_that_charges_nothing() {
    for (request, is_admitted) in [(free(FREE + 1), false), (free(0), true)] {
        let mut world = world(price_list(false));
        assert!(world.admits(&pro(1)));
        world.put(edited(price_list(false), renamed));
        assert_eq!(world.admits(&request), is_admitted);
        world.put(price_list(false));
        assert_eq!((present(&world).plan_limit(), keys(&present(&world)).as_deref()), (FREE, Some("plan=free")));
    }
}

#[test]
fn requests_that_charge_nothing_create_no_accounts_for_a_key_that_has_joined_count_by() {
    let mut world = world(price_list(false));
    assert!(world.admits(&pro(1)));
    world.put(Policy { count_by: vec!["team".to_owned(), "client_id".to_owned()], ..price_list(false) });
    for (mut request, is_admitted) in [(free(FREE + 1), false), (free(0), true)] {
        request.descriptors[0].entries.push(("team".into(), "search".into()));
        assert_eq!(world.admits(&request), is_admitted);
    }
    let page = world.machine.accounts(&policy_name("p"), AccountPosition::default()).unwrap();
    assert_eq!(page.periods(PeriodSpan::Open).map(|(_, row)| row.is_retired).collect::<Vec<_>>(), [true]);
}

#[test]
fn full_share_does_not_refuse_a_request_that_only_has_new_keys() {
    let mut world = world(price_list(false));
    assert!(world.admits(&pro(1)));
    world.put(edited(price_list(false), renamed));
    world.send(vec![Command::SetCountersMax(20)]);
    assert!((0..20).any(|id| matches!(world.decide(&tokens(&id.to_string(), 1)), Outcome::CountersFull(_))));
    assert!(world.admits(&free(0)));
}

#[test]
fn override_for_an_address_is_the_last_plan_of_the_account_from_before_addresses() {
    let mut policy = billed(vec![monthly()]);
    let mut world = world(policy.clone());
    assert!(world.admits(&tokens("10.0.0.2", 1)));
    policy.options.addresses = vec![AddressKey { key: "client_id".to_owned(), ipv4_prefix: 24, ipv6_prefix: 64 }];
    world.put(policy);
    let mut deal = crate::testing::quota_override("10.0.0.2", "p", 5000);
    deal.limits[0].name = "month".to_owned();
    world.put_overrides(vec![deal]);
    assert_eq!(world.periods("10.0.0.2", PeriodSpan::Open)[0].plan_limit(), 5000);
    world.advance_to("2027-04-02T00:00:00Z");
    let ended = world.periods("10.0.0.2", PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) });
    assert_eq!(ended.iter().map(AccountPeriod::plan_limit).collect::<Vec<_>>(), [5000]);
}

#[test]
fn limit_that_returns_has_the_keys_that_its_client_has_sent_meanwhile() {
    let mut world = world(price_list(true));
    assert!(world.admits(&pro(1)));
    world.put(edited(price_list(true), renamed));
    assert!(world.admits(&free(1)));
    world.put(price_list(true));
    assert_eq!((present(&world).plan_limit(), keys(&present(&world)).as_deref()), (FREE, Some("plan=free")));
    let ended = world.advance(2 * DAY).periods("a", PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) });
    assert_eq!(ended.iter().map(AccountPeriod::plan_limit).collect::<Vec<_>>(), [FREE, FREE]);
    assert!(world.admits(&pro(1)));
    world.put(edited(price_list(true), |limit| Limit { name: "third".to_owned(), ..limit }));
    assert!(world.admits(&report("a", 1)));
    assert_eq!(present(&world).plan_limit(), PRO, "the older book has the later keys");
}

#[test]
fn account_that_does_not_know_its_keys_keeps_its_plan_when_a_report_opens_another_limit() {
    let mut policy = price_list(false);
    let mut world = world_of_level_4(policy.clone());
    assert!(world.admits(&pro(5000)));
    world.raise(LATEST);
    policy.limits.push(credit());
    policy.overrides[0].limits.push(credit());
    world.put(policy);
    assert!(world.admits(&report("a", 1)) && world.admits(&report("a", 1)));
    let row = world.row();
    assert_eq!((row.plan_limit(), row.used, row.overage(), keys(&row)), (PRO, 5002, 0, None));
}

#[test]
fn suffix_of_a_long_value_selects_the_same_plan_for_the_account_as_for_the_request() {
    let mut policy = price_list(false);
    policy.overrides[0].matches =
        vec![KeyMatch { key: "client_id".to_owned(), value: ValueMatch::Suffix(".pro".to_owned()) }];
    let counted = "x".repeat(long_value::COUNTED_BYTES_MAX);
    let request = tokens(&long_value::stand_in(&counted, "xx.pro"), 5);
    for mut world in [world(policy.clone()), world_of_level_4(policy.clone())] {
        assert!(world.admits(&request));
        world.raise(LATEST);
        assert_eq!(present(&world).plan_limit(), PRO);
        assert!(world.admits(&request));
        let mut raised = policy.clone();
        raised.overrides[0].limits[0].limit = 2 * PRO;
        world.put(raised);
        let row = world.periods(&counted, PeriodSpan::Open).remove(0);
        assert_eq!((row.plan_limit(), row.used, row.client.to_vec()), (2 * PRO, 10, named(&counted)));
    }
}

#[test]
fn account_has_paid_for_the_keys_of_all_its_periods() {
    let mut policy = price_list(true);
    policy.options.accounts = Some(AccountOptions { keep_periods: 13, ..AccountOptions::default() });
    let mut world = world(policy);
    let with_long_keys = |month: u32| on_plan(&format!("{month:0250}"), tokens("a", 1));
    assert!(world.admits(&with_long_keys(0)));
    let weight = world.machine.counters();
    for month in 1..16 {
        assert!(world.advance(31 * DAY).admits(&with_long_keys(month)));
        assert_eq!(world.machine.counters(), weight);
    }
    assert_eq!(keys(&world.last_ended()), Some(format!("plan={:0250}", 14)));
    assert!((14 * 250..=80 * weight).contains(&extension(&world).len()));
}

#[test]
fn longer_keys_are_remembered_only_while_the_policy_may_grow() {
    let mut policy = price_list(false);
    policy.overrides[0].matches[0].value = ValueMatch::Prefix("pro".to_owned());
    let mut world = world(policy);
    world.send(vec![Command::SetCountersMax(600)]);
    let is_decided =
        |world: &mut World, id: u32| matches!(world.decide(&tokens(&id.to_string(), 1)), Outcome::Decided(_));
    let count = (0..1000).find(|id| !is_decided(&mut world, *id)).unwrap();
    assert!((0..count).all(|id| world.admits(&on_plan(&"pro".repeat(80), tokens(&id.to_string(), 5000)))));
    assert!(world.machine.counters() <= 450, "{}", world.machine.counters());
    let row = |world: &World, id: u32| world.periods(&id.to_string(), PeriodSpan::Open).remove(0);
    assert_eq!(
        [0, count - 1].map(|id| row(&world, id)).map(|it| (it.limit, keys(&it).is_some())),
        [(PRO, true), (PRO, false)]
    );
    assert!(world.admits(&on_plan("professional", tokens(&(count - 1).to_string(), 1))));
    assert_eq!(keys(&row(&world, count - 1)).as_deref(), Some("plan=professional"), "short keys are paid for");
}
