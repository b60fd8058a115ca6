//! A cost is taken once: from the period's allowance, and the rest from a balance.

use super::slips::{delete_policy, renamed};
use super::statements::MARCH;
use super::*;

/// 1,000 tokens a month, or 5,000 with the plan `pro`, and then credit.
pub(super) fn with_packs() -> Policy {
    let mut policy = billed(vec![monthly(), credit()]);
    policy.options.accounts.as_mut().unwrap().overflows = vec![Overflow { allowance: 0, credit: 1 }];
    let matches = vec![KeyMatch { key: "plan".to_owned(), value: ValueMatch::Exact("pro".to_owned()) }];
    policy.overrides =
        vec![Override { matches, limits: vec![Limit { limit: 5000, ..monthly() }, credit()], priority: 0 }];
    policy
}

pub(super) fn on_plan(plan: &str, mut request: Request) -> Request {
    request.descriptors[0].entries.push(("plan".into(), plan.into()));
    request
}

pub(super) fn with_credit(amount: i64) -> World {
    let mut world = world(with_packs());
    world.grant("pack", ("a", "credit"), amount);
    world
}

impl World {
    /// Of the month: used, reserved and drawn. Of the balance: used and reserved.
    pub(super) fn split(&self) -> [u64; 5] {
        let open = self.periods("a", PeriodSpan::Open);
        let [month, balance] = ["month", "credit"].map(|name| open.iter().find(|it| &*it.name == name).unwrap());
        [month.used, month.reserved, month.drawn().unwrap_or(0), balance.used, balance.reserved]
    }

    fn refund(&mut self, id: &str, limit: &str, amount: u64) -> Option<AdjustRefusal> {
        match self.adjust(id, ("a", limit), AccountChange::Refund(amount)) {
            AccountOutcome::Refused(refusal) => Some(refusal),
            AccountOutcome::Booked(_) => None,
            other => panic!("{other:?}"),
        }
    }

    fn announced(&self) -> Vec<String> {
        let page = self.machine.events(&policy_name("p").namespace, None).unwrap();
        let text =
            |it: Event| format!("{} {}{}", it.period.name, it.threshold, if it.is_denied { " denied" } else { "" });
        page.events().map(|(event, _)| text(event)).collect()
    }
}

#[test]
fn cost_is_split_once_and_a_rest_that_does_not_fit_charges_nothing() {
    for is_balance_first in [false, true] {
        let mut policy = with_packs();
        if is_balance_first {
            policy.overrides.clear();
            policy.limits.reverse();
            policy.options.accounts.as_mut().unwrap().overflows = vec![Overflow { allowance: 1, credit: 0 }];
        }
        let mut world = world(policy);
        assert!(world.admits(&tokens("a", 900)), "no pack is needed");
        world.grant("pack", ("a", "credit"), 300);
        let denial = world.decision(&tokens("a", 401));
        assert!(denial.limits.iter().all(|it| it.exceeded && it.retry_ns == 36 * 3600 * SECOND), "{denial:?}");
        assert_eq!(world.split(), [900, 0, 0, 0, 0]);
        let states = world.decision(&tokens("a", 250)).limits;
        let month = usize::from(is_balance_first);
        assert_eq!(
            (states[month].remaining, states[states[month].credit_position(month).unwrap()].remaining),
            (0, 150)
        );
        assert_eq!(world.split(), [1000, 0, 150, 150, 0]);
        assert_eq!([0, 150, 0].map(|cost| world.admits(&tokens("a", cost))), [true, true, false]);
    }
}

#[test]
fn overdrawn_balance_leaves_the_next_allowance_usable() {
    let mut world = with_credit(100);
    assert!(world.admits(&report("a", 1500)));
    assert_eq!(world.split(), [1000, 0, 500, 500, 0]);
    world.advance_to("2027-04-01T00:00:00Z");
    assert_eq!([1000, 1].map(|cost| world.admits(&tokens("a", cost))), [true, false]);
}

#[test]
fn reservations_settle_to_the_same_figures_in_any_order_across_the_end_of_a_month() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut world = with_credit(1000);
        world.advance_to("2027-03-31T23:59:58Z");
        (0..3).for_each(|number| world.hold(number, &tokens("a", 500)));
        assert!(world.admits(&tokens("a", 200)));
        assert_eq!(world.split(), [200, 800, 0, 0, 700]);
        for (turn, number) in order.into_iter().enumerate() {
            world.settle_tokens(number, [0, 950, 100][usize::try_from(number).unwrap()]);
            if turn == 0 {
                world.advance(3 * SECOND);
            }
        }
        let march = world.periods("a", PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) }).remove(0);
        assert_eq!(
            (march.used, march.drawn(), march.is_final, world.split()),
            (1000, Some(250), true, [0, 0, 0, 250, 0])
        );
    }
}

#[test]
fn credit_that_an_ended_period_has_reserved_is_not_spent_again_and_is_drawn_at_the_expiry() {
    let mut world = with_credit(300);
    world.advance_to("2027-03-31T23:59:58Z").hold(1, &tokens("a", 1200));
    world.advance(3 * SECOND);
    assert_eq!([1101, 1100].map(|cost| world.admits(&tokens("a", cost))), [false, true]);
    assert_eq!(world.split(), [1000, 0, 100, 100, 200]);
    assert_eq!(world.advance(80 * SECOND).split(), [1000, 0, 100, 300, 0]);
}

#[test]
fn settlement_says_what_exceeds_the_credit_too() {
    let mut world = with_credit(300);
    world.hold(1, &tokens("a", 1100));
    assert_eq!(world.settle_tokens(1, 1350).overdrawn, 50);
    assert_eq!(world.split(), [1000, 0, 350, 350, 0]);
}

/// Each ends the overflow of [`with_packs`]. The number is what the next request can take without credit.
fn edits_that_end_the_overflow() -> [(Policy, u64); 4] {
    [
        (Policy { limits: vec![renamed(monthly()), credit()], overrides: vec![], ..with_packs() }, 1000),
        (billed(vec![credit()]), 0),
        (billed(vec![monthly(), credit()]), 0),
        (plain(vec![monthly(), credit()]), 0),
    ]
}

#[test]
fn credit_stays_reserved_after_its_overflow_has_gone() {
    for (level, reserved) in [(LATEST, 100), (feature_level::INVOICES, 0)] {
        for (policy, allowance) in edits_that_end_the_overflow() {
            let mut world = world_of_level(level, with_packs());
            world.grant("pack", ("a", "credit"), 300);
            world.advance_to("2027-03-31T23:59:58Z").hold(1, &tokens("a", 1100));
            world.put(policy);
            world.advance(3 * SECOND);
            let free = allowance + 300 - reserved;
            for (cost, fits) in [(allowance + 300, true), (allowance + 301, false)] {
                let Command::Decide { charges, .. } = world.command(&tokens("a", cost)) else { unreachable!() };
                assert_eq!(
                    world.machine.fit_without_reservations(world.machine.now(), &charges).contains(&false),
                    !fits
                );
            }
            assert_eq!([free + 1, free].map(|cost| world.admits(&tokens("a", cost))), [false, true]);
            assert!(world.open("a").contains(&(300 - reserved, reserved)));
            world.settle_tokens(1, 1100);
            assert!(world.open("a").contains(&(400 - reserved, 0)));
        }
    }
}

#[test]
fn settlement_counts_its_reserved_credit_after_its_overflow_or_its_policy_has_gone() {
    for edit in edits_that_end_the_overflow().map(Some).into_iter().chain([None]) {
        let mut world = with_credit(300);
        world.hold(1, &tokens("a", 1100));
        if let Some((policy, _)) = edit {
            world.put(policy);
        } else {
            delete_policy(&mut world);
        }
        assert_eq!(world.split()[4], 100);
        assert_eq!(world.settle_tokens(1, 1350).overdrawn, 50);
        assert_eq!(world.split(), [1000, 0, 350, 350, 0]);
    }
}

#[test]
fn settlement_on_the_balance_itself_overdraws_the_credit_that_a_former_overflow_needs() {
    let mut world = with_credit(300);
    world.hold(1, &tokens("a", 1100));
    world.put(billed(vec![credit()]));
    world.hold(2, &tokens("a", 150));
    assert_eq!(world.settle_tokens(2, 280).overdrawn, 80);
}

#[test]
fn soft_limit_in_place_of_an_overflow_reserves_each_cost_once_and_leaves_no_debt() {
    let mut world = with_credit(2000);
    world.hold(1, &tokens("a", 900));
    world.put(billed(vec![Limit { soft: true, ..monthly() }, credit()]));
    assert!(!world.admits(&tokens("a", 1101)));
    world.hold(2, &tokens("a", 1100));
    assert_eq!(world.split(), [0, 2000, 0, 0, 2000]);
    world.settle_tokens(2, 1100);
    world.settle_tokens(1, 900);
    assert_eq!(world.split(), [1100, 0, 900, 2000, 0]);
}

#[test]
fn level_5_overlooks_the_reserved_credit_of_a_deleted_policy() {
    let mut world = world_of_level(feature_level::INVOICES, with_packs());
    world.grant("pack", ("a", "credit"), 300);
    world.hold(1, &tokens("a", 1100));
    delete_policy(&mut world);
    assert_eq!(world.split(), [0, 1100, 0, 0, 0]);
    assert_eq!(world.settle_tokens(1, 1350).overdrawn, 0);
    assert_eq!(world.split(), [1000, 0, 350, 350, 0]);
}

#[test]
fn change_of_plan_neither_draws_nor_returns_and_leaves_no_overage() {
    let mut world = with_credit(1000);
    assert!(world.admits(&tokens("a", 1200)));
    world.hold(1, &on_plan("pro", tokens("a", 3000)));
    assert!(world.admits(&tokens("a", 10)), "back on the free plan");
    assert_eq!(world.split(), [1000, 3000, 210, 210, 0]);
    world.settle_tokens(1, 3000);
    let month = world.periods("a", PeriodSpan::Open).remove(0);
    assert_eq!((month.limit, month.overage(), world.split()), (4000, 0, [4000, 0, 210, 210, 0]));
}

#[test]
fn refund_returns_credit_first_and_never_more_than_was_spent() {
    let mut world = with_credit(1000);
    assert!(world.admits(&tokens("a", 1200)));
    assert_eq!(world.refund("r1", "month", 1201), Some(AdjustRefusal::MoreThanSpent { spent: 1200 }));
    assert_eq!(world.refund("r1", "credit", 1), Some(AdjustRefusal::RefundOfCredit));
    let beyond = AccountOutcome::Refused(AdjustRefusal::UsedBeyondAllowance { allowance: 1000 });
    assert_eq!(world.adjust("u", ("a", "month"), AccountChange::Used(1001)), beyond);
    assert_eq!((world.refund("r1", "month", 50), world.split()), (None, [1000, 0, 150, 150, 0]));
    assert_eq!((world.refund("r1", "month", 50), world.split()), (None, [1000, 0, 150, 150, 0]));
    assert_eq!((world.refund("r2", "month", 250), world.split()), (None, [900, 0, 0, 0, 0]));

    assert!(world.admits(&tokens("a", 300)));
    world.adjust("gift", ("a", "credit"), AccountChange::Used(0));
    assert_eq!(world.refund("r3", "month", 1), Some(AdjustRefusal::CreditNotReturnable));
}

#[test]
fn removed_overflow_still_settles_and_refunds_with_the_balance_that_paid() {
    let mut world = with_credit(1000);
    world.hold(1, &tokens("a", 1200));
    world.put(billed(vec![monthly(), credit()]));
    world.settle_tokens(1, 1300);
    assert_eq!(world.split(), [1000, 0, 300, 300, 0]);
    assert_eq!((world.refund("r", "month", 100), world.split()), (None, [1000, 0, 200, 200, 0]));
}

#[test]
fn overage_from_before_the_overflow_is_not_drawn() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&report("a", 1500)));
    world.put(with_packs());
    assert!(world.admits(&report("a", 10)));
    assert_eq!(world.split(), [1500, 0, 10, 10, 0]);
}

#[test]
fn being_cut_off_is_announced_once_by_the_balance_or_else_by_the_month() {
    let mut world = world(with_packs());
    assert_eq!([700, 400, 400].map(|cost| world.admits(&tokens("a", cost))), [true, false, false]);
    assert_eq!(world.announced(), ["month 100 denied"]);
    world.grant("pack", ("a", "credit"), 100);
    assert_eq!([350, 60, 60, 50].map(|cost| world.admits(&tokens("a", cost))), [true, false, false, true]);
    let march = ["month 80", "month 100", "credit 100 denied", "credit 80", "credit 100"];
    assert_eq!(world.announced()[1..], march);
    world.advance_to("2027-04-01T00:00:00Z");
    assert_eq!([700, 400, 400].map(|cost| world.admits(&tokens("a", cost))), [true, false, false]);
    assert_eq!(world.announced()[6..], ["month 100 denied"]);
}

#[test]
fn soft_balance_denies_nothing_and_has_the_overage() {
    let mut policy = with_packs();
    policy.limits[1].soft = true;
    let mut world = world(policy);
    assert!(world.admits(&tokens("a", 1400)));
    let overage: Vec<_> = world.periods("a", PeriodSpan::Open).iter().map(AccountPeriod::overage).collect();
    assert_eq!(overage, [0, 400]);
}

#[test]
fn soft_override_does_not_fit_and_the_fields_need_level_5() {
    let policy = with_packs();
    assert_eq!(policy.feature_level(), feature_level::INVOICES);
    let mut soft = crate::testing::quota_override("o", "p", 1);
    (soft.limits[0].name, soft.limits[0].soft) = ("month".to_owned(), Some(true));
    assert_eq!(soft.limits_in(&policy), Err(Misfit::Field { limit: "month".to_owned(), field: "soft" }));
    let mut old = world_of_level_4(billed(vec![monthly()]));
    assert_eq!(old.adjust("r", ("a", "month"), AccountChange::Refund(1)), AccountOutcome::NotYet);
}

#[test]
fn deleted_client_that_has_only_drawn_credit_is_missed_by_the_statement() {
    let mut policy = with_packs();
    policy.limits[0].limit = 0;
    let mut world = world(policy);
    assert!(world.admits(&report("a", 10)));
    world.account_command(AccountCommand::Forget { policy: policy_name("p"), client: named("a") });
    assert_eq!(world.advance_to("2027-04-01T00:00:00Z").lost(MARCH), [Lost::Deleted]);
}

#[test]
fn reservation_that_a_restore_drops_draws_its_credit() {
    let mut policy = with_packs();
    policy.overrides.clear();
    policy.limits.push(limit("slots", Algorithm::Concurrency, 5, 60 * SECOND));
    // The restore knows the age of its backup, or the first date shows it.
    for age_ns in [DAY, 0] {
        let mut world = world(policy.clone());
        world.grant("pack", ("a", "credit"), 500);
        world.hold(1, &tokens("a", 1200));
        let restore = Restore { backup: 1, age_ns, wall_clock_us: 0, pause_ns: None, voters: 1 };
        world.machine = StateMachine::decode(&world.bytes()).unwrap().restore(&restore).unwrap();
        world.set_date("2027-03-31T12:00:00Z");
        assert_eq!(world.split(), [1000, 0, 200, 200, 0]);
    }
}

#[test]
fn reservation_that_has_charged_the_balance_draws_from_level_6_on_when_it_expires_with_a_later_one() {
    for (level, split) in [(LATEST, [1000, 0, 650, 1250, 0]), (feature_level::INVOICES, [1600, 0, 50, 650, 0])] {
        let mut world = world_of_level(level, billed(vec![monthly(), credit()]));
        world.grant("pack", ("a", "credit"), 5000);
        world.hold(1, &tokens("a", 600));
        world.put(with_packs());
        assert!(world.admits(&tokens("a", 1000)));
        world.hold(2, &tokens("a", 50));
        assert_eq!(world.advance(80 * SECOND).split(), split);
    }
}

#[test]
fn reservation_from_before_the_overflow_leaves_the_same_whenever_it_is_settled() {
    for settled_before in 0..5 {
        let mut world = world(billed(vec![monthly(), credit()]));
        world.grant("pack", ("a", "credit"), 1500);
        world.hold(1, &tokens("a", 600));
        world.put(with_packs());
        for (step, (cost, fits)) in
            [(1301, false), (1000, true), (301, false), (300, true), (1, false)].iter().enumerate()
        {
            if step == settled_before {
                world.settle_tokens(1, 600);
            }
            assert_eq!(world.admits(&tokens("a", *cost)), *fits, "{cost}, settled before step {settled_before}");
        }
        assert_eq!(world.split(), [1000, 0, 900, 1500, 0]);
    }
}

#[test]
fn settlement_from_before_the_overflow_overdraws_what_its_own_charge_and_its_excess_need_together() {
    for limits in [vec![monthly(), credit()], vec![credit(), monthly()]] {
        let mut world = world(billed(limits));
        world.grant("pack", ("a", "credit"), 1000);
        world.hold(1, &tokens("a", 950));
        world.put(with_packs());
        assert_eq!(world.settle_tokens(1, 1030).overdrawn, 60);
        assert_eq!(world.split(), [1000, 0, 30, 1060, 0]);
    }
}

#[test]
fn reservation_goes_with_its_retired_allowance_and_the_statement_says_so() {
    let keeping = |mut policy: Policy| {
        policy.options.keep_use_ns = Some(SECOND);
        policy
    };
    let mut world = world(keeping(with_packs()));
    world.grant("pack", ("a", "credit"), 300);
    world.advance(58 * SECOND).hold(1, &tokens("a", 1100));
    world.put(keeping(billed(vec![credit()])));
    assert_eq!(world.advance(2 * SECOND).open("a"), [(0, 100)]);
    assert_eq!(world.advance(2 * SECOND).open("a"), [(0, 0)]);
    world.settle_tokens(1, 1100);
    assert_eq!(world.open("a"), [(0, 0)]);
    assert_eq!(world.advance_to("2027-04-01T00:00:00Z").lost(MARCH), [Lost::Dropped]);
}

#[test]
fn charge_that_lifts_the_limit_under_a_negative_grant_draws_no_earlier_overage() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&report("a", 1500)));
    let mut policy = with_packs();
    policy.limits[0].limit = 2000;
    world.put(policy);
    assert!(world.admits(&on_plan("pro", report("a", 1))));
    world.grant("cut", ("a", "month"), -1500);
    assert!(world.admits(&on_plan("free", report("a", 100))));
    assert_eq!(world.split(), [1601, 0, 0, 0, 0]);
}

#[test]
fn balance_of_a_shadow_policy_without_a_date_is_given_back_nothing() {
    let mut world = world(Policy { enforcement: Enforcement::Shadow, ..with_packs() });
    world.machine.begin_term();
    let Matched { revision, charges, .. } = world.machine.rules().match_request(&tokens("a", 5));
    let command = Command::Decide { revision, charges: charges.clone() };
    let decision = crate::testing::decision(world.send_resolved(&command));
    assert!(decision.admitted);
    assert_eq!(world.machine.rules().charged_to_accounts(&charges, &decision), []);
}

#[test]
fn event_of_a_denial_shows_the_credit_that_is_reserved_under_its_plan() {
    let mut world = with_credit(100);
    world.hold(1, &tokens("a", 500));
    assert!(world.admits(&tokens("a", 590)));
    world.adjust("u", ("a", "credit"), AccountChange::Used(50));
    assert!(world.admits(&on_plan("pro", tokens("a", 0))));
    assert!(!world.admits(&tokens("a", 500)));
    let page = world.machine.events(&policy_name("p").namespace, None).unwrap();
    let (event, _) = page.events().last().unwrap();
    assert_eq!((&*event.period.name, event.is_denied, event.period.reserved), ("credit", true, 90));
    assert_eq!(world.split(), [590, 410, 0, 50, 90]);
}

#[test]
fn event_of_a_balance_is_not_soft_once_its_override_has_expired() {
    let mut world = with_credit(100);
    let mut invoiced = super::terms::deal(1000, Some("2027-03-30T12:00:30Z"));
    invoiced.limits.push(LimitValues { name: "credit".to_owned(), soft: Some(true), ..LimitValues::default() });
    world.put_overrides(vec![invoiced]);
    world.hold(1, &tokens("a", 2000));
    world.advance(120 * SECOND);
    let page = world.machine.events("test", None).unwrap();
    let of_credit = page.events().map(|(event, _)| event.period).filter(|period| &*period.name == "credit");
    assert_eq!(of_credit.map(|period| period.terms.unwrap().soft).collect::<Vec<_>>(), [false; 2]);
}

#[test]
fn settlement_after_a_chargeback_draws_for_its_own_covered_use() {
    let mut world = with_credit(10_000);
    world.hold(1, &on_plan("pro", tokens("a", 1000)));
    world.hold(2, &on_plan("free", tokens("a", 10)));
    assert!(world.admits(&on_plan("pro", tokens("a", 0))));
    world.grant("back", ("a", "month"), -4500);
    world.settle_tokens(1, 1000);
    world.settle_tokens(2, 0);
    assert_eq!(world.split(), [500, 0, 500, 500, 0]);
}
