//! The plan under which a period is shown and billed.

use super::*;

#[test]
fn downgrade_bills_only_later_usage_as_overage() {
    let mut shop = Shop::new(&plans());
    shop.consume(PRO, 50_000);
    shop.report(FREE, 1);
    let row = shop.row();
    assert_eq!((row.overage, row.used, row.limit, row.plan_limit), (1, 50_001, 50_000, 1000));
}

#[test]
fn top_up_without_a_plan_keeps_the_plan() {
    let mut spec = plans();
    let bucket = json!({"name": "rate", "algorithm": "TokenBucket", "limit": 10_000, "window": "1s"});
    spec["limits"].as_array_mut().unwrap().push(bucket);
    let mut shop = Shop::new(&spec);
    shop.api.put_override("burst", deal(&json!({"name": "rate", "burst": 20_000})));
    shop.consume(PRO, 5000);
    shop.grant("acme", "monthly", 100);
    let row = shop.row();
    assert_eq!((row.overage, row.left()), (0, 95_100));
    assert_eq!(shop.events(), [""; 0]);
}

#[test]
fn upgrade_removes_overage_with_or_without_another_hit() {
    for further_hits in [0, 1] {
        let mut spec = plans();
        spec["limits"][0]["soft"] = json!(true);
        let mut shop = Shop::new(&spec);
        shop.consume(FREE, 5000);
        assert_eq!(shop.row().overage, 4000);
        shop.api.put_override("upgrade", deal(&json!({"name": "monthly", "limit": 100_000})));
        shop.consume(FREE, further_hits);
        assert_eq!(shop.row().overage, 0);
        shop.wait_until_after("04-01");
        let [row] = shop.api.statement(&march()).rows.try_into().unwrap();
        assert_eq!((row.overage, row.limit, row.used), (0, 100_000, 5000 + further_hits));
    }
}

#[test]
fn expired_trial_shows_nothing_left() {
    let mut shop = Shop::after_trial();
    let row = shop.row();
    assert_eq!((row.left(), row.overage, row.plan_limit), (0, 0, 1000));
    assert!(!shop.admits(FREE, 1));
    assert_eq!(shop.row(), row);
}

#[test]
fn chargeback_in_the_next_month_is_not_overage() {
    let mut shop = Shop::new(&plans());
    shop.grant("acme", "monthly", 5000);
    shop.wait_until_after("04-01");
    shop.grant("acme", "monthly", -5000);
    let row = shop.row();
    assert_eq!((row.overage, row.used, row.granted), (0, 0, -5000));
}

#[test]
fn correction_and_its_undoing_in_a_trial_keep_the_overage() {
    let mut shop = Shop::new(&plans());
    shop.report(FREE, 5000);
    shop.api.put_override("trial", deal(&json!({"name": "monthly", "limit": 100_000})));
    for used in [0, 5000] {
        shop.api.adjust(&json!({"id": used.to_string(), "client": {"org": "acme"}, "name": "monthly", "used": used}));
    }
    shop.api.delete("/v1/overrides/shop/trial");
    assert_eq!(shop.row().overage, 4000);
}

#[test]
fn plans_that_take_turns_during_a_reservation_keep_the_overage() {
    let mut shop = Shop::new(&plans());
    shop.api.post("/v1/holds", &api::request(&[FREE], json!({"hits": 1, "ttl": "1h"})));
    shop.report(FREE, 90_000);
    for _ in 0..10 {
        shop.report(PRO, 1);
        shop.report(FREE, 1);
    }
    let row = shop.row();
    assert!((1010..=1011).contains(&row.limit), "{row}");
}

#[test]
fn reservation_counts_under_its_own_plan_after_many_changes() {
    let mut shop = Shop::new(&plans());
    let response = shop.api.post("/v1/holds", &api::request(&[FREE], json!({"hits": 1, "ttl": "1h"})));
    for _ in 0..20 {
        shop.report(PRO, 1);
        shop.report(FREE, 1);
    }
    let path = format!("/v1/holds/{}/settle", response["hold"]["id"].as_str().unwrap());
    shop.api.post(&path, &json!({"hits": 90_000}));
    let row = shop.row();
    assert_eq!((row.used, row.limit), (90_040, 1020));
}

#[test]
fn first_report_after_a_rename_is_billed_under_the_plan() {
    let mut shop = Shop::new(&plans());
    shop.consume(PRO, 1);
    let mut renamed = plans();
    renamed["limits"][0]["name"] = json!("requests");
    renamed["overrides"][0]["limits"][0]["name"] = json!("requests");
    shop.api.put_policy("plans", &renamed);
    shop.report(NO_PLAN, 5000);
    let [row] = shop.api.open_rows("name=requests").try_into().unwrap();
    assert_eq!((row.used, row.plan_limit, row.overage), (5000, 100_000, 0));
    assert_eq!(shop.events(), [""; 0]);
}

#[test]
fn override_of_an_existing_balance_gets_a_warning() {
    let mut shop = Shop::new(&policy_of(&balance("credit", 1000)));
    shop.consume(NO_PLAN, 1);
    let warnings = shop.api.put_override("more", deal(&json!({"name": "credit", "limit": 5000})));
    assert_mentions(&warnings, "grant");
    assert_eq!(shop.row().left(), 999);
}

#[test]
fn report_or_top_up_without_the_plan_begins_the_month_of_the_plans_time_zone() {
    for is_report in [true, false] {
        let mut spec = plans();
        spec["overrides"][0]["limits"][0]["timeZone"] = json!("America/New_York");
        spec["accounts"]["keepPeriods"] = json!(13);
        let mut shop = Shop::new(&spec);
        shop.consume(PRO, 1);
        // The clocks have changed since March ended, and it is still November in New York.
        shop.api.wait_until(day("12-01") + 270 * MINUTE);
        if is_report {
            assert_eq!(shop.report(NO_PLAN, 7)["limits"][0]["resetAt"], "2027-12-01T05:00:00Z");
        } else {
            assert_eq!(shop.grant("acme", "monthly", 7)["end"], "2027-12-01T05:00:00Z");
        }
    }
}
