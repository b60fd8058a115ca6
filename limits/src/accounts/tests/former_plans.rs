//! Which plan covers a report with a time. Free has 1,000 a month, pro has 100,000, and a balance pays the rest.

use super::late::{at, with_grace};
use super::terms::{FREE, PRO, deal, exact, free, on_plan, pro};
use super::*;
use crate::base::level::INVOICES;

pub(super) fn shop_at_level(level: u32) -> World {
    let mut policy = with_grace(86_400);
    policy.overrides[0].limits[0].limit = PRO;
    let mut world = World::new(vec![]);
    world.raise(level);
    world.set_date("2027-03-30T12:00:00Z");
    world.put(policy);
    world
}

fn used_and_drawn(period: &AccountPeriod) -> [u64; 2] {
    [period.used, period.drawn().unwrap()]
}

#[test]
fn expired_trial_covers_its_own_time_and_the_hour_before() {
    for (time, expected) in [
        ("13:59:59", [1000, 19_010]),
        ("14:00:00", [20_010, 0]),
        ("17:55:00", [20_010, 0]),
        ("18:00:00", [20_010, 0]),
        ("18:00:01", [1000, 19_010]),
    ] {
        let mut world = shop_at_level(LATEST);
        assert!(world.admits(&free(10)));
        world.advance_to("2027-03-30T15:00:00Z").put_overrides(vec![deal(PRO, Some("2027-03-30T18:00:00Z"))]);
        world.advance_to("2027-03-30T18:00:00Z").advance(60 * SECOND);
        world.report_at(&format!("2027-03-30T{time}Z"), report("a", 20_000));
        assert_eq!(used_and_drawn(&world.row()), expected, "{time}");
        assert_eq!(world.row().plan_limit(), FREE);
    }
}

#[test]
fn trial_that_expired_before_the_first_request_of_a_month_covers_its_time() {
    for has_march in [false, true] {
        for (time, expected) in [("17:55:00", [20_000, 0]), ("18:00:01", [1000, 19_000])] {
            let mut world = shop_at_level(LATEST);
            if has_march {
                assert!(world.admits(&free(10)));
            }
            world.advance_to("2027-04-02T15:00:00Z").put_overrides(vec![deal(PRO, Some("2027-04-02T18:00:00Z"))]);
            world.advance_to("2027-04-02T18:01:00Z");
            world.report_at(&format!("2027-04-02T{time}Z"), report("a", 20_000));
            assert_eq!(used_and_drawn(&world.row()), expected, "{time}");
            assert_eq!(world.row().plan_limit(), FREE);
        }
    }
}

#[test]
fn trial_until_the_end_of_a_month_covers_a_first_report_for_that_month_and_none_for_the_next() {
    let mut world = shop_at_level(LATEST);
    world.put_overrides(vec![deal(PRO, Some("2027-04-01T00:00:00Z"))]);
    world.advance_to("2027-04-01T08:00:00Z");
    world.report_at("2027-03-31T23:55:00Z", report("a", 20_000));
    world.report_at("2027-04-01T00:00:00Z", report("a", 20_000));
    assert_eq!(used_and_drawn(&world.last_ended()), [20_000, 0]);
    assert_eq!(used_and_drawn(&world.row()), [1000, 19_000]);
}

#[test]
fn trial_is_found_among_many_that_expire_with_it_and_covers_no_other_client() {
    let of_client = |client: String| {
        let QuotaOverride { expires_at, limits, .. } = deal(PRO, Some("2027-03-30T18:00:00Z"));
        let mut trial = QuotaOverride { expires_at, limits, ..crate::testing::quota_override(&client, "p", PRO) };
        trial.matches[0].value = ValueMatch::Prefix(format!("{client}-"));
        trial
    };
    let mut world = shop_at_level(LATEST);
    world.put_overrides((0..1000).map(|number| of_client(number.to_string())).collect());
    world.advance_to("2027-03-30T18:01:00Z");
    // The last one is not marked as expired yet.
    for (client, expected) in [("999-a", [20_000, 0]), ("0-a", [20_000, 0]), ("1000-a", [1000, 19_000])] {
        let mut command = world.command(&at("2027-03-30T17:55:00Z", report(client, 20_000)));
        let Command::Decide { charges, .. } = &mut command else { unreachable!() };
        charges[0].resolved.overrides_revision = Resolved::RECENT_ENOUGH;
        world.send(vec![command]);
        assert_eq!(used_and_drawn(&world.periods(client, PeriodSpan::Open)[0]), expected, "{client}");
    }
}

#[test]
fn expired_trial_covers_nothing_that_a_revocation_has_outranked() {
    for (expiry, expected) in [(None, [0, 20_000]), (Some("2027-03-30T18:00:00Z"), [1000, 19_000])] {
        let revocation = QuotaOverride { name: policy_name("revoked"), priority: 1, ..deal(0, expiry) };
        let mut world = shop_at_level(LATEST);
        world.put_overrides(vec![deal(PRO, Some("2027-03-30T18:00:00Z")), revocation]);
        world.advance_to("2027-03-30T18:01:00Z").report_at("2027-03-30T17:55:00Z", report("a", 20_000));
        assert_eq!(used_and_drawn(&world.row()), expected);
    }
}

/// A shop in which a trial with this further condition has just expired.
fn after_trial_with(condition: KeyMatch) -> World {
    let mut trial = deal(PRO, Some("2027-03-30T18:00:00Z"));
    trial.matches.push(condition);
    let mut world = shop_at_level(LATEST);
    world.put_overrides(vec![trial]);
    world.advance_to("2027-03-30T18:01:00Z");
    world
}

#[test]
fn expired_trial_covers_a_report_with_its_keys_after_the_client_has_changed_them() {
    let mut world = after_trial_with(exact("plan", "free"));
    assert!(world.admits(&on_plan("starter", tokens("a", 1))));
    world.report_at("2027-03-30T17:55:00Z", on_plan("free", report("a", 20_000)));
    assert_eq!(used_and_drawn(&world.row()), [20_001, 0]);
}

#[test]
fn expired_trial_covers_nobody_whom_it_has_excluded() {
    for (key, expected) in [("plan", [20_000, 0]), ("region", [1000, 19_000])] {
        let value = ValueMatch::Not(Box::new(ValueMatch::Exact("eu".to_owned())));
        let mut world = after_trial_with(KeyMatch { key: key.to_owned(), value });
        let mut in_europe = report("a", 20_000);
        in_europe.descriptors[0].entries.push(("region".into(), "eu".into()));
        world.report_at("2027-03-30T17:55:00Z", in_europe);
        assert_eq!(used_and_drawn(&world.row()), expected, "{key}");
    }
}

#[test]
fn expired_trial_covers_a_report_by_a_key_that_nothing_else_tests() {
    let mut world = after_trial_with(exact("region", "eu"));
    let mut in_europe = report("a", 20_000);
    in_europe.descriptors[0].entries.push(("region".into(), "eu".into()));
    world.report_at("2027-03-30T17:55:00Z", in_europe);
    assert_eq!(used_and_drawn(&world.row()), [20_000, 0]);
}

#[test]
fn long_key_that_only_an_expired_trial_tests_leaves_the_present_plan() {
    let mut world = after_trial_with(exact("path", "/"));
    assert!(world.admits(&pro(1)));
    let mut late = report("a", 20_000);
    late.descriptors[0].entries.push(("path".into(), "a".repeat(255).into()));
    world.report_at("2027-03-30T17:55:00Z", late);
    assert_eq!((world.row().plan_limit(), used_and_drawn(&world.row())), (PRO, [20_001, 0]));
}

#[test]
fn deal_from_before_the_upgrade_does_not_cover_the_month_before_it() {
    let mut world = shop_at_level(INVOICES);
    assert!(world.admits(&free(10)));
    start_trial(world.advance_to("2027-04-01T08:00:00Z"));
    world.raise(LATEST);
    world.report_at("2027-03-31T20:00:00Z", report("a", 5000));
    assert_eq!(used_and_drawn(&world.last_ended()), [1000, 4010]);
}

fn start_trial(world: &mut World) {
    world.put_overrides(vec![deal(PRO, None)]);
}

fn set_policy_limit(world: &mut World, limit: u64) {
    let mut policy = with_grace(86_400);
    policy.limits[0].limit = limit;
    world.put(policy);
}

#[test]
fn plan_that_ended_before_the_first_request_covers_its_time_however_it_ended() {
    let histories: [[fn(&mut World); 2]; 4] = [
        [start_trial, |world| {
            let change = crate::OverrideChange {
                owner: crate::Owner::Direct,
                put: Vec::new(),
                delete: vec![deal(PRO, None).name],
            };
            world.send(vec![Command::ChangeOverrides(change)]);
        }],
        [start_trial, |world| {
            world.put_overrides(vec![deal(FREE, None)]);
        }],
        [start_trial, |world| {
            world.put_overrides(vec![QuotaOverride { name: policy_name("ended"), priority: 1, ..deal(FREE, None) }]);
        }],
        [|world| set_policy_limit(world, PRO), |world| set_policy_limit(world, FREE)],
    ];
    for (number, [begin, end]) in histories.into_iter().enumerate() {
        for (time, drawn) in [("14:59:59", 19_000), ("15:00:00", 0), ("17:59:59", 0), ("18:00:00", 19_000)] {
            let mut world = shop_at_level(LATEST);
            begin(world.advance_to("2027-03-30T15:00:00Z"));
            end(world.advance_to("2027-03-30T18:00:00Z"));
            world.advance_to("2027-03-30T18:01:00Z").report_at(&format!("2027-03-30T{time}Z"), report("a", 20_000));
            assert_eq!(used_and_drawn(&world.row()), [20_000 - drawn, drawn], "history {number} at {time}");
        }
    }
}

#[test]
fn import_of_usage_from_before_the_policy_gets_the_present_plan() {
    let mut world = shop_at_level(LATEST);
    world.advance_to("2027-03-30T12:01:00Z").put_overrides(vec![deal(0, None)]);
    world.report_at("2027-03-15T12:00:00Z", report("a", 500));
    assert_eq!(used_and_drawn(&world.row()), [0, 500]);
}

#[test]
fn keys_of_a_report_cover_it_in_a_month_that_never_had_their_plan() {
    for (level, expected) in [(INVOICES, [1000, 19_010]), (LATEST, [20_010, 0])] {
        let mut world = shop_at_level(level);
        assert!(world.admits(&free(10)));
        world.advance_to("2027-04-01T08:00:00Z");
        world.report_at("2027-03-31T20:00:00Z", on_plan("pro", report("a", 20_000)));
        assert_eq!(used_and_drawn(&world.last_ended()), expected);
        assert_eq!(world.last_ended().plan_limit(), FREE);
    }
}

#[test]
fn order_of_delivery_costs_at_most_the_report_under_the_lower_plan() {
    let of_pro = ("2027-03-30T11:00:00Z", "pro", 20_000);
    let of_free = ("2027-03-30T11:30:00Z", "free", 100);
    for (reports, expected) in [([of_pro, of_free], [20_000, 100]), ([of_free, of_pro], [20_100, 0])] {
        let mut world = shop_at_level(LATEST);
        for (time, plan, amount) in reports {
            world.report_at(time, on_plan(plan, report("a", amount)));
        }
        assert_eq!(used_and_drawn(&world.row()), expected);
    }
}

#[test]
fn downgrade_in_a_late_batch_counts_from_its_own_time() {
    let mut world = shop_at_level(LATEST);
    for (day, plan, amount) in [(1, "pro", 10), (2, "free", 10), (3, "free", 5000)] {
        world.report_at(&format!("2027-03-0{day}T12:00:00Z"), on_plan(plan, report("a", amount)));
    }
    assert_eq!(used_and_drawn(&world.row()), [1000, 4020]);
}

#[test]
fn plan_of_one_month_does_not_cover_the_next() {
    let mut world = shop_at_level(LATEST);
    assert!(world.admits(&pro(10)));
    assert!(world.advance_to("2027-04-10T00:00:00Z").admits(&free(10)));
    world.report_at("2027-04-05T00:00:00Z", report("a", 5000));
    assert_eq!(used_and_drawn(&world.row()), [1000, 4010]);
}

#[test]
fn trial_of_one_month_does_not_cover_the_one_before() {
    let mut world = shop_at_level(LATEST);
    assert!(world.admits(&free(10)));
    world.advance_to("2027-04-01T08:00:00Z").put_overrides(vec![deal(PRO, None)]);
    world.report_at("2027-03-31T20:00:00Z", on_plan("free", report("a", 5000)));
    assert_eq!(used_and_drawn(&world.last_ended()), [1000, 4010]);
}

#[test]
fn report_from_before_a_downgrade_is_covered_at_level_5_too() {
    let mut world = shop_at_level(INVOICES);
    assert!(world.admits(&pro(10)));
    assert!(world.advance_to("2027-03-30T13:00:00Z").admits(&free(10)));
    world.report_at("2027-03-30T12:30:00Z", on_plan("pro", report("a", 20_000)));
    assert_eq!(used_and_drawn(&world.row()), [20_020, 0]);
}

fn assert_forgotten(world: &mut World, time: &str, amount: u64, horizon: &str) {
    world.machine = StateMachine::decode(&world.bytes()).unwrap();
    let command = world.command(&at(time, report("a", amount)));
    let horizon = Date::parse(horizon).unwrap();
    assert_eq!(world.send_resolved(&command), Outcome::PlanForgotten(crate::PlanForgotten { horizon }));
}

#[test]
fn too_many_edits_refuse_only_that_clients_reports_beyond_its_plan() {
    let mut world = shop_at_level(LATEST);
    start_trial(&mut world);
    world.advance_to("2027-03-30T18:00:00Z");
    for edit in (0..=crate::log::overrides::ALIKE_MAX as u64).rev() {
        world.put_overrides(vec![deal(FREE + edit, None)]);
        world.advance(SECOND);
    }
    assert_forgotten(&mut world, "2027-03-30T17:59:59Z", FREE + 1, "2027-03-30T18:00:00Z");
    world.report_at("2027-03-30T17:59:59Z", report("a", FREE));
    assert_eq!(used_and_drawn(&world.row()), [FREE, 0]);
    world.report_at("2027-03-30T18:00:00Z", report("a", 300));
    assert_eq!(used_and_drawn(&world.row()), [FREE + 256, 44]);
    assert!(!world.report_at("2027-03-30T17:59:59Z", report("b", 20_000)));
}

#[test]
fn report_of_a_year_is_refused_only_for_a_forgotten_time() {
    let mut world = shop_at_level(LATEST);
    let mut policy = with_grace(86_400);
    policy.overrides.clear();
    policy.limits[0].calendar.as_mut().unwrap().period = crate::Period::Year;
    policy.limits[0].window_ns = crate::Period::Year.nominal_ns();
    world.put(policy);
    world.put_overrides(vec![deal(2 * PRO, None)]);
    world.advance_to("2027-04-01T00:00:00Z").put_overrides(vec![deal(PRO, Some("2027-06-01T00:00:00Z"))]);
    world.advance_to("2027-06-02T00:00:00Z");
    assert_forgotten(&mut world, "2027-03-31T00:00:00Z", 20_000, "2027-04-01T00:00:00Z");
    world.report_at("2027-04-02T00:00:00Z", report("a", 20_000));
    assert_eq!(used_and_drawn(&world.row()), [20_000, 0]);
}
