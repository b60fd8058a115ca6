//! Defaults, shared counters, lockouts and templates. Their refusals are in the tables of `crds/tests/admission`.

use quorate_limits::feature_level::EVERYDAY;

use super::*;

#[test]
fn short_policy_equals_the_one_that_names_the_defaults() {
    let spec = |name: &str, algorithm: &str| {
        let inline = format!("{{match: [{{key: k, exact: v}}], limits: [{{{name} limit: 5}}]}}");
        parse(&format!("{{limits: [{{{name} {algorithm} limit: 100, window: 1m}}], overrides: [{inline}]}}")).unwrap()
    };
    let long = spec("name: default,", "algorithm: SlidingWindow,");
    assert_eq!(spec("", ""), long);
    assert_eq!(spec("name: null,", "algorithm: null,"), long);
    assert!(long.feature_level() < EVERYDAY);
}

#[test]
fn field_of_another_algorithm_gets_one_error_that_names_it() {
    for (fields, algorithm) in [
        ("period: Day", "CalendarWindow"),
        ("period: Day, window: 1m", "CalendarWindow"),
        ("burst: 5, window: 1m", "TokenBucket"),
        ("holdTimeout: 1m", "Concurrency"),
        ("holdTimeout: 1m, window: 1m", "Concurrency"),
    ] {
        let errors = parse(&limits_with(&format!("{{limit: 1, {fields}}}"))).unwrap_err();
        assert!(errors.len() == 1 && errors[0].contains(&format!("write algorithm: {algorithm}")), "{errors:?}");
    }
}

#[test]
fn only_an_empty_list_makes_one_counter_for_everybody() {
    for (field, keys) in [("countBy: []", &[][..]), ("countBy: null", &["client_id"]), ("", &["client_id"])] {
        assert_eq!(parse(&format!("{{limits: [{DAILY}], {field}}}")).unwrap().count_by, keys);
    }
}

#[test]
fn inline_override_keeps_the_lockout_of_its_policy() {
    let inline = "{match: [{key: k, exact: v}], limits: [{limit: 9, window: 15m}]}";
    let policy =
        parse(&format!("{{limits: [{{limit: 5, window: 10m, blockFor: 15m}}], overrides: [{inline}]}}")).unwrap();
    assert_eq!([policy.limits[0].block_ns, policy.overrides[0].limits[0].block_ns], [900_000_000_000; 2]);
}
