//! The targets that a log filter can name.

use std::fs;
use std::path::Path;

use super::{Names, read};

/// The section with the paths of the modules that log.
pub const LOG_TARGETS: &str = "log targets";

/// Adds the targets of the tracing macros in a source file, or in all below a directory. `module` is its module path.
fn add_log_targets_of(names: &mut Names, path: &Path, module: &str) {
    if path.is_dir() {
        for path in fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()) {
            match path.file_stem().unwrap().to_str().unwrap() {
                "tests" | "testing" => {}
                "lib" | "mod" => add_log_targets_of(names, &path, module),
                name => add_log_targets_of(names, &path, &format!("{module}::{name}")),
            }
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let text = read(path);
        let code = text.split("\nmod tests {").next().unwrap();
        let calls = ["trace!(", "debug!(", "info!(", "warn!(", "error!(", "event!(", "span!("];
        // A module that has moved keeps its released target in this constant.
        let kept = code.split_once("const LOG_TARGET: &str = \"").and_then(|(_, rest)| rest.split('"').next());
        for arguments in calls.into_iter().flat_map(|call| code.split(call).skip(1)) {
            let module = kept.filter(|_| arguments.trim_start().starts_with("target: LOG_TARGET")).unwrap_or(module);
            match arguments.trim_start().strip_prefix("target: \"") {
                Some(rest) => names.section("named log targets").insert(rest.split('"').next().unwrap().to_owned()),
                None => names.section(LOG_TARGETS).insert(module.to_owned()),
            };
        }
    }
}

/// Adds the targets that a log filter can name, from the operator, the node, and the crates in the node's directory.
pub fn add_log_targets(names: &mut Names, source: &Path) {
    let inner = fs::read_dir(source.join("node")).unwrap().map(|entry| entry.unwrap().path());
    let directories = inner.chain([source.join("node"), source.join("operator")]);
    for directory in directories.filter(|directory| directory.join("src").is_dir()) {
        let manifest = read(&directory.join("Cargo.toml"));
        let package = manifest.lines().find_map(|line| line.strip_prefix("name = ")).unwrap();
        add_log_targets_of(names, &directory.join("src"), &package.trim_matches('"').replace('-', "_"));
    }
}

#[test]
fn log_targets_are_found_in_the_node_and_in_its_inner_crates() {
    let source = tempfile::tempdir().unwrap();
    for (path, text) in [
        ("node/Cargo.toml", "name = \"quorate-node\""),
        ("node/src/cli/mod.rs", "info!(\"a\");"),
        ("node/src/cli/audit.rs", "info!(\n    target: \"audit\", \"a\");"),
        ("node/src/cli/silent.rs", "#[cfg(test)]\nmod tests { info!(\"a\"); }"),
        ("node/disk/Cargo.toml", "name = \"quorate-disk\""),
        ("node/disk/src/log/tail.rs", "tracing::warn!(\"a\");"),
    ] {
        let path = source.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let mut names = Names::default();
    add_log_targets(&mut names, source.path());
    assert_eq!(names.text(), "# log targets\nquorate_disk::log::tail\nquorate_node::cli\n# named log targets\naudit\n");
}
