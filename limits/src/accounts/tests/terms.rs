//! The keys and the plan of an account, and the limit of a period whose plan changes.

use std::sync::Arc;

use super::*;
use crate::feature_level::INVOICES;
use crate::tables::algorithm::CounterLayout;

pub(super) const FREE: u64 = 1000;
pub(super) const PRO: u64 = 100_000;

pub(super) fn exact(key: &str, value: &str) -> KeyMatch {
    KeyMatch { key: key.to_owned(), value: ValueMatch::Exact(value.to_owned()) }
}

/// 1,000 a month, and 100,000 for `plan=pro`.
pub(super) fn price_list(soft: bool) -> Policy {
    let month = |limit| Limit { limit, soft, ..monthly() };
    let pro = Override { matches: vec![exact("plan", "pro")], limits: vec![month(PRO)], priority: 0 };
    Policy { overrides: vec![pro], ..billed(vec![month(FREE)]) }
}

pub(super) fn on_plan(plan: &str, mut request: Request) -> Request {
    request.descriptors[0].entries.push(("plan".into(), plan.into()));
    request
}

pub(super) fn pro(cost: u64) -> Request {
    on_plan("pro", tokens("a", cost))
}

pub(super) fn free(cost: u64) -> Request {
    on_plan("free", tokens("a", cost))
}

/// Gives client `a` another monthly limit.
pub(super) fn deal(limit: u64, expires_at: Option<&str>) -> QuotaOverride {
    let mut deal = crate::testing::quota_override("a", "p", limit);
    "month".clone_into(&mut deal.limits[0].name);
    QuotaOverride { expires_at: expires_at.and_then(Date::parse), ..deal }
}

impl World {
    pub(super) fn row(&self) -> AccountPeriod {
        self.periods("a", PeriodSpan::Open).remove(0)
    }

    pub(super) fn last_ended(&self) -> AccountPeriod {
        self.periods("a", PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) }).pop().unwrap()
    }

    /// What is left and the overage, both as a program computes them from the row.
    fn left_and_overage(&self) -> (i64, u64) {
        let row = self.row();
        (row.allowance() - (row.used + row.reserved).cast_signed(), row.overage())
    }

    /// Gives the account a plan without charging it.
    fn switch_to(&mut self, plan: &str) -> &mut Self {
        self.decide(&on_plan(plan, tokens("a", 0)));
        self
    }

    fn correct(&mut self, used: u64) -> &mut Self {
        let outcome = self.adjust(&format!("fix-{}", self.sequence), ("a", "month"), AccountChange::Used(used));
        assert!(matches!(outcome, AccountOutcome::Booked(_)), "{outcome:?}");
        self
    }
}

/// The bytes of the only account.
pub(super) fn extension(world: &World) -> Arc<[u8]> {
    match world.machine.state.counters.iter().next().unwrap().1.layout {
        CounterLayout::Account(bytes) => bytes,
        other => panic!("{other:?}"),
    }
}

pub(super) fn keys(period: &AccountPeriod) -> Option<String> {
    let keys = period.terms.as_ref()?.keys.as_ref()?;
    Some(keys.iter().map(|(key, value)| [key, value].join("=")).collect::<Vec<_>>().join(","))
}

#[test]
fn downgrade_bills_only_what_comes_after_it_and_a_top_up_is_usable_in_full() {
    let mut world = world(price_list(false));
    assert!(world.admits(&pro(50_000)) && !world.admits(&free(1)));
    let row = world.row();
    assert_eq!((row.limit, row.plan_limit(), world.left_and_overage()), (50_000, FREE, (0, 0)));
    assert!(world.admits(&report("a", 1)));
    assert_eq!(world.left_and_overage(), (-1, 1));
    world.grant("g", ("a", "month"), 501);
    let decision = world.decision(&free(500));
    let total = Total::OfAccount { used: 50_501, allowance: 1501, is_skipped: false };
    assert_eq!((decision.admitted, decision.limits[0].total, world.left_and_overage()), (true, total, (0, 0)));
    let march = world.advance(2 * DAY).last_ended();
    assert!(world.admits(&pro(1)));
    assert_eq!((march.limit, keys(&march).as_deref()), (50_000, Some("plan=free")));
    assert_eq!(world.last_ended(), march, "a final period keeps its limit and its keys");
}

#[test]
fn report_and_top_up_without_the_plan_take_it_from_the_account() {
    let mut policy = price_list(false);
    policy.overrides[0].limits[0].calendar.as_mut().unwrap().starts_on = 15;
    let mut world = world(policy);
    assert!(world.admits(&pro(5000)));
    world.grant("g", ("a", "month"), 100);
    assert!(world.admits(&report("a", 5000)));
    assert_eq!((world.row().limit, world.row().overridden.as_deref()), (PRO, Some("overrides[0]")));
    assert!(world.advance_to("2027-04-16T00:00:00Z").admits(&report("a", 5000)));
    assert_eq!((describe(&world.row()), world.row().limit), ("04-15T00 05-15T00 5000/0".to_owned(), PRO));
    assert_eq!(world.machine.events("test", None).unwrap().events().count(), 0);
}

#[test]
fn check_forgets_the_keys_that_it_lacks_but_a_read_and_a_refund_do_not() {
    let mut world = world(price_list(false));
    let mut request = pro(1);
    request.descriptors[0].entries.push(("untested".into(), "x".into()));
    assert!(world.admits(&request) && world.admits(&client("a", 0)) && world.admits(&client("a", -1)));
    assert_eq!(keys(&world.row()).as_deref(), Some("plan=pro"));
    assert!(world.admits(&client("a", 1)));
    assert_eq!((keys(&world.row()).as_deref(), world.row().limit), (Some(""), FREE));
}

#[test]
fn request_that_charges_nothing_changes_the_keys_but_begins_no_period() {
    let mut world = world(price_list(false));
    assert_eq!(world.switch_to("pro").open("a"), []);
    assert!(world.admits(&free(1)));
    assert_eq!(world.advance(2 * DAY).switch_to("pro").row().limit, PRO);
    let march = world.advance(31 * DAY).last_ended();
    assert_eq!((describe(&march), march.limit), ("03-01T00 04-01T00 1/0 final".to_owned(), FREE));
    assert_eq!(keys(&march).as_deref(), Some("plan=free"));
}

#[test]
fn all_accounts_of_a_client_get_the_keys_of_an_adjustment_and_a_new_one_gets_theirs() {
    let with = |other: Limit| {
        let mut policy = price_list(false);
        policy.limits.push(other.clone());
        policy.overrides[0].limits.push(Limit { limit: 7 * other.limit, ..other });
        policy
    };
    let mut world = world(with(Limit { limit: 10, ..credit() }));
    assert!(world.admits(&free(1)));
    let client = [named("a"), vec![("plan".to_owned(), "pro".to_owned())]].concat();
    world.account_command(AccountCommand::Adjust(world.adjustment("g", &client, "credit", AccountChange::Grant(5))));
    let limits = |world: &World| world.periods("a", PeriodSpan::Open).iter().map(|it| it.limit).collect::<Vec<_>>();
    assert_eq!(limits(&world), [PRO, 10], "a balance keeps its first limit");
    world.put(with(of_tokens(calendar("day", 100, Period::Day))));
    assert!(world.admits(&report("a", 1)));
    assert_eq!(limits(&world)[..2], [PRO, 700]);
}

#[test]
fn upgrade_by_an_override_removes_overage_with_or_without_a_further_charge() {
    for is_charged in [false, true] {
        let mut world = world(billed(vec![Limit { soft: true, ..monthly() }]));
        assert!(world.admits(&tokens("a", 5000)));
        world.put_overrides(vec![deal(PRO, None)]);
        assert!(!world.machine.state.terms_pass.is_running() && (!is_charged || world.admits(&tokens("a", 1))));
        assert_eq!((world.row().overage(), world.row().overridden.as_deref()), (0, Some("a")));
        assert_eq!(world.advance(2 * DAY).last_ended().overage(), 0);
    }
}

#[test]
fn trial_that_ends_leaves_nothing_and_one_that_ends_with_the_month_is_its_plan() {
    let mut world = world(billed(vec![monthly()]));
    world.put_overrides(vec![deal(PRO, Some("2027-03-31T00:00:00Z"))]);
    assert!(world.admits(&tokens("a", 50_000)));
    assert_eq!((world.advance(DAY).left_and_overage(), world.remaining("a")), ((0, 0), 0));
    assert_eq!(world.advance(DAY).last_ended().plan_limit(), FREE);
    world.put_overrides(vec![deal(PRO, Some("2027-05-01T00:00:00Z"))]);
    assert!(world.admits(&tokens("a", 1)));
    assert_eq!(world.advance_to("2027-05-01T00:00:00Z").last_ended().plan_limit(), PRO);
}

#[test]
fn date_that_jumps_over_an_expiry_and_an_end_leaves_the_plan_of_that_end() {
    let expiries = [("2027-03-31T00:00:00Z", FREE), ("2027-04-01T00:00:00Z", PRO), ("2027-04-02T00:00:00Z", PRO)];
    for (expiry, limit) in expiries {
        let cases = [(true, false), (true, true), (false, false)];
        for (level, (is_leap, is_for_many)) in cases.into_iter().flat_map(|case| [(INVOICES, case), (LATEST, case)]) {
            let mut world = world_of_level(level, billed(vec![monthly()]));
            let mut trial = deal(PRO, Some(expiry));
            if is_for_many {
                trial.matches[0].value = ValueMatch::Prefix("a".to_owned());
            }
            world.put_overrides(vec![trial]);
            assert!(world.admits(&tokens("a", 500)));
            if is_leap {
                world.set_date("2027-04-03T00:00:00Z");
            } else {
                world.advance_to("2027-04-03T00:00:00Z");
            }
            assert_eq!((world.last_ended().limit, world.row().limit), (limit, FREE), "{expiry}, level {level}");
        }
    }
}

#[test]
fn account_that_does_not_know_its_keys_follows_a_trial_that_needs_none() {
    let mut world = world_of_level_4(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 500)));
    world.raise(LATEST);
    world.put_overrides(vec![deal(PRO, Some("2027-03-31T00:00:00Z"))]);
    assert_eq!(world.row().plan_limit(), PRO);
    world.set_date("2027-04-03T00:00:00Z");
    assert_eq!(world.last_ended().plan_limit(), FREE);
}

#[test]
fn top_up_that_is_taken_back_in_the_next_month_is_no_overage() {
    let mut world = world(price_list(false));
    world.grant("pay", ("a", "month"), 5000);
    world.advance(2 * DAY).grant("chargeback", ("a", "month"), -5000);
    assert_eq!(world.left_and_overage(), (-4000, 0));
}

#[test]
fn grants_and_downgrade_bill_nothing_that_a_hard_limit_has_admitted() {
    let mut topped_up = world(price_list(false));
    topped_up.grant("g", ("a", "month"), 5000);
    assert!(topped_up.admits(&free(6000)) && topped_up.admits(&pro(99_000)));
    assert_eq!(topped_up.switch_to("free").left_and_overage(), (0, 0));

    let mut charged_back = world(price_list(false));
    assert!(charged_back.admits(&pro(50_000)));
    charged_back.grant("g", ("a", "month"), -5000);
    assert_eq!(charged_back.switch_to("free").left_and_overage(), (0, 0));
}

#[test]
fn cancelled_reservation_leaves_no_trace_whatever_plans_come_between() {
    let steps = [pro(30_000), free(700), pro(400), free(5000)];
    let figures = |reserved: Option<(&Request, usize, usize)>| {
        let mut world = world(price_list(true));
        for (at, step) in steps.iter().enumerate() {
            if let Some((request, ..)) = reserved.filter(|(_, from, _)| *from == at) {
                world.hold(1, request);
            }
            assert!(world.admits(step));
            if reserved.is_some_and(|(.., to)| to == at) {
                world.settle_tokens(1, 0);
            }
        }
        world.row().figures()
    };
    let expected = Figures { limit: 30_400, plan_limit: FREE, granted: 0, used: 36_100, reserved: 0, drawn: None };
    assert_eq!(figures(None), expected);
    for request in [pro(5000), free(900)] {
        for (from, to) in (0..4).flat_map(|from| (from..4).map(move |to| (from, to))) {
            assert_eq!(figures(Some((&request, from, to))), expected, "{from} to {to}");
        }
    }
}

#[test]
fn settlement_is_covered_by_the_plan_of_its_reservation() {
    let mut world = world(price_list(true));
    world.hold(1, &free(0));
    world.hold(2, &pro(0));
    world.switch_to("free").settle_tokens(2, 40_000);
    assert_eq!(world.settle_tokens(1, 1500).overdrawn, 500);
    assert_eq!(world.left_and_overage(), (-500, 500));
}

#[test]
fn many_changes_of_plan_with_open_reservations_keep_an_account_small() {
    let mut world = world(price_list(true));
    (0..100).for_each(|number| world.hold(number, &if number % 2 == 0 { pro(2000) } else { free(0) }));
    assert_eq!(world.machine.counters(), 6, "as with one plan");
    (0..100).for_each(|number| _ = world.settle_tokens(number, if number % 2 == 0 { 1000 } else { 0 }));
    assert_eq!((world.row().used, world.left_and_overage()), (50_000, (0, 0)));
}

#[test]
fn reservation_keeps_its_own_plan_and_place_across_many_changes_of_plan() {
    for turns in [1, 4, 5, 16, 17, 100] {
        for (reserved, used) in [(free(0), 90_000), (free(600), 0), (free(600), 990), (pro(0), 950)] {
            let figures = |is_reserved: bool| {
                let mut world = world(price_list(true));
                let mut charged = reserved.clone();
                charged.descriptors[0].costs = [("tokens", used)].into_iter().collect();
                if is_reserved {
                    world.hold(1, &reserved);
                } else {
                    assert!(world.admits(&charged));
                }
                assert!((0..turns).all(|_| world.admits(&pro(3)) && world.admits(&free(20))));
                if is_reserved {
                    world.settle_tokens(1, used);
                }
                world.row().figures()
            };
            let actual = figures(true);
            let exact = figures(false);
            if (used, turns) == (0, 100) {
                // The free plan is used up only after the 32nd change, from which the order of charges is not kept.
                assert!((exact.limit..=FREE + 3 * turns).contains(&actual.limit));
            } else {
                assert_eq!(actual, exact, "{used} with {turns} turns");
            }
        }
    }
}

#[test]
fn many_open_reservations_keep_their_plans_and_their_stints_go_with_them() {
    let mut world = world(price_list(true));
    (0..200).for_each(|number| world.hold(number, &if number % 2 == 0 { free(0) } else { pro(0) }));
    assert!(extension(&world).len() < 400, "{}", extension(&world).len());
    (0..200).rev().for_each(|number| _ = world.settle_tokens(number, if number % 2 == 0 { 2000 } else { 1 }));
    assert_eq!((world.switch_to("free").row().limit, world.row().overage()), (1100, 199_000));
    assert!(extension(&world).len() < 150, "{}", extension(&world).len());
}

#[test]
fn correction_frees_no_quota_of_an_earlier_plan_and_can_be_undone() {
    let mut world = world(price_list(true));
    assert!(world.admits(&pro(50_000)) && world.admits(&free(3000)));
    assert_eq!(world.correct(10_000).left_and_overage(), (0, 0));
    assert_eq!(world.correct(53_000).left_and_overage(), (-3000, 3000));
    world.switch_to("pro").correct(60_000).correct(53_000);
    assert_eq!(world.switch_to("free").left_and_overage(), (-3000, 3000));
}

#[test]
fn plans_that_take_turns_during_a_reservation_forgive_no_overage() {
    let mut world = world(price_list(true));
    world.hold(1, &free(600));
    assert!(world.admits(&free(90_000)));
    assert!((0..10).all(|_| world.admits(&pro(1)) && world.admits(&free(1))));
    world.settle_tokens(1, 0);
    assert_eq!((world.row().limit, world.row().overage()), (1010, 89_010));
}

#[test]
fn correction_that_is_undone_during_an_upgrade_forgives_no_overage() {
    let mut world = world(price_list(true));
    assert!(world.admits(&free(5000)));
    world.switch_to("pro").correct(0).correct(5000);
    assert_eq!(world.switch_to("free").row().overage(), 4000);
}

#[test]
fn correction_next_to_an_open_reservation_creates_no_overage() {
    let mut world = world(price_list(false));
    world.hold(1, &free(1000));
    assert!(world.admits(&pro(5000)));
    world.correct(4999).settle_tokens(1, 1000);
    assert_eq!((world.switch_to("free").row().used, world.left_and_overage()), (5999, (0, 0)));
}

#[test]
fn correction_that_is_undone_changes_nothing_wherever_a_reservation_lies() {
    let steps = [free(850), pro(1), free(100), pro(5000)];
    for (reserved_at, used, settled) in (0..4).flat_map(|at| [(at, 0, 500), (at, 900, 0), (at, 5000, 2000)]) {
        let figures = |is_corrected: bool| {
            let mut world = world(price_list(true));
            for (at, step) in steps.iter().enumerate() {
                if at == reserved_at {
                    world.hold(1, &free(500));
                }
                assert!(world.admits(step));
            }
            if is_corrected {
                world.correct(used).correct(5951);
            }
            world.settle_tokens(1, settled);
            world.switch_to("free").row().figures()
        };
        assert_eq!(figures(true), figures(false), "{used} with a reservation at {reserved_at}");
    }
}

#[test]
fn correction_upwards_leaves_later_charges_the_room_that_they_have_taken() {
    for is_reserved in [false, true] {
        let mut world = world(price_list(true));
        assert!(world.admits(&free(300)));
        world.correct(150).hold(1, &free(851));
        if is_reserved {
            world.switch_to("pro").correct(1151).settle_tokens(1, 851);
        } else {
            world.settle_tokens(1, 851);
            world.switch_to("pro").correct(2002);
        }
        assert_eq!((world.switch_to("free").row().used, world.row().overage()), (2002, 1));
    }
}

#[test]
fn correction_upwards_that_is_undone_covers_nothing_of_an_earlier_one() {
    let mut world = world(price_list(true));
    assert!(world.admits(&pro(8500)) && world.correct(8415).admits(&free(90)));
    assert_eq!(world.correct(17_010).row().limit, 8500);
    assert_eq!((world.correct(8505).row().limit, world.row().overage()), (8415, 90));
}

#[test]
fn correction_upwards_after_an_upgrade_brings_back_no_overage() {
    for (is_upgraded_first, overage) in [(true, 1400), (false, 200)] {
        let mut world = world(price_list(true));
        assert!(world.admits(&free(2400)));
        world.switch_to(if is_upgraded_first { "pro" } else { "free" }).correct(1200);
        assert_eq!(world.switch_to("pro").correct(2400).switch_to("free").row().overage(), overage);
    }
}

#[test]
fn charge_between_a_correction_and_its_undoing_moves_the_overage_by_at_most_its_amount() {
    for (first, between, overage) in [(free(5000), free(1), 4001), (pro(5000), free(1), 0)] {
        let mut world = world(price_list(true));
        assert!(world.admits(&first) && world.correct(0).admits(&between));
        assert_eq!(world.correct(5001).switch_to("free").row().overage(), overage);
    }
}

#[test]
fn ended_period_is_soft_if_its_overage_arose_under_a_soft_plan() {
    let mut policy = price_list(false);
    policy.overrides[0].limits[0].soft = true;
    policy.options.accounts = Some(AccountOptions::default());
    let is_soft = |period: AccountPeriod| period.terms.unwrap().soft;
    for (used_as_pro, expected) in [(PRO + 1, (2, true)), (PRO, (1, false))] {
        let mut world = world(policy.clone());
        assert!(world.admits(&pro(used_as_pro)) && !world.admits(&free(1)) && world.admits(&report("a", 1)));
        assert!(!is_soft(world.row()), "an open period shows whether requests are denied");
        assert!(world.advance(2 * DAY).admits(&free(1)));
        assert_eq!((world.last_ended().overage(), is_soft(world.last_ended())), expected);
    }
}

#[test]
fn account_of_level_4_keeps_its_plan_until_a_request_has_keys() {
    let mut world = world_of_level_4(price_list(true));
    assert!(world.admits(&free(1)));
    world.grant("back", ("a", "month"), -5000);
    assert!(world.advance(2 * DAY).admits(&pro(50_000)));
    let march = world.last_ended();
    world.raise(LATEST);
    world.grant("g", ("a", "month"), 1);
    assert!(world.admits(&report("a", 1)));
    assert_eq!((world.row().plan_limit(), keys(&world.row())), (PRO, None));
    assert!(world.admits(&free(2)));
    assert_eq!((world.row().limit, world.left_and_overage()), (50_001, (-1, 1)));
    assert_eq!((march.overage(), world.last_ended()), (4001, march));
}

#[test]
fn charge_that_was_matched_before_the_raise_does_not_change_the_plan() {
    let mut world = world_of_level_4(price_list(false));
    let early = world.command(&free(1));
    world.raise(LATEST);
    assert!(world.admits(&pro(5)));
    world.send(vec![early]);
    let march = world.advance(2 * DAY).last_ended();
    assert_eq!((march.used, march.plan_limit()), (6, PRO));
}

#[test]
fn keys_that_are_too_long_and_an_exemption_leave_the_stored_plan() {
    let mut policy = price_list(false);
    policy.overrides[0].matches[0].value = ValueMatch::Prefix("pro".to_owned());
    let mut world = world(policy);
    assert!(world.admits(&on_plan(&"pro".repeat(100), tokens("a", 1))) && world.admits(&report("a", 1)));
    assert_eq!((keys(&world.row()), world.row().limit), (None, PRO));
    assert!(world.admits(&pro(1)));
    world.put_overrides(vec![QuotaOverride { limits: Vec::new(), ..deal(0, None) }]);
    world.grant("g", ("a", "month"), 1);
    assert_eq!((world.row().limit, world.row().overridden), (PRO, None));
}

#[test]
fn edit_is_shown_at_once_and_stored_by_a_pass_that_writes_no_event() {
    let mut world = world(billed(vec![monthly()]));
    world.send(vec![Command::SetCountersMax(100_000)]);
    world.send((0..600).map(|id| world.command(&tokens(&id.to_string(), 500))).collect());
    let plans = |world: &World, span| {
        let mut next = Some(AccountPosition::default());
        let mut plans = Vec::new();
        while let Some(page) = next.and_then(|from| world.machine.accounts(&policy_name("p"), from)) {
            plans.extend(page.periods(span).map(|(_, period)| period.plan_limit()));
            next = page.next;
        }
        plans
    };
    for limit in [7, 8] {
        world.put(billed(vec![Limit { limit, ..monthly() }]));
    }
    assert_eq!(plans(&world, PeriodSpan::Open), [8; 600]);
    world.machine = StateMachine::decode(&world.bytes()).unwrap();
    assert!(world.advance(1).machine.state.terms_pass.is_running());
    assert!(!world.advance(1).machine.state.terms_pass.is_running());
    assert_eq!(plans(world.advance(2 * DAY), PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) }), [8; 600]);
    assert_eq!(world.machine.events("test", None).unwrap().events().count(), 0);
}

#[test]
fn charge_under_an_unchanged_plan_keeps_the_bytes_of_its_account() {
    let mut world = world(price_list(false));
    for first in [free(1), pro(1)] {
        assert!(world.admits(&first));
        let before = extension(&world);
        assert!(world.admits(&first) && world.admits(&report("a", 1)));
        assert!(Arc::ptr_eq(&before, &extension(&world)));
    }
}

#[test]
fn denial_gives_a_running_counter_its_accounts_if_there_is_room() {
    for (counters_max, rows) in [(4000, vec![(1000, 0), (0, 0)]), (4, vec![])] {
        let mut world = world(plain(vec![monthly()]));
        assert!(world.admits(&tokens("a", 1000)));
        world.put(billed(vec![monthly(), credit()]));
        world.send(vec![Command::SetCountersMax(counters_max)]);
        assert_eq!(world.open("a"), [(1000, 0)], "the client's own list has the counter");
        assert!(!world.admits(&tokens("a", 1)) && !world.admits(&tokens("new", 1)));
        let page = world.machine.accounts(&policy_name("p"), AccountPosition::default()).unwrap();
        let mut listed: Vec<_> = page.periods(PeriodSpan::Open).map(|(_, it)| (it.used, it.reserved)).collect();
        listed.sort_unstable_by(|one, other| other.cmp(one));
        assert_eq!(listed, rows);
    }
}

#[test]
fn override_for_one_client_visits_no_other_account() {
    let mut world = world(billed(vec![monthly()]));
    assert!((0..300).all(|id| world.admits(&tokens(&id.to_string(), 1))));
    world.put_overrides(vec![deal(PRO, None)]);
    assert!(!world.machine.state.terms_pass.is_running());
}

#[test]
fn charges_beyond_32_stints_count_under_the_lowest_plan_first() {
    let mut world = world(price_list(true));
    for (number, plan) in (0..34).zip([pro, free].into_iter().cycle()) {
        world.hold(number, &plan(1));
    }
    assert!(world.admits(&pro(3000)) && world.admits(&free(500)));
    assert_eq!(world.row().limit, 3534);
}

#[test]
fn grant_is_refused_if_javascript_could_not_read_the_allowance() {
    const LIMIT: u64 = 10_000_000_000_000;
    let mut world = world(billed(vec![Limit { limit: LIMIT, ..monthly() }]));
    let too_much = ((1 << 53) - LIMIT).cast_signed();
    assert_eq!(world.adjust("g", ("a", "month"), AccountChange::Grant(too_much)), AccountOutcome::OutOfBounds);
    world.grant("g", ("a", "month"), too_much - 1);
}

#[test]
fn denial_changes_no_plan_of_a_client_that_it_only_reports_for() {
    let mut world = world(price_list(false));
    assert!(world.admits(&pro(1)));
    let mut both = tokens("b", PRO);
    both.descriptors.extend(on_plan("free", report("a", 1)).descriptors);
    assert!(!world.admits(&both));
    assert_eq!(world.row().plan_limit(), PRO);
}
