//! When periods begin, end, become final and go.

use super::*;

fn daily() -> Limit {
    of_tokens(calendar("day", 1000, Period::Day))
}

fn in_zone(zone: &str, mut limit: Limit) -> Limit {
    limit.calendar.as_mut().unwrap().time_zone = zone.into();
    limit
}

#[test]
fn settlement_changes_only_the_period_of_its_reservation() {
    let mut world = world(billed(vec![monthly()]));
    world.advance_to("2027-03-31T23:59:55Z").hold(1, &tokens("a", 400));
    world.hold(2, &client("a", 1));
    assert!(world.pass(6 * SECOND).admits(&tokens("a", 7)));
    assert_eq!(world.ended("a"), ["03-01T00 04-01T00 0/400"]);
    assert_eq!(world.settle_tokens(1, 1200).overdrawn, 200);
    assert_eq!(world.ended("a"), ["03-01T00 04-01T00 1200/0"], "a reservation without a cost can still be settled");
    world.settle_tokens(2, 5);
    assert_eq!((world.ended("a"), world.open("a")), (vec!["03-01T00 04-01T00 1205/0 final".to_owned()], vec![(7, 0)]));
}

#[test]
fn expired_reservation_is_reserved_while_it_can_be_settled() {
    for (on_expiry, expired, forgotten) in [(OnExpiry::Keep, (0, 400), (409, 0)), (OnExpiry::Refund, (0, 0), (9, 0))] {
        let mut policy = billed(vec![monthly()]);
        policy.options.on_expiry = on_expiry;
        let mut world = world(policy);
        world.hold(1, &tokens("a", 400));
        assert_eq!(world.advance(11 * SECOND).open("a"), [expired]);
        world.hold(2, &tokens("a", 50));
        world.advance(11 * SECOND).settle_tokens(2, 9);
        assert_eq!(world.advance(60 * SECOND).open("a"), [forgotten]);
    }
}

#[test]
fn renewals_stop_a_day_after_the_period() {
    let mut world = world(billed(vec![daily()]));
    world.hold(1, &tokens("a", 400));
    let renew =
        |world: &mut World| world.reservation(ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns: DAY });
    assert_eq!(renew(&mut world), ReservationOutcome::Live { left_ns: DAY });
    world.machine = StateMachine::decode(&world.bytes()).unwrap();
    assert_eq!(renew(world.advance_to("2027-03-31T11:00:00Z")), ReservationOutcome::Live { left_ns: DAY * 13 / 24 });
    assert_eq!(world.advance_to("2027-04-01T00:01:00Z").ended("a"), ["03-30T00 03-31T00 400/0 final"]);
}

#[test]
fn account_keeps_its_last_periods_and_then_goes() {
    let mut world = world(billed(vec![daily()]));
    for cost in 1..=3 {
        assert!(world.admits(&tokens("a", cost)));
        world.advance(DAY);
    }
    assert_eq!(world.ended("a"), ["03-31T00 04-01T00 2/0 final", "04-01T00 04-02T00 3/0 final"]);
    assert_eq!(describe(&world.periods("a", PeriodSpan::Open)[0]), "04-02T00 04-03T00 0/0");
    assert_eq!(world.advance_to("2027-04-03T23:59:59Z").ended("a").len(), 2);
    assert_eq!((world.advance(SECOND).ended("a").len(), world.advance(SECOND).machine.counters()), (0, 0));
}

#[test]
fn period_that_becomes_final_late_can_still_be_read() {
    let mut world = world(billed(vec![of_tokens(calendar("minute", 1000, Period::Minute))]));
    world.hold(1, &tokens("a", 400));
    world.reservation(ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns: DAY });
    assert!((0..5).all(|_| world.pass(60 * SECOND).admits(&tokens("a", 1))));
    world.advance(60 * SECOND).settle_tokens(1, 130);
    let used: Vec<_> = world.ended("a").iter().map(|it| it[18..].to_owned()).collect();
    assert_eq!(used, ["130/0 final", "1/0 final", "1/0 final"]);
}

#[test]
fn new_time_zone_begins_at_the_previous_end_and_adds_no_period() {
    for (zone, april) in [("America/New_York", "04-01T00 05-01T04"), ("Asia/Tokyo", "04-01T00 04-30T15")] {
        let mut world = world(billed(vec![monthly()]));
        assert!(world.admits(&tokens("a", 1000)));
        world.put(billed(vec![in_zone(zone, monthly())]));
        assert!(!world.advance_to("2027-03-31T23:00:00Z").admits(&tokens("a", 1)));
        assert!(world.advance_to("2027-04-01T01:00:00Z").admits(&tokens("a", 1000)));
        assert!(!world.advance_to("2027-04-01T05:00:00Z").admits(&tokens("a", 1)));
        assert_eq!(
            world.advance(31 * DAY).ended("a"),
            ["03-01T00 04-01T00 1000/0 final".to_owned(), format!("{april} 1000/0 final")]
        );
    }
}

#[test]
fn date_that_is_set_back_reopens_no_period() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    let march = world.advance_to("2027-04-01T00:00:01Z").ended("a");
    world.set_date("2027-03-31T23:59:00Z");
    assert_eq!(world.ended("a"), march);
    assert!(world.admits(&tokens("a", 5)) && world.pass(DAY).admits(&tokens("a", 5)));
    assert_eq!(
        (world.ended("a"), describe(&world.periods("a", PeriodSpan::Open)[0])),
        (march, "04-01T00 05-01T00 10/0".to_owned())
    );
}

#[test]
fn date_that_is_set_back_a_little_begins_no_period_that_has_ended() {
    let mut world = world(billed(vec![daily()]));
    assert!(world.admits(&tokens("idle", 1)));
    world.advance_to("2027-04-01T00:00:01Z").set_date("2027-03-31T23:00:00Z");
    for id in ["idle", "new"] {
        assert!(world.admits(&tokens(id, 5)));
        assert_eq!(describe(&world.periods(id, PeriodSpan::Open)[0]), "04-01T00 04-02T00 5/0");
    }
}

#[test]
fn date_that_was_a_year_ahead_loses_nothing_and_locks_nobody_out() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    world.set_date("2028-03-15T00:00:00Z");
    assert!(world.advance(SECOND).admits(&tokens("a", 1000)));
    world.set_date("2027-03-30T13:00:00Z");
    assert!(!world.admits(&tokens("a", 1)));
    assert!(world.advance_to("2027-05-01T00:00:00Z").admits(&tokens("a", 1)));
    assert_eq!(world.ended("a"), ["03-01T00 04-01T00 10/0 final", "04-01T00 05-01T00 1000/0 final"]);
}

#[test]
fn date_that_goes_back_and_returns_changes_nothing() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("idle", 10)) && world.admits(&tokens("busy", 10)));
    world.set_date("2026-06-10T00:00:00Z");
    assert!(world.pass(DAY).admits(&tokens("busy", 5)));
    world.set_date("2027-03-31T12:00:00Z");
    let seen = ["idle", "busy"].map(|id| (describe(&world.periods(id, PeriodSpan::Open)[0]), world.ended(id).len()));
    assert_eq!(seen, [("03-01T00 04-01T00 10/0".to_owned(), 0), ("03-01T00 04-01T00 15/0".to_owned(), 0)]);
}

#[test]
fn date_that_goes_back_twice_and_returns_ends_only_a_period_whose_end_it_has_reached() {
    for (steps, ended, used) in [
        (["2026-06-10T00:00:00Z", "2026-06-09T23:57:00Z"], None, 10),
        (["2026-06-01T00:01:00Z", "2026-05-31T23:58:00Z"], None, 10),
        (["2026-06-10T00:00:00Z", "2025-09-10T00:00:00Z"], None, 10),
        (["2026-06-10T00:00:00Z", "2025-09-30T12:00:00Z"], Some("09-01T00 10-01T00 10/0 final"), 0),
    ] {
        let mut world = world(billed(vec![monthly()]));
        assert!(world.admits(&tokens("a", 10)));
        for date in steps {
            world.set_date(date);
        }
        world.pass(DAY).set_date("2027-03-31T12:00:00Z");
        assert_eq!(world.ended("a"), ended.as_slice(), "{steps:?}");
        assert_eq!(describe(&world.periods("a", PeriodSpan::Open)[0]), format!("03-01T00 04-01T00 {used}/0"));
    }
}

#[test]
fn date_that_is_confirmed_or_corrected_a_little_has_not_returned() {
    let mut world = world_of_level_4(billed(vec![of_tokens(calendar("minute", 1000, Period::Minute))]));
    assert!(world.admits(&tokens("a", 1)) && world.pass(140 * SECOND).admits(&tokens("a", 10)));
    world.set_date("2027-03-30T11:59:00Z");
    world.pass(90 * SECOND);
    for date in ["2027-03-30T12:00:30Z", "2027-03-30T12:00:31Z"] {
        world.set_date(date);
        assert_eq!(world.periods("a", PeriodSpan::Open)[0].start.to_string(), "2027-03-30T12:01:00Z");
    }
}

#[test]
fn date_that_is_set_back_does_not_bill_the_last_period_of_a_gone_account_again() {
    let mut world = world(billed(vec![daily()]));
    assert!(world.admits(&tokens("a", 700)));
    // No entry in between sweeps its counter away.
    world.pass(3 * DAY).set_date("2027-01-10T12:00:00Z");
    assert_eq!(world.open("a"), []);
    assert!(world.admits(&tokens("a", 1)));
    assert_eq!(world.open("a"), [(1, 0)]);
}

#[test]
fn late_settlement_of_an_earlier_reservation_charges_only_what_was_given_back_and_its_excess() {
    let mut policy = plain(vec![monthly()]);
    policy.options.on_expiry = OnExpiry::Refund;
    let mut world = world(policy);
    world.hold(1, &tokens("a", 50));
    world.put(billed(vec![monthly()]));
    world.adjust("u", ("a", "month"), AccountChange::Used(30));
    assert_eq!(world.advance(11 * SECOND).open("a"), [(0, 0)]);
    world.settle_tokens(1, 90);
    assert_eq!(world.open("a"), [(70, 0)], "as if it had been settled in time");
}
