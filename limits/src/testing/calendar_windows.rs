//! Calendar windows at the end of their period, and while the date is wrong.

use super::{SECOND, World, client, decision, limit, policy, quota_override};
use crate::base::level::LATEST;
use crate::{Algorithm, Calendar, Date, Limit, Outcome, Part, Period, Policy};

const DAY: u64 = 86_400 * SECOND;

/// Ten hits in each period, at this date.
fn world(period: Period, date: &str) -> World {
    let calendar = Some(Calendar { period, time_zone: "UTC".into(), starts_on: 1 });
    let limits = vec![Limit { calendar, ..limit("minute", Algorithm::CalendarWindow, 10, period.nominal_ns()) }];
    let mut world = World::new(Vec::new());
    world.raise(LATEST);
    world.put(Policy { limits, ..policy("p") });
    world.set_date(date);
    world
}

fn reset_at(world: &mut World) -> String {
    world.decision(&client("a", 0)).limits[0].reset_at().unwrap().to_string()
}

#[test]
fn window_ends_with_its_period_and_not_before() {
    let mut world = world(Period::Month, "2027-01-31T23:59:00Z");
    assert!(world.admits(&client("a", 10)));
    let denied = world.pass(60 * SECOND - 1).decision(&client("a", 1));
    assert_eq!((denied.admitted, denied.limits[0].retry_ns), (false, 1));
    let late = world.command(&client("a", 1));
    assert_eq!(world.pass(1).send(vec![late]), [Outcome::OtherDate(Date::parse("2027-02-01T00:00:00Z"))]);
    assert_eq!((world.remaining("a"), reset_at(&mut world).as_str()), (10, "2027-03-01T00:00:00Z"));
}

#[test]
fn new_leader_decides_only_after_it_has_heard_the_clocks() {
    let mut world = world(Period::Day, "2027-01-31T12:00:00Z");
    assert!(world.admits(&client("a", 4)));
    world.machine.begin_term();
    assert_eq!(world.decide(&client("a", 1)), Outcome::OtherDate(None));
    let disagreement = world.batch(vec![Part::SetDate(None)]);
    world.machine.apply(&disagreement);
    assert_eq!(decision(world.decide(&client("a", 1))).limits[0].remaining, 5);
}

#[test]
fn date_that_goes_back_across_midnight_resets_nothing() {
    let mut world = world(Period::Day, "2027-02-01T00:00:01Z");
    assert!(world.admits(&client("a", 10)));
    world.set_date("2027-01-31T23:59:58Z");
    assert_eq!((world.remaining("a"), world.pass(DAY / 2).remaining("a")), (0, 0));
    assert_eq!(reset_at(&mut world), "2027-02-02T00:00:00Z");
}

#[test]
fn window_from_a_wrong_year_ends_with_the_corrected_day_even_if_all_requests_are_denied() {
    let mut world = world(Period::Day, "2029-01-31T12:00:00Z");
    assert!(world.admits(&client("a", 10)));
    world.set_date("2027-01-31T12:00:00Z");
    assert!(!world.admits(&client("a", 1)));
    assert_eq!(reset_at(&mut world), "2027-02-01T00:00:00Z");
    assert_eq!(world.pass(DAY / 2).remaining("a"), 10);
    world.pass(2 * DAY).tick();
    assert_eq!(world.machine.counters(), 0);
}

#[test]
fn new_billing_day_keeps_the_open_window_and_shortens_the_next() {
    let mut world = world(Period::Month, "2027-01-10T00:00:00Z");
    assert!(world.admits(&client("a", 4)));
    let mut upgrade = quota_override("a", "p", 100);
    upgrade.limits[0].starts_on = Some(15);
    world.put_overrides(vec![upgrade]);
    assert_eq!((world.pass(10 * DAY).remaining("a"), reset_at(&mut world).as_str()), (96, "2027-02-01T00:00:00Z"));
    assert_eq!((world.pass(12 * DAY).remaining("a"), reset_at(&mut world).as_str()), (100, "2027-02-15T00:00:00Z"));
}

#[test]
fn ended_window_is_swept_a_minute_later() {
    let mut world = world(Period::Hour, "2027-01-31T12:59:00Z");
    assert!(world.admits(&client("a", 1)));
    world.pass(119 * SECOND).tick();
    assert_eq!(world.machine.counters(), 1);
    world.pass(SECOND).tick();
    assert_eq!(world.machine.counters(), 0);
}
