//! Usage that is counted twice, or lost.

use super::*;

#[test]
fn report_repeated_after_three_minutes_counts_once() {
    let mut shop = Shop::new(&plans());
    let report = api::request(&[FREE], json!({"hits": 100, "id": "call-1"}));
    assert_eq!(shop.api.post("/v1/report", &report)["repeated"], false);
    shop.api.wait_until(shop.api.date() + 3 * MINUTE);
    let repeat = shop.api.post("/v1/report", &report);
    assert_eq!(shop.row().used, 100);
    assert_eq!((&repeat["repeated"], &repeat["limits"][0]["used"]), (&json!(true), &json!(100)));
}

#[test]
fn cost_reaches_an_account_once_through_two_descriptors() {
    let mut spec = plans();
    spec["limits"][0]["unit"] = json!("tokens");
    let mut shop = Shop::new(&spec);
    let request = api::request(&["org=acme", "org=acme,user=ann"], json!({"costs": {"tokens": 100}}));
    for (path, used) in [("/v1/check", 100), ("/v1/report", 200)] {
        shop.api.post(path, &request);
        assert_eq!(shop.row().used, used);
    }
}

#[test]
fn report_for_a_pruned_policy_says_that_it_is_not_recorded() {
    let mut shop = Shop::new(&plans());
    assert_eq!(shop.report(FREE, 100)["recorded"], true);
    succeeded(&shop.api.driver.admin("POST", "/v1/policies:apply", r#"{"policies":[]}"#));
    let response = shop.report(FREE, 100);
    assert_eq!((&response["recorded"], &response["reason"]), (&json!(false), &json!("no_policy")));
}

#[test]
fn full_shadow_policy_does_not_refuse_a_report() {
    let mut shop = Shop::with_room(&plans(), 1000);
    let mut shadow = policy_of(&calendar_limit("monthly", "Month", 1000));
    shadow["countBy"] = json!(["user"]);
    shadow["enforcement"] = json!("Shadow");
    shop.api.put_policy("users", &shadow);
    shop.consume(FREE, 1);
    for user in 0..150 {
        shop.consume(&format!("user={user}"), 1);
    }
    let counted = succeeded(&shop.api.get("/v1/accounts/shop/users"))["periods"].as_array().unwrap().len();
    assert!(counted < 150, "the share is not full");

    assert_eq!(shop.report("org=acme,user=new", 100)["recorded"], true);
    assert_eq!(shop.row().used, 101);
}
