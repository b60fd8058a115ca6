//! Names that the programs report: routes, Redis commands, metrics, flags and variables.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_harness::cluster::ClusterBuilder;
use quorate_harness::redis::{Connection, start_cluster};
use serde_json::{Value, json};

use super::schemas::add_routes;
use super::{Names, identifier, indentation, read_all};

/// Adds the series of a scrape as `name: type` and `name{label}`.
fn add_scrape(names: &mut BTreeSet<String>, scrape: &str) {
    let mut metric = "";
    for line in scrape.lines() {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            metric = name;
            names.insert(format!("{name}: {kind}"));
        } else if let Some((_, labels)) = line.split_once('{').filter(|_| !line.starts_with('#')) {
            let labels = labels.split("\",").filter_map(|pair| pair.split_once('=')).map(|(label, _)| label);
            names.extend(labels.filter(|label| *label != "le").map(|label| format!("{metric}{{{label}}}")));
        }
    }
}

/// Adds what a running node reports about itself: its routes, its Redis commands, and its metrics after some requests.
pub async fn add_node(names: &mut Names, program: &Path) {
    let cluster = start_cluster(ClusterBuilder::new(1).program(program).set("DEFAULT_LIMIT", "1/24h")).await;
    let commands = Connection::open(cluster.node(0).redis_address()).await.call("COMMAND LIST").await;
    assert!(commands.starts_with('*'), "{commands}");
    let commands = commands.split(' ').filter(|word| !word.starts_with(['*', '$']));
    names.section("Redis commands").extend(commands.map(str::to_uppercase));
    let mut client = cluster.node(0).client();
    add_routes(names, &client.get("/openapi.json").await.unwrap().json());
    client.expect_admitted("a").await.unwrap();
    let bucket: Value = client.post("/bucket", &json!({"name": "a"})).await.unwrap().expect_status(201).json();
    let mut client = client.header("x-api-id", bucket["id"].as_str().unwrap().as_bytes());
    client.get("/example").await.unwrap().expect_status(200);
    add_scrape(names.section("metrics of a node"), &client.get("/metrics").await.unwrap().text());
}

/// Adds the metrics in the tables of the documentation. They include the operator's, and those that a node shows only
/// after a failure. `make generate` writes these tables from the code.
pub fn add_documented_metrics(names: &mut Names, source: &Path) {
    let names = names.section("documented metrics");
    for page in ["docs", "docs/reference"].iter().flat_map(|directory| read_all(&source.join(directory), "md")) {
        let cells = page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
        // Tables also have log targets, which begin with the name of a crate.
        let is_log_target = |cell: &str| cell.starts_with("quorate_node") || cell.contains("::");
        for cell in cells.filter(|cell| cell.starts_with("quorate_") && !is_log_target(cell)) {
            let mut words = cell.split(['{', ',', '}']).filter(|word| !word.is_empty());
            let metric = words.next().unwrap();
            names.insert(metric.to_owned());
            names.extend(words.map(|label| format!("{metric}{{{label}}}")));
        }
    }
}

/// Adds the flags and variables in the `--help` of a command, and of its subcommands. `words` begins with the name of
/// the program.
pub fn add_command(names: &mut Names, program: &Path, words: &[&str]) {
    let printed = |flag: &str| {
        let output = Command::new(program).args(&words[1..]).arg(flag).env_clear().output();
        let output = output.unwrap_or_else(|error| panic!("{}: {error}; `make test-all` builds it", program.display()));
        assert!(output.status.success(), "{words:?} {flag}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let mut help = printed("--help");
    if help.contains("--help-all") {
        help = printed("--help-all");
    }
    let section = names.section(format!("command {}", words.join(" ")));
    for line in help.lines().filter(|line| (2..=6).contains(&indentation(line))) {
        let flags = line.split_whitespace().take_while(|word| word.starts_with('-'));
        section.extend(flags.map(|flag| flag.trim_end_matches([',', '.']).to_owned()));
    }
    section.extend(help.split("[env:").skip(1).map(|rest| format!("${}", identifier(rest.trim_start()))));
    let commands = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    for line in commands.filter(|line| indentation(line) == 2) {
        let command = line.split_whitespace().next().unwrap();
        if command != "help" {
            add_command(names, program, &[words, &[command]].concat());
        }
    }
}

/// Adds the released flags that `--help` no longer shows, but that the command still accepts as an alias.
pub fn add_hidden_flags(today: &mut Names, released: &Names, programs: &[(&str, PathBuf)]) {
    for (title, flags) in &released.0 {
        let (Some(command), Some(shown)) = (title.strip_prefix("command "), today.0.get_mut(title)) else { continue };
        let words: Vec<_> = command.split(' ').collect();
        let (_, program) = programs.iter().find(|(name, _)| *name == words[0]).unwrap();
        for flag in flags.iter().filter(|flag| flag.starts_with('-')) {
            // The first `--help` may become the value of the flag. The second one keeps the command from running.
            let run = || Command::new(program).args(&words[1..]).args([flag.as_str(), "--help", "--help"]).output();
            if !shown.contains(flag) && !String::from_utf8_lossy(&run().unwrap().stderr).contains("unexpected argument")
            {
                shown.insert(flag.clone());
            }
        }
    }
}
