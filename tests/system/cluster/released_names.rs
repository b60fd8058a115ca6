//! Every name that a release offered still exists. `tests/releases/README.md` describes the lists.
//!
//! The same code lists the names of this version for the comparison, and those of a release for its `names.txt`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_harness::cluster::{ClusterBuilder, binary};
use quorate_harness::files::{repository_path, target_folder};
use quorate_harness::redis::{Connection, start_cluster};
use serde_json::{Map, Value, json};

use crate::released_data::releases;

/// The section with the paths of the modules that log.
const LOG_TARGETS: &str = "log targets";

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

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Follows `$ref` within a document.
fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    value["$ref"].as_str().map_or(value, |target| resolve(document, document.pointer(&target[1..]).unwrap()))
}

/// Adds the fields of a JSON schema as `path: type`, and their allowed values as `path = value`.
fn add_schema(names: &mut BTreeSet<String>, document: &Value, path: &str, schema: &Value) {
    let schema = resolve(document, schema);
    let types = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
    names.extend(types.filter(|kind| *kind != "null").map(|kind| format!("{path}: {kind}")));
    // These have no type, and accept strings among others.
    names.extend((schema["x-kubernetes-int-or-string"] == "true").then(|| format!("{path}: string")));
    let has_any_field = schema["type"] == "object" && schema["x-kubernetes-preserve-unknown-fields"] == "true";
    names.extend(has_any_field.then(|| format!("{path}.*: string")));
    let values = items(&schema["enum"]).chain([&schema["const"]]).filter(|value| !value.is_null());
    names.extend(values.map(|value| format!("{path} = {value}")));
    for (name, field) in entries(&schema["properties"]) {
        let (path, count) = (format!("{path}.{name}"), names.len());
        add_schema(names, document, &path, field);
        if names.len() == count && !names.iter().any(|known| known.starts_with(&path)) {
            names.insert(path);
        }
    }
    for (keyword, suffix) in [("items", "[]"), ("additionalProperties", ".*")] {
        if schema[keyword].is_object() {
            add_schema(names, document, &format!("{path}{suffix}"), &schema[keyword]);
        }
    }
    for variant in ["oneOf", "anyOf", "allOf"].into_iter().flat_map(|keyword| items(&schema[keyword])) {
        add_schema(names, document, path, variant);
    }
}

/// Adds each route with its parameters, request fields, statuses, response headers and response fields.
fn add_routes(names: &mut Names, openapi: &Value) {
    for (path, methods) in entries(&openapi["paths"]) {
        for (method, route) in entries(methods).filter(|(method, _)| *method != "parameters") {
            let names = names.section(format!("route {} {path}", method.to_uppercase()));
            for parameter in items(&methods["parameters"]).chain(items(&route["parameters"])) {
                let parameter = resolve(openapi, parameter);
                let name = format!("{} {}", parameter["in"].as_str().unwrap(), parameter["name"].as_str().unwrap());
                add_schema(names, openapi, &name, &parameter["schema"]);
            }
            let responses = entries(&route["responses"]).map(|(status, response)| (status.as_str(), response));
            for (name, message) in responses.chain(route.get("requestBody").map(|body| ("body", body))) {
                let message = resolve(openapi, message);
                names.insert(name.to_owned());
                names.extend(entries(&message["headers"]).map(|(header, _)| format!("{name} header {header}")));
                for (_, content) in entries(&message["content"]) {
                    add_schema(names, openapi, name, &content["schema"]);
                }
                names.remove(&format!("{name}: object"));
            }
        }
    }
}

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
async fn add_node(names: &mut Names, program: &Path) {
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
/// after a failure. Unit tests of both programs compare these tables with their registries.
fn add_documented_metrics(names: &mut Names, source: &Path) {
    let names = names.section("documented metrics");
    for page in ["docs", "docs/reference"].iter().flat_map(|directory| read_all(&source.join(directory), "md")) {
        let cells = page.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
        for cell in cells.filter(|cell| cell.starts_with("quorate_") && !cell.contains("::")) {
            let mut words = cell.split(['{', ',', '}']).filter(|word| !word.is_empty());
            let metric = words.next().unwrap();
            names.insert(metric.to_owned());
            names.extend(words.map(|label| format!("{metric}{{{label}}}")));
        }
    }
}

/// Adds the flags and variables in the `--help` of a command, and of its subcommands. `words` begins with the name of
/// the program.
fn add_command(names: &mut Names, program: &Path, words: &[&str]) {
    let output = Command::new(program).args(&words[1..]).arg("--help").env_clear().output();
    let output = output.unwrap_or_else(|error| panic!("{}: {error}; `make test` builds it", program.display()));
    assert!(output.status.success(), "{words:?} --help: {output:?}");
    let help = String::from_utf8(output.stdout).unwrap();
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
fn add_hidden_flags(today: &mut Names, released: &Names, programs: &[(&str, PathBuf)]) {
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

/// Parses the block style that `crdgen` writes. All scalars become strings, and texts of several lines are dropped.
fn parse_generated_yaml(lines: &[String]) -> Value {
    let depth = lines.first().map_or(0, |line| indentation(line));
    let is_item = |line: &String| line[depth..].starts_with("- ");
    if lines.first().is_some_and(is_item) {
        let parse_item = |item: &[String]| {
            let mut item = item.to_vec();
            item[0].replace_range(depth..=depth, " ");
            parse_generated_yaml(&item)
        };
        return lines.chunk_by(|_, next| indentation(next) > depth).map(parse_item).collect();
    }
    let mut fields = Map::new();
    for field in lines.chunk_by(|_, next| indentation(next) > depth || is_item(next)) {
        let line = field[0].trim();
        match (line.split_once(": "), line.strip_suffix(':')) {
            (Some((key, scalar)), _) => fields.insert(key.to_owned(), scalar.into()),
            (None, Some(key)) => fields.insert(key.to_owned(), parse_generated_yaml(&field[1..])),
            (None, None) => return if line == "null" { Value::Null } else { line.trim_matches('\'').into() },
        };
    }
    fields.into()
}

/// Adds the names, columns, subresources and fields of each custom resource.
fn add_resources(names: &mut Names, source: &Path) {
    for text in read_all(&source.join("manifests/crds"), "yaml") {
        let lines = text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with(['#', '-']));
        let crd = parse_generated_yaml(&lines.map(str::to_owned).collect::<Vec<_>>());
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        for version in items(&crd["spec"]["versions"]) {
            let names =
                names.section(format!("resource {} {}", text(&crd["metadata"]["name"]), text(&version["name"])));
            let aliases = ["shortNames", "categories"].into_iter().flat_map(|list| items(&crd["spec"]["names"][list]));
            names.extend(aliases.chain([&crd["spec"]["names"]["kind"]]).map(|name| format!("name {}", text(name))));
            names.extend(items(&version["additionalPrinterColumns"]).map(|it| format!("column {}", text(&it["name"]))));
            names.extend(entries(&version["subresources"]).map(|(name, _)| format!("subresource {name}")));
            for (name, schema) in entries(&version["schema"]["openAPIV3Schema"]["properties"]) {
                add_schema(names, &crd, name, schema);
            }
        }
    }
}

fn add_chart_values(names: &mut Names, source: &Path) {
    let schema: Value = serde_json::from_str(&read(&source.join("helm/quorate/values.schema.json"))).unwrap();
    add_schema(names.section("chart values"), &schema, "Values", &schema);
}

fn add_make_targets(names: &mut Names, source: &Path) {
    let makefile = read(&source.join("Makefile"));
    let rules = makefile.lines().filter_map(|line| line.split_once(':')).map(|(targets, _)| targets);
    let rules = rules.filter(|targets| targets.starts_with(char::is_lowercase));
    names.section("make targets").extend(rules.flat_map(str::split_whitespace).map(str::to_owned));
}

/// The parameters in a Python signature, which starts behind the opening parenthesis.
fn python_parameters(signature: &str) -> Vec<&str> {
    let (mut depth, mut starts) = (0, vec![0]);
    for (at, character) in signature.char_indices() {
        match character {
            ')' if depth == 0 => break,
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            ',' if depth == 0 => starts.push(at + 1),
            _ => {}
        }
    }
    let parameters = starts.into_iter().map(|at| identifier(signature[at..].trim_start()));
    parameters.filter(|name| !["", "self"].contains(name)).collect()
}

/// Adds what the package exports, with attributes, methods and parameters. It relies on the formatting by ruff.
fn add_python_client(names: &mut Names, source: &Path) {
    let modules = read_all(&source.join("client/python/src/quorate"), "py").concat();
    let Some((_, list)) = modules.split_once("__all__ = [") else { return };
    let exported: Vec<_> = list.split(']').next().unwrap().split('"').skip(1).step_by(2).collect();
    let names = names.section("Python client");
    names.extend(exported.iter().map(|name| (*name).to_owned()));
    let code: String = modules.split("\"\"\"").step_by(2).collect();
    let (mut owner, mut rest) = ("", code.as_str());
    while let Some((line, next)) = rest.split_once('\n') {
        let (depth, statement) = (indentation(line), rest.trim_start_matches(' ').trim_start_matches("async "));
        let function = statement.strip_prefix("def ");
        if depth == 0 && line.starts_with(char::is_alphabetic) {
            owner = function.or(statement.strip_prefix("class ")).map_or("", identifier);
        }
        let attribute = statement.strip_prefix("self.").or((depth == 4).then_some(statement));
        let attribute =
            attribute.filter(|text| [": ", " = "].iter().any(|it| text[identifier(text).len()..].starts_with(it)));
        let member = function.filter(|_| depth <= 4).or(attribute).map_or("", identifier);
        let is_private = member.is_empty() || (member.starts_with('_') && !member.ends_with("__"));
        let is_local = depth > 0 && !code.contains(&format!("class {owner}"));
        let is_created_by_client = member == "__init__" && ["Lock", "Reservation"].contains(&owner);
        if exported.contains(&owner) && !is_private && !is_local && !is_created_by_client {
            let name = if depth == 0 { owner.to_owned() } else { format!("{owner}.{member}") };
            // Callers never name the parameters of special methods, except for those of the constructor.
            let signature = function.filter(|_| member == "__init__" || !member.starts_with('_'));
            let parameters = signature.map(|text| python_parameters(&text[member.len() + 1..])).unwrap_or_default();
            names.extend(parameters.iter().map(|parameter| format!("{name}({parameter})")));
            names.insert(name);
        }
        rest = next;
    }
}

/// Adds what the crate exports, with fields, variants and methods. It relies on the formatting by rustfmt.
fn add_rust_client(names: &mut Names, source: &Path) {
    let code = read_all(&source.join("client/src"), "rs").concat();
    let lists = code.split("\npub use ").skip(1).filter_map(|rest| rest.split(';').next()?.rsplit("::").next());
    let exported: Vec<_> = lists.flat_map(|list| list.split(['{', ',', '}'])).map(str::trim).collect();
    let (mut owner, mut is_enum) = ("", false);
    for line in code.lines().filter(|line| !["", "where", "{"].contains(line)) {
        let statement = line.trim_start();
        let mut words = statement.split(' ').filter(|word| !["pub", "async", "const", "fn"].contains(word));
        let member = match indentation(line) {
            0 => {
                is_enum = line.starts_with("pub enum ");
                let has_members = is_enum || line.starts_with("pub struct ") || line.starts_with("impl");
                owner = words.nth(1).filter(|_| has_members).map_or("", identifier);
                ""
            }
            4 if is_enum || statement.starts_with("pub ") => words.next().map_or("", identifier),
            _ => "",
        };
        if !owner.is_empty() && !member.is_empty() && exported.contains(&owner) {
            names.section("Rust client").insert(format!("{owner}::{member}"));
        }
    }
    for name in exported.into_iter().filter(|name| !name.is_empty()) {
        names.section("Rust client").insert(name.to_owned());
    }
}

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
fn add_log_targets(names: &mut Names, source: &Path) {
    let inner = fs::read_dir(source.join("node")).unwrap().map(|entry| entry.unwrap().path());
    let directories = inner.chain([source.join("node"), source.join("operator")]);
    for directory in directories.filter(|directory| directory.join("src").is_dir()) {
        let manifest = read(&directory.join("Cargo.toml"));
        let package = manifest.lines().find_map(|line| line.strip_prefix("name = ")).unwrap();
        add_log_targets_of(names, &directory.join("src"), &package.trim_matches('"').replace('-', "_"));
    }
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
    add_python_client(&mut names, source);
    add_rust_client(&mut names, source);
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
        // The node translates filters for modules that have moved, so the tests of its `telemetry` check its targets.
        released.section(LOG_TARGETS).retain(|target| target.starts_with("quorate_operator"));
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

#[test]
fn removed_names_and_sections_are_missing_and_added_ones_are_not() {
    let released = Names::parse("# a\nkept\nremoved\n# b\n");
    assert_eq!(Names::parse(&released.text()), released);
    assert_eq!(released.missing_in(&Names::parse("# a\nadded\nkept\n# c\nremoved\n")), ["a: removed", "b"]);
}
