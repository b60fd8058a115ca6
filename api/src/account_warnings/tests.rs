use std::sync::Arc;

use quorate_limits::{Batch, Part, Settings, StateMachine, feature_level};

use super::*;
use crate::files::{parse_files, write_warnings};

const MONTHLY: &str = "{name: monthly, algorithm: CalendarWindow, limit: 1000, period: Month}";
const CREDIT: &str = "{name: credit, algorithm: Balance, limit: 0}";
const BURST: &str = "{name: burst, algorithm: TokenBucket, limit: 10, window: 1s}";

fn document(kind: &str, name: &str, spec: &str) -> String {
    format!("{{apiVersion: quorate.dev/v1alpha1, kind: {kind}, metadata: {{name: {name}}}, spec: {{{spec}}}}}")
}

fn named_policy(name: &str, limits: &[&str], fields: &str) -> Policy {
    let text = document("QuotaPolicy", name, &format!("limits: [{}], {fields}", limits.join(", ")));
    parse_files([("policy.yaml", text.as_bytes())]).unwrap().policies.remove(0)
}

fn policy(limits: &[&str], fields: &str) -> Policy {
    named_policy("orgs", limits, fields)
}

fn texts(warnings: &[impl ToString]) -> Vec<String> {
    warnings.iter().map(ToString::to_string).collect()
}

fn rules(policies: Vec<Policy>) -> Arc<Rules> {
    let mut machine = StateMachine::new(Settings::default());
    let settings = Settings { secret: [7; 16], counters_max: 1000 };
    let parts = vec![Part::RaiseFeatureLevel(feature_level::LATEST), Part::Bootstrap { settings, policies }];
    machine.apply(&Batch { parts, ..Batch::default() });
    machine.rules()
}

#[test]
fn edit_that_retires_accounts_names_them_and_the_time_to_undo_it() {
    let before = policy(&[MONTHLY, CREDIT], "accounts: {}");
    let wallet = CREDIT.replace("credit", "wallet");
    let yearly = MONTHLY.replace("Month", "Year");
    let in_tokens = MONTHLY.replace("Month", "Month, unit: tokens");
    let undo = "are retired; undo the edit within 35 days to continue them";
    let lock_out = "a Balance without their grants can lock them out";
    for (after, expected) in [
        (policy(&[MONTHLY], "accounts: {}"), format!("spec.limits: the accounts of credit {undo}")),
        (
            policy(&[MONTHLY, &wallet], "accounts: {}"),
            format!(
                "spec.limits: clients start from zero in wallet {UNLESS_UNDONE}, {lock_out}, and the accounts of credit {undo}"
            ),
        ),
        (
            policy(&[&yearly, CREDIT], "accounts: {}"),
            format!(
                "spec.limits: clients start from zero in monthly {UNLESS_UNDONE}, and the accounts of monthly {undo}"
            ),
        ),
        (
            policy(&[&in_tokens, CREDIT], "accounts: {}"),
            format!(
                "spec.limits: clients start from zero in monthly {UNLESS_UNDONE}, and the accounts of monthly {undo}"
            ),
        ),
        (
            policy(&[MONTHLY], "accounts: {}, countBy: [org]"),
            format!(
                "spec.countBy: clients start from zero in monthly {UNLESS_UNDONE}, and the accounts of monthly and credit {undo}"
            ),
        ),
        (
            policy(&[MONTHLY], "accounts: {}, keepUseFor: 0s"),
            format!("spec.limits: the accounts of credit are dropped {NOT_KEPT}"),
        ),
    ] {
        assert_eq!(texts(&edit_warnings(&before, Some(&after))), [expected]);
    }
}

#[test]
fn deletion_removal_of_accounts_and_fewer_periods_get_a_warning() {
    let before = policy(&[MONTHLY, CREDIT], "accounts: {keepPeriods: 12}, keepUseFor: 2d");
    let paths = |after: &Policy| edit_warnings(&before, Some(after)).into_iter().map(|it| it.path).collect::<Vec<_>>();
    assert_eq!(paths(&policy(&[MONTHLY], "")), ["spec.limits", "spec.accounts"]);
    assert_eq!(paths(&policy(&[BURST], "")), ["spec.limits"]);
    assert_eq!(paths(&policy(&[MONTHLY, CREDIT], "accounts: {}")), ["spec.accounts.keepPeriods"]);
    let removed = edit_warnings(&before, Some(&policy(&[MONTHLY], "")));
    assert!(removed[1].message.contains("deleted after 2 days"), "{removed:?}");
    assert_eq!(
        texts(&edit_warnings(&before, None)),
        ["spec.accounts: the deletion retires the policy's accounts; create it again within 2 days to continue them"]
    );
}

#[test]
fn removal_of_an_overflow_says_what_requests_get() {
    let before = policy(&[&MONTHLY.replace("Month", "Month, overflowTo: credit"), CREDIT], "accounts: {}");
    let last = |limits: &[&str], fields| texts(&edit_warnings(&before, Some(&policy(limits, fields)))).pop().unwrap();
    let both = last(&[MONTHLY, CREDIT], "accounts: {}");
    assert!(both.starts_with("spec.limits[0].overflowTo: is removed, so each cost is taken from both"), "{both}");
    let third = last(&[MONTHLY], "accounts: {keepPeriods: 1}");
    assert!(third.contains("is lowered") && third.contains("denied once monthly is used up"), "{third}");
    assert_eq!(edit_warnings(&before, Some(&before)), []);
}

#[test]
fn edit_that_keeps_all_accounts_gets_no_warning() {
    let before = policy(&[MONTHLY, CREDIT, BURST], "accounts: {}");
    let other_terms = MONTHLY.replace("1000", "5, soft: true, timeZone: Asia/Tokyo");
    for after in [before.clone(), policy(&[CREDIT, &other_terms], "accounts: {keepPeriods: 3, thresholds: [50]}")] {
        assert_eq!(edit_warnings(&before, Some(&after)), []);
    }
    assert_eq!(edit_warnings(&policy(&[MONTHLY], ""), None), []);
}

#[test]
fn write_is_warned_of_the_policies_that_it_changes_or_deletes() {
    let both = |name| named_policy(name, &[MONTHLY, CREDIT], "accounts: {}");
    let rules = rules(["changed", "deleted", "same", "stays"].map(both).to_vec());
    let written = [named_policy("changed", &[MONTHLY], "accounts: {}"), both("same"), both("new")];
    let found = write_edit_warnings(&written, |_, name| name.name != "stays", &rules);
    let found: Vec<_> = found.iter().map(|it| format!("{} {}", it.name, it.path)).collect();
    assert_eq!(found, ["default/deleted spec.accounts", "default/changed spec.limits"]);
}

#[test]
fn override_of_a_plan_by_a_key_that_varies_gets_a_warning() {
    let is_warned = |condition: &str, values: &str, fields: &str| {
        let inline = format!("overrides: [{{match: [{{{condition}}}], limits: [{{{values}}}]}}], {fields}");
        !inline_account_warnings(&policy(&[MONTHLY, BURST], &inline)).is_empty()
    };
    let raised = "name: monthly, limit: 5000";
    let accounts = "accounts: {}";
    for key in ["model", "user_id", "username", "x-forwarded-path", "httpMethod", "route", "clientIP", "remote_address"]
    {
        assert!(is_warned(&format!("key: {key}, exact: a"), raised, accounts), "{key}");
    }
    for key in ["plan", "tier", "subscription", "membership", "client_id"] {
        assert!(!is_warned(&format!("key: {key}, exact: a"), raised, accounts), "{key}");
    }
    assert!(is_warned("key: from, cidr: [10.0.0.0/8]", raised, accounts));
    assert!(is_warned("key: model, exact: a", "name: monthly, soft: true", accounts));
    assert!(!is_warned("key: model, exact: a", "name: burst, limit: 50", accounts));
    assert!(!is_warned("key: model, exact: a", raised, "accounts: {}, countBy: [org, model]"));
    assert!(!is_warned("key: model, exact: a", raised, ""));
}

#[test]
fn override_of_a_balance_gets_one_warning_in_files_and_in_writes() {
    let raise =
        |value: &str| format!("match: [{{key: client_id, exact: {value}}}], limits: [{{name: credit, limit: 5}}]");
    let object = |name: &str| document("QuotaOverride", name, &format!("policyRef: {{name: orgs}}, {}", raise(name)));
    let spec = format!("limits: [{CREDIT}], accounts: {{}}, overrides: [{{{}}}, {{{}}}]", raise("a"), raise("b"));
    let text = [document("QuotaPolicy", "orgs", &spec), object("c"), object("d")].join("\n---\n");
    let files = parse_files([("all.yaml", text.as_bytes())]).unwrap();
    let message = "the limit of the Balance credit is only what new accounts start with, so the override changes no \
                   existing balance; use a grant for those";
    let of_objects = format!("{message} (the same for 1 more)");
    assert_eq!(
        texts(&files.warnings),
        [
            format!("all.yaml: document 1: spec.overrides[0].limits: {message}"),
            format!("all.yaml: document 2: spec.limits: {of_objects}")
        ]
    );
    let rules = rules(files.policies.clone());
    let messages = |policies, overrides| {
        write_warnings((policies, overrides), |_| false, &rules).into_iter().map(|it| it.message).collect::<Vec<_>>()
    };
    assert_eq!(messages(&files.policies, &[]), [message]);
    assert_eq!(messages(&[], &files.overrides), [of_objects]);
}

#[test]
fn exemption_that_depends_on_a_key_outside_count_by_gets_one_warning() {
    let rule = |key: &str, rest: &str| format!("{{match: [{{key: {key}, exact: a}}], {rest}}}");
    let plan = rule("plan", "limits: [{name: monthly, limit: 5}]");
    let partner = rule("plan", "exempt: true");
    let own = rule("client_id", "exempt: true");
    let above = rule("client_id", "exempt: true, priority: 1");
    for (overrides, fields, expected) in [
        (partner.clone(), "accounts: {}", 1),
        (format!("{plan}, {own}"), "accounts: {}", 1),
        (format!("{plan}, {above}"), "accounts: {}", 0),
        (own, "accounts: {}", 0),
        (partner, "", 0),
    ] {
        let found = inline_account_warnings(&policy(&[MONTHLY], &format!("overrides: [{overrides}], {fields}")));
        assert_eq!(found.len(), expected, "{overrides}: {found:?}");
        assert!(found.iter().all(|it| it.message.contains(r#"exempt depends on "plan""#)), "{found:?}");
    }
}
