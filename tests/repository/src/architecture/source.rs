//! Finds out which modules the modules of a crate use, from its sources. Test code is left out.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use quote::ToTokens as _;
use syn::visit::{Visit, visit_expr_method_call, visit_item, visit_item_impl, visit_path};
use syn::{Attribute, Expr, ExprMethodCall, ImplItem, Item, ItemImpl, ItemUse, Type, UseTree, Visibility};

/// The path of a module within its crate. The crate's root is empty.
pub type Name = Vec<String>;

/// What a source file mentions.
#[derive(Default)]
pub struct Module {
    /// The imports: the name under which each is known here, its path, and whether it is exported.
    imports: Vec<(String, Name, bool)>,
    /// The paths in all other code.
    paths: BTreeSet<Name>,
    /// The methods that it gives to each type apart from traits, and those that it calls on `self` or `Self`.
    methods: BTreeSet<(Name, String)>,
    calls: BTreeSet<(Name, String)>,
    /// The type whose `impl` block is being visited.
    implementing: Option<Name>,
}

/// The module that defines a type, and the type's name.
type TypeName = (Name, String);

impl Module {
    /// The type of this crate that a path means in this module, which is named `at`.
    fn type_of(&self, modules: &BTreeMap<Name, Module>, at: &Name, path: &Name) -> Option<TypeName> {
        let import =
            self.imports.iter().find(|(known, ..)| path == std::slice::from_ref(known)).map(|(_, path, _)| path);
        let home = if import.is_none() && path.len() == 1 {
            at.clone()
        } else {
            defined_in(modules, at, import.unwrap_or(path))?
        };
        Some((home, import.unwrap_or(path).last()?.clone()))
    }
}

/// The modules that give methods to a type, each with that type.
pub fn implementations(modules: &BTreeMap<Name, Module>) -> BTreeSet<(Name, TypeName)> {
    definitions(modules).into_iter().map(|((of, _), module)| (module, of)).collect()
}

/// The module that defines each method of each type.
fn definitions(modules: &BTreeMap<Name, Module>) -> BTreeMap<(TypeName, String), Name> {
    let methods =
        modules.iter().flat_map(|(name, module)| module.methods.iter().map(move |method| (name, module, method)));
    methods
        .filter_map(|(name, module, (path, method))| {
            Some(((module.type_of(modules, name, path)?, method.clone()), name.clone()))
        })
        .collect()
}

/// For each module, the modules of the same crate that it uses, each with the path that shows it.
pub fn uses(modules: &BTreeMap<Name, Module>) -> BTreeMap<Name, BTreeMap<Name, String>> {
    let definitions = definitions(modules);
    let used = |(name, module): (&Name, &Module)| {
        let firsts: BTreeSet<&String> = module.paths.iter().filter_map(|path| path.first()).collect();
        // An export alone uses nothing: a module that imports the name uses the module in which it is defined.
        let imports = module.imports.iter().filter(|(known, _, exported)| !exported || firsts.contains(known));
        let paths = imports.map(|(_, path, _)| path).chain(module.paths.iter().filter(|path| path.len() > 1));
        let targets = paths.filter_map(|path| Some((defined_in(modules, name, path)?, path.join("::"))));
        let called = module.calls.iter().filter_map(|(path, method)| {
            let of = module.type_of(modules, name, path)?;
            Some((definitions.get(&(of.clone(), method.clone()))?.clone(), format!("{}::{method}", of.1)))
        });
        (name.clone(), targets.chain(called).filter(|(target, _)| !target.is_empty() && target != name).collect())
    };
    modules.iter().filter(|(name, _)| !name.is_empty()).map(used).collect()
}

pub fn parse(src: &Path) -> BTreeMap<Name, Module> {
    let mut modules = BTreeMap::new();
    load(src, &Vec::new(), &mut modules);
    modules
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

    fn visit_item_impl(&mut self, item: &'a ItemImpl) {
        let Type::Path(of) = &*item.self_ty else { return visit_item_impl(self, item) };
        let of: Name = of.path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        for member in item.items.iter().filter(|_| item.trait_.is_none()) {
            if let ImplItem::Fn(method) = member {
                self.methods.insert((of.clone(), method.sig.ident.to_string()));
            }
        }
        let outer = self.implementing.replace(of);
        visit_item_impl(self, item);
        self.implementing = outer;
    }

    fn visit_expr_method_call(&mut self, call: &'a ExprMethodCall) {
        if matches!(&*call.receiver, Expr::Path(receiver) if receiver.path.is_ident("self")) {
            self.calls.extend(self.implementing.clone().map(|of| (of, call.method.to_string())));
        }
        visit_expr_method_call(self, call);
    }

    fn visit_path(&mut self, path: &'a syn::Path) {
        if let Some(last) = path.segments.last().filter(|_| path.segments[0].ident == "Self") {
            self.calls.extend(self.implementing.clone().map(|of| (of, last.ident.to_string())));
        }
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
