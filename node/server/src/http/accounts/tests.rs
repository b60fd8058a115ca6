//! The routes of accounts and reports, on a single node. What needs periods to end is tested in `tests/auditor`.

use std::time::Duration;

use axum::http::Method;
use quorate_limits::feature_level::{self, INVOICES};
use serde_json::{Value, json};

use crate::http::testing::{Answer, SingleNode, ask};

const ACCOUNTS: &str = "/v1/accounts/default/p";

struct Shop(SingleNode);

impl Shop {
    /// A node with the policy `default/p` of this spec.
    async fn with(spec: Value) -> Self {
        Self::at_level(INVOICES, spec).await
    }

    async fn at_level(level: u32, spec: Value) -> Self {
        let shop = Self(SingleNode::ready_at_level(level).await);
        let is_ready = || shop.0.node.feature_level().0 == level && shop.0.node.status().date.is_some();
        let ready = async {
            while !is_ready() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), ready).await.expect("the node has its level and a date");
        shop.put("p", spec).await;
        shop
    }

    async fn put(&self, name: &str, mut spec: Value) -> Value {
        spec["domain"] = "shop".into();
        let metadata = json!({"name": name});
        let policy =
            json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaPolicy", "metadata": metadata, "spec": spec});
        ok(&ask(&self.0.admin, Method::PUT, &format!("/v1/policies/default/{name}"), policy.to_string()).await)
    }

    async fn get(&self, path: &str) -> Answer {
        ask(&self.0.admin, Method::GET, path, "").await
    }

    async fn list(&self, query: &str) -> Value {
        ok(&self.get(&format!("{ACCOUNTS}{query}")).await)
    }

    async fn lines(&self, query: &str) -> Vec<String> {
        let answer = self.get(&format!("{ACCOUNTS}{query}")).await;
        assert_eq!(answer.header("content-type"), "text/csv; charset=utf-8", "{answer:?}");
        String::from_utf8(answer.body.to_vec()).unwrap().split_terminator("\r\n").map(str::to_owned).collect()
    }

    /// The items of all pages of one item each.
    async fn paged(&self, query: &str, field: &str) -> Vec<Value> {
        let mut all = Vec::new();
        let mut after = String::new();
        loop {
            let page = self.list(&format!("{query}&limit=1{after}")).await;
            all.extend(page[field].as_array().unwrap().iter().cloned());
            let Some(next) = page["next"].as_str() else { return all };
            assert!(all.len() < 100, "the pages repeat: {all:?}");
            after = format!("&after={next}");
        }
    }

    /// The `used` of the periods on each page.
    async fn used_by_page(&self, query: &str) -> Value {
        let mut pages = Vec::new();
        let mut after = String::new();
        loop {
            let page = self.list(&format!("{query}{after}")).await;
            pages.push(each(&page["periods"], "/used"));
            let Some(next) = page["next"].as_str() else { return pages.into() };
            assert!(pages.len() < 100, "the pages repeat: {pages:?}");
            after = format!("&after={next}");
        }
    }

    async fn adjust(&self, body: Value) -> Answer {
        ask(&self.0.admin, Method::POST, &format!("{ACCOUNTS}:adjust"), body.to_string()).await
    }

    async fn delete(&self, query: &str) -> Answer {
        ask(&self.0.admin, Method::DELETE, &format!("{ACCOUNTS}{query}"), "").await
    }

    /// Sends `body` with descriptors that are given as `org=a plan=pro,user=u`.
    async fn post(&self, path: &str, entries: &str, mut body: Value) -> Answer {
        (body["domain"], body["descriptors"]) = ("shop".into(), entries.split(',').map(descriptor).collect());
        ask(&self.0.data, Method::POST, path, body.to_string()).await
    }

    async fn report(&self, entries: &str, hits: u64) -> Value {
        ok(&self.post("/v1/report", entries, json!({"hits": hits})).await)
    }

    async fn assert_metric(&self, line: &str) {
        let text = String::from_utf8(ask(&self.0.data, Method::GET, "/metrics", "").await.body.to_vec()).unwrap();
        assert!(text.lines().any(|found| found == line), "{line} in {text}");
    }
}

fn descriptor(entries: &str) -> Value {
    let pairs = entries.split(' ').map(|entry| entry.split_once('=').unwrap());
    pairs.map(|(key, value)| json!({"key": key, "value": value})).collect()
}

fn ok(answer: &Answer) -> Value {
    assert_eq!(answer.status, 200, "{answer:?}");
    answer.json()
}

/// One field of each item, as `/client/org`.
fn each(items: &Value, pointer: &str) -> Value {
    items.as_array().unwrap().iter().map(|item| item.pointer(pointer).cloned().unwrap_or_default()).collect()
}

/// 1,000 a year, and 100,000 for `plan=pro`.
fn plans() -> Value {
    json!({
        "countBy": ["org"],
        "limits": [{"name": "year", "algorithm": "CalendarWindow", "period": "Year", "limit": 1000}],
        "overrides": [{"match": [{"key": "plan", "exact": "pro"}], "limits": [{"name": "year", "limit": 100_000}]}],
        "accounts": {"thresholds": [100]},
    })
}

fn credit(count_by: &[&str]) -> Value {
    json!({"countBy": count_by, "limits": [{"name": "credit", "algorithm": "Balance", "limit": 100}], "accounts": {}})
}

fn grant(id: &str, org: &str, amount: i64) -> Value {
    json!({"id": id, "client": {"org": org}, "name": "credit", "grant": amount})
}

#[tokio::test(flavor = "multi_thread")]
async fn row_shows_its_plan_and_csv_has_new_columns_only_on_request() {
    let shop = Shop::with(plans()).await;
    shop.report("org=a plan=pro", 5000).await;
    let row = shop.list("").await["periods"][0].take();
    let plan = json!([row["limit"], row["planLimit"], row["keys"], row["soft"], row["override"], row.get("retired")]);
    assert_eq!(plan, json!([100_000, 100_000, {"plan": "pro"}, false, "overrides[0]", null]));

    let head = "client.org,name,unit,start,end,limit,granted,used,reserved,overage,final";
    let line = format!("a,year,,{},{},100000,0,5000,0,0,false", row["start"], row["end"]).replace('"', "");
    assert_eq!(shop.lines("?format=csv").await, [head, &line]);
    let all = [
        format!("\u{feff}{head},planLimit,soft,retired,override,keys,drawn,overdrawn"),
        format!(r#"{line},100000,false,false,"overrides[0]","{{""plan"":""pro""}}",,"#),
    ];
    assert_eq!(shop.lines("?format=csv&columns=all&bom=true").await, all);
    assert_eq!(shop.lines("?format=csv&columns=all&bom=true&top=1").await, all);
}

#[tokio::test(flavor = "multi_thread")]
async fn list_of_ended_periods_says_whether_it_is_complete() {
    let shop = Shop::with(plans()).await;
    let past = "?endedBy=2020-01-01T00:00:00Z";
    let future = "?endedBy=2200-01-01T00:00:00Z";
    assert_eq!(shop.list("").await, json!({"periods": [], "next": null}));
    assert_eq!(
        shop.list(&format!("{past}&complete=true")).await,
        json!({"periods": [], "next": null, "complete": true})
    );
    let early = shop.list(future).await;
    assert_eq!(early["complete"], false);
    assert!(early["pending"][0].as_str().unwrap().starts_with("not_ended: "), "{early}");
    for format in ["json", "csv"] {
        for (query, expected) in [(past, ["true", ""]), (future, ["false", "not_ended"]), ("?name=year", ["", ""])] {
            let answer = shop.get(&format!("{ACCOUNTS}{query}&format={format}")).await;
            assert_eq!(["quorate-complete", "quorate-pending"].map(|name| answer.header(name)), expected, "{query}");
        }
        let refused = shop.get(&format!("{ACCOUNTS}{future}&complete=true&format={format}")).await;
        assert_eq!(refused.status, 409);
        assert_eq!(refused.json(), json!({"code": "pending", "error": early["pending"][0]}));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn top_ranks_a_balance_from_its_latest_grant() {
    let shop = Shop::with(credit(&["org"])).await;
    shop.report("org=topped", 10_000).await;
    ok(&shop.adjust(grant("1", "topped", 10_000)).await);
    shop.report("org=low", 85).await;
    ok(&shop.adjust(grant("2", "debtor", -101)).await);
    assert_eq!(each(&shop.list("?top=3").await["periods"], "/client/org"), json!(["debtor", "low", "topped"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn retired_rows_are_listed_and_deleted_by_any_of_their_keys() {
    let shop = Shop::with(credit(&["org", "team"])).await;
    for client in ["org=a team=1", "org=a team=2", "org=a team=3", "org=b team=1"] {
        shop.report(client, 70).await;
    }
    let written = shop.put("p", credit(&["org"])).await;
    assert_eq!(written["warnings"][0]["name"], "default/p", "{written}");
    shop.report("org=a", 5).await;

    assert_eq!(shop.used_by_page("?key.org=a").await, json!([[70, 70, 70, 5]]));
    assert_eq!(shop.list("?key.org=a").await["adjustments"], json!([]));
    let periods = shop.paged("?key.org=a", "periods").await.into();
    assert_eq!(each(&periods, "/used"), json!([5, 70, 70, 70]));
    assert_eq!(each(&periods, "/retired"), json!([null, true, true, true]));
    assert_eq!(shop.lines("?key.org=a&format=csv").await.len(), 1 + 4);
    assert_eq!(each(&shop.list("?top=2").await["periods"], "/used"), json!([5, 70]));

    assert_eq!(shop.delete("").await.status, 400);
    assert_eq!(ok(&shop.delete("?key.team=3").await), json!({"deleted": true, "retired": 1}));
    assert_eq!(ok(&shop.delete("?key.org=a&key.team=2").await), json!({"deleted": true}));
    assert_eq!(shop.used_by_page("?key.org=a").await, json!([[70, 5]]));
    assert_eq!(ok(&shop.delete("?key.org=a").await), json!({"deleted": true, "retired": 1}));
    assert_eq!(ok(&shop.delete("?key.org=a").await), json!({"deleted": false}));
    assert_eq!(each(&shop.list("").await["periods"], "/client"), json!([{"org": "b", "team": "1"}]));
    let deleted = ok(&ask(&shop.0.admin, Method::DELETE, "/v1/policies/default/p", "").await);
    assert_eq!(deleted["warnings"][0]["name"], "default/p", "{deleted}");
}

#[tokio::test(flavor = "multi_thread")]
async fn key_that_only_retired_rows_have_never_selects_the_present_account() {
    let shop = Shop::with(credit(&["org", "team", "user"])).await;
    shop.report("org=a team=1 user=u", 70).await;
    shop.put("p", credit(&["org"])).await;
    shop.report("org=a", 5).await;
    assert_eq!(shop.used_by_page("?key.org=a&key.team=1").await, json!([[70]]));
    assert_eq!(ok(&shop.delete("?key.org=a&key.team=1").await), json!({"deleted": true, "retired": 1}));
    assert_eq!(each(&shop.list("").await["periods"], "/used"), json!([5]));
}

/// The Python and TypeScript libraries of 0.4.0 keep the last period of a name.
#[tokio::test(flavor = "multi_thread")]
async fn retired_row_of_a_client_comes_before_its_successor() {
    let shop = Shop::with(credit(&["org"])).await;
    shop.report("org=a", 70).await;
    let mut spec = credit(&["org"]);
    spec["limits"][0]["name"] = "wallet".into();
    shop.put("p", spec.clone()).await;
    shop.report("org=a", 5).await;
    assert_eq!(shop.used_by_page("?key.org=a").await, json!([[5, 70]]), "the names differ");

    spec["limits"][0]["unit"] = "usd".into();
    shop.put("p", spec).await;
    ok(&shop.post("/v1/report", "org=a", json!({"costs": {"usd": 3}})).await);
    assert_eq!(shop.used_by_page("?key.org=a").await, json!([[5, 3, 70]]));
    assert_eq!(shop.paged("?key.org=a", "periods").await.len(), 3);
    assert_eq!(shop.lines("?key.org=a&format=csv").await.len(), 1 + 3);
    assert_eq!(each(&shop.list("?key.org=a&top=9").await["periods"], "/used"), json!([3, 70, 5]));
}

#[tokio::test(flavor = "multi_thread")]
async fn lookup_visits_a_bounded_number_of_accounts_for_each_page() {
    // With 8 limits, they have more accounts than one page visits.
    const TEAMS: u64 = 600;
    let counted_by = |keys: &[&str]| {
        let limit = |number| json!({"name": format!("credit-{number}"), "algorithm": "Balance", "limit": 100});
        json!({"countBy": keys, "limits": (0..8).map(limit).collect::<Value>(), "accounts": {}})
    };
    let shop = Shop::with(counted_by(&["org", "team"])).await;
    for first in (0..TEAMS).step_by(100) {
        let check = |team| json!({"domain": "shop", "descriptors": [descriptor(&format!("org={team} team=1"))]});
        let checks: Value = (first..first + 100).map(check).collect();
        ok(&ask(&shop.0.data, Method::POST, "/v1/check", json!({"checks": checks}).to_string()).await);
    }
    shop.put("p", counted_by(&["org"])).await;
    shop.report("org=7", 5).await;
    let pages = shop.used_by_page("?key.org=7").await;
    let [first, second] = &pages.as_array().unwrap()[..] else { panic!("{pages}") };
    let first = first.as_array().unwrap();
    let second = second.as_array().unwrap();
    assert_eq!(first.iter().filter(|used| **used == 5).count(), 8, "the present periods come first: {pages}");
    assert_eq!(first.len() + second.len(), 16, "{pages}");
    assert_eq!(each(&shop.list("?key.org=7&top=99").await["periods"], "/used"), json!(vec![5; 8]));
}

#[tokio::test(flavor = "multi_thread")]
async fn at_level_4_each_new_field_is_refused_and_changes_nothing() {
    let shop = Shop::at_level(feature_level::ACCOUNTS, credit(&["org", "team"])).await;
    let grant_with = |field: &str, text: String| {
        let mut body = json!({"id": "1", "client": {"org": "a", "team": "1"}, "name": "credit", "grant": 5});
        body[field] = text.into();
        body
    };
    let ended = "?endedBy=2020-01-01T00:00:00Z";
    for (refused, what) in [
        (shop.adjust(grant_with("note", "goodwill".into())).await, "note"),
        (shop.adjust(grant_with("id", "x".repeat(65))).await, "an id of more than 64 bytes"),
        (shop.get(&format!("{ACCOUNTS}{ended}&complete=true")).await, "complete=true"),
        (shop.get(&format!("{ACCOUNTS}{ended}&complete=true&format=csv")).await, "complete=true"),
    ] {
        let error = refused.json();
        assert_eq!((refused.status.as_u16(), &error["code"]), (503, &json!("older_members")), "{what}");
        assert!(error["error"].as_str().unwrap().starts_with(&format!("{what} needs feature level 5")), "{error}");
    }
    assert_eq!(shop.list("").await["periods"], json!([]));
    assert_eq!(shop.list(ended).await, json!({"periods": [], "next": null}), "it does not claim to be complete");

    assert_eq!(ok(&shop.adjust(grant_with("id", "x".repeat(64))).await)["granted"], 5);
    shop.put("p", credit(&["org"])).await;
    assert_eq!(shop.delete("?key.team=1").await.status, 400, "a retired account needs all its keys");
    assert_eq!(each(&shop.list("").await["periods"], "/granted"), json!([5]));
}

#[tokio::test(flavor = "multi_thread")]
async fn overrides_of_a_client_are_listed_with_the_expired_ones() {
    let shop = Shop::with(plans()).await;
    let exact = |key: &str, value: &str| json!({"key": key, "exact": value});
    for (name, conditions, year) in [
        ("a-pro", json!([exact("org", "a"), exact("plan", "pro")]), 2200),
        ("a-trial", json!([exact("org", "a")]), 2020),
        ("b-trial", json!([exact("org", "b")]), 2020),
    ] {
        let expires_at = format!("{year}-01-01T00:00:00Z");
        let spec = json!({"policyRef": {"name": "p"}, "match": conditions, "exempt": true, "expiresAt": expires_at});
        let kind = "QuotaOverride";
        let metadata = json!({"name": name});
        let document = json!({"apiVersion": "quorate.dev/v1alpha1", "kind": kind, "metadata": metadata, "spec": spec});
        ok(&ask(&shop.0.admin, Method::PUT, &format!("/v1/overrides/default/{name}"), document.to_string()).await);
    }
    for (query, names) in [
        ("", json!(["a-pro", "a-trial", "b-trial"])),
        ("&key.org=a", json!(["a-trial"])),
        ("&key.org=a&key.plan=pro", json!(["a-pro", "a-trial"])),
        ("&key.plan=pro", json!([])),
    ] {
        let page = ok(&shop.get(&format!("/v1/overrides?policy=default/p{query}")).await);
        assert_eq!(each(&page["overrides"], "/metadata/name"), names, "{query}");
    }
}

/// A program of 0.4.0 knows neither `planLimit` nor `columns=all`, and may find CSV columns by their position.
#[tokio::test(flavor = "multi_thread")]
async fn formulas_and_csv_columns_of_0_4_hold_after_a_change_of_plan() {
    let shop = Shop::with(plans()).await;
    for org in ["downgraded", "topped-up"] {
        shop.report(&format!("org={org} plan=pro"), 50_000).await;
        shop.report(&format!("org={org} plan=free"), 1).await;
    }
    ok(&shop.adjust(json!({"id": "paid", "client": {"org": "topped-up"}, "name": "year", "grant": 5000})).await);
    shop.report("org=upgraded plan=free", 5000).await;
    shop.report("org=upgraded plan=pro", 1).await;

    let customers = [("downgraded", "free", 0, 1), ("topped-up", "free", 4999, 0), ("upgraded", "pro", 94_999, 0)];
    for (org, plan, left, overage) in customers {
        let lines = shop.lines(&format!("?format=csv&key.org={org}")).await;
        assert_eq!(lines[0], "client.org,name,unit,start,end,limit,granted,used,reserved,overage,final");
        let cells: Vec<i64> = lines[1].split(',').skip(5).take(5).map(|cell| cell.parse().unwrap()).collect();
        let row = shop.list(&format!("?key.org={org}")).await["periods"][0].take();
        assert_eq!(json!(cells), json!([row["limit"], row["granted"], row["used"], row["reserved"], row["overage"]]));
        let [limit, granted, used, reserved, shown_overage] = cells[..] else { panic!("{lines:?}") };
        assert_eq!((limit + granted - used - reserved).max(0), left, "{org}");
        assert_eq!(((used - limit - granted).max(0), shown_overage), (overage, overage), "{org}");

        let everything = json!({"hits": 1_000_000, "partial": true});
        let served: Value = shop.post("/v1/check", &format!("org={org} plan={plan}"), everything).await.json();
        assert_eq!(served["granted"].as_i64().unwrap_or(0), left, "{org} is served what its row had left: {served}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn check_with_a_cost_of_zero_sets_the_plan_of_later_reports() {
    let mut spec = plans();
    spec["limits"][0]["unit"] = "tokens".into();
    let shop = Shop::with(spec).await;
    ok(&shop.post("/v1/report", "org=a", json!({"costs": {"tokens": 1}})).await);
    ok(&shop.post("/v1/check", "org=a plan=pro", json!({"hits": 0, "costs": {"tokens": 0}})).await);
    assert_eq!(each(&shop.list("").await["periods"], "/planLimit"), json!([100_000]));
}

#[tokio::test(flavor = "multi_thread")]
async fn adjustments_of_all_clients_are_listed_with_note_and_earlier_figures() {
    let shop = Shop::with(plans()).await;
    shop.report("org=a", 7).await;
    let id = "p".repeat(255);
    let body = |note: &str| json!({"id": id, "client": {"org": "a"}, "name": "year", "grant": -5, "note": note});
    let before = json!({"limit": 1000, "planLimit": 1000, "granted": 0, "used": 7, "reserved": 0});
    let first = ok(&shop.adjust(body("=case, 81")).await);
    assert_eq!(json!([first["before"], first["granted"], first["repeated"]]), json!([before, -5, false]));
    let again = ok(&shop.adjust(body("another note")).await);
    assert_eq!(json!([again["before"], again["granted"], again["repeated"]]), json!([before, -5, true]));
    assert_eq!(shop.adjust(body(&"n".repeat(257))).await.status, 400);
    ok(&shop.adjust(json!({"id": "2", "client": {"org": "b"}, "name": "year", "used": 3})).await);

    let listed = shop.list("/adjustments?key.org=a").await["adjustments"].take();
    let time = &listed[0]["time"];
    let start = &first["start"];
    let end = &first["end"];
    let expected = json!([{
        "id": id, "name": "year", "grant": -5, "time": time, "by": "anyone", "note": "=case, 81", "before": before,
        "client": {"org": "a"}, "start": start, "end": end,
    }]);
    assert_eq!(listed, expected);
    let [time, start, end] = [time, start, end].map(|text| text.as_str().unwrap());
    let lines = [
        "client.org,id,name,time,by,grant,used,note,start,end,\
         before.limit,before.planLimit,before.granted,before.used,before.reserved,refund,before.drawn",
        &format!(r#"a,{id},year,{time},anyone,-5,,"'=case, 81",{start},{end},1000,1000,0,7,0,,"#),
    ];
    assert_eq!(shop.lines("/adjustments?key.org=a&format=csv").await, lines);
    assert_eq!(shop.paged(&format!("/adjustments?endedBy={end}"), "adjustments").await.len(), 2);
    assert_eq!(shop.list(&format!("/adjustments?endedAfter={end}")).await, json!({"adjustments": [], "next": null}));
    assert_eq!(shop.get(&format!("{ACCOUNTS}/adjustments?key.team=a")).await.status, 400);
}

#[tokio::test(flavor = "multi_thread")]
async fn grant_creates_no_account_whose_name_has_an_invisible_character() {
    let shop = Shop::with(credit(&["org"])).await;
    for org in ["acme\r", " acme", "acme\u{a0}", "ac\u{200b}me", "\u{feff}acme"] {
        let refused = shop.adjust(grant("1", org, 5)).await;
        assert_eq!((refused.status.as_u16(), &refused.json()["code"]), (400, &json!("invalid")), "{org:?}");
    }
    assert_eq!(shop.list("").await["periods"], json!([]));
    ok(&shop.adjust(grant("1", "acme inc", 5)).await);
    shop.report("org=acme\r", 1).await;
    assert_eq!(ok(&shop.adjust(grant("2", "acme\r", 5)).await)["used"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn report_says_whether_it_was_recorded_or_repeated() {
    let mut spec = plans();
    spec["limits"][0]["unit"] = "tokens".into();
    spec["overrides"] = json!([{"match": [{"key": "org", "exact": "own"}], "exempt": true}]);
    let shop = Shop::with(spec).await;
    let slots = json!({"name": "running", "algorithm": "Concurrency", "limit": 2, "holdTimeout": "1h"});
    shop.put("slots", json!({"countBy": ["user"], "limits": [slots]})).await;
    let tokens = json!({"costs": {"tokens": 100}, "id": "1"});
    for (entries, body, expected) in [
        ("org=a", tokens.clone(), json!([true, false, null])),
        ("org=a", tokens, json!([true, true, null])),
        ("org=a", json!({"costs": {"tokens": 0}}), json!([true, false, null])),
        ("org=a", json!({}), json!([false, false, "no_limit"])),
        ("team=a", json!({"hits": 1, "id": "2"}), json!([false, false, "no_policy"])),
        ("team=a", json!({"hits": 1, "id": "2"}), json!([false, false, "no_policy"])),
        ("org=own", json!({"hits": 1}), json!([false, false, "exempt"])),
        ("org=own user=u", json!({"costs": {"tokens": 1}}), json!([false, false, "exempt"])),
        ("org=a user=u", json!({"hits": 1, "costs": {"tokns": 1}}), json!([false, false, "no_limit"])),
    ] {
        let answer = ok(&shop.post("/v1/report", entries, body.clone()).await);
        assert_eq!(json!([answer["recorded"], answer["repeated"], answer["reason"]]), expected, "{entries} {body}");
    }
    assert_eq!(each(&shop.list("").await["periods"], "/used"), json!([100]));
    for (reason, count) in [("no_policy", 2), ("exempt", 2), ("no_limit", 2)] {
        shop.assert_metric(&format!(r#"quorate_unrecorded_reports_total{{door="http",reason="{reason}"}} {count}"#))
            .await;
    }
    shop.assert_metric("quorate_repeated_reports_total 1").await;
    shop.assert_metric(r#"quorate_report_ids{domain="shop"} 1"#).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn statement_of_a_client_whose_report_omits_its_lost_keys_says_keys_unknown() {
    let shop = Shop::at_level(feature_level::LATEST, plans()).await;
    ok(&shop.post("/v1/check", &format!("org=a plan={}", "x".repeat(256)), json!({})).await);
    ok(&shop.post("/v1/check", "org=b plan=pro", json!({})).await);
    for (org, reasons) in [("a", vec!["keys_unknown"]), ("b", vec![])] {
        shop.report(&format!("org={org}"), 5).await;
        let statement = shop.list(&format!("?endedBy=2200-01-01T00:00:00Z&key.org={org}")).await;
        let sentences = statement["lost"].as_array().into_iter().flatten();
        let said: Vec<_> = sentences.map(|it| it.as_str().unwrap().split_once(": ").unwrap().0).collect();
        assert_eq!(said, reasons, "{statement}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn report_whose_plan_is_forgotten_is_refused_and_counted() {
    let mut spec = plans();
    spec["accounts"]["grace"] = "1h".into();
    let shop = Shop::at_level(feature_level::LATEST, spec).await;
    let time = shop.0.node.status().date.unwrap().to_string();
    // The last round ends more versions for one client than the history keeps.
    for limit in [5000, 4000, 500] {
        let deal = |number: usize| {
            let spec = json!({"policyRef": {"name": "p"}, "match": [{"key": "org", "exact": "a"}], "limits": [{"name": "year", "limit": limit}]});
            json!({"apiVersion": "quorate.dev/v1alpha1", "kind": "QuotaOverride", "metadata": {"name": format!("deal-{number}")}, "spec": spec})
        };
        let batch = json!({"put": (0..130).map(deal).collect::<Value>()});
        ok(&ask(&shop.0.admin, Method::POST, "/v1/overrides:batch", batch.to_string()).await);
        // A version must last beyond the second in which it began.
        tokio::time::sleep(Duration::from_millis(1500)).await;
    }
    for body in [json!({"hits": 600, "time": time}), json!({"hits": 600, "time": time, "id": "1"})] {
        let answer = shop.post("/v1/report", "org=a", body).await;
        assert_eq!((answer.status.as_u16(), &answer.json()["code"]), (422, &json!("plan_forgotten")), "{answer:?}");
    }
    shop.assert_metric(r#"quorate_unrecorded_reports_total{door="http",reason="plan_forgotten"} 2"#).await;
    assert_eq!(shop.list("").await["periods"], json!([]));
    ok(&shop.post("/v1/report", "org=b", json!({"hits": 2000, "time": time, "id": "1"})).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn report_is_repeated_whatever_the_order_of_its_entries_and_descriptors() {
    let shop = Shop::with(plans()).await;
    let report = async |entries: &str| shop.post("/v1/report", entries, json!({"hits": 100, "id": "1"})).await;
    assert_eq!(ok(&report("plan=pro org=b,org=a plan=free plan=pro").await)["repeated"], false);
    for same in ["org=b plan=pro,org=a plan=free plan=pro", "plan=free org=a plan=pro,plan=pro org=b"] {
        assert_eq!(ok(&report(same).await)["repeated"], true, "{same}");
    }
    assert_eq!(report("plan=pro org=b,org=a plan=pro plan=free").await.status, 409, "the first entry of a key counts");
    assert_eq!(each(&shop.list("").await["periods"], "/used"), json!([100, 100]));
}

#[tokio::test(flavor = "multi_thread")]
async fn exempt_report_names_the_keys_that_could_have_had_it_billed() {
    let mut spec = plans();
    let exemption = json!({"match": [{"key": "org", "exact": "own"}], "exempt": true});
    spec["overrides"][0]["priority"] = 1.into();
    spec["overrides"].as_array_mut().unwrap().push(exemption);
    let shop = Shop::with(spec).await;
    shop.put("users", json!({"countBy": ["user"], "limits": plans()["limits"]})).await;
    for (entries, expected) in [
        ("org=own plan=pro", json!([true, null, null])),
        ("org=own plan=", json!([false, "exempt", null])),
        ("org=own", json!([false, "exempt_without_keys", ["plan"]])),
        ("org=own user=u", json!([true, null, ["plan"]])),
    ] {
        let answer = shop.report(entries, 1).await;
        assert_eq!(json!([answer["recorded"], answer["reason"], answer["missingKeys"]]), expected, "{entries}");
    }
    shop.assert_metric(r#"quorate_unrecorded_reports_total{door="http",reason="exempt_without_keys"} 2"#).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_denial_goes_through_the_log_when_its_event_is_due() {
    let shop = Shop::with(plans()).await;
    shop.put("other", json!({"countBy": ["team"], "limits": plans()["limits"], "accounts": {"thresholds": [100]}}))
        .await;
    shop.report("team=t", 1000).await;
    shop.report("org=a", 995).await;
    // No plan has room for the first, so it has no event, and the node then knows the client as denied.
    for hits in [2000, 7, 7] {
        assert_eq!(shop.post("/v1/check", "org=a", json!({"hits": hits})).await.status, 429);
    }
    let events = async |query: &str| ok(&shop.get(&format!("/v1/events/default{query}")).await);
    let all = events("").await;
    assert_eq!(each(&all["events"], "/data/denied"), json!([null, true]));
    for (query, used) in
        [("?policy=other", json!([1000])), ("?key.org=a", json!([995])), ("?policy=other&key.org=a", json!([]))]
    {
        let filtered = events(query).await;
        assert_eq!((each(&filtered["events"], "/data/used"), &filtered["next"]), (used, &all["next"]), "{query}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_warns_of_hits_that_count_twice_and_of_denials_without_a_cost() {
    let shop = Shop::with(plans()).await;
    let warnings = async |entries: &str, body: Value| {
        each(&ok(&shop.post("/v1/explain", entries, body).await)["policies"], "/warnings/0")
    };
    let twice = warnings("org=a,org=b,org=a user=u", json!({})).await;
    assert!(twice[0].is_null() && twice[1].is_null(), "{twice}");
    assert!(twice[2].as_str().unwrap().contains("the limit year bills the hits twice"), "{twice}");

    let tokens = json!({"name": "tokens", "algorithm": "Balance", "limit": 0, "unit": "tokens"});
    shop.put("p", json!({"countBy": ["org"], "limits": [tokens], "accounts": {}})).await;
    assert_eq!(warnings("org=a,org=a user=u", json!({"costs": {"tokens": 1}})).await, json!([null, null]));
    let without = warnings("org=a", json!({})).await;
    assert!(without[0].as_str().unwrap().contains("also denies requests without a cost in tokens"), "{without}");
}
