//! Events that are missing, false or repeated.

use super::*;

#[test]
fn customer_whose_requests_no_longer_fit_gets_one_event() {
    let mut shop = Shop::new(&policy_of(&calendar_limit("monthly", "Month", 100)));
    assert_eq!((0..20).filter(|_| shop.admits(NO_PLAN, 7)).count(), 14);
    assert_eq!(shop.events(), ["80", "100 denied"]);
}

#[test]
fn partial_request_with_two_descriptors_is_cut_off_with_an_event() {
    let mut shop = Shop::new(&plans());
    shop.consume(FREE, 999);
    let request = api::request(&[NO_PLAN, "org=acme,user=ann"], json!({"hits": 5, "partial": true}));
    assert_eq!(shop.api.post("/v1/check", &request)["admitted"], false);
    assert_eq!(shop.events(), ["80", "100 denied"]);
}

#[test]
fn customer_cut_off_by_the_end_of_a_trial_gets_an_event() {
    let mut shop = Shop::after_trial();
    assert!(!shop.admits(FREE, 1));
    assert_eq!(shop.events(), ["100 denied"]);
}

#[test]
fn customer_cut_off_by_a_chargeback_gets_an_event() {
    let mut shop = Shop::new(&policy_of(&balance("credit", 0)));
    shop.grant("acme", "credit", 100);
    shop.consume(NO_PLAN, 35);
    shop.grant("acme", "credit", -100);
    assert_eq!(shop.events(), ["100"]);
}

#[test]
fn settlement_that_uses_up_a_renamed_limit_cuts_nobody_off() {
    let mut shop = Shop::new(&policy_of(&calendar_limit("monthly", "Month", 100)));
    let id = shop.reserve(NO_PLAN, 100);
    shop.api.put_policy("plans", &policy_of(&calendar_limit("requests", "Month", 100)));
    shop.settle(&id, 100);
    let cut_offs: Vec<_> = shop.api.new_events().iter().map(|event| event.row.json["cutOff"].clone()).collect();
    assert_eq!(cut_offs, [false, false]);
    assert!(shop.admits(NO_PLAN, 1));
}

#[test]
fn plans_that_take_turns_cause_at_most_two_events() {
    let mut shop = Shop::new(&plans());
    shop.consume(FREE, 800);
    for _ in 0..10 {
        shop.consume(PRO, 1);
        shop.consume(FREE, 1);
    }
    let events = shop.events();
    assert!(events == ["80"] || events == ["80", "80"], "{events:?}");
}

#[test]
fn reports_without_a_plan_cause_no_false_events() {
    let mut shop = Shop::new(&plans());
    for _ in 0..10 {
        shop.consume(PRO, 1);
        shop.report(NO_PLAN, 800);
    }
    assert_eq!(shop.events(), [""; 0]);
}

#[test]
fn top_ranks_balances_as_the_events_do() {
    let mut shop = Shop::new(&policy_of(&balance("credit", 1000)));
    shop.consume("org=refilled", 1000);
    shop.grant("refilled", "credit", 100);
    shop.consume("org=low", 850);
    let ranked: Vec<_> = shop.api.top_rows().into_iter().map(|row| row.org).collect();
    assert_eq!(ranked, ["low", "refilled"]);
}
