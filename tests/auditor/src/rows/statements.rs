//! Parts of a statement that look like the whole.

use super::*;

#[test]
fn usage_from_before_accounts_is_exported_after_a_denial() {
    let mut shop = Shop::new(&without_accounts(plans()));
    shop.consume(FREE, 1000);
    shop.api.put_policy("plans", &plans());
    assert!(!shop.admits(FREE, 1));
    shop.wait_until_after("04-01");
    let statement = shop.api.statement(&march());
    assert_eq!(statement.rows.iter().map(|row| row.used).collect::<Vec<_>>(), [1000]);
    assert!(statement.complete, "{:?}", statement.lost);
}

#[test]
fn month_before_the_policy_had_accounts_is_marked() {
    let mut shop = Shop::new(&without_accounts(plans()));
    shop.consume(FREE, 1000);
    shop.wait_until_after("04-10");
    shop.api.put_policy("plans", &plans());
    shop.consume(FREE, 1);
    assert_lost(&shop.api.statement(&march()), "unnamed");
    shop.wait_until_after("05-01");
    let april = shop.api.statement(&Span::month(Cycle::UTC, day("04-01")));
    assert!(april.complete, "{:?}", april.lost);
}

#[test]
fn export_just_before_midnight_is_marked_or_refused() {
    let mut shop = Shop::new(&plans());
    shop.consume(FREE, 100);
    shop.api.wait_until(day("04-01") - 2);
    let statement = shop.api.statement(&march());
    assert!(!statement.complete);
    assert_mentions(&statement.pending, "not_ended");
    let path = format!("{ACCOUNTS}?{}", march().query());
    assert_eq!(shop.api.get(&format!("{path}&format=csv")).headers["quorate-complete"], "false");
    let refusal = shop.api.get(&format!("{path}&complete=true"));
    assert_eq!((refusal.status, &refusal.json()["code"]), (409, &json!("pending")));

    shop.api.wait_until(day("04-01") + 1);
    let list = succeeded(&shop.api.get(&format!("{path}&complete=true")));
    assert_eq!((&list["complete"], &list["periods"][0]["used"]), (&json!(true), &json!(100)));
}

#[test]
fn month_whose_first_days_were_dropped_is_marked() {
    let mut shop = Shop::new(&policy_of(&calendar_limit("daily", "Day", 100)));
    for date in ["03-28", "03-29", "03-30", "03-31"] {
        shop.wait_until_after(date);
        shop.consume(NO_PLAN, 10);
    }
    shop.wait_until_after("04-01");
    let statement = shop.api.statement(&march());
    assert_eq!(statement.rows.iter().map(|row| row.used).sum::<i64>(), 20);
    assert_lost(&statement, "dropped");
}

#[test]
fn renamed_yearly_limit_has_a_final_row_before_it_goes() {
    let mut shop = Shop::new(&policy_of(&calendar_limit("yearly", "Year", 1000)));
    shop.consume(NO_PLAN, 700);
    shop.api.put_policy("plans", &policy_of(&calendar_limit("annual", "Year", 1000)));
    let april = Span::month(Cycle::UTC, day("04-01"));
    for date in ["04-15", "05-18"] {
        shop.wait_until_after(date);
        let [row] = shop.api.statement(&april).rows.try_into().unwrap();
        assert_eq!((row.name.as_str(), row.used, row.is_final, row.retired), ("yearly", 700, true, true));
    }
    shop.wait_until_after("05-21");
    assert_lost(&shop.api.statement(&april), "dropped");
}

#[test]
fn month_that_a_restore_has_cut_short_is_marked() {
    let mut shop = Shop::new(&plans());
    shop.consume(FREE, 100);
    let backup = shop.api.driver.backup();
    shop.consume(FREE, 800);
    shop.wait_until_after("04-01");
    let invoice = shop.api.statement(&march());
    assert_eq!((invoice.complete, invoice.rows[0].used), (true, 900));
    shop.api.driver.restore(&backup);
    let statement = shop.api.statement(&march());
    assert_eq!(statement.rows[0].used, 100);
    assert_lost(&statement, "restored");
}

#[test]
fn day_that_returns_to_a_wrong_date_at_a_restore_is_marked_in_both_places() {
    let mut shop = Shop::new(&policy_of(&calendar_limit("daily", "Day", 100)));
    let today = shop.api.date();
    shop.api.set_date(today + 25 * DAY);
    shop.consume(NO_PLAN, 10);
    shop.api.set_date(today + MINUTE);
    let backup = shop.api.driver.backup();
    shop.wait_until_after("04-05");
    shop.api.driver.restore(&backup);
    for (date, used) in [("03-10", 0), ("04-04", 10)] {
        let statement = shop.api.statement(&Span { after: day(date), by: day(date) + DAY, name: None });
        assert_eq!(statement.rows.iter().map(|row| row.used).sum::<i64>(), used, "{date}");
        assert_lost(&statement, "date_set_back");
    }
}

#[test]
fn charge_under_a_date_far_ahead_delays_the_reset_by_one_period() {
    let mut shop = Shop::new(&plans());
    shop.consume(FREE, 1);
    let today = shop.api.date();
    shop.api.set_date(today + 55 * DAY);
    shop.consume(FREE, 1);
    shop.api.set_date(today + MINUTE);
    shop.consume(FREE, 999);
    assert!(!shop.admits(FREE, 1));
    shop.wait_until_after("05-01");
    shop.consume(FREE, 1000);
}
