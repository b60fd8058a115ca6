//! Every name that a release offered still exists. `tests/releases/README.md` describes the lists.
//!
//! The same code lists the names of this version for the comparison, and those of a release for its `names.txt`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_harness::cluster::binary;
use quorate_harness::files::{repository_path, target_folder};

use self::log_targets::{LOG_TARGETS, add_log_targets};
use self::programs::{add_command, add_documented_metrics, add_hidden_flags, add_node};
use self::schemas::{add_chart_values, add_resources};
use self::typescript::add_typescript_client;
use crate::released_data::releases;

mod log_targets;
mod programs;
mod schemas;
mod typescript;

/// Names by section, such as `--bind-host` in `command ratelimiter`.
#[derive(Debug, Default, PartialEq, Eq)]
struct Names(BTreeMap<String, BTreeSet<String>>);

impl Names {
    fn section(&mut self, title: impl Into<String>) -> &mut BTreeSet<String> {
        self.0.entry(title.into()).or_default()
    }

    fn parse(text: &str) -> Self {
        let (mut names, mut title) = (Self::default(), "");
        for line in text.lines().filter(|line| !line.is_empty()) {
            title = line.strip_prefix("# ").unwrap_or(title);
            names.section(title).extend((!line.starts_with("# ")).then(|| line.to_owned()));
        }
        names
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for (title, names) in &self.0 {
            writeln!(text, "# {title}").unwrap();
            for name in names {
                writeln!(text, "{name}").unwrap();
            }
        }
        text
    }

    /// The sections and names that `later` lacks.
    fn missing_in(&self, later: &Self) -> Vec<String> {
        let of_section = |(title, names): (&String, &BTreeSet<String>)| match later.0.get(title) {
            Some(later) => names.difference(later).map(|name| format!("{title}: {name}")).collect(),
            None => vec![title.clone()],
        };
        self.0.iter().flat_map(of_section).collect()
    }
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The texts of the files in a directory that have this extension. None if the directory does not exist.
fn read_all(directory: &Path, extension: &str) -> Vec<String> {
    let paths = fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|its| its == extension)).map(|path| read(&path)).collect()
}

/// The identifier at the beginning of a text.
fn identifier(text: &str) -> &str {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default()
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start().len()
}

fn add_make_targets(names: &mut Names, source: &Path) {
    let makefile = read(&source.join("Makefile"));
    let rules = makefile.lines().filter_map(|line| line.split_once(':')).map(|(targets, _)| targets);
    let rules = rules.filter(|targets| targets.starts_with(char::is_lowercase));
    names.section("make targets").extend(rules.flat_map(str::split_whitespace).map(str::to_owned));
}

/// The names in a source tree and in the programs that were built from it, the node first.
async fn offered(source: &Path, programs: &[(&str, PathBuf)]) -> Names {
    let mut names = Names::default();
    add_node(&mut names, &programs[0].1).await;
    for (name, program) in programs {
        add_command(&mut names, program, &[*name]);
    }
    add_documented_metrics(&mut names, source);
    add_resources(&mut names, source);
    add_chart_values(&mut names, source);
    add_make_targets(&mut names, source);
    add_typescript_client(&mut names, source);
    add_log_targets(&mut names, source);
    names
}

const PROGRAMS: [&str; 3] = ["ratelimiter", "quorate-operator", "kubectl-quorate"];

#[tokio::test]
async fn every_name_of_each_release_still_exists() {
    let mut programs = PROGRAMS.map(|name| (name, target_folder().join("debug").join(name)));
    programs[0].1 = binary();
    let mut today = offered(&repository_path(""), &programs).await;
    let mut missing = Vec::new();
    for release in releases() {
        let mut released = Names::parse(&read(&release.join("names.txt")));
        assert!(released.0.contains_key("command ratelimiter"), "{}: names.txt is incomplete", release.display());
        if release.ends_with("0.3.0") {
            // The node's modules have moved since. It translates filters, so the tests of its `telemetry` check its targets.
            released.section(LOG_TARGETS).retain(|target| target.starts_with("quorate_operator"));
        }
        // Lists up to 0.4.0 have these. 0.5.0 has all their names, and `tests/library-apis.sh` compares with its source.
        released.0.retain(|title, _| !["Go client", "Python client", "Rust client"].contains(&title.as_str()));
        add_hidden_flags(&mut today, &released, &programs);
        let version = release.file_name().unwrap().display();
        missing.extend(released.missing_in(&today).iter().map(|name| format!("{version}, {name}")));
    }
    assert!(missing.is_empty(), "restore these released names; add new ones next to them:\n{}", missing.join("\n"));
}

#[tokio::test]
#[ignore = "writes the names.txt of a release; see tests/releases/README.md"]
async fn record_names() {
    let variable = |name| PathBuf::from(std::env::var_os(name).expect("see tests/releases/README.md"));
    let programs = PROGRAMS.map(|name| (name, variable("RELEASE_PROGRAMS").join(name)));
    let built: Vec<_> = programs.into_iter().filter(|(name, path)| *name == PROGRAMS[0] || path.exists()).collect();
    let output = Command::new(&built[0].1).arg("--version").output().unwrap();
    let version = String::from_utf8(output.stdout).unwrap().split_whitespace().last().unwrap().to_owned();
    let file = repository_path("tests/releases").join(version).join("names.txt");
    assert!(!file.exists(), "{} exists already, and the names of a release never change", file.display());
    fs::write(file, offered(&variable("RELEASE_SOURCE"), &built).await.text()).unwrap();
}

#[test]
fn removed_names_and_sections_are_missing_and_added_ones_are_not() {
    let released = Names::parse("# a\nkept\nremoved\n# b\n");
    assert_eq!(Names::parse(&released.text()), released);
    assert_eq!(released.missing_in(&Names::parse("# a\nadded\nkept\n# c\nremoved\n")), ["a: removed", "b"]);
}
