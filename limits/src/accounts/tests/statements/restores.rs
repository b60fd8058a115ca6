//! Which periods a restore from a backup marks as incomplete.

use std::sync::Arc;

use super::*;
use crate::state::Origin;
use crate::tables::accounts::EndRange;

impl World {
    /// A real restore would raise the state to the latest feature level.
    fn imitate_restore_of_level_4(&mut self) {
        let state = &mut self.machine.state;
        state.origin = Some(Origin { backup: 1, awaited_voters: 0 });
        state.locks.restore(state.now, state.now.after(60 * SECOND), 0).unwrap();
    }
}

#[test]
fn restore_marks_all_periods_from_the_backup_to_the_restore() {
    let mut world = world(keeping(13, vec![monthly(), credit()]));
    world.grant("pay-1", ("a", "credit"), 5000);
    assert!(world.admits(&tokens("a", 10)) && world.advance(2 * DAY).admits(&tokens("a", 100)));
    world.restore_at(&world.bytes(), "2027-05-10T00:00:00Z");
    world.advance_to("2027-07-01T00:00:00Z");
    assert_eq!([APRIL, MAY].map(|month| world.lost(month)), [[Lost::Restored], [Lost::Restored]]);
    assert_eq!([MARCH, ["06-01", "07-01"]].map(|month| world.invoiced(month)), [Some(10), Some(0)]);
    let by_name = |name| world.first_page().completeness(span(APRIL), Some(name)).unwrap().lost;
    assert_eq!((by_name("credit"), by_name("added later")), (vec![], vec![Lost::Restored]));
}

#[test]
fn restore_marks_the_period_of_a_billing_day_whose_override_has_gone() {
    let mut world = world(keeping(13, vec![monthly()]));
    let mut billing_day = super::terms::deal(1000, Some("2027-04-01T00:00:00Z"));
    billing_day.limits[0].starts_on = Some(10);
    world.put_overrides(vec![billing_day]);
    assert!(world.admits(&tokens("a", 10)));
    world.restore_at(&world.bytes(), "2027-03-31T00:00:00Z");
    world.advance_to("2027-06-01T00:00:00Z");
    assert_eq!((world.lost(APRIL), world.invoiced(MAY)), (vec![Lost::Restored], Some(0)));
}

#[test]
fn restore_marks_the_period_of_a_billing_day_that_is_edited() {
    for (level, is_edited_before) in [(LATEST, true), (LATEST, false), (INVOICES, true)] {
        let mut world = world_of_level_4(keeping(13, vec![monthly()]));
        world.raise(level);
        assert!(world.advance_to("2027-04-02T00:00:00Z").admits(&tokens("a", 10)));
        let edited = || keeping(13, vec![monthly_from(15)]);
        if is_edited_before {
            world.put(edited());
        }
        world.restore_at(&world.bytes(), "2027-04-10T00:00:00Z");
        world.put(edited());
        assert!(world.advance_to("2027-05-20T00:00:00Z").admits(&tokens("a", 5)));
        world.advance_to("2027-07-01T00:00:00Z");
        assert_eq!(world.lost(["04-15", "05-01"]), [Lost::Restored], "at level {level}, before: {is_edited_before}");
        assert_eq!(world.invoiced(["05-15", "06-15"]), Some(5));
    }
}

#[test]
fn restore_marks_a_period_that_a_later_time_zone_has_made_longer() {
    // With `keepPeriods: 1`, the end of the period before it is forgotten when the next begins.
    for (level, keep_periods) in [(LATEST, 1), (INVOICES, 2)] {
        let mut world = world_of_level_4(keeping(keep_periods, vec![monthly()]));
        world.raise(level);
        assert!(world.admits(&tokens("a", 10)));
        world.put(keeping(keep_periods, vec![monthly_in("America/Los_Angeles")]));
        assert!(world.advance_to("2027-04-01T01:00:00Z").admits(&tokens("a", 10)));
        world.restore_at(&world.bytes(), "2027-04-01T03:00:00Z");
        assert!(world.advance_to("2027-05-02T00:00:00Z").admits(&tokens("a", 10)));
        assert_eq!(world.lost(["04-02", "05-02"]), [Lost::Restored], "at level {level}");
    }
}

#[test]
fn restore_marks_a_longer_period_that_a_closing_cuts_short() {
    let mut world = world_of_level_4(keeping(13, vec![monthly()]));
    world.raise(INVOICES);
    assert!(world.advance_to("2027-04-02T00:00:00Z").admits(&tokens("a", 10)));
    world.put(keeping(13, vec![monthly_from(15)]));
    world.restore_at(&world.bytes(), "2027-04-10T00:00:00Z");
    let mut policy = keeping(13, vec![renamed(monthly())]);
    policy.options.keep_use_ns = Some(10 * DAY);
    world.put(policy);
    let page = world.advance_to("2027-04-22T00:00:00Z").first_page();
    let days = ["04-16", "04-22"];
    assert_eq!(page.completeness(span(days), Some("month")).unwrap().lost, [Lost::Restored]);
    assert_eq!(world.used_in(days), 10);
}

#[test]
fn restore_shortly_before_the_end_of_a_month_does_not_mark_the_next() {
    let mut world = world(keeping(13, vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    world.restore_at(&world.bytes(), "2027-03-31T23:00:00Z");
    assert!(world.advance_to("2027-04-02T00:00:00Z").admits(&tokens("a", 5)));
    assert_eq!(world.advance_to("2027-05-01T00:00:00Z").invoiced(APRIL), Some(5));
}

#[test]
fn restore_marks_the_period_that_stays_open_after_a_short_step_back() {
    let mut world = world(with_grace(3600));
    assert!(world.advance_to("2027-04-01T00:10:00Z").admits(&tokens("a", 10)));
    world.set_date("2027-03-31T23:50:00Z");
    world.restore_at(&world.bytes(), "2027-03-31T23:55:00Z");
    assert_eq!(world.advance_to("2027-05-02T00:00:00Z").lost(APRIL), [Lost::Restored]);
}

#[test]
fn restore_under_clocks_that_are_behind_marks_the_periods_until_its_true_date() {
    // The first restore happens two hours before its correction, so it is not in May.
    for (wrong_date, true_date) in
        [("2027-03-30T18:00:00Z", "2027-05-01T01:00:00Z"), ("2020-01-01T00:00:00Z", "2027-04-20T00:00:00Z")]
    {
        let mut world = world(keeping(13, vec![monthly()]));
        assert!(world.admits(&tokens("a", 10)));
        world.restore_at(&world.bytes(), wrong_date);
        world.advance(2 * 3600 * SECOND).set_date(true_date);
        world.advance_to("2027-06-01T00:00:00Z");
        assert_eq!((world.lost(APRIL), world.lost(MAY)), (vec![Lost::Restored], vec![]), "after {wrong_date}");
    }
}

#[test]
fn clocks_that_are_corrected_before_a_lost_policy_is_back_move_the_restore() {
    let mut world = world(plain(vec![monthly()]));
    world.change(PolicyChange::Delete(Owner::Api, vec![policy_name("p")]));
    world.restore_at(&world.bytes(), "2027-03-30T18:00:00Z");
    world.advance(2 * 3600 * SECOND).set_date("2027-04-20T00:00:00Z");
    world.put(keeping(13, vec![monthly()]));
    world.advance_to("2027-06-01T00:00:00Z");
    assert_eq!((world.lost(APRIL), world.invoiced(MAY)), (vec![Lost::Restored], Some(0)));
}

#[test]
fn clocks_that_are_behind_a_backup_hide_no_period_that_was_running_in_it() {
    let mut world = world(keeping(13, vec![monthly()]));
    world.restore_at(&world.bytes(), "2027-03-30T12:00:00Z");
    assert!(world.advance_to("2027-05-10T00:00:00Z").admits(&tokens("a", 10)));
    world.restore_at(&world.bytes(), "2027-03-01T00:00:00Z");
    assert!(world.lost(MAY).contains(&Lost::Restored));
}

#[test]
fn clocks_that_are_corrected_weeks_after_a_restore_move_it() {
    let mut world = world(keeping(13, vec![monthly()]));
    world.restore_at(&world.bytes(), "2027-03-31T23:50:00Z");
    world.advance_to("2027-05-10T00:00:00Z").set_date("2027-05-10T00:20:00Z");
    assert!(world.admits(&tokens("a", 5)));
    world.advance_to("2027-06-01T00:00:00Z");
    assert_eq!((world.lost(APRIL), world.invoiced(MAY)), (vec![Lost::Restored], Some(5)));
}

#[test]
fn outage_after_a_restore_marks_no_period_beyond_its_own_length() {
    let mut world = world(keeping(13, vec![monthly()]));
    world.restore_at(&world.bytes(), "2027-03-30T12:00:00Z");
    world.advance_to("2027-04-10T00:00:00Z").set_date("2027-04-11T00:00:00Z");
    assert!(world.admits(&tokens("a", 5)));
    assert_eq!(world.advance_to("2027-05-01T00:00:00Z").invoiced(APRIL), Some(5));
}

#[test]
fn raise_marks_the_periods_until_a_restore_from_before_statements() {
    for levels in [&[LATEST][..], &[INVOICES, LATEST]] {
        let mut world = world_of_level_4(keeping(13, vec![monthly()]));
        assert!(world.advance_to("2027-04-10T00:00:00Z").admits(&tokens("a", 10)));
        world.imitate_restore_of_level_4();
        assert!(world.advance_to("2027-05-10T00:00:00Z").admits(&tokens("a", 5)));
        for level in levels {
            world.raise(*level);
        }
        world.advance_to("2027-06-01T00:00:00Z");
        assert_eq!([MARCH, APRIL].map(|month| world.lost(month)), [[Lost::Restored], [Lost::Restored]]);
        assert_eq!(world.invoiced(MAY), Some(5));
    }
}

#[test]
fn raise_marks_the_periods_of_a_restore_that_a_later_one_has_hidden() {
    let mut world = world_of_level_4(keeping(13, vec![monthly()]));
    assert!(world.admits(&tokens("a", 10)));
    world.advance_to("2027-04-10T00:00:00Z").raise(INVOICES);
    // What a restore leaves at feature level 5, whether or not its backup came from a restored cluster.
    let date = world.machine.date().unwrap();
    world.imitate_restore_of_level_4();
    let statements = Arc::make_mut(&mut world.machine.state.statements);
    statements.note_restore(EndRange::between(date.seconds(), date.seconds()));
    statements.date_restore(Some(date.seconds()));
    assert!(world.advance_to("2027-05-10T00:00:00Z").admits(&tokens("a", 5)));
    assert_eq!(world.invoiced(MARCH), Some(10), "feature level 5 keeps its meaning");
    world.raise(LATEST);
    world.advance_to("2027-06-01T00:00:00Z");
    assert_eq!((world.lost(MARCH), world.invoiced(MAY)), (vec![Lost::Restored], Some(5)));
}

#[test]
fn date_that_returns_after_a_short_step_back_moves_no_restore() {
    let mut world = world(keeping(13, vec![monthly()]));
    world.restore_at(&world.bytes(), "2027-03-31T23:30:00Z");
    world.advance_to("2027-04-01T02:00:00Z").set_date("2027-04-01T01:00:00Z");
    world.set_date("2027-04-01T02:00:00Z");
    assert_eq!(world.advance_to("2027-05-01T00:00:00Z").invoiced(APRIL), Some(0));
}

#[test]
fn restore_marks_a_policy_whose_backup_has_only_balances() {
    let mut world = world(billed(vec![credit()]));
    world.restore_at(&world.bytes(), "2027-04-10T00:00:00Z");
    assert_eq!([APRIL, MAY].map(|month| world.lost(month)), [vec![Lost::Restored], vec![]]);
}

#[test]
fn restore_marks_a_period_that_was_not_final_in_the_backup() {
    let mut world = world(billed(vec![monthly()]));
    world.advance_to("2027-03-31T23:59:59Z").hold(1, &tokens("a", 400));
    let backup = world.advance(2 * SECOND).bytes();
    world.restore_at(&backup, "2027-04-02T00:00:00Z");
    assert_eq!(world.lost(MARCH), [Lost::Restored]);
}

#[test]
fn restore_marks_the_end_of_a_year_and_not_the_months_until_then() {
    let mut world = world(billed(vec![monthly(), yearly()]));
    assert!(world.admits(&tokens("a", 10)));
    world.restore_at(&world.bytes(), "2027-04-10T00:00:00Z");
    assert_eq!([APRIL, MAY, ["11-01", "12-01"]].map(|days| world.lost(days)), [vec![Lost::Restored], vec![], vec![]]);
    let [after, by] = ["2027-12-01T00:00:00Z", "2028-01-01T00:00:00Z"].map(|date| Date::parse(date).unwrap());
    let december = world.first_page().completeness(PeriodSpan::Ended { after, by }, None).unwrap();
    assert_eq!(december.lost, [Lost::Restored]);
}
