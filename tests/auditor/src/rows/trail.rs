//! Adjustments, and how they are traced.

use super::*;

#[test]
fn top_up_can_be_looked_up_while_its_period_is_listed() {
    let mut shop = Shop::new(&plans());
    let mut payment = shop.payment("acme", "monthly", 5000);
    payment["note"] = json!("invoice 81");
    shop.api.adjust(&payment);
    shop.wait_until_after("04-20");
    assert_eq!(shop.api.statement(&march()).rows[0].granted, 5000);
    let [entry] = shop.api.trail(&march()).try_into().unwrap();
    for field in ["id", "client", "grant", "note"] {
        assert_eq!(entry[field], payment[field]);
    }
    assert_eq!(entry["before"]["granted"], 0);
}

#[test]
fn grant_that_would_saturate_is_refused() {
    let mut shop = Shop::new(&plans());
    let most = 10_i64.pow(15);
    for _ in 0..9 {
        shop.grant("acme", "monthly", most);
    }
    let tenth = shop.payment("acme", "monthly", most);
    let refusal = shop.api.try_adjust(&tenth);
    assert_eq!((refusal.status, &refusal.json()["code"]), (409, &json!("out_of_bounds")));
    assert_eq!(shop.row().granted, 9 * most);
}

#[test]
fn grant_for_a_name_with_a_carriage_return_is_refused() {
    let mut shop = Shop::new(&plans());
    let payment = shop.payment("acme\r", "monthly", 100);
    assert_eq!(shop.api.try_adjust(&payment).status, 400);
    assert_eq!(shop.api.open_rows(""), []);
}

#[test]
fn payment_id_of_66_bytes_counts_once() {
    let mut shop = Shop::new(&plans());
    let mut payment = shop.payment("acme", "monthly", 100);
    payment["id"] = json!(format!("cs_test_{}", "a".repeat(58)));
    for repeated in [false, true] {
        assert_eq!(shop.api.adjust(&payment)["repeated"], repeated);
    }
    assert_eq!(shop.row().granted, 100);
}

#[test]
fn csv_can_start_with_a_byte_order_mark() {
    let mut shop = Shop::new(&plans());
    shop.consume(FREE, 1);
    let csv = shop.api.get(&format!("{ACCOUNTS}?format=csv&bom=true"));
    assert!(csv.status == 200 && csv.body.starts_with("\u{feff}client.org,name,"), "{csv:?}");
}
