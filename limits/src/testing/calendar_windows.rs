//! Calendar windows at the end of their period, and while the date is wrong.

use super::{SECOND, World, client, decision, limit, policy, quota_override};
use crate::base::level::{CLIENT_QUOTAS, LATEST};
use crate::{
    Algorithm, Attempt, Calendar, Command, Date, Enforcement, Limit, Outcome, Part, Period, Policy, QuotaOverride,
    ReservationCommand, ReservationId, Reserve,
};

const HOUR: u64 = 3600 * SECOND;
const DAY: u64 = 24 * HOUR;

fn calendar_policy(hits: u64, period: Period, zone: &str) -> Policy {
    let calendar = Some(Calendar { period, time_zone: zone.into(), starts_on: 1 });
    let limits = vec![Limit { calendar, ..limit("minute", Algorithm::CalendarWindow, hits, period.nominal_ns()) }];
    Policy { limits, ..policy("p") }
}

fn world_at(level: u32, policy: Policy) -> World {
    let mut world = World::new(Vec::new());
    world.raise(level);
    world.put(policy);
    world
}

/// Ten hits in each period, at this date.
fn world(period: Period, date: &str) -> World {
    let mut world = world_at(LATEST, calendar_policy(10, period, "UTC"));
    world.set_date(date);
    world
}

/// The results of a story at feature level 3, which shows the defect, and at the latest one.
fn before_and_now<T>(policy: &Policy, date: Option<&str>, story: impl Fn(&mut World) -> T) -> [T; 2] {
    [CLIENT_QUOTAS, LATEST].map(|level| {
        let mut world = world_at(level, policy.clone());
        if let Some(date) = date {
            world.set_date(date);
        }
        story(&mut world)
    })
}

/// Reserves one hit for a year.
fn reserve(world: &mut World, id: u128) {
    let Command::Decide { revision, charges } = world.command(&client("a", 1)) else { panic!("no decision") };
    let reserve = Some(Reserve { reservation: ReservationId(id), ttl_ns: 365 * DAY, slots: 1, wait_ns: 0 });
    let attempt = Attempt { revision, charges, partial: false, key: None, reserve, owner: None };
    world.send(vec![ReservationCommand::Attempt(Box::new(attempt)).into()]);
}

fn settle(world: &mut World, id: u128, hits: u64) {
    world.send(vec![ReservationCommand::Settle { reservation: ReservationId(id), hits }.into()]);
}

/// Uses all that is left in each of so many hours, and returns the sum.
fn use_hourly(world: &mut World, hours: u64) -> u64 {
    let use_all = |_| {
        world.pass(HOUR).tick();
        let left = world.remaining("a");
        assert!(world.admits(&client("a", left.cast_signed())));
        left
    };
    (0..hours).map(use_all).sum()
}

fn expiring(limit: u64, date: &str) -> QuotaOverride {
    QuotaOverride { expires_at: Date::parse(date), ..quota_override("a", "p", limit) }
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
    world.pass(3 * DAY).tick();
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

#[test]
fn limit_that_comes_back_within_its_window_finds_its_use() {
    let daily = calendar_policy(10, Period::Day, "UTC");
    let found = before_and_now(&daily, Some("2027-01-31T12:00:00Z"), |world| {
        assert!(world.admits(&client("a", 4)));
        world.put(policy("p"));
        world.pass(HOUR).tick();
        world.put(daily.clone());
        let left = world.remaining("a");
        world.put(policy("p"));
        world.pass(12 * HOUR).tick();
        (left, world.machine.counters())
    });
    assert_eq!(found, [(10, 0), (6, 0)]);
}

#[test]
fn counter_goes_at_its_own_end_next_to_a_limit_in_another_time_zone() {
    let mut two_zones = calendar_policy(10, Period::Day, "Asia/Tokyo");
    let later = calendar_policy(10, Period::Day, "America/Los_Angeles").limits.remove(0);
    two_zones.limits.push(Limit { name: "later".to_owned(), ..later });
    let mut world = world_at(LATEST, two_zones);
    // The day ends in 3 hours in Tokyo, and in 20 hours in Los Angeles.
    world.set_date("2027-01-31T12:00:00Z");
    assert!(world.admits(&client("a", 1)));
    let left = [2, 2, 17].map(|hours| {
        world.pass(hours * HOUR).tick();
        world.machine.counters()
    });
    assert_eq!(left, [2, 1, 0]);
}

#[test]
fn date_that_goes_far_back_and_returns_adds_no_period() {
    for has_request in [false, true] {
        let left = before_and_now(&calendar_policy(10, Period::Month, "UTC"), Some("2027-03-10T00:00:00Z"), |world| {
            assert!(world.admits(&client("a", 9)));
            world.pass(SECOND).set_date("2026-02-03T00:00:00Z");
            assert!(!has_request || world.admits(&client("a", 1)));
            world.pass(SECOND).set_date("2027-03-10T00:00:02Z");
            world.remaining("a")
        });
        assert_eq!(left, [10, u64::from(!has_request)]);
    }
}

#[test]
fn later_excursion_does_not_revive_a_window_from_a_wrong_year() {
    let mut world = world(Period::Day, "2029-01-31T12:00:00Z");
    assert!(world.admits(&client("a", 10)));
    world.set_date("2027-01-31T12:00:00Z");
    world.pass(DAY).set_date("2025-01-01T00:00:00Z");
    world.set_date("2027-02-01T12:00:00Z");
    assert_eq!(world.remaining("a"), 10);
}

#[test]
fn windows_of_an_older_feature_level_count_on() {
    let mut world = world_at(CLIENT_QUOTAS, calendar_policy(10, Period::Day, "Europe/Berlin"));
    world.set_date("2029-01-31T12:00:00Z");
    assert!(world.admits(&client("ahead", 1)));
    world.pass(SECOND).set_date("2027-01-30T12:00:00Z");
    reserve(&mut world, 1);
    reserve(&mut world, 2);
    world.raise(LATEST);
    settle(&mut world, 1, 0);
    assert_eq!((world.remaining("ahead"), world.remaining("a")), (9, 9));
    settle(world.pass(DAY), 2, 4);
    assert_eq!((world.remaining("ahead"), world.remaining("a")), (10, 7));
    world.pass(3 * DAY).tick();
    assert_eq!(world.machine.counters(), 0);
}

#[test]
fn further_hits_count_in_the_period_of_their_settlement() {
    for zone in ["UTC", "America/Los_Angeles"] {
        let left = before_and_now(&calendar_policy(100, Period::Day, zone), Some("2027-01-10T12:00:00Z"), |world| {
            reserve(world, 1);
            reserve(world, 2);
            settle(world.pass(DAY), 1, 91);
            settle(world.pass(DAY), 2, 2);
            world.remaining("a")
        });
        assert_eq!(left, [9, 99]);
    }
}

#[test]
fn window_that_a_settlement_opens_follows_the_billing_day_and_a_change_of_the_clocks() {
    for (date, end) in
        [("2027-03-14T22:00:00Z", "2027-04-14T22:00:00Z"), ("2027-10-14T21:00:00Z", "2027-11-14T23:00:00Z")]
    {
        let mut world = world_at(LATEST, calendar_policy(10, Period::Month, "Europe/Berlin"));
        world.set_date(date);
        let mut billed = quota_override("a", "p", 10);
        billed.limits[0].starts_on = Some(15);
        world.put_overrides(vec![billed]);
        reserve(&mut world, 1);
        settle(world.pass(2 * HOUR), 1, 5);
        assert_eq!(reset_at(&mut world), end);
        let left_ns = world.decision(&client("a", 0)).limits[0].reset_ns;
        world.pass(left_ns - 1).tick();
        assert_eq!((world.remaining("a"), world.pass(1).remaining("a")), (6, 10));
    }
}

#[test]
fn window_that_a_settlement_opens_is_swept_a_minute_after_its_end() {
    let counters = before_and_now(&calendar_policy(10, Period::Day, "UTC"), Some("2027-01-10T12:00:00Z"), |world| {
        reserve(world, 1);
        settle(world.pass(DAY), 1, 5);
        world.pass(DAY / 2 + 60 * SECOND).tick();
        world.machine.counters()
    });
    assert_eq!(counters, [1, 0]);
}

#[test]
fn other_time_zone_adds_no_period() {
    for (period, from, to, date, admitted) in [
        (Period::Month, "UTC", "America/Los_Angeles", "2027-03-31T12:30:00Z", [300, 200]),
        (Period::Month, "America/Los_Angeles", "UTC", "2027-03-31T12:30:00Z", [200, 200]),
        // The 31st and the 1st, although 16 hours of the 31st are left when it ends in Tokyo.
        (Period::Day, "Asia/Tokyo", "America/Los_Angeles", "2027-03-31T12:30:00Z", [300, 200]),
    ] {
        for is_by_override in [false, true] {
            let found = before_and_now(&calendar_policy(100, period, from), Some(date), |world| {
                let before = use_hourly(world, 1);
                if is_by_override {
                    let mut moved = quota_override("a", "p", 100);
                    moved.limits[0].time_zone = Some(to.into());
                    world.put_overrides(vec![moved]);
                } else {
                    world.put(calendar_policy(100, period, to));
                }
                before + use_hourly(world, 24)
            });
            assert_eq!(found, admitted, "{period:?} from {from} to {to}");
        }
    }
}

#[test]
fn shadow_policy_neither_waits_for_the_date_nor_counts_without_it() {
    let shadow = Policy { enforcement: Enforcement::Shadow, ..calendar_policy(10, Period::Day, "UTC") };
    for date in [None, Some("2027-01-10T12:00:00Z")] {
        let found = before_and_now(&shadow, date, |world| {
            world.machine.begin_term();
            let outcome = world.decide(&client("a", 1));
            (matches!(outcome, Outcome::Decided(decision) if decision.admitted), world.machine.counters())
        });
        assert_eq!(found, [(false, 0), (true, 0)]);
    }
}

#[test]
fn override_that_may_have_expired_waits_for_the_first_date() {
    let waits = before_and_now(&policy("p"), None, |world| {
        world.put_overrides(vec![expiring(1000, "2020-01-01T00:00:00Z")]);
        world.decide(&client("a", 100)) == Outcome::OtherDate(None)
    });
    assert_eq!(waits, [false, true]);
}

#[test]
fn expired_override_returns_only_with_a_later_expiry() {
    let left = before_and_now(&policy("p"), Some("2027-01-10T12:00:00Z"), |world| {
        world.put_overrides(vec![expiring(1000, "2027-01-10T11:00:00Z")]);
        world.set_date("2027-01-09T12:00:00Z");
        world.put_overrides(vec![expiring(999, "2027-01-10T11:00:00Z")]);
        let edited = world.remaining("a");
        world.put_overrides(vec![expiring(999, "2027-01-10T11:00:01Z")]);
        (edited, world.remaining("a"))
    });
    assert_eq!(left, [(999, 999), (10, 999)]);
}

#[test]
fn denial_under_an_expiring_override_lasts_until_the_policy_admits() {
    for (limit, hits, expiry, retries) in [
        (5, 1, "2027-01-11T01:00:00Z", [21 * DAY, HOUR]),
        (0, 1, "2027-01-11T01:00:00Z", [u64::MAX, HOUR]),
        (0, 6, "2027-01-11T01:00:00Z", [u64::MAX, 21 * DAY]),
        (0, 11, "2027-01-11T01:00:00Z", [u64::MAX, u64::MAX]),
        (5, 1, "2027-06-01T00:00:00Z", [21 * DAY, 21 * DAY]),
    ] {
        let found = before_and_now(&calendar_policy(10, Period::Month, "UTC"), Some("2027-01-11T00:00:00Z"), |world| {
            assert!(world.admits(&client("a", 5)));
            world.put_overrides(vec![expiring(limit, expiry)]);
            world.decision(&client("a", hits)).limits[0].retry_ns
        });
        assert_eq!(found, retries, "{hits} hits with a limit of {limit}");
    }
}
