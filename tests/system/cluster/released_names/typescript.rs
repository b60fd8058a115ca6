//! What the TypeScript client exports, read from its source.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::{Names, identifier, indentation, read, read_all};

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
