//! What `ratelimiter replay` prints. A recipe shows a whole report, and its test compares that.

use serde_json::{Value, json};

use super::{Printed, assert_contains, assert_passes, object, policy, run};

const NOON: &str = "01/Mar/2020:12:00:00";
const ONE_A_MINUTE: &str = "limits: [{limit: 1, window: 1m}]";

fn line(client: usize, time: &str, path: &str) -> String {
    format!("10.0.0.{client} - - [{time} +0000] \"GET {path} HTTP/1.1\" 200 1\n")
}

fn replay(policies: &str, log: &str, flags: &[&str]) -> Printed {
    let args = [&["replay", "-f", "p.yaml", "--log", "a.log"], flags].concat();
    run(&[("p.yaml", policies.as_bytes()), ("a.log", log.as_bytes())], &args)
}

fn report(policies: &str, log: &str) -> Value {
    let printed = replay(policies, log, &["-o", "json"]);
    assert_passes(&printed);
    serde_json::from_str(&printed.out).unwrap()
}

#[test]
fn denial_counts_for_each_exceeded_limit_in_a_log_of_decades() {
    let spec = "enforcement: Shadow, match: [{key: path, exact: /a}], accounts: {}, limits: [{limit: 2, window: 1m}, \
                {name: month, algorithm: CalendarWindow, period: Month, limit: 2}]";
    let times = ["01/Jan/1970:00:00:00", "01/Feb/2020:00:00:00", "29/Feb/2020:23:59:59", "01/Mar/2020:00:00:00"];
    let log = times.map(|time| line(1, time, "/a")).concat().repeat(3) + &line(2, NOON, "/a") + &line(3, NOON, "/b");
    let peak = json!({"p99": 6, "p999": 6, "max": 6});
    let expected = json!({"requests": 14, "admitted": 8, "denied": 6, "unmatched": 1, "unreadable": 1, "limits": [
        {"policy": "default/p", "name": "default", "denied": 3, "clients": 2, "clientsDenied": 1, "peak": peak},
        {"policy": "default/p", "name": "month", "denied": 6, "clients": 2, "clientsDenied": 1, "peak": null},
    ]});
    assert_eq!(report(&policy("p", spec), &(log + "junk\n")), expected);
}

#[test]
fn shared_limit_counts_although_it_reads_no_key() {
    let log = line(1, NOON, "/") + &line(2, NOON, "/");
    let printed = replay(&policy("p", &format!("countBy: [], {ONE_A_MINUTE}")), &log, &[]);
    assert_contains(&printed.out, &["Denied 1 request. All clients share", "2 per 1m would have spared everybody"]);
}

#[test]
fn key_that_only_an_override_negates_is_read() {
    let spec =
        "policyRef: {name: p}, exempt: true, match: [{key: method, exact: GET}, {key: path, exact: /a, not: true}]";
    let policies = policy("p", ONE_A_MINUTE) + &object("QuotaOverride", "o", spec);
    let report = report(&policies, &(line(1, NOON, "/a") + &line(2, NOON, "/b")).repeat(2));
    assert_eq!([&report["denied"], &report["unmatched"], &report["limits"][0]["clients"]], [1, 0, 1]);
}

#[test]
fn templates_read_long_paths_and_too_long_ones_are_denied() {
    let policies = policy("p", &format!("match: [{{key: path, template: /a/b/c}}], {ONE_A_MINUTE}"));
    let log = [5000, 1000, 1].map(|slashes| line(1, NOON, &format!("/a{0}b{0}c", "/".repeat(slashes)))).concat();
    let report = report(&policies, &log);
    assert_eq!([&report["denied"], &report["unmatched"], &report["limits"][0]["denied"]], [2, 0, 1]);
    assert_contains(&replay(&policies, &log, &[]).err, &["1 request was denied by no limit"]);
}

#[test]
fn five_most_denied_clients_are_listed_as_text_and_ties_by_name() {
    let paths = ["/f", "/e", "/d", "/c", "/b", r"/a\x0A\x1B[2J", "/z", "/z"];
    let log = paths.map(|path| line(1, NOON, path)).concat().repeat(2);
    let printed = replay(&policy("p", &format!("countBy: [path], {ONE_A_MINUTE}")), &log, &[]);
    let table = r"
  DENIED  PEAK  CLIENT
       3     4  path=/z
       1     2  path=/a\u{a}\u{1b}[2J
       1     2  path=/b
       1     2  path=/c
       1     2  path=/d

";
    assert_contains(&printed.out, &[table]);
}

#[test]
fn warnings_name_what_the_log_cannot_exercise() {
    let limits = "limits: [{name: fine, limit: 5, window: 10s}, {name: short, limit: 5, window: 9s}, \
                  {name: quick, algorithm: TokenBucket, limit: 60, window: 1m, burst: 9}, \
                  {name: slow, algorithm: TokenBucket, limit: 60, window: 1m, burst: 10}, \
                  {name: cost, limit: 5, window: 1m, unit: tokens}, \
                  {name: open, algorithm: Concurrency, limit: 5, holdTimeout: 5s}]";
    let policies = policy("p", limits)
        + &policy("q", &format!("countBy: [team], {ONE_A_MINUTE}"))
        + &policy("r", &format!("enforcement: Disabled, {ONE_A_MINUTE}"));
    let printed = replay(&policies, &line(1, NOON, "/"), &[]);
    let expected = [
        "no request has the key team",
        "short of default/p has a window or refill time under 10 s",
        "quick of default/p has a window or refill time under 10 s",
        "cost of default/p counts tokens",
        "open of default/p counts slots",
        "default/q matched no request;",
        "default/r matched no request, because it is disabled",
    ];
    assert_contains(&printed.err, &expected);
    assert_eq!(printed.err.lines().count(), expected.len(), "{}", printed.err);
    let precise = r#"{"start_time":"2020-03-01T12:00:00.5Z","method":"GET","downstream_remote_address":"10.0.0.1:80"}"#;
    let printed = replay(&policies, precise, &[]);
    assert_passes(&printed);
    assert!(!printed.err.contains("whole seconds"), "{}", printed.err);
}

#[test]
fn several_domains_need_a_choice_and_invalid_input_has_no_report() {
    let policies = ["a", "b"].map(|name| policy(name, &format!("domain: {name}, {ONE_A_MINUTE}"))).concat();
    let log = line(1, NOON, "/");
    for (printed, message) in [
        (replay(&policies, &log, &[]), "several domains; give --domain with one of: a, b"),
        (replay(&policies, &log, &["--domain", "c"]), "no policy has the domain \"c\""),
        (replay(&policies, &log, &["-f", "-", "--log", "-"]), "- is given twice"),
        (replay(&policy("p", "limits: []"), &log, &[]), "p.yaml"),
        (replay("", &log, &[]), "no policy"),
    ] {
        assert_eq!((printed.code, printed.out.as_str()), (2, ""), "{message}");
        assert_contains(&printed.err, &[message]);
    }
    let printed = replay(&policies, &log, &["--domain", "b"]);
    assert!(printed.out.contains("default/b") && !printed.out.contains("default/a"), "{}", printed.out);
    assert_eq!(printed.err, "");
}
