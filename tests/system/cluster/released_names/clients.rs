//! What the client libraries export, read from their source.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::{Names, identifier, indentation, read, read_all};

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
pub fn add_python_client(names: &mut Names, source: &Path) {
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
pub fn add_rust_client(names: &mut Names, source: &Path) {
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
                let after_generics = line.strip_prefix("impl<").and_then(|rest| Some(rest.split_once("> ")?.1));
                owner = after_generics.or(words.nth(1)).filter(|_| has_members).map_or("", identifier);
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

/// The names with which a Go declaration begins: `A` and `B` in `A, B int`, or the type of an embedded field.
fn go_declared(declaration: &str) -> impl Iterator<Item = &str> {
    let count = 1 + declaration.split(' ').take_while(|word| word.ends_with(',')).count();
    declaration.split(' ').take(count).map(|word| identifier(word.trim_start_matches('*')))
}

/// What Go code exports, with fields and methods. It relies on the formatting by gofmt.
fn go_exports(code: &str) -> BTreeSet<String> {
    // What precedes the names in the open block: `Type.` in a type, and nothing in a group of constants or variables.
    let (mut names, mut block) = (BTreeSet::new(), None::<String>);
    let mut add = |prefix: &str, text: &str| names.extend(go_declared(text).map(|name| format!("{prefix}{name}")));
    for line in code.lines().filter(|line| !line.is_empty()) {
        if let Some(member) = line.strip_prefix('\t') {
            if let Some(prefix) = &block {
                add(prefix, member);
            }
            continue;
        }
        block = None;
        match line.split_once(' ') {
            Some(("const" | "var", "(")) => block = Some(String::new()),
            Some(("func", method)) if method.starts_with('(') => {
                let (receiver, name) = method.split_once(") ").unwrap();
                add(&format!("{}.", identifier(receiver.rsplit(['(', ' ', '*']).next().unwrap())), identifier(name));
            }
            Some(("func", rest)) => add("", identifier(rest)),
            Some(("const" | "var", rest)) => add("", rest),
            Some(("type", rest)) => {
                let prefix = format!("{}.", identifier(rest));
                add("", rest);
                add(&prefix, rest.split_once("{ ").map_or("", |(_, only_field)| only_field));
                block = Some(prefix);
            }
            _ => {}
        }
    }
    names.retain(|name| name.split('.').all(|part| part.starts_with(char::is_uppercase)));
    names
}

pub fn add_go_client(names: &mut Names, source: &Path) {
    for path in fs::read_dir(source.join("client/go")).into_iter().flatten().map(|entry| entry.unwrap().path()) {
        let is_test = path.file_stem().unwrap().to_str().unwrap().ends_with("_test");
        if path.extension().is_some_and(|extension| extension == "go") && !is_test {
            names.section("Go client").extend(go_exports(&read(&path)));
        }
    }
}

/// The name in a TypeScript declaration of any kind, or in that of a member.
fn typescript_declared(declaration: &str) -> &str {
    let keywords = [
        "abstract",
        "async",
        "class",
        "const",
        "function",
        "function*",
        "get",
        "interface",
        "readonly",
        "static",
        "type",
    ];
    identifier(declaration.split(' ').find(|word| !keywords.contains(word)).unwrap_or_default())
}

/// The names that a module in `directory` exports, including those from other modules.
fn typescript_exports(directory: &Path, module: &str) -> Vec<String> {
    let code = format!("\n{}", read(&directory.join(module).with_extension("ts")));
    let names_in = |statement: &str| {
        let exported = statement.strip_prefix("type ").unwrap_or(statement);
        if let Some(rest) = exported.strip_prefix("* from \"") {
            typescript_exports(directory, rest.split('"').next().unwrap())
        } else if let Some(rest) = exported.strip_prefix('{') {
            let list = rest.split('}').next().unwrap().split(',');
            list.filter_map(|item| item.split_whitespace().last()).map(str::to_owned).collect()
        } else {
            vec![typescript_declared(statement).to_owned()]
        }
    };
    code.split("\nexport ").skip(1).flat_map(names_in).collect()
}

/// The public members of the classes and interfaces in TypeScript code, and their bases as `Type extends Base`. It relies
/// on the formatting by Biome.
fn typescript_members(code: &str) -> BTreeSet<String> {
    let (mut names, mut owner) = (BTreeSet::new(), None);
    for line in code.lines().filter(|line| !line.is_empty()) {
        let statement = line.trim_start();
        if indentation(line) == 0 {
            let has_members = line.split(' ').take(3).any(|word| ["class", "interface"].contains(&word));
            owner = line.strip_prefix("export ").filter(|_| has_members).map(typescript_declared);
        }
        let Some(owner) = owner else { continue };
        let members = match indentation(line) {
            0 => {
                let bases = line.split(" extends ").skip(1).flat_map(|list| list.split(", ")).map(identifier);
                names.extend(bases.filter(|base| !base.is_empty()).map(|base| format!("{owner} extends {base}")));
                Vec::new()
            }
            // A parameter of a constructor that is `readonly` is a member too.
            2 if statement.starts_with("constructor(") => statement
                .split(['(', ','])
                .filter_map(|it| it.trim().strip_prefix("readonly "))
                .map(identifier)
                .collect(),
            2 if statement.contains("[Symbol.") => vec![statement.split(['[', ']']).nth(1).unwrap()],
            2 if !statement.starts_with("private ") => {
                vec![typescript_declared(statement.trim_start_matches("override "))]
            }
            4 if statement.starts_with("readonly ") => vec![typescript_declared(statement)],
            _ => Vec::new(),
        };
        names.extend(members.into_iter().filter(|member| !member.is_empty()).map(|member| format!("{owner}.{member}")));
    }
    names
}

pub fn add_typescript_client(names: &mut Names, source: &Path) {
    let directory = source.join("client/typescript/src");
    if directory.exists() {
        let exported = typescript_exports(&directory, "index");
        let mut members = typescript_members(&read_all(&directory, "ts").concat());
        members.retain(|member| exported.iter().any(|name| name == identifier(member)));
        names.section("TypeScript client").extend(members.into_iter().chain(exported));
    }
}

#[test]
fn go_code_exports_what_begins_with_a_capital_letter() {
    let code = "const (\n\tDeny = iota // Or, Else\n\tpause\n)\nvar ErrInvalid = x\n\
                type Period struct {\n\tStart, End time.Time\n\t*Base\n\tmu Mutex\n\tBody struct {\n\t\tInner int\n\t}\n}\n\
                type Denied struct{ Decision Decision }\ntype hold struct {\n\tID string\n}\n\
                func New(a, B int) {\n\tLocal()\n}\nfunc (p *Period) Left(a, B int) {}\nfunc (h hold) Id() {}\n";
    let expected =
        "Denied Denied.Decision Deny ErrInvalid New Period Period.Base Period.Body Period.End Period.Left Period.Start";
    assert_eq!(Vec::from_iter(go_exports(code)).join(" "), expected);
}

#[test]
fn typescript_package_exports_only_what_its_index_names() {
    let source = tempfile::tempdir().unwrap();
    let directory = source.path().join("client/typescript/src");
    fs::create_dir_all(&directory).unwrap();
    for (file, text) in [
        ("index.ts", "export type { Limit } from \"./limit.js\";\nexport * from \"./errors.js\";\n"),
        (
            "limit.ts",
            "export interface Limit {\n  /** Doc. */\n  type?: string;\n}\nexport class Inner {\n  a = 1;\n}\n",
        ),
        (
            "errors.ts",
            "export class Missed extends Error {\n  readonly #own = 1;\n  constructor(readonly oldest: string, other: readonly string[]) {}\n  \
             private async renew() {}\n  async settle() {\n    local();\n  }\n}\nexport function header() {\n  inner();\n}\n",
        ),
    ] {
        fs::write(directory.join(file), text).unwrap();
    }
    let mut names = Names::default();
    add_typescript_client(&mut names, source.path());
    let expected =
        "# TypeScript client\nLimit\nLimit.type\nMissed\nMissed extends Error\nMissed.oldest\nMissed.settle\nheader\n";
    assert_eq!(names.text(), expected);
}
