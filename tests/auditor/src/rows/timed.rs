//! The plan that covers a report with a `time`.

use super::*;
use crate::calendar::HOUR;

/// `acme` is on the free plan, and has a pack of 50,000.
fn shop_with_pack() -> Shop {
    let mut shop = Shop::new(&plans_and_packs());
    shop.grant("acme", "packs", 50_000);
    shop.name_plan(FREE);
    shop
}

impl Shop {
    fn offer_trial(&mut self, limit: i64, expiry: Date) {
        let mut trial = deal(&json!({"name": "monthly", "limit": limit}));
        trial["expiresAt"] = json!(calendar::format(expiry));
        self.api.put_override("trial", trial);
    }

    fn name_plan(&mut self, descriptor: &str) {
        self.api.post("/v1/check", &api::request(&[descriptor], json!({"hits": 0, "costs": {"tokens": 0}})));
    }

    /// Returns what the pack has paid for the report.
    fn credit_for(&mut self, descriptor: &str, hits: i64, time: Date) -> i64 {
        let used = |api: &mut Api| api.open_rows("name=packs").first().map_or(0, |row| row.used);
        let before = used(&mut self.api);
        self.api
            .post("/v1/report", &api::request(&[descriptor], json!({"hits": hits, "time": calendar::format(time)})));
        used(&mut self.api) - before
    }
}

#[test]
fn expired_trial_covers_its_own_time_and_no_other() {
    let mut shop = shop_with_pack();
    shop.api.wait_until(day("03-19"));
    shop.offer_trial(100_000, day("03-20"));
    shop.wait_until_after("03-25");
    assert_eq!(shop.credit_for(FREE, 20_000, day("03-20") - 5 * MINUTE), 0);
    let row = &shop.api.open_rows("")[0];
    assert_eq!((row.used, row.limit, row.plan_limit, row.overage), (20_000, 20_000, 1000, 0));
    // The same holds in the month's grace.
    for today in ["03-26", "04-01"] {
        shop.wait_until_after(today);
        let times = [day("03-19") - HOUR - 1, day("03-19") - HOUR, day("03-20"), day("03-20") + 1];
        assert_eq!(times.map(|time| shop.credit_for(NO_PLAN, 100, time)), [100, 0, 0, 100]);
    }
}

#[test]
fn trials_that_expire_in_an_outage_cover_only_their_own_times() {
    for back in ["03-25", "04-01"] {
        let mut shop = shop_with_pack();
        shop.offer_trial(100_000, day("03-20"));
        let mut second = deal(&json!({"name": "monthly", "limit": 5000}));
        second["expiresAt"] = json!(calendar::format(day("03-22")));
        shop.api.put_override("trial-extension", second);
        shop.api.set_date(day(back) + HOUR);
        assert_eq!(shop.credit_for(NO_PLAN, 6000, day("03-23")), 5000, "{back}");
        assert_eq!(shop.credit_for(NO_PLAN, 6000, day("03-21")), 2000, "{back}");
        assert_eq!(shop.credit_for(NO_PLAN, 6000, day("03-19")), 0, "{back}");
    }
}

#[test]
fn plan_covers_its_time_however_it_has_ended() {
    let histories: [fn(&mut Shop); 3] = [
        |shop| {
            shop.offer_trial(100_000, day("03-30"));
            shop.wait_until_after("03-20");
            shop.api.delete("/v1/overrides/shop/trial");
        },
        |shop| {
            shop.name_plan(PRO);
            shop.wait_until_after("03-20");
            shop.name_plan(FREE);
        },
        |shop| {
            let mut generous = plans_and_packs();
            generous["limits"][0]["limit"] = json!(100_000);
            shop.api.put_policy("plans", &generous);
            shop.wait_until_after("03-20");
            shop.api.put_policy("plans", &plans_and_packs());
        },
    ];
    for history in histories {
        let mut shop = shop_with_pack();
        history(&mut shop);
        shop.wait_until_after("03-25");
        assert_eq!(["03-19", "03-21"].map(|date| shop.credit_for(NO_PLAN, 20_000, day(date))), [0, 20_000]);
    }
}

#[test]
fn later_downgrade_does_not_stretch_a_trial() {
    let mut shop = shop_with_pack();
    shop.offer_trial(100_000, day("03-11"));
    shop.wait_until_after("03-11");
    shop.offer_trial(5000, day("03-30"));
    shop.wait_until_after("03-30");
    assert_eq!(shop.credit_for(FREE, 20_000, day("03-20")), 15_000);
    assert_eq!(shop.credit_for(FREE, 20_000, day("03-11") - HOUR), 0);
}

#[test]
fn trial_covers_neither_the_month_before_nor_the_one_after() {
    let mut shop = shop_with_pack();
    shop.wait_until_after("04-01");
    shop.offer_trial(100_000, day("05-01"));
    assert_eq!(shop.credit_for(FREE, 20_000, day("04-01") - MINUTE), 19_000);
    shop.wait_until_after("05-20");
    assert_eq!(shop.credit_for(FREE, 20_000, day("05-10")), 19_000);
}

#[test]
fn report_for_the_last_month_is_covered_by_the_plan_that_it_names() {
    let mut shop = shop_with_pack();
    shop.consume(FREE, 10);
    shop.wait_until_after("04-01");
    assert_eq!(shop.credit_for(PRO, 20_000, day("03-31")), 0);
    let [row] = shop.api.statement(&march()).rows.try_into().unwrap();
    assert_eq!((row.used, row.limit, row.plan_limit, row.overage), (20_010, 20_010, 1000, 0));
    assert_eq!(shop.credit_for(NO_PLAN, 100, day("03-15")), 100);
}

#[test]
fn reports_of_two_plans_cost_no_more_in_reverse() {
    let pro = (PRO, 20_000, day("03-10") + 11 * HOUR);
    let free = (FREE, 100, pro.2 + 30 * MINUTE);
    for (reports, debts) in [([pro, free], [0, 100]), ([free, pro], [0, 0])] {
        let mut shop = Shop::new(&plans_and_packs());
        assert_eq!(reports.map(|(descriptor, hits, time)| shop.credit_for(descriptor, hits, time)), debts);
        let row = &shop.api.open_rows("")[0];
        assert_eq!((row.spent(), row.plan_limit, row.overage), (20_100, 1000, 0));
    }
}

#[test]
fn downgrade_in_a_late_batch_counts_from_its_own_time() {
    let mut shop = shop_with_pack();
    shop.wait_until_after("03-31");
    assert_eq!(shop.credit_for(PRO, 5000, day("03-11")), 0);
    shop.credit_for(FREE, 1, day("03-12"));
    assert_eq!(shop.credit_for(FREE, 20_000, day("03-20")), 20_000);
}

#[test]
fn downgrade_under_a_date_ahead_does_not_cover_the_present() {
    let mut shop = shop_with_pack();
    shop.name_plan(PRO);
    shop.api.set_date(day("03-30"));
    shop.name_plan(FREE);
    shop.api.set_date(day("03-11"));
    shop.wait_until_after("03-15");
    assert_eq!(shop.credit_for(FREE, 20_000, day("03-15")), 19_000);
}

#[test]
fn deal_of_this_month_does_not_cover_the_last_one_whatever_a_report_names() {
    // Without earlier usage, the report creates the row of March.
    for earlier in [10, 0] {
        let mut shop = Shop::new(&plans_and_packs());
        shop.grant("acme", "packs", 50_000);
        if earlier > 0 {
            shop.consume(NO_PLAN, earlier);
        }
        shop.wait_until_after("04-01");
        shop.offer_trial(100_000, day("05-01"));
        assert_eq!(shop.credit_for(FREE, 5000, day("03-31")), 4000 + earlier);
    }
}

#[test]
fn month_that_a_late_report_creates_has_its_plan_although_another_key_selects_that_now() {
    let mut shop = Shop::new(&plans_and_packs());
    shop.wait_until_after("04-01");
    let mut by_tier = plans_and_packs();
    by_tier["overrides"][0]["match"][0]["key"] = json!("tier");
    shop.api.put_policy("plans", &by_tier);
    shop.credit_for("org=acme,plan=pro,tier=pro", 5000, day("03-31"));
    let [row] = shop.api.statement(&march()).rows.try_into().unwrap();
    assert_eq!((row.used, row.plan_limit), (5000, 100_000));
}

#[test]
fn late_report_does_not_change_the_plan_of_a_limit_that_has_returned() {
    let mut renamed = plans_and_packs();
    renamed["limits"][0]["name"] = json!("included");
    renamed["overrides"] =
        serde_json::from_str(&renamed["overrides"].to_string().replace("monthly", "included")).unwrap();
    let mut shop = shop_with_pack();
    shop.api.put_policy("plans", &renamed);
    shop.name_plan(PRO);
    shop.wait_until_after("03-11");
    shop.name_plan(FREE);
    shop.api.put_policy("plans", &plans_and_packs());
    shop.credit_for(PRO, 1, day("03-11") - HOUR);
    assert_eq!(shop.api.open_rows("name=monthly")[0].plan_limit, 1000);
}
