//! The scripts that build and select tests.

use std::collections::BTreeSet;
use std::process::{Command, Output};

use quorate_harness::files::repository_path;

fn with_scripts(line: &str) -> Output {
    let line = format!("source tests/common.sh && source tests/units.sh && {line}");
    Command::new("bash").args(["-c", &line]).current_dir(repository_path("")).output().unwrap()
}

/// Each package of a selection, with its features.
fn packages(selection: &str) -> BTreeSet<String> {
    // Without `--target`, a library that programs and build scripts both use is listed with the dependencies of only one use.
    let tree = r#""$cargo" tree --locked --target host-tuple --prefix none --format '{p} {f}'"#;
    let output = with_scripts(&format!("{tree} {selection}"));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.replace(" (*)", "")).collect()
}

/// One library with other features is enough to compile most of our crates twice.
#[test]
fn programs_and_all_tests_share_their_libraries() {
    let all = packages("--workspace");
    for selection in [
        "--workspace --edges no-dev",
        r#""${node_packages[@]/#/--package=}" --package quorate-system-tests"#,
        r#""${without_simulation[@]}""#,
    ] {
        assert_eq!(&packages(selection) - &all, BTreeSet::new(), "{selection}");
    }
}

#[test]
fn arguments_that_select_no_test_are_noticed() {
    let program = std::env::current_exe().unwrap();
    let selects =
        |arguments| with_scripts(&format!("selects_tests '{}' {arguments}", program.display())).status.success();
    assert_eq!(["", "builds::"].map(selects), [true; 2]);
    assert_eq!(["misspelt", "builds:: --ignored", "builds:: --skip builds::"].map(selects), [false; 3]);
}
