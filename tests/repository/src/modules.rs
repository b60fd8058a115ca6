//! Every file of tests belongs to a module. Cargo ignores one that does not, and its tests then never run.

use std::fs;
use std::path::{Path, PathBuf};

use quorate_harness::files::repository_path;

/// The files `tests.rs` below a folder that the module of their folder does not declare.
fn undeclared(folder: &Path) -> Vec<PathBuf> {
    let modules = [folder.with_extension("rs"), folder.join("mod.rs"), folder.join("lib.rs"), folder.join("main.rs")];
    let declares = |module: &PathBuf| fs::read_to_string(module).is_ok_and(|text| text.contains("mod tests;"));
    let own = Some(folder.join("tests.rs")).filter(|tests| tests.exists() && !modules.iter().any(declares));
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap).filter(|entry| entry.file_type().unwrap().is_dir());
    let is_ours = |name: &str| !name.starts_with('.') && !["target", "node_modules"].contains(&name);
    let folders = entries.filter(|entry| is_ours(&entry.file_name().to_string_lossy()));
    folders.flat_map(|entry| undeclared(&entry.path())).chain(own).collect()
}

#[test]
fn every_file_of_tests_is_declared() {
    assert_eq!(undeclared(&repository_path("")), [] as [PathBuf; 0]);
}

#[test]
fn file_that_no_module_declares_is_found() {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in [("known", "mod tests;"), ("forgotten", "")] {
        fs::create_dir(folder.path().join(name)).unwrap();
        fs::write(folder.path().join(name).join("tests.rs"), "").unwrap();
        fs::write(folder.path().join(name).with_extension("rs"), text).unwrap();
    }
    assert_eq!(undeclared(folder.path()), [folder.path().join("forgotten/tests.rs")]);
}
