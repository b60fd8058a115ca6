//! Each client library has its own list of the error codes after which a request may have been charged.

use std::collections::BTreeSet;
use std::fs;

use quorate_harness::files::repository_path;

/// The quoted words between `start` and `end`, and the values of the constants that are named there.
fn codes(file: &str, start: &str, end: &str) -> BTreeSet<String> {
    let text = fs::read_to_string(repository_path(file)).unwrap();
    let list = text.split_once(start).and_then(|(_, rest)| rest.split_once(end));
    let (list, _) = list.unwrap_or_else(|| panic!("{file} has no {start}"));
    let is_upper_case = |c: char| c.is_ascii_uppercase() || c == '_';
    let words = list.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let constants = words.filter(|word| !word.is_empty() && word.chars().all(is_upper_case));
    let values = constants.map(|name| {
        // A constant is defined in the first line that has its name before a `=`.
        let mut assignments = text.lines().filter_map(|line| line.split_once(" = "));
        let value = assignments.find(|(left, _)| left.contains(name)).and_then(|(_, right)| quoted(right).next());
        value.unwrap_or_else(|| panic!("{file} does not define {name}"))
    });
    quoted(list).chain(values).map(ToOwned::to_owned).collect()
}

fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split('"').skip(1).step_by(2)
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
