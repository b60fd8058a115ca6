//! Finds out which modules the modules of a crate use, from its sources. Test code is left out.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use quote::ToTokens as _;
use syn::visit::{Visit, visit_item, visit_path};
use syn::{Attribute, Item, ItemUse, UseTree, Visibility};

/// The path of a module within its crate. The crate's root is empty.
pub type Name = Vec<String>;

/// What a source file mentions.
#[derive(Default)]
struct Module {
    /// The imports: the name under which each is known here, its path, and whether it is exported.
    imports: Vec<(String, Name, bool)>,
    /// The paths in all other code.
    paths: BTreeSet<Name>,
}

/// For each module, the modules of the same crate that it uses, each with the path that shows it.
pub fn uses(src: &Path) -> BTreeMap<Name, BTreeMap<Name, String>> {
    let mut modules = BTreeMap::new();
    load(src, &Vec::new(), &mut modules);
    let used = |(name, module): (&Name, &Module)| {
        let firsts: BTreeSet<&String> = module.paths.iter().filter_map(|path| path.first()).collect();
        // An export alone uses nothing: a module that imports the name uses the module in which it is defined.
        let imports = module.imports.iter().filter(|(known, _, exported)| !exported || firsts.contains(known));
        let paths = imports.map(|(_, path, _)| path).chain(module.paths.iter().filter(|path| path.len() > 1));
        let targets = paths.filter_map(|path| Some((defined_in(&modules, name, path)?, path.join("::"))));
        (name.clone(), targets.filter(|(target, _)| !target.is_empty() && target != name).collect())
    };
    modules.iter().filter(|(name, _)| !name.is_empty()).map(used).collect()
}

fn load(folder: &Path, at: &Name, modules: &mut BTreeMap<Name, Module>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let stem = path.file_stem().unwrap().to_str().unwrap().to_owned();
        if ["tests", "testing", "main", "bin"].contains(&stem.as_str()) {
            continue;
        }
        let is_root = ["mod", "lib"].contains(&stem.as_str());
        let name: Name = at.iter().cloned().chain((!is_root).then_some(stem)).collect();
        if path.is_dir() {
            load(&path, &name, modules);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let file = syn::parse_file(&fs::read_to_string(&path).unwrap()).unwrap();
            let mut module = Module::default();
            module.visit_file(&file);
            if !is_test(&file.attrs) {
                modules.insert(name, module);
            }
        }
    }
}

fn is_test(attributes: &[Attribute]) -> bool {
    let text = |attribute: &Attribute| attribute.meta.to_token_stream().to_string();
    attributes.iter().any(|it| it.path().is_ident("cfg") && text(it).contains("test"))
}

impl<'a> Visit<'a> for Module {
    fn visit_item(&mut self, item: &'a Item) {
        let attributes = match item {
            Item::Mod(it) => &it.attrs,
            Item::Use(it) => &it.attrs,
            Item::Fn(it) => &it.attrs,
            Item::Impl(it) => &it.attrs,
            _ => return visit_item(self, item),
        };
        if !is_test(attributes) {
            visit_item(self, item);
        }
    }

    fn visit_item_use(&mut self, item: &'a ItemUse) {
        let exported = !matches!(item.vis, Visibility::Inherited);
        flatten(&item.tree, &mut Vec::new(), &mut |known, path| self.imports.push((known, path, exported)));
    }

    fn visit_path(&mut self, path: &'a syn::Path) {
        self.paths.insert(path.segments.iter().map(|segment| segment.ident.to_string()).collect());
        visit_path(self, path);
    }

    /// Macros are not parsed, so everything in them that looks like a path counts as one.
    fn visit_macro(&mut self, it: &'a syn::Macro) {
        let text = it.tokens.to_string().replace(" :: ", "::");
        let words = text.split(|char: char| !(char.is_alphanumeric() || "_:".contains(char)));
        let paths = words.map(|word| word.split("::").filter(|part| !part.is_empty()).map(str::to_owned).collect());
        self.paths.extend(paths.filter(|path: &Name| !path.is_empty()));
    }
}

/// Calls `found` for each import in a tree, with the name under which it is known and its path.
fn flatten(tree: &UseTree, at: &mut Name, found: &mut impl FnMut(String, Name)) {
    let mut add = |ident: &syn::Ident, known: &syn::Ident| {
        let mut path = at.clone();
        if ident == "self" {
            found(if known == "self" { path.last().cloned().unwrap_or_default() } else { known.to_string() }, path);
        } else {
            path.push(ident.to_string());
            found(known.to_string(), path);
        }
    };
    match tree {
        UseTree::Path(path) => {
            at.push(path.ident.to_string());
            flatten(&path.tree, at, found);
            at.pop();
        }
        UseTree::Name(name) => add(&name.ident, &name.ident),
        UseTree::Rename(rename) => add(&rename.ident, &rename.rename),
        UseTree::Glob(_) => found("*".to_owned(), at.clone()),
        UseTree::Group(group) => group.items.iter().for_each(|item| flatten(item, at, found)),
    }
}

/// The module of this crate that defines what `path` means in the module `from`. Follows exports.
fn defined_in(modules: &BTreeMap<Name, Module>, from: &Name, path: &Name) -> Option<Name> {
    let child = |at: &Name, name: &String| {
        let child: Name = at.iter().chain([name]).cloned().collect();
        modules.contains_key(&child).then_some(child)
    };
    let supers = path.iter().take_while(|part| *part == "super").count();
    let (mut at, mut rest) = match path.first()?.as_str() {
        "crate" => (Vec::new(), &path[1..]),
        "self" => (from.clone(), &path[1..]),
        "super" => (from[..from.len().checked_sub(supers)?].to_vec(), &path[supers..]),
        _ => (child(from, &path[0])?, &path[1..]),
    };
    while let Some(next) = rest.first().and_then(|name| child(&at, name)) {
        (at, rest) = (next, &rest[1..]);
    }
    let exported = rest.first().and_then(|item| {
        let import = modules.get(&at)?.imports.iter().find(|(known, target, _)| known == item && target != path);
        import.map(|(_, target, _)| target)
    });
    match exported {
        Some(target) => defined_in(modules, &at, target),
        None => Some(at),
    }
}
