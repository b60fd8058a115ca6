//! Each client library has its own list of the error codes after which a request may have been charged.

use std::collections::BTreeSet;
use std::fs;

use quorate_harness::files::repository_path;

/// The quoted words between `start` and `end`.
fn codes(file: &str, start: &str, end: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(repository_path(file)).unwrap();
    let list = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    let (list, _) = list.unwrap_or_else(|| panic!("{file} has no {start}"));
    list.split('"').skip(1).step_by(2).map(ToOwned::to_owned).collect()
}

#[test]
fn all_libraries_have_the_same_uncertain_codes_and_the_reference_lists_them() {
    let rust = codes("client/src/calls.rs", "const UNCERTAIN_CODES", "];");
    assert!(!rust.is_empty());
    for (file, start, end) in [
        ("client/go/errors.go", "func isUncertain(", "}"),
        ("client/python/src/quorate/_steps.py", "UNCERTAIN_CODES = ", ")"),
        ("client/typescript/src/failures.ts", "const UNCERTAIN_CODES", ")"),
    ] {
        assert_eq!(codes(file, start, end), rust, "{file}");
    }
    let reference = fs::read_to_string(repository_path("docs/reference/errors.md")).unwrap();
    for code in rust {
        assert!(reference.contains(&format!("\n| `{code}` |")), "docs/reference/errors.md lacks {code}");
    }
}
