//! Situations in which an account can show or bill the wrong figure, each with the right one. Version 0.4.0 fails most.
//!
//! Unless a test says otherwise, it is 10 March 2027, and a customer gets 1,000 hits a month, or 100,000 on the plan `pro`.

use serde_json::{Value, json};

use crate::api::{self, ACCOUNTS, Api, LEVEL, POLICY, Row, Span, Statement, succeeded};
use crate::calendar::{self, DAY, Date, MINUTE};

const FREE: &str = "org=acme,plan=free";
const PRO: &str = "org=acme,plan=pro";
const NO_PLAN: &str = "org=acme";

/// Midnight at the start of a day in 2027, such as `04-01`.
fn day(month_and_day: &str) -> Date {
    calendar::parse(&format!("2027-{month_and_day}T00:00:00Z"))
}

fn march() -> Span {
    Span::month(day("03-01"))
}

fn calendar_limit(name: &str, period: &str, limit: i64) -> Value {
    json!({"name": name, "algorithm": "CalendarWindow", "period": period, "limit": limit})
}

fn balance(name: &str, limit: i64) -> Value {
    json!({"name": name, "algorithm": "Balance", "limit": limit})
}

fn policy_of(limit: &Value) -> Value {
    json!({"domain": "shop", "countBy": ["org"], "limits": [limit], "accounts": {"thresholds": [80, 100]}})
}

fn plans() -> Value {
    let mut spec = policy_of(&calendar_limit("monthly", "Month", 1000));
    let limits = json!([{"name": "monthly", "limit": 100_000}]);
    spec["overrides"] = json!([{"match": [{"key": "plan", "exact": "pro"}], "limits": limits}]);
    spec
}

fn without_accounts(mut spec: Value) -> Value {
    spec["accounts"].take();
    spec
}

/// An override for `acme`.
fn deal(limit: &Value) -> Value {
    json!({"match": [{"key": "org", "exact": "acme"}], "limits": [limit]})
}

#[track_caller]
fn assert_mentions(sentences: &[String], word: &str) {
    assert!(sentences.iter().any(|sentence| sentence.contains(word)), "{word} is not in {sentences:?}");
}

#[track_caller]
fn assert_lost(statement: &Statement, reason: &str) {
    assert!(!statement.complete);
    assert_mentions(&statement.lost, reason);
}

struct Shop {
    api: Api,
    payments: usize,
}

impl Shop {
    fn new(spec: &Value) -> Self {
        Self::with_room(spec, 100_000)
    }

    fn with_room(spec: &Value, counters_max: u64) -> Self {
        let mut api = Api::start(LEVEL, day("03-10") + DAY / 2, counters_max);
        api.put_policy("plans", spec);
        Self { api, payments: 0 }
    }

    /// `acme` has used 50,000 in a trial that has expired.
    fn after_trial() -> Self {
        let mut shop = Self::new(&plans());
        let mut trial = deal(&json!({"name": "monthly", "limit": 100_000}));
        trial["expiresAt"] = json!(calendar::format(day("03-20")));
        shop.api.put_override("trial", trial);
        shop.consume(FREE, 50_000);
        shop.wait_until_after("03-20");
        shop
    }

    fn wait_until_after(&mut self, month_and_day: &str) {
        self.api.wait_until(day(month_and_day) + MINUTE);
    }

    fn admits(&mut self, descriptor: &str, hits: i64) -> bool {
        self.api.post("/v1/check", &api::request(&[descriptor], json!({"hits": hits})))["admitted"] == true
    }

    #[track_caller]
    fn consume(&mut self, descriptor: &str, hits: i64) {
        assert!(self.admits(descriptor, hits));
    }

    fn report(&mut self, descriptor: &str, hits: i64) -> Value {
        self.api.post("/v1/report", &api::request(&[descriptor], json!({"hits": hits})))
    }

    /// The body of a grant with a new `id`.
    fn payment(&mut self, org: &str, name: &str, amount: i64) -> Value {
        self.payments += 1;
        json!({"id": format!("pay-{}", self.payments), "client": {"org": org}, "name": name, "grant": amount})
    }

    fn grant(&mut self, org: &str, name: &str, amount: i64) -> Value {
        let body = self.payment(org, name, amount);
        self.api.adjust(&body)
    }

    /// The only open period.
    #[track_caller]
    fn row(&mut self) -> Row {
        let [row] = self.api.open_rows("").try_into().unwrap();
        row
    }

    /// The new events, such as `80` and `100 denied`.
    fn events(&mut self) -> Vec<String> {
        let events = self.api.new_events().into_iter();
        events.map(|event| format!("{}{}", event.threshold, if event.denied { " denied" } else { "" })).collect()
    }
}

mod terms {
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
            shop.api
                .adjust(&json!({"id": used.to_string(), "client": {"org": "acme"}, "name": "monthly", "used": used}));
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
    fn override_of_an_existing_balance_gets_a_warning() {
        let mut shop = Shop::new(&policy_of(&balance("credit", 1000)));
        shop.consume(NO_PLAN, 1);
        let warnings = shop.api.put_override("more", deal(&json!({"name": "credit", "limit": 5000})));
        assert_mentions(&warnings, "grant");
        assert_eq!(shop.row().left(), 999);
    }
}

mod events {
    use super::*;

    #[test]
    fn customer_whose_requests_no_longer_fit_gets_one_event() {
        let mut shop = Shop::new(&policy_of(&calendar_limit("monthly", "Month", 100)));
        assert_eq!((0..20).filter(|_| shop.admits(NO_PLAN, 7)).count(), 14);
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
        assert_eq!(shop.events(), ["80", "100"]);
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
}

mod counting {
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
}

mod statements {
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
        let april = Span::month(day("04-01"));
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
}

mod edits {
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
        assert_lost(&shop.api.statement(&Span::month(day("07-01"))), "restored");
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
}

mod trail {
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
}
