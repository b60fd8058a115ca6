//! Edits of the policy that hide money.

use super::*;

#[test]
fn renamed_balance_is_warned_of_marked_and_kept() {
    let mut shop = Shop::new(&policy_of(&balance("credit", 0)));
    shop.grant("acme", "credit", 1000);
    let warnings = shop.api.put_policy("plans", &policy_of(&balance("wallet", 0)));
    assert_mentions(&warnings, "credit");
    for date in ["03-11", "12-31"] {
        shop.wait_until_after(date);
        let row = shop.row();
        assert_eq!((row.name.as_str(), row.left(), row.retired), ("credit", 1000, true));
    }
}

#[test]
fn filter_finds_the_rows_from_before_a_change_of_keys() {
    let mut by_team = plans();
    by_team["countBy"] = json!(["org", "team"]);
    let mut shop = Shop::new(&by_team);
    shop.consume("org=acme,team=search", 400);
    shop.consume("org=acme,team=ads", 300);
    shop.consume("org=globex,team=ads", 1);
    shop.api.put_policy("plans", &plans());
    shop.consume(NO_PLAN, 5);
    let mut rows: Vec<_> = shop.api.open_rows("key.org=acme").iter().map(|row| (row.used, row.retired)).collect();
    rows.sort_unstable();
    assert_eq!(rows, [(5, false), (300, true), (400, true)]);
}

#[test]
fn customer_can_be_unblocked_after_accounts_is_removed() {
    let mut shop = Shop::new(&plans());
    shop.consume(FREE, 1000);
    shop.api.put_policy("plans", &without_accounts(plans()));
    assert!(!shop.admits(FREE, 1));
    shop.grant("acme", "monthly", 100);
    shop.consume(FREE, 100);
}

#[test]
fn policy_created_after_the_backup_is_marked_after_a_restore() {
    let mut shop = Shop::new(&plans());
    shop.api.delete(POLICY);
    shop.wait_until_after("07-01");
    let backup = shop.api.driver.backup();
    shop.api.put_policy("plans", &plans());
    shop.consume(FREE, 900);
    shop.wait_until_after("08-01");
    shop.api.driver.restore(&backup);
    shop.api.put_policy("plans", &plans());
    assert_lost(&shop.api.statement(&Span::month(Cycle::UTC, day("07-01"))), "restored");
}

#[test]
fn month_of_a_dropped_policy_is_marked_when_the_policy_returns() {
    let mut shop = Shop::new(&plans());
    shop.consume(FREE, 900);
    shop.api.delete(POLICY);
    shop.wait_until_after("07-01");
    shop.api.put_policy("plans", &plans());
    assert_lost(&shop.api.statement(&march()), "dropped");
}
