use std::fs;

use super::*;
use crate::text::saved_forms;

mod bindings;
mod plans;

const POLICY: &str = "apiVersion: quorate.dev/v1alpha1
kind: QuotaPolicy
metadata: {name: search, namespace: shop}
spec:
  limits:
  - {name: daily, algorithm: FixedWindow, limit: 10, window: 24h}
";

fn named(name: &str) -> String {
    POLICY.replace("search", name)
}

fn names(policies: &[Policy]) -> Vec<String> {
    policies.iter().map(|policy| policy_ref(&policy.name)).collect()
}

fn words(errors: &[FileError]) -> Vec<String> {
    errors.iter().map(ToString::to_string).collect()
}

fn parse<const N: usize>(files: [(&str, &str); N]) -> Result<Vec<Policy>, Vec<FileError>> {
    parse_files(files.map(|(name, text)| (name, text.as_bytes()))).map(|files| files.policies)
}

fn read(path: &Path) -> Result<Vec<Policy>, ReadError> {
    read_policies(&[path], false).map(|files| files.policies)
}

fn folder_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (file, text) in files {
        let path = folder.path().join(file);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    folder
}

fn as_json(yaml: &str) -> String {
    serde_json::to_string_pretty(&serde_yaml::from_str::<Value>(yaml).unwrap()).unwrap().replace("  ", "\t")
}

fn invalid(path: &Path) -> Vec<FileError> {
    match read(path) {
        Err(ReadError::Invalid(errors)) => errors,
        other => panic!("not refused for errors in files: {other:?}"),
    }
}

#[test]
fn policies_of_several_documents_are_returned_in_order() {
    let first = format!("# a comment\n---\n{}---\n---\n# empty\n---\n{}", named("a"), named("b"));
    let second = named("c");
    let policies = parse([("1.yaml", first.as_str()), ("2.yaml", &second), ("3.yaml", "")]).unwrap();
    assert_eq!(names(&policies), ["shop/a", "shop/b", "shop/c"]);
}

#[test]
fn all_errors_in_files_are_reported_with_their_position() {
    let first = format!(
        "{}---\n{}---\n{}",
        named("a").replace("24h", "60"),
        named("b").replace("QuotaPolicy", "Secret"),
        named("c").replace("limit: 10", "limit: -1").replace("name: daily", "name: Daily")
    );
    let second = format!("{}---\na: b: c\n---\n{}", named("d"), named("e").replace("24h", "60"));
    assert_eq!(
        words(&parse([("1.yaml", first.as_str()), ("2.yaml", &second)]).unwrap_err()),
        [
            r#"1.yaml: document 1: spec.limits[0].window: "60" is not a duration; write it like 90s, 1h30m or 500ms"#,
            r#"1.yaml: document 2: kind: "Secret" is not supported here; write QuotaPolicy"#,
            "1.yaml: document 3: spec.limits[0].name: \"Daily\" is not a limit's name; use at most 63 lower case letters, \
             digits and '-', with a letter or digit at both ends",
            "1.yaml: document 3: spec.limits[0].limit: -1 is out of bounds; give 0 to 1000000000000000",
            "2.yaml: document 2: is not valid YAML: mapping values are not allowed in this context at line 8 column 5",
        ]
    );
}

#[test]
fn duplicate_policy_is_refused_with_both_positions() {
    let two = format!("{}---\n{}", named("other"), named("search"));
    assert_eq!(
        words(&parse([("1.yaml", two.as_str()), ("2.yaml", POLICY)]).unwrap_err()),
        ["2.yaml: document 1: metadata.name: shop/search is already in 1.yaml, document 2; keep one of them"]
    );
    let elsewhere = POLICY.replace("namespace: shop", "namespace: mall");
    assert_eq!(parse([("1.yaml", POLICY), ("2.yaml", &elsewhere)]).unwrap().len(), 2);
}

#[test]
fn file_with_too_many_bytes_or_documents_is_refused() {
    let long = "a".repeat(TEXT_BYTES_MAX + 1);
    let many = "---\n".repeat(10_001);
    assert_eq!(
        words(&parse([("long.yaml", long.as_str()), ("many.yaml", &many)]).unwrap_err()),
        [
            "long.yaml: has more than 1048576 bytes; split it",
            "many.yaml: document 10001: is one of more than 10000 documents; split the text"
        ]
    );
}

#[test]
fn yaml_files_of_a_folder_are_read_in_order_of_their_names() {
    let folder = tempfile::tempdir().unwrap();
    for (file, text) in [
        ("b.yaml", named("b")),
        ("a.yml", named("a")),
        ("notes.txt", "not: yaml: at all".to_owned()),
        (".hidden.yaml", "not: yaml: at all".to_owned()),
    ] {
        fs::write(folder.path().join(file), text).unwrap();
    }
    fs::create_dir(folder.path().join("nested")).unwrap();
    fs::write(folder.path().join("nested/c.yaml"), named("c")).unwrap();
    assert_eq!(names(&read(folder.path()).unwrap()), ["shop/a", "shop/b"]);
}

#[test]
fn folder_without_policy_files_is_not_an_empty_set() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path();
    let message = || match read(path) {
        Err(ReadError::NoFile(error)) => error.to_string(),
        other => panic!("{other:?}"),
    };
    let expected = format!("{}: there is no policy file (*.yaml, *.yml, *.json) in it", path.display());
    assert_eq!(message(), expected);
    fs::write(path.join("notes.txt"), "").unwrap();
    for (subfolder, file) in [("shop", "a.yaml"), ("mall", "b.yml"), ("other", "c.txt"), ("..data", "d.yaml")] {
        fs::create_dir(path.join(subfolder)).unwrap();
        fs::write(path.join(subfolder).join(file), POLICY).unwrap();
    }
    assert_eq!(
        message(),
        format!(
            "{expected}; {}/mall/b.yml: contains shop/search, but is not read because it is in a subfolder",
            path.display()
        )
    );
    // An existing file without documents does mean "no policies".
    fs::write(path.join("none.yaml"), "# nothing\n").unwrap();
    assert_eq!(read(path), Ok(vec![]));
}

#[test]
fn single_file_is_read_whatever_its_name_is() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.yaml");
    let text = folder.path().join("a.txt");
    fs::write(&file, POLICY).unwrap();
    fs::write(&text, POLICY).unwrap();
    fs::write(folder.path().join("b.yaml"), named("b")).unwrap();
    assert_eq!(names(&read(&file).unwrap()), ["shop/search"]);
    assert_eq!(read(&text), read(&file));
}

#[test]
fn all_unreadable_files_of_a_folder_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink("missing", folder.path().join("a.yaml")).unwrap();
    fs::write(folder.path().join("b.yaml"), b"a: \xff").unwrap();
    fs::write(folder.path().join("c.yaml"), "a: 1").unwrap();
    let errors = words(&invalid(folder.path()));
    assert_eq!(errors.len(), 4, "{errors:?}");
    for (error, file, message) in [
        (&errors[0], "a.yaml", "cannot be read: "),
        (&errors[1], "b.yaml", "is not UTF-8: line 1 has the byte 0xFF"),
        (&errors[2], "c.yaml", "document 1: apiVersion: is missing"),
        (&errors[3], "c.yaml", "document 1: kind: is missing"),
    ] {
        assert!(error.starts_with(&format!("{}: {message}", folder.path().join(file).display())), "{error}");
    }
    let missing = folder.path().join("missing");
    let errors = words(&invalid(&missing));
    assert!(errors[0].starts_with(&format!("{}: cannot be read: ", missing.display())), "{errors:?}");
}

#[test]
fn file_of_ten_megabytes_is_refused_without_loading_it() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("a.yaml"), "#".repeat(10 << 20)).unwrap();
    let errors = words(&invalid(folder.path()));
    assert!(errors[0].ends_with("a.yaml: has more than 1048576 bytes; split it"), "{errors:?}");
}

#[test]
fn sample_policies_are_valid() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../manifests/samples/policies");
    let policies = read(&folder).unwrap();
    assert_eq!(
        names(&policies),
        ["shop/search", "shop/acme-hourly", "shop/acme-uploads", "default/per-client", "llm/teams"]
    );
    assert_eq!(policies[0].overrides[1].limits[0].burst, 200);
}

#[test]
fn policy_means_the_same_however_it_is_saved() {
    let clean = POLICY.replace("limit: 10,", "limit: 1000,") + "  match: [{key: user, any: true}]\n";
    let indented = clean.replace('\n', "\n  ");
    let texts = [
        clean.replace("1000", "1_000").replace("true", "yes").replace("24h", "1d"),
        clean.replace("1000", "1e3").replace("24h", "86400000ms"),
        clean.replace("1000", "1000.0").replace("spec:", "spec:\n  domain:\n  overrides: null # none yet"),
        clean.replace("{name: daily,", "{<<: {name: other, limit: 1}, name: daily,"),
        clean.replace("shop}", "shop, labels: {1: a, limit: '1_0', b: null}, deletionTimestamp: x, selfLink: ''}"),
        format!("apiVersion: v1\nkind: List\nmetadata: {{}}\nitems:\n- {indented}"),
        format!("revision: 7\npolicies:\n- {indented}owner: api\n"),
        format!("apiVersion: v1\nkind: ConfigMap\ndata: {{80: web}}\n---\n{clean}...\n"),
        as_json(&clean).replace("\"shop\"", r#""shop", "annotations": {"a": "\ud83d\ude00"}"#),
        as_json("{apiVersion: v1, kind: Namespace}") + &as_json(&clean),
    ];
    let expected = parse([("a.yaml", &clean)]).unwrap();
    for text in &texts {
        for (form, bytes) in saved_forms(text) {
            let read = parse_files([("a.yaml", &bytes[..])]).map(|files| files.policies);
            assert_eq!(read.as_ref(), Ok(&expected), "{form}: {text}");
        }
    }
}

#[test]
fn other_objects_are_skipped_with_a_note_but_never_mean_no_policies() {
    let service = "apiVersion: v1\nkind: Service\n";
    let files = [("a.yaml", POLICY), ("kustomization.yaml", "resources: [a.yaml]"), ("web.yaml", service)];
    let read = parse_files(files.map(|(name, text)| (name, text.as_bytes()))).unwrap();
    let notes = words(&read.warnings);
    assert!(notes[0].starts_with("kustomization.yaml: document 1: is skipped, so it changes no policy"), "{notes:?}");
    assert_eq!(notes[1..], [r#"web.yaml: document 1: is skipped: its kind is "Service""#]);
    assert!(words(&parse([("web.yaml", service)]).unwrap_err())[0].contains("there is no QuotaPolicy next to it"));
    for (right, typo) in [("quorate.dev", "qourate.dev"), ("QuotaPolicy", "QuotaPolicies")] {
        assert!(parse([("a.yaml", POLICY), ("b.yaml", &named("b").replace(right, typo))]).is_err(), "{typo}");
    }
}

#[test]
fn skipped_files_with_policies_are_named() {
    let folder = folder_with(&[
        ("a.yaml", &named("a")),
        ("a.json", &as_json(&named("a"))),
        ("a.yaml~", &named("a")),
        ("team/deep/b.yaml", &named("b")),
        ("c.YAML", &named("c")),
        ("d.json", &as_json(&named("d"))),
        ("e.yaml.txt", &named("e").replace("24h", "invalid")),
        ("package.json", "{\"name\": // not even JSON"),
        ("README.md", "Each file has a QuotaPolicy: one."),
        ("..data/f.yaml", &named("f")),
    ]);
    std::os::unix::fs::symlink("..", folder.path().join("team/up")).unwrap();
    let found = |is_recursive| {
        let files = read_policies(&[folder.path()], is_recursive).unwrap();
        let skipped = files.skipped.iter().flat_map(|file| &file.policies).map(policy_ref);
        (names(&files.policies).join(" "), skipped.collect::<Vec<_>>().join(" "))
    };
    assert_eq!(found(false), ("shop/a shop/c shop/d".to_owned(), "shop/e shop/b".to_owned()));
    assert_eq!(found(true), ("shop/a shop/c shop/d shop/b".to_owned(), "shop/e".to_owned()));
}

#[test]
fn skipped_file_with_an_error_may_contain_every_policy_that_it_names() {
    let folder = folder_with(&[("a.yaml", &named("a")), ("team/b.yaml", &(named("b") + "bad: ["))]);
    let files = read_policies(&[folder.path()], false).unwrap();
    assert!(files.skipped[0].to_string().contains("b.yaml: contains a QuotaPolicy, but is not read"));
    assert_eq!(["shop/b", "shop/c"].map(|policy| files.skipped[0].may_contain(policy)), [true, false]);
}

#[test]
fn value_with_a_comma_or_a_point_is_never_cut_short() {
    for (old, new, cause) in [
        ("limit: 10,", "limit: 10,000,", "write numbers without commas"),
        ("limit: 10,", "limit: 1,500,", "write numbers without commas"),
        ("limit: 10,", "limit: 10.000,", "10.000 may mean 10 or 10000; write it without a point"),
        ("24h}", "24h, burst:5}", "burst:5: is read as one name; write a space after the colon"),
        ("namespace: shop", "namespace:shop", "write a space after the colon"),
        ("spec:", "spec:\n  match: [{key: k, exact: acme,globex}]", "spec.match[0].globex: is not a known field"),
    ] {
        let errors = words(&parse([("a.yaml", &POLICY.replace(old, new))]).unwrap_err());
        assert!(errors[0].contains(cause), "{new}: {errors:?}");
    }
}

#[test]
fn pipe_or_device_without_a_policy_is_not_an_empty_set() {
    assert_eq!(words(&invalid(Path::new("/dev/null"))), ["/dev/null: contains no policy"]);
}

#[test]
fn likely_mistake_is_a_warning_with_its_place() {
    let text = format!("{POLICY}  countBy: ['tenant, user']\n");
    let warnings = words(&parse_files([("a.yaml", text.as_bytes())]).unwrap().warnings);
    assert!(warnings.len() == 1 && warnings[0].starts_with("a.yaml: document 1: spec.countBy[0]: "), "{warnings:?}");
}

#[test]
fn more_policies_than_a_cluster_takes_are_refused() {
    let json = serde_json::to_string(&serde_yaml::from_str::<Value>(POLICY).unwrap()).unwrap();
    let all: Vec<_> = (0..=POLICIES_MAX).map(|i| json.replace("search", &format!("p{i}"))).collect();
    let texts: Vec<_> = all.chunks(4096).map(<[String]>::concat).collect();
    let read = |count: usize| parse_files(texts[..count].iter().map(|text| ("a.json", text.as_bytes())));
    assert!(words(&read(4).unwrap().warnings)[0].starts_with("a.json: document 4095: may not fit"));
    assert!(words(&read(5).unwrap_err())[0].contains("does not fit: a cluster takes at most 16384 policies"));
}

const OVERRIDE: &str = "apiVersion: quorate.dev/v1alpha1
kind: QuotaOverride
metadata: {name: acme, namespace: shop}
spec:
  policyRef: {name: search}
  match: [{key: client_id, exact: acme}]
  limits: [{name: daily, limit: 1000}]
";

fn read_text(text: &str) -> Result<PolicyFiles, Vec<FileError>> {
    parse_files([("a.yaml", text.as_bytes())])
}

#[test]
fn overrides_with_the_same_conditions_are_a_warning_at_the_one_that_loses() {
    let twin = OVERRIDE.replacen("name: acme", "name: a-first", 1);
    let files = read_text(&format!("{POLICY}---\n{OVERRIDE}---\n{twin}")).unwrap();
    let expected = "a.yaml: document 2: spec.match: has no effect: the override shop/a-first has the same conditions, and \
                    comes first by name; delete one of the two, or give this one a priority above 0";
    assert_eq!(words(&files.warnings), [expected]);
    let files = read_text(&format!("{POLICY}---\n{OVERRIDE}  priority: 4\n---\n{twin}")).unwrap();
    let expected = "a.yaml: document 3: spec.match: has no effect: the override shop/acme has the same conditions, and a \
                    higher priority; delete one of the two, or give this one a priority above 4";
    assert_eq!(words(&files.warnings), [expected]);
}

#[test]
fn overrides_are_read_from_documents_lists_and_exports() {
    let expected = read_text(OVERRIDE).unwrap().overrides;
    let policy = POLICY.replace('\n', "\n  ");
    let indented = OVERRIDE.replace('\n', "\n  ");
    for text in [
        format!("{OVERRIDE}---\n{POLICY}"),
        format!("apiVersion: v1\nkind: List\nitems:\n- {indented}status: {{client: acme}}\n- {policy}"),
        format!("{POLICY}---\nrevision: 7\nnext: shop/acme\noverrides:\n- {indented}owner: direct\n"),
    ] {
        let files = read_text(&text).unwrap();
        assert_eq!((files.policies.len(), &files.overrides, words(&files.warnings)), (1, &expected, vec![]), "{text}");
        assert!(files.missing_policies.is_empty());
    }
    assert_eq!(
        words(
            &read_text(&format!("{OVERRIDE}---\n{OVERRIDE}---\n{}", OVERRIDE.replace("Override", "Overide")))
                .unwrap_err()
        ),
        [
            "a.yaml: document 2: metadata.name: shop/acme is already in a.yaml, document 1; keep one of them",
            "a.yaml: document 3: kind: \"QuotaOveride\" is not supported here; write QuotaOverride"
        ]
    );
}

#[test]
fn overrides_without_an_effect_cause_one_warning_for_each_cause() {
    let of =
        |name: &str, old: &str, new: &str| OVERRIDE.replace("name: acme", &format!("name: {name}")).replace(old, new);
    let documents = [
        format!("{POLICY}  match: [{{key: client_id, prefix: a}}]\n"),
        of("a", "daily", "hourly"),
        of("b", "daily", "hourly"),
        of("c", "exact: acme", "exact: globex"),
        of("d", "search", "gone"),
        of("e", "1000}]", "1000}]\n  expiresAt: 2001-01-01T00:00:00Z"),
    ];
    let files = read_text(&documents.join("---\n")).unwrap();
    let found = [words(&files.warnings), words(&files.missing_policies.into_values().collect::<Vec<_>>())].concat();
    let starts = [
        "a.yaml: document 2: spec.limits: has no effect on shop/search (the same for 1 more): ",
        "a.yaml: document 4: spec.match: has no effect on shop/search: its conditions exclude those of the policy",
        "a.yaml: document 5: spec.policyRef.name: shop/gone is not in these files",
    ];
    assert!(found.len() == 3 && found.iter().zip(starts).all(|(it, start)| it.starts_with(start)), "{found:?}");
}

#[test]
fn unreachable_limit_is_a_warning_until_an_override_raises_the_other() {
    let acme = named("acme").replace("limit: 10,", "limit: 1000,") + "  match: [{key: client_id, exact: acme}]\n";
    let warnings = |more: &str| words(&read_text(&format!("{POLICY}---\n{acme}---\n{more}")).unwrap().warnings);
    let found = warnings(&OVERRIDE.replace("exact: acme", "exact: globex"));
    let start = "a.yaml: document 2: spec.limits[0]: the limit daily (1000 per 24h) can never be reached";
    assert!(found.len() == 1 && found[0].starts_with(start), "{found:?}");
    assert_eq!(warnings(OVERRIDE), [""; 0]);
}

#[test]
fn override_beyond_the_limit_of_another_policy_is_a_warning() {
    let files = read_text(&format!("{POLICY}---\n{}---\n{OVERRIDE}", named("other"))).unwrap();
    let found = words(&files.warnings);
    let start = "a.yaml: document 3: spec.limits: the limit daily (1000 per 24h) can never";
    assert!(found.len() == 1 && found[0].starts_with(start) && found[0].contains("shop/other"), "{found:?}");
}

#[test]
fn network_as_an_exact_value_is_a_warning() {
    let files = read_text(&format!("{POLICY}---\n{}", OVERRIDE.replace("exact: acme", "exact: 10.0.0.0/8"))).unwrap();
    assert!(words(&files.warnings).concat().contains("write a condition with cidr"), "{:?}", files.warnings);
}

#[test]
fn overrides_in_json_are_read_and_those_of_skipped_files_are_named() {
    let folder = folder_with(&[("a.json", &as_json(OVERRIDE)), ("team/b.yaml", &OVERRIDE.replace("acme", "b"))]);
    let files = read_policies(&[folder.path()], false).unwrap();
    let skipped = &files.skipped[0];
    assert_eq!(
        (files.overrides.len(), skipped.may_contain_override("shop/b"), skipped.may_contain("shop/b")),
        (1, true, false)
    );
    assert!(skipped.to_string().contains("b.yaml: contains shop/b, but is not read"), "{skipped}");
}

#[test]
fn array_is_read_like_its_items_unless_it_is_empty() {
    let expected = read_text(&format!("{POLICY}---\n{OVERRIDE}")).unwrap();
    let array = format!("[\n\t{},\n\t{}\n]", as_json(POLICY), as_json(OVERRIDE));
    for file in ["a.json", "a.yaml"] {
        assert_eq!(parse_files([(file, array.as_bytes())]).as_ref(), Ok(&expected), "{file}");
    }
    for (text, start) in [
        (array.replace("policyRef", "policy"), "a.yaml: document 1: [1].spec.policy: is not a known field"),
        ("[]".to_owned(), "a.yaml: document 1: is an empty list"),
    ] {
        let errors = words(&read_text(&text).unwrap_err());
        assert!(errors.len() == 1 && errors[0].starts_with(start), "{errors:?}");
    }
}

#[test]
fn expiry_is_read_as_a_number_and_the_examples_in_its_error_work() {
    let expiry = |text: &str| {
        let read = read_text(&OVERRIDE.replace("1000}]", &format!("1000}}]\n  expiresAt: {text}")));
        read.map(|files| files.overrides[0].expires_at.unwrap().seconds()).map_err(|errors| words(&errors).concat())
    };
    for text in ["1931000000", "'1931000000'", "1931000000000", "1930999999.5", "1.931e9", "2031-03-11 12:53:20 UTC"] {
        assert_eq!(expiry(text), Ok(1_931_000_000), "{text}");
    }
    for text in ["0", "20310311", "true", "2031-03-11"] {
        let error = expiry(text).unwrap_err();
        let examples: Vec<_> = error.split("like ").skip(1).map(|it| expiry(it.split(',').next().unwrap())).collect();
        assert_eq!(examples, [Ok(1_801_353_600), Ok(1_801_353_600)], "{error}");
    }
}
