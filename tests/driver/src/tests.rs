use serde_json::{Value, json};

use super::*;

/// 2027-03-01T00:00:00Z
const MARCH: u64 = 1_803_859_200;
const DAY: u64 = 86_400;
const POLICY: &str = r#"{"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": {"name": "orgs"},
    "spec": {"countBy": ["org"], "accounts": {"keepPeriods": 13},
    "limits": [{"name": "monthly", "algorithm": "CalendarWindow", "limit": 1000, "period": "Month"}]}}"#;

fn with_policy(level: u32) -> Driver {
    let mut driver = Driver::start(level, MARCH + DAY, 10_000);
    assert_eq!(driver.admin("PUT", "/v1/policies/default/orgs", POLICY).status, 200);
    driver
}

fn charge(driver: &mut Driver, hits: u64) {
    let body = json!({"descriptors": [[{"key": "org", "value": "acme"}]], "hits": hits});
    let response = driver.data("POST", "/v1/check", &body.to_string());
    assert_eq!(response.status, 200, "{response:?}");
}

fn open_period(driver: &mut Driver) -> Value {
    driver.data("GET", "/v1/accounts/default/orgs?key.org=acme", "").json()["periods"][0].take()
}

fn level(driver: &Driver) -> u32 {
    driver.process.level()
}

#[test]
fn year_of_daily_requests_gives_twelve_final_months() {
    let mut driver = with_policy(LATEST);
    for day in 1..=366 {
        assert_eq!(driver.date(), MARCH + day * DAY);
        charge(&mut driver, 1);
        driver.advance(DAY);
    }
    let ended = driver.data("GET", "/v1/accounts/default/orgs?key.org=acme&endedAfter=2027-03-01T00:00:00Z", "");
    assert_eq!(ended.headers["content-type"], "application/json");
    let used: Vec<_> = ended.json()["periods"].as_array().unwrap().iter().map(|it| it["used"].clone()).collect();
    assert_eq!(used, [30, 30, 31, 30, 31, 31, 30, 31, 30, 31, 31, 29]);
}

#[test]
fn override_that_expires_during_a_jump_gets_its_own_entry() {
    let mut driver = with_policy(LATEST);
    let trial = r#"{"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaOverride", "metadata": {"name": "trial"},
        "spec": {"policyRef": {"name": "orgs"}, "match": [{"key": "org", "exact": "acme"}],
        "expiresAt": "2027-03-15T00:00:00Z", "limits": [{"name": "monthly", "limit": 5000}]}}"#;
    assert_eq!(driver.admin("PUT", "/v1/overrides/default/trial", trial).status, 200);
    charge(&mut driver, 1);
    assert_eq!(open_period(&mut driver)["limit"], 5000);
    driver.advance(40 * DAY);
    let ended = driver.data("GET", "/v1/accounts/default/orgs?endedBy=2027-04-01T00:00:00Z", "").json();
    assert_eq!(ended["periods"][0]["limit"], 1000, "the trial ended before the month did");
}

#[test]
fn date_jumps_both_ways() {
    let mut driver = with_policy(LATEST);
    for date in [MARCH + 55 * DAY, MARCH + 2 * DAY] {
        driver.set_date(date);
        assert_eq!(driver.date(), date + 3);
    }
}

#[test]
fn upgrade_keeps_the_disk_and_a_restore_returns_to_the_backup() {
    let mut driver = with_policy(4);
    charge(&mut driver, 100);
    let backup = driver.backup();
    driver.advance(DAY);
    assert_eq!(level(&driver), 4);
    driver.upgrade();
    assert_eq!((level(&driver), driver.date()), (LATEST, MARCH + 2 * DAY + 5));
    charge(&mut driver, 800);
    assert_eq!(open_period(&mut driver)["used"], 900);
    driver.restore(&backup);
    assert_eq!((level(&driver), driver.date()), (LATEST, MARCH + 2 * DAY + 10));
    charge(&mut driver, 1);
    assert_eq!(open_period(&mut driver)["used"], 101);
    // This start reads a snapshot.
    driver.upgrade();
    assert_eq!(open_period(&mut driver)["used"], 101);
}
