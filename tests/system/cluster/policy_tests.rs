//! `ratelimiter test`, and the report and warnings of `ratelimiter replay`. Neither needs a cluster.

use std::process::Command;

use quorate_harness::cluster::binary;
use quorate_harness::files::repository_path;

mod replay_report;

struct Printed {
    code: i32,
    out: String,
    err: String,
}

/// Runs the program in a directory with these files.
fn run(files: &[(&str, &[u8])], args: &[&str]) -> Printed {
    let directory = tempfile::tempdir().unwrap();
    for (name, content) in files {
        std::fs::write(directory.path().join(name), content).unwrap();
    }
    let output = Command::new(binary()).args(args).current_dir(&directory).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Printed { code: output.status.code().unwrap(), out: text(output.stdout), err: text(output.stderr) }
}

fn object(kind: &str, name: &str, spec: &str) -> String {
    format!("---\napiVersion: quorate.dev/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n")
}

fn policy(name: &str, spec: &str) -> String {
    object("QuotaPolicy", name, spec)
}

fn two_a_minute() -> String {
    policy("p", "countBy: [user], limits: [{limit: 2, window: 1m}]")
}

fn suite(steps: &str) -> String {
    format!("policies: [p.yaml]\ntests:\n- name: first\n  steps: [{steps}]\n")
}

fn test(policies: &str, suite: impl AsRef<[u8]>) -> Printed {
    run(&[("p.yaml", policies.as_bytes()), ("t.yaml", suite.as_ref())], &["test", "t.yaml"])
}

#[track_caller]
fn assert_passes(printed: &Printed) {
    assert_eq!(printed.code, 0, "{}{}", printed.out, printed.err);
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing from:\n{text}");
    }
}

#[test]
fn sample_policies_pass_their_tests() {
    let entries = std::fs::read_dir(repository_path("manifests/samples/tests")).unwrap();
    let files: Vec<_> = entries.map(|entry| entry.unwrap().path().display().to_string()).collect();
    let args: Vec<_> = ["test"].into_iter().chain(files.iter().map(String::as_str)).collect();
    let printed = run(&[], &args);
    assert_eq!(printed.out + &printed.err, "8 tests passed\n");
}

#[test]
fn failed_step_is_explained_and_the_next_test_starts_empty() {
    let second = "- {name: second, steps: [{request: {user: a}, times: 3, expect: {admitted: 2}}]}";
    for (step, parts) in [
        ("{user: a}, times: 2, expect: {admitted: 2}", ["but got 1 of 2", "Denied: the limit default of default/p"]),
        ("{user: a}, expect: {admitted: 0}", ["but got 1 of 1", "Admitted: the limit default of default/p"]),
        ("{user: a}, times: 2, expect: {deniedBy: q}", ["default/q, but got default/p", "retry in 60 s"]),
        (r#"{user: "\e[2J"}, expect: {deniedBy: p}"#, ["no request was denied", r"user=\u{1b}[2J"]),
        ("{user: a}, expect: {unmatched: true}", ["but a policy matches", "default/p"]),
        ("{usr: a}, expect: {admitted: 1}", ["No policy matches", "DOES NOT APPLY"]),
        ("{user: a}, costs: {token: 5}", ["No policy has the unit", "default/p"]),
        ("{client_id: a}", ["No policy matches", "DOES NOT APPLY"]),
    ] {
        let printed = test(&two_a_minute(), suite(&format!("{{request: {{user: a}}}}, {{request: {step}}}")) + second);
        assert_eq!(printed.code, 1, "{step}: {}", printed.err);
        assert_contains(&printed.out, &["FAIL t.yaml: first: step 2\n", "\n1 of 2 tests failed\n"]);
        assert_contains(&printed.out, &parts);
    }
}

#[test]
fn invalid_test_file_is_refused_with_its_place() {
    let with = |fields: &str| suite(&format!("{{request: {{user: a}}, {fields}}}"));
    for (text, message) in [
        (with("expekt: {admitted: 1}"), "tests[0].steps[0]: unknown field `expekt`"),
        (with("expect: {admited: 1}"), "at line 4"),
        (with("expect: {admitted: }"), "steps[0].expect.admitted: "),
        (with("expect: {}"), "step 1: expect: is empty"),
        (with("expect: "), "step 1: expect: is empty"),
        (with("times: 0"), "step 1: times: 0 is out of bounds"),
        (with("after: 15"), "is not a duration"),
        (with("hits: 2000000000"), "step 1: a node would refuse this request: hits"),
        (with("") + "  start: 2027-01-01", "first: start: "),
        (with("after: 1s") + "  start: 2199-12-31T23:59:59Z", "step 1: the virtual clock ends"),
        (with("").replace("p.yaml", "gone.yaml"), "policies: gone.yaml"),
        (with("").replace("p.yaml", ""), "policies: no policy"),
        (with("") + "---\n" + &with(""), "more than one document"),
        (suite("{request: {user:a}}"), "\"user:a\" has no value"),
        (suite("{request: {user: a, user: b}}"), "is a duplicate"),
        (suite(""), "first: steps: is empty"),
        ("policies: [p.yaml]\ntests: []".to_owned(), "tests: is empty"),
        (String::new(), "missing field"),
        ("[".repeat(20_001), "brackets"),
        (with("expect: {admitted: true}"), "expected a number of requests"),
        (suite(&format!("&s {{request: {{user: {}}}}}{}", "a".repeat(40_000), ", *s".repeat(5000))), "aliases expand"),
    ] {
        let printed = test(&two_a_minute(), &text);
        assert_eq!((printed.code, printed.out.as_str()), (2, ""), "{text}");
        assert_contains(&printed.err, &["t.yaml: ", message]);
    }
}

#[test]
fn step_says_that_it_takes_no_slots() {
    let policies = policy("p", "limits: [{algorithm: Concurrency, limit: 1, holdTimeout: 1m}]");
    let printed = test(&policies, suite("{request: {client_id: a}, times: 2, expect: {admitted: 2}}"));
    assert_contains(&printed.err, &["step 1: its requests take no slots"]);
}

#[test]
fn values_stay_text_in_every_saved_form() {
    let steps = "{request: {user: 1.50}, times: 2}, {request: {user: '1.50'}, expect: {admitted: 0}}";
    for (_, bytes) in quorate_api::text::saved_forms(&suite(steps)) {
        assert_passes(&test(&two_a_minute(), bytes));
    }
}

#[test]
fn override_expires_by_the_virtual_clock() {
    let spec = "policyRef: {name: p}, match: [{key: user, exact: a}], limits: [{name: default, limit: 9}], \
                expiresAt: 2001-01-02T00:00:00Z";
    let steps = "{after: 23h59m59s999ms, request: {user: a}, times: 3, expect: {admitted: 3}}, \
                 {after: 1ms, request: {user: a}, expect: {admitted: 0}}";
    let policies = two_a_minute() + &object("QuotaOverride", "o", spec);
    assert_passes(&test(&policies, suite(steps) + "  start: 2001-01-01T00:00:00Z"));
}

#[test]
fn leased_counts_exactly_and_shadow_denies_nothing() {
    let policies = policy("p", "consistency: Leased, limits: [{algorithm: TokenBucket, limit: 600, window: 1m}]")
        + &policy("q", "enforcement: Shadow, limits: [{limit: 1, window: 1m}]");
    let steps = "{request: {client_id: a}, times: 601, expect: {admitted: 600, deniedBy: default/p}}";
    assert_passes(&test(&policies, suite(steps)));
}

#[test]
fn override_that_does_not_fit_a_leased_policy_has_no_effect() {
    let spec = "policyRef: {name: p}, match: [{key: client_id, exact: a}], limits: [{name: default, soft: true}]";
    let policies = policy("p", "consistency: Leased, limits: [{algorithm: CalendarWindow, period: Day, limit: 1}]")
        + &object("QuotaOverride", "o", spec);
    assert_passes(&test(&policies, suite("{request: {client_id: a}, times: 2, expect: {admitted: 1}}")));
}

#[test]
fn refund_is_applied_and_unit_of_another_policy_is_reported() {
    let steps = "{request: {user: a}, hits: 2, costs: {tokens: 1}}, {request: {user: a}, hits: -1}, \
                 {request: {user: a}, times: 2, expect: {admitted: 1}}";
    let other = policy("q", "countBy: [team], limits: [{limit: 9, window: 1m, unit: tokens}]");
    let printed = test(&(two_a_minute() + &other), suite(steps));
    assert_passes(&printed);
    assert_contains(&printed.err, &["step 1: no matching limit has the unit \"tokens\""]);
}
