use std::fs;

use super::*;

/// The violations in a crate of these files, each with its `use` line, whose layers are `upper` and `lower`.
fn found(files: &[(&str, &str)]) -> Vec<String> {
    let src = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = src.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    violations(src.path(), &layers("// Layers:\n//   upper\n//     # decides\n//   lower  # knows nothing\n\n// other"))
}

#[test]
fn modules_use_lower_layers_only_nothing_is_reported() {
    let upper = "use crate::lower::{self, Thing};\n#[cfg(test)]\nmod tests { use super::*; }";
    assert_eq!(
        found(&[("lib.rs", "mod upper; mod lower;"), ("upper.rs", upper), ("lower.rs", "pub struct Thing;")]),
        [""; 0]
    );
}

#[test]
fn upward_import_or_path_is_reported() {
    let upper = ("upper.rs", "pub struct Thing;");
    for lower in ["use crate::upper::Thing;", "fn f() { crate::upper::f(); }", "fn f() { assert!(super::upper::f()); }"]
    {
        let found = found(&[upper, ("lower.rs", lower)]);
        assert!(found.len() == 1 && found[0].starts_with("lower uses "), "{lower}: {found:?}");
    }
}

#[test]
fn import_through_an_export_counts_for_the_module_that_defines_it() {
    let files = [
        ("lower/mod.rs", "mod one; mod two; pub use one::One; pub use two::Two;"),
        ("lower/one.rs", "use super::Two; pub struct One;"),
        ("lower/two.rs", "use super::One; pub struct Two;"),
        ("upper.rs", ""),
    ];
    assert_eq!(found(&files), ["cycle in lower/: [\"one\", \"two\"]"]);
}

#[test]
fn modules_missing_in_the_page_or_in_the_crate_are_reported() {
    assert_eq!(
        found(&[("upper.rs", ""), ("new.rs", "")]),
        ["new is in no layer", "lower is in a layer, but does not exist"]
    );
}

#[test]
fn methods_outside_the_layer_of_their_type_and_cycles_of_methods_are_reported() {
    let upper = ("upper.rs", "use crate::lower::Thing; impl Thing { fn f(&self) {} }");
    assert_eq!(found(&[upper, ("lower.rs", "pub struct Thing;")]), ["upper adds methods to Thing of lower"]);
    let files = [
        ("lower/mod.rs", "mod one; mod two; pub struct Thing;"),
        ("lower/one.rs", "use super::Thing; impl Thing { fn one(&self) { self.two() } }"),
        ("lower/two.rs", "use super::Thing; impl Thing { fn two(&self) { Self::one(self) } }"),
        ("upper.rs", ""),
    ];
    assert_eq!(found(&files), ["cycle in lower/: [\"one\", \"two\"]"]);
}
