//! Whether a list of ended periods says that it is complete.

mod lag;
mod restores;
mod survey;
mod unknown_keys;

use super::late::with_grace;
use super::slips::{renamed, world_of_level_4, yearly};
use super::*;
use crate::feature_level::INVOICES;

pub(super) const MARCH: [&str; 2] = ["03-01", "04-01"];
const APRIL: [&str; 2] = ["04-01", "05-01"];
const MAY: [&str; 2] = ["05-01", "06-01"];

/// Each is a day of 2027, or a minute such as `04-01T02:00`.
fn span(days: [&str; 2]) -> PeriodSpan {
    let minute = |day: &str| if day.contains('T') { day.to_owned() } else { format!("{day}T00:00") };
    let [after, by] = days.map(|day| Date::parse(&format!("2027-{}:00Z", minute(day))).unwrap());
    PeriodSpan::Ended { after, by }
}

fn daily() -> Limit {
    of_tokens(calendar("day", 1000, Period::Day))
}

fn monthly_in(time_zone: &str) -> Limit {
    Limit { calendar: Some(Calendar { period: Period::Month, time_zone: time_zone.into(), starts_on: 1 }), ..monthly() }
}

fn monthly_from(starts_on: u8) -> Limit {
    Limit { calendar: Some(Calendar { period: Period::Month, time_zone: "UTC".into(), starts_on }), ..monthly() }
}

fn keeping(keep_periods: u8, limits: Vec<Limit>) -> Policy {
    let mut policy = billed(limits);
    policy.options.accounts = Some(AccountOptions { keep_periods, ..AccountOptions::default() });
    policy
}

impl World {
    /// The first page of all accounts, read from a snapshot.
    fn first_page(&self) -> AccountPage {
        let restored = StateMachine::decode(&self.bytes()).unwrap();
        assert_eq!(self.machine.stale_index(&restored), None);
        restored.accounts(&policy_name("p"), AccountPosition::default()).unwrap()
    }

    pub(super) fn pending(&self, days: [&str; 2]) -> Vec<Pending> {
        self.first_page().completeness(span(days), None).unwrap().pending
    }

    pub(super) fn lost(&self, days: [&str; 2]) -> Vec<Lost> {
        self.first_page().completeness(span(days), None).unwrap().lost
    }

    /// The sum of what is used, if the list is complete.
    fn invoiced(&self, days: [&str; 2]) -> Option<u64> {
        self.first_page().completeness(span(days), None).unwrap().is_complete().then(|| self.used_in(days))
    }

    fn used_in(&self, days: [&str; 2]) -> u64 {
        self.first_page().periods(span(days)).map(|(_, period)| period.used).sum()
    }

    /// Client `a` uses 10 on each of so many days.
    fn use_daily(&mut self, days: usize) {
        for _ in 0..days {
            assert!(self.admits(&tokens("a", 10)));
            self.advance(DAY);
        }
    }

    fn hold_long(&mut self, request: &Request) {
        self.hold(1, request);
        self.reservation(ReservationCommand::Renew { reservation: ReservationId(1), ttl_ns: 100 * DAY });
    }

    pub(super) fn restore_at(&mut self, backup: &[u8], date: &str) {
        let wall_clock_us = Date::parse(date).unwrap().0 / 1000;
        let restore = Restore { backup: 1, age_ns: Restore::UNKNOWN_AGE, wall_clock_us, pause_ns: None, voters: 1 };
        self.restore(backup, &restore);
        self.set_date(date);
    }
}

#[test]
fn month_is_pending_until_it_has_ended_and_is_settled() {
    let mut world = world(billed(vec![monthly(), yearly()]));
    assert!(world.admits(&tokens("other", 5)));
    world.advance_to("2027-03-31T23:59:59Z").hold(1, &tokens("a", 400));
    assert_eq!(world.pending(MARCH), [Pending::NotEnded]);
    assert_eq!(world.advance(SECOND).pending(MARCH), [Pending::NotFinal]);
    let is_complete = |page: AccountPage, name| page.completeness(span(MARCH), name).unwrap().is_complete();
    let of_client = |id| world.machine.account(&policy_name("p"), &named(id)).unwrap();
    assert_eq!(["a", "other"].map(|id| is_complete(of_client(id), None)), [false, true]);
    assert_eq!([Some("month"), Some("year")].map(|name| is_complete(world.first_page(), name)), [false, true]);
    world.hold(2, &tokens("a", 1));
    world.settle_tokens(1, 100);
    assert_eq!(world.invoiced(MARCH), Some(105));
    assert_eq!(world.first_page().completeness(PeriodSpan::Open, None), None);
}

#[test]
fn dropped_days_make_the_span_lost_for_good() {
    let mut world = world(billed(vec![daily()]));
    world.use_daily(2);
    assert_eq!(world.invoiced(MARCH), Some(20));
    world.use_daily(2);
    assert_eq!((world.lost(MARCH), world.invoiced(["04-01", "04-03"])), (vec![Lost::Dropped], Some(20)));
    world.put(keeping(13, vec![daily(), credit()]));
    assert_eq!(world.lost(MARCH), [Lost::Dropped]);
}

#[test]
fn idle_account_makes_its_span_lost_when_it_goes() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    assert_eq!(world.advance_to("2027-06-01T23:59:59Z").invoiced(MARCH), Some(10));
    assert_eq!((world.advance(SECOND).lost(MARCH), world.invoiced(APRIL)), (vec![Lost::Dropped], Some(0)));
}

#[test]
fn verdict_follows_a_change_of_keep_periods() {
    for (before, after, invoiced) in [(2, 13, Some(20)), (13, 2, None), (13, 3, Some(20))] {
        // With a balance, no account goes for being idle.
        let limits = || vec![daily(), Limit { limit: 1000, ..credit() }];
        let mut world = world(keeping(before, limits()));
        world.use_daily(2);
        assert!(world.admits(&tokens("a", 10)));
        world.put(keeping(after, limits()));
        assert_eq!(world.advance(100 * DAY).invoiced(MARCH), invoiced, "from {before} to {after}");
    }
}

#[test]
fn running_counter_is_listed_and_lost_unless_it_becomes_an_account() {
    for (returns, invoiced) in [(true, Some(1000)), (false, None)] {
        let mut world = world(plain(vec![monthly()]));
        assert!(world.admits(&tokens("a", 1000)));
        world.put(billed(vec![monthly()]));
        assert_eq!((world.open("a"), world.lost(MARCH)), (vec![(1000, 0)], vec![Lost::Unnamed]));
        assert!(!returns || !world.admits(&tokens("a", 1)));
        assert_eq!(world.advance(2 * DAY).invoiced(MARCH), invoiced);
    }
}

#[test]
fn counter_that_an_earlier_reservation_creates_is_unnamed_too() {
    let mut world = world(plain(vec![monthly()]));
    world.hold(1, &tokens("a", 0));
    world.put(billed(vec![monthly()]));
    assert_eq!(world.lost(MARCH), []);
    world.settle_tokens(1, 70);
    assert_eq!(world.lost(MARCH), [Lost::Unnamed]);
    assert!(world.admits(&tokens("a", 1)));
    assert_eq!(world.advance(2 * DAY).invoiced(MARCH), Some(71));
}

#[test]
fn deleted_client_makes_its_ended_periods_lost_and_an_open_one_with_use() {
    for (used, lost) in [(10, vec![Lost::Deleted]), (0, vec![])] {
        let mut world = world(keeping(13, vec![monthly()]));
        assert!(world.admits(&tokens("a", 10)));
        world.advance(2 * DAY).adjust("u", ("a", "month"), AccountChange::Used(used));
        world.account_command(AccountCommand::Forget { policy: policy_name("p"), client: named("a") });
        assert_eq!((world.advance(62 * DAY).lost(MARCH), world.lost(APRIL)), (vec![Lost::Deleted], lost));
        assert_eq!(world.invoiced(MAY), Some(0));
    }
}

#[test]
fn retired_limit_is_pending_until_settled_and_lost_once_dropped() {
    let mut world = world(billed(vec![yearly()]));
    world.hold_long(&tokens("a", 700));
    world.put(billed(vec![renamed(yearly())]));
    assert_eq!(world.advance_to("2027-06-01T00:00:00Z").pending(MAY), [Pending::NotFinal]);
    world.settle_tokens(1, 700);
    assert_eq!(world.invoiced(MAY), Some(700));
    for _ in 0..2 {
        let by_name = |name| world.first_page().completeness(span(MAY), Some(name)).unwrap().lost;
        assert_eq!(by_name("renamed"), []);
        assert_eq!((world.advance(40 * DAY).lost(MAY), world.lost(["06-01", "12-31"])), (vec![Lost::Dropped], vec![]));
        world.put(billed(vec![monthly()]));
    }
}

#[test]
fn policy_that_is_created_again_knows_what_it_has_dropped() {
    for (keep_use_ns, days) in [(Some(0), 0), (None, 71)] {
        let mut policy = billed(vec![monthly()]);
        policy.options.keep_use_ns = keep_use_ns;
        let mut world = world(policy.clone());
        assert!(world.admits(&tokens("a", 10)));
        world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
        world.advance(days * DAY).put(policy);
        assert_eq!((world.lost(MARCH), world.lost(APRIL)), (vec![Lost::Dropped], vec![]));
    }
}

#[test]
fn date_that_was_55_days_ahead_costs_no_reset_and_is_marked() {
    let mut world = world(keeping(13, vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    world.set_date("2027-05-24T12:00:00Z");
    assert!(world.admits(&tokens("a", 1000)));
    world.set_date("2027-03-30T12:00:10Z");
    assert!(!world.admits(&tokens("a", 1)) && world.advance_to("2027-05-01T00:00:00Z").admits(&tokens("a", 1)));
    assert_eq!([MARCH, APRIL].map(|month| world.lost(month)), [[Lost::DateSetBack], [Lost::DateSetBack]]);
    assert_eq!(world.invoiced(["02-01", "03-01"]), Some(0));
}

#[test]
fn period_that_began_under_a_wrong_date_is_marked_although_it_ends_later() {
    let mut world = world(keeping(13, vec![monthly_from(15)]));
    assert!(world.advance_to("2027-04-05T00:00:00Z").admits(&tokens("a", 10)));
    world.set_date("2027-04-30T00:00:00Z");
    assert!(world.admits(&tokens("a", 1)));
    world.set_date("2027-04-05T00:01:00Z");
    assert!(world.admits(&tokens("a", 100)));
    assert!(world.advance_to("2027-05-20T00:00:00Z").admits(&tokens("a", 5)));
    world.advance_to("2027-07-01T00:00:00Z");
    assert_eq!((world.lost(MAY), world.invoiced(["06-01", "07-01"])), (vec![Lost::DateSetBack], Some(5)));
}

#[test]
fn outage_that_looks_like_a_return_of_the_date_marks_both_places_of_a_period() {
    let mut world = world(keeping(13, vec![monthly()]));
    world.set_date("2027-04-01T00:05:00Z");
    assert!(world.admits(&tokens("a", 10)));
    world.set_date("2027-03-30T12:01:00Z");
    world.advance_to("2027-03-31T23:59:00Z").set_date("2027-04-01T00:06:00Z");
    let last_days = [["03-31", "04-01"], ["04-30", "05-01"]];
    world.advance_to("2027-05-01T00:00:00Z");
    assert_eq!(last_days.map(|day| world.used_in(day)), [0, 10]);
    assert_eq!(last_days.map(|day| world.lost(day)), [[Lost::DateSetBack], [Lost::DateSetBack]]);
}

#[test]
fn short_step_back_adds_no_row_to_a_complete_month() {
    let mut world = world(billed(vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    assert_eq!(world.advance_to("2027-04-01T00:00:01Z").invoiced(MARCH), Some(10));
    world.set_date("2027-03-31T20:00:00Z");
    assert!(world.admits(&tokens("new", 5)));
    assert_eq!(world.invoiced(MARCH), Some(10));
    assert_eq!(world.advance_to("2027-05-01T00:00:00Z").invoiced(APRIL), Some(5));
}

#[test]
fn raise_marks_what_may_have_been_dropped_before() {
    let mut world = world_of_level_4(billed(vec![daily()]));
    world.use_daily(4);
    assert_eq!(world.first_page().completeness(span(MARCH), None), None);
    world.raise(LATEST);
    let yesterday = ["04-02", "04-03"];
    assert_eq!((world.lost(MARCH), world.invoiced(yesterday)), (vec![Lost::Dropped], Some(10)));
    world.use_daily(2);
    assert_eq!(world.lost(yesterday), [Lost::Dropped]);
}

#[test]
fn raise_finds_running_counters_and_marks_no_young_account() {
    let mut world = world_of_level_4(plain(vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    world.put(billed(vec![monthly()]));
    assert!(world.admits(&tokens("b", 5)));
    world.raise(LATEST);
    assert_eq!(world.lost(MARCH), [Lost::Unnamed]);
    assert!(world.admits(&tokens("a", 1)));
    assert_eq!(world.advance(2 * DAY).invoiced(MARCH), Some(16));
}

#[test]
fn periods_that_ended_before_accounts_are_unnamed_on_both_levels() {
    let policy = || plain(vec![monthly()]);
    for mut world in [world(policy()), world_of_level_4(policy())] {
        assert!(world.admits(&tokens("a", 10)));
        world.advance(5 * DAY).put(billed(vec![monthly()]));
        assert!(world.admits(&tokens("a", 7)));
        world.advance(30 * DAY).raise(LATEST);
        assert_eq!((world.lost(MARCH), world.invoiced(APRIL)), (vec![Lost::Unnamed], Some(7)));
    }
}

#[test]
fn only_ends_that_pass_while_accounts_is_removed_are_unnamed() {
    for (days, lost) in [(1, vec![]), (30, vec![Lost::Unnamed])] {
        let mut world = world(keeping(13, vec![monthly()]));
        assert!(world.admits(&tokens("a", 10)));
        world.advance(5 * DAY).put(plain(vec![monthly()]));
        assert_eq!((world.invoiced(MARCH), world.lost(APRIL)), (Some(10), vec![Lost::Unnamed]));
        world.advance(days * DAY).put(keeping(13, vec![monthly()]));
        assert_eq!((world.advance(60 * DAY).invoiced(MARCH), world.lost(APRIL)), (Some(10), lost));
        assert_eq!(world.invoiced(MAY), Some(0));
    }
}

#[test]
fn end_that_passes_again_without_accounts_is_unnamed() {
    let mut world = world(billed(vec![monthly()]));
    world.advance_to("2027-04-01T02:00:00Z").put(plain(vec![monthly()]));
    world.set_date("2027-03-31T22:00:00Z");
    assert!(world.admits(&tokens("a", 10)));
    world.advance_to("2027-04-01T01:00:00Z").put(billed(vec![monthly()]));
    assert_eq!((world.lost(MARCH), world.lost(APRIL)), (vec![Lost::Unnamed], vec![]));
}

#[test]
fn end_that_passed_without_accounts_stays_unnamed_after_a_step_back() {
    let mut world = world(plain(vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    assert!(world.advance_to("2027-04-01T02:00:00Z").admits(&tokens("a", 1)));
    world.set_date("2027-03-31T22:00:00Z");
    world.put(billed(vec![monthly()]));
    assert_eq!(world.lost(MARCH), [Lost::Unnamed]);
}

#[test]
fn running_counter_is_unnamed_if_its_limit_goes_when_accounts_come() {
    let mut world = world(plain(vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    world.put(billed(vec![renamed(monthly())]));
    assert_eq!((world.lost(MARCH), world.lost(APRIL)), (vec![Lost::Unnamed], vec![]));
}

#[test]
fn adoption_in_another_time_zone_names_no_other_counter() {
    let mut world = world(plain(vec![monthly()]));
    let night = ["04-01T02:00", "04-01T06:00"];
    assert!(world.admits(&tokens("a", 10)));
    world.put(plain(vec![monthly_in("America/New_York")]));
    assert!(world.admits(&tokens("b", 10)));
    world.put(billed(vec![monthly_in("America/New_York")]));
    assert!(world.admits(&tokens("a", 1)));
    assert_eq!(world.lost(night), [Lost::Unnamed]);
    assert!(world.admits(&tokens("b", 1)));
    assert_eq!(world.advance(2 * DAY).invoiced(night), Some(22));
}

#[test]
fn reservation_keeps_the_corrected_end_of_its_period_pending() {
    let mut world = world(billed(vec![monthly_in("Europe/Berlin")]));
    let midnight = ["10-31T22:30", "10-31T23:00"];
    // After the step back, the end of October is estimated, without the change of the clocks.
    world.advance_to("2027-09-30T22:00:01Z").set_date("2027-09-30T21:00:00Z");
    world.hold_long(&tokens("a", 400));
    assert!(world.advance(DAY).admits(&tokens("a", 1)));
    assert_eq!(world.advance_to("2027-10-31T23:30:00Z").pending(midnight), [Pending::NotFinal]);
    world.settle_tokens(1, 100);
    assert_eq!(world.invoiced(midnight), Some(101));
}

#[test]
fn reservation_keeps_its_period_pending_after_a_leap_has_moved_it() {
    let mut world = world(billed(vec![monthly()]));
    world.set_date("2027-05-24T12:00:00Z");
    world.hold_long(&tokens("a", 400));
    world.set_date("2027-03-30T12:00:00Z");
    assert_eq!(world.advance(2 * DAY).pending(MARCH), [Pending::NotFinal]);
    world.hold(2, &tokens("b", 1));
    world.settle_tokens(1, 100);
    assert_eq!(world.pending(MARCH), []);
}

#[test]
fn reservation_keeps_its_period_pending_after_the_date_has_returned() {
    let mut world = world(billed(vec![monthly()]));
    let last_day = ["05-31", "06-01"];
    world.set_date("2027-05-24T12:00:00Z");
    assert!(world.admits(&tokens("a", 1)));
    world.set_date("2027-03-30T12:00:00Z");
    world.advance(120 * SECOND).hold(1, &tokens("a", 400));
    world.set_date("2027-06-02T00:00:00Z");
    assert_eq!(world.pending(last_day), [Pending::NotFinal]);
    world.settle_tokens(1, 100);
    assert_eq!((world.pending(last_day), world.used_in(last_day)), (vec![], 101));
}

#[test]
fn raise_marks_no_month_of_which_no_account_can_have_gone() {
    let mut world = world_of_level_4(billed(vec![monthly()]));
    assert!(world.admits(&tokens("idle", 5)) && world.advance(2 * DAY).admits(&tokens("a", 10)));
    world.advance_to("2027-06-20T00:00:00Z").raise(LATEST);
    assert_eq!((world.lost(MARCH), world.invoiced(APRIL)), (vec![Lost::Dropped], Some(10)));
}

#[test]
fn raise_marks_a_limit_that_has_gone_only_until_it_went() {
    let mut world = world_of_level_4(keeping(13, vec![monthly(), yearly()]));
    assert!(world.admits(&tokens("a", 10)));
    world.put(keeping(13, vec![monthly()]));
    world.advance_to("2027-07-02T00:00:00Z").raise(LATEST);
    assert_eq!((world.lost(MAY), world.invoiced(["06-01", "07-01"])), (vec![Lost::Dropped], Some(0)));
}

#[test]
fn reservation_from_a_backup_keeps_its_period_pending() {
    let mut world = world(billed(vec![monthly()]));
    world.hold_long(&tokens("a", 400));
    world.restore_at(&world.bytes(), "2027-03-30T13:00:00Z");
    assert_eq!(world.advance_to("2027-04-01T00:00:01Z").pending(MARCH), [Pending::NotFinal]);
}
