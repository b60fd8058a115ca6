//! Reports and adjustments with a time, and the grace of ended periods.

use super::overflow::{on_plan, with_packs};
use super::statements::MARCH;
use super::*;

const HOUR: u32 = 3600;
const IN_MARCH: &str = "2027-03-31T23:59:59.9Z";

pub(super) fn with_grace(seconds: u32) -> Policy {
    let mut policy = with_packs();
    policy.options.accounts.as_mut().unwrap().grace_seconds = seconds;
    policy
}

pub(super) fn at(time: &str, mut report: Request) -> Request {
    report.descriptors[0].time = SpentAt::parse(time);
    report
}

impl World {
    /// Whether it was late.
    pub(super) fn report_at(&mut self, time: &str, report: Request) -> bool {
        let command = self.command(&at(time, report));
        crate::testing::decision(self.send_resolved(&command)).limits.iter().any(|state| state.is_late)
    }

    pub(super) fn adjust_at(&mut self, time: &str, id: &str, change: AccountChange) -> AccountOutcome {
        let mut adjust = self.adjustment(id, &named("a"), "month", change);
        adjust.charge.set_time(SpentAt::parse(time));
        self.account_command(AccountCommand::Adjust(adjust))
    }
}

#[test]
fn ended_period_takes_late_usage_until_its_grace_is_over() {
    let mut world = world(with_grace(HOUR));
    assert!(world.admits(&tokens("a", 900)));
    world.advance_to("2027-04-01T00:59:59Z");
    assert!(!world.report_at(IN_MARCH, report("a", 150)));
    assert_eq!((world.ended("a"), world.split()), (vec!["03-01T00 04-01T00 1000/0".to_owned()], [0, 0, 0, 50, 0]));
    assert_eq!(world.pending(MARCH), [Pending::NotFinal]);
    assert!(
        matches!(world.adjust_at(IN_MARCH, "r1", AccountChange::Refund(80)), AccountOutcome::Booked(it) if it.period.as_ref().unwrap().used == 970)
    );

    world.advance(SECOND);
    assert!(world.report_at(IN_MARCH, report("a", 7)));
    assert_eq!(
        world.adjust_at(IN_MARCH, "r2", AccountChange::Refund(1)),
        AccountOutcome::Refused(AdjustRefusal::FinalPeriod)
    );
    assert_eq!((world.ended("a"), world.split()), (vec!["03-01T00 04-01T00 970/0 final".to_owned()], [7, 0, 0, 0, 0]));
    assert_eq!(world.pending(MARCH), []);
    assert!(!world.report_at("2031-01-01T00:00:00Z", report("a", 1)), "a future time counts as now");
}

#[test]
fn missing_period_is_created_also_behind_an_open_one_with_a_reservation() {
    let mut world = world(with_grace(HOUR));
    world.advance_to("2027-04-01T00:10:00Z").hold(1, &tokens("a", 10));
    for client in ["a", "b"] {
        assert!(
            !world.report_at(IN_MARCH, report(client, 5))
                && !world.report_at("2027-03-01T00:00:00Z", report(client, 2))
        );
        assert!(world.report_at("2027-02-28T23:59:59Z", report(client, 1)));
        assert_eq!(world.ended(client), ["03-01T00 04-01T00 7/0"]);
    }
    world.settle_tokens(1, 20);
    assert_eq!(world.split(), [21, 0, 0, 0, 0]);
}

#[test]
fn period_keeps_the_grace_that_it_had_at_its_end() {
    for (before, after, is_late) in [(0, HOUR, true), (HOUR, 0, false)] {
        let mut world = world(with_grace(before));
        assert!(world.admits(&tokens("a", 1)));
        world.advance_to("2027-04-01T00:01:00Z").put(with_grace(after));
        assert_eq!(["a", "b"].map(|client| world.report_at(IN_MARCH, report(client, 1))), [is_late; 2]);
        assert_eq!(world.pending(MARCH).is_empty(), is_late);
    }
}

#[test]
fn only_the_first_accounts_of_a_policy_give_their_grace_to_an_ended_period() {
    let rate = || vec![limit("rate", Algorithm::TokenBucket, 10, SECOND)];
    for (level, first, mut without_books, is_late) in [
        (LATEST, plain(rate()), plain(rate()), false),
        (LATEST, billed(vec![monthly()]), plain(rate()), true),
        (LATEST, billed(vec![credit()]), billed(rate()), true),
        (feature_level::INVOICES, billed(vec![monthly()]), plain(rate()), false),
    ] {
        let mut world = world_of_level(level, first);
        without_books.options.keep_use_ns = Some(0);
        world.advance_to("2027-04-01T00:01:00Z").put(without_books);
        world.put(with_grace(HOUR));
        assert_eq!(world.pending(MARCH).is_empty(), is_late);
        assert_eq!(world.report_at(IN_MARCH, report("a", 1)), is_late);
    }
}

#[test]
fn final_period_stays_so_when_the_date_goes_back() {
    for date in ["2027-04-01T00:30:00Z", "2027-03-20T00:00:00Z"] {
        let mut world = world(with_grace(HOUR));
        assert!(world.admits(&tokens("a", 1)));
        assert!(world.advance_to("2027-04-01T00:10:00Z").admits(&tokens("a", 1)));
        world.advance_to("2027-04-01T02:00:00Z").set_date(date);
        assert!(world.report_at("2027-03-10T00:00:00Z", report("a", 5)));
        assert_eq!(world.ended("a"), ["03-01T00 04-01T00 1/0 final"]);
    }
}

#[test]
fn report_from_before_a_downgrade_is_covered_and_changes_no_plan() {
    let mut world = world(with_grace(0));
    assert!(world.admits(&on_plan("pro", tokens("a", 2000))));
    assert!(!world.advance(60 * SECOND).admits(&tokens("a", 1)));
    assert!(!world.report_at("2027-03-30T12:00:30Z", on_plan("pro", report("a", 500))));
    let month = world.periods("a", PeriodSpan::Open).remove(0);
    assert_eq!((month.plan_limit(), month.limit, world.split()), (1000, 2500, [2500, 0, 0, 0, 0]));
}

#[test]
fn report_with_id_and_time_is_a_repeat_and_then_too_old() {
    for (time, kept_from) in
        [("2027-03-30T11:00:00Z", "2027-03-30T12:00:00Z"), ("2027-04-20T00:00:00Z", "2027-04-20T00:00:00Z")]
    {
        let mut world = world(with_grace(HOUR));
        let timed = at(time, report("a", 1));
        assert!(matches!(world.report_with_id("r", &timed), ReservationOutcome::Attempted(_)));
        world.advance_to(kept_from).advance(DAY + 3599 * SECOND);
        world.machine = StateMachine::decode(&world.bytes()).unwrap();
        assert!(matches!(world.report_with_id("r", &timed), ReservationOutcome::AlreadyReported(_)));
        world.machine = StateMachine::decode(&world.advance(3 * SECOND).bytes()).unwrap();
        let horizon = Date::parse(time).unwrap();
        assert_eq!(world.report_with_id("r", &timed), ReservationOutcome::TooOld { horizon });
        let next = at(&Date(horizon.0 + SECOND).to_string(), report("a", 1));
        assert!(matches!(world.report_with_id("s", &next), ReservationOutcome::Attempted(_)));
    }
}

#[test]
fn leap_back_into_a_grace_that_was_over_makes_the_statement_lost() {
    for (grace, lost) in [(HOUR, vec![Lost::DateSetBack]), (7 * 24 * HOUR, vec![])] {
        let mut world = world(with_grace(grace));
        world.advance_to("2027-04-03T00:00:00Z").set_date("2027-04-01T00:30:00Z");
        assert!(!world.report_at(IN_MARCH, report("a", 5)));
        assert_eq!(world.advance_to("2027-04-09T00:00:00Z").lost(MARCH), lost);
    }
}

#[test]
fn limit_whose_accounts_have_gone_keeps_no_statement_pending() {
    let mut world = world(with_grace(HOUR));
    let mut policy = billed(vec![super::slips::renamed(monthly())]);
    policy.options.keep_use_ns = Some(600 * SECOND);
    world.put(policy);
    assert_eq!(world.advance_to("2027-04-01T00:00:00Z").pending(MARCH), []);
}

#[test]
fn first_report_of_a_client_counts_each_descriptor_once_in_the_period_that_it_creates() {
    let mut world = world(with_grace(HOUR));
    let mut twice = at(IN_MARCH, report("a", 5));
    twice.descriptors[0].has_own_costs = true;
    twice.descriptors.push(twice.descriptors[0].clone());
    assert!(!world.advance_to("2027-04-01T00:10:00Z").report_at(IN_MARCH, twice));
    assert_eq!(world.ended("a"), ["03-01T00 04-01T00 10/0"]);
}

#[test]
fn adjustment_of_the_present_second_shows_the_period_that_it_has_changed() {
    let mut world = world(with_grace(0));
    assert!(world.admits(&tokens("a", 1)));
    world.advance_to("2027-04-01T00:10:00Z").set_date("2027-03-31T23:00:00Z");
    let outcome = world.advance(1).adjust_at("2027-03-31T23:00:00Z", "g", AccountChange::Grant(5));
    let AccountOutcome::Booked(booked) = outcome else { panic!("{outcome:?}") };
    assert_eq!(booked.period.map(|it| (it.granted, it.is_final)), Some((5, false)));
}

#[test]
fn older_report_that_opens_the_account_of_a_new_limit_changes_no_plan() {
    let mut policy = with_grace(0);
    let mut world = world(policy.clone());
    assert!(world.advance(60 * SECOND).admits(&on_plan("pro", tokens("a", 1))));
    "packs".clone_into(&mut policy.limits[1].name);
    "packs".clone_into(&mut policy.overrides[0].limits[1].name);
    world.put(policy);
    assert!(!world.report_at("2027-03-30T12:00:30Z", on_plan("free", report("a", 1))));
    let open = world.advance(SECOND).periods("a", PeriodSpan::Open);
    let keys: Vec<_> = open.into_iter().map(|it| it.terms.unwrap().keys).collect();
    assert_eq!(keys, vec![AccountKeys::of([("plan", "pro")]); 3]);
}

#[test]
fn late_report_changes_the_plan_of_a_new_account_that_has_only_inherited_its_keys() {
    for (level, keeps_free) in [(crate::base::level::INVOICES, 1), (LATEST, 0)] {
        let mut policy = with_grace(0);
        let mut world = world_of_level(level, policy.clone());
        assert!(world.admits(&on_plan("free", tokens("a", 1))));
        "other".clone_into(&mut policy.limits[0].name);
        "other".clone_into(&mut policy.overrides[0].limits[0].name);
        world.put(policy);
        world.advance_to("2027-03-30T12:03:00Z").report_with_id("without plan", &report("a", 1));
        world.report_at("2027-03-30T12:02:00Z", on_plan("pro", report("a", 1)));
        let open = world.advance(SECOND).periods("a", PeriodSpan::Open);
        let present = open.into_iter().filter(|it| !it.is_retired);
        let free = present.filter(|it| it.terms.as_ref().unwrap().keys == AccountKeys::of([("plan", "free")]));
        assert_eq!(free.count(), keeps_free, "level {level}");
    }
}

#[test]
fn ended_period_of_a_limit_that_returned_has_the_plan_of_the_latest_report() {
    let policy = with_grace(0);
    let mut renamed = policy.clone();
    "other".clone_into(&mut renamed.limits[0].name);
    "other".clone_into(&mut renamed.overrides[0].limits[0].name);
    let mut world = world(policy.clone());
    assert!(world.admits(&on_plan("pro", tokens("a", 1))));
    world.put(renamed);
    assert!(world.advance_to("2027-03-30T12:01:00Z").admits(&on_plan("free", tokens("a", 1))));
    world.advance_to("2027-03-30T12:03:00Z").put(policy);
    // Only the balance knows that the client's keys are older than this report.
    world.report_at("2027-03-30T12:02:00Z", on_plan("pro", report("a", 1)));
    world.advance_to("2027-04-01T00:00:01Z");
    let ended = world.periods("a", PeriodSpan::Ended { after: Date(0), by: Date(u64::MAX) });
    assert_eq!(ended.iter().find(|it| &*it.name == "month").unwrap().plan_limit(), 5000);
}

#[test]
fn adjustment_of_an_ended_period_hides_no_earlier_one_when_that_period_goes() {
    let mut world = world(with_grace(HOUR));
    assert!(world.admits(&tokens("a", 1)));
    world.advance_to("2027-04-01T00:10:00Z").grant("april", ("a", "month"), 1);
    world.advance(SECOND).adjust_at(IN_MARCH, "march", AccountChange::Grant(1));
    for month in 5..=7 {
        assert!(world.advance_to(&format!("2027-0{month}-02T00:00:00Z")).admits(&tokens("a", 1)));
    }
    assert_eq!(world.ended("a")[0], "04-01T00 05-01T00 0/0 final");
    let page = world.machine.account(&policy_name("p"), &named("a")).unwrap();
    assert_eq!(page.adjustments.iter().map(|it| &*it.id).collect::<Vec<_>>(), ["march", "april"]);
}

#[test]
fn missing_period_is_not_created_after_its_grace() {
    let mut world = world(with_grace(3600));
    assert!(world.advance_to("2027-04-01T00:30:00Z").admits(&tokens("a", 1)));
    assert!(world.advance_to("2027-04-01T01:00:00Z").report_at(IN_MARCH, report("a", 5)));
    assert_eq!((world.ended("a").len(), world.row().used), (0, 6));
}
