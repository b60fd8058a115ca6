//! Compares the imports, paths and methods of a crate with the layers that its `lib.rs` lists.
//!
//! A module may use only modules of lower layers, and the modules within a folder must not form a cycle. Paths to a
//! module's own parents and children do not count: `super::` is how the parts of one module share its types.
//!
//! A type gets its methods only within its own top-level module. So a call of a method never goes to another layer than
//! that of the type. Within that module, a call on `self` uses the file that defines the method.

mod source;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use source::{Name, implementations, uses};

/// The layers of a crate from top to bottom, each with the names of its top-level modules.
pub type Layers = Vec<BTreeSet<String>>;

/// The layers in the comment that begins with `// Layers:`. The text after a `#` is for readers.
pub fn layers(source: &str) -> Layers {
    let comment = source.lines().skip_while(|line| !line.starts_with("// Layers:")).skip(1);
    let lines = comment.map_while(|line| line.strip_prefix("//"));
    let names = lines.map(|line| line.split('#').next().unwrap_or_default().split_whitespace().map(str::to_owned));
    names.map(Iterator::collect).collect()
}

/// Everything in the sources below `src` that contradicts the layers, one message each.
pub fn violations(src: &Path, layers: &Layers) -> Vec<String> {
    let modules = source::parse(src);
    let uses = uses(&modules);
    let mut found = unlisted(&uses, layers);
    found.extend(upward(&uses, layers));
    found.extend(cycles(&uses));
    let strays = implementations(&modules).into_iter().filter(|(module, (home, _))| module.first() != home.first());
    found
        .extend(strays.map(|(module, (home, name))| {
            format!("{} adds methods to {name} of {}", module.join("/"), home.join("/"))
        }));
    found
}

/// Which modules each module uses. For each pair, the path that shows it.
type Uses = BTreeMap<Name, BTreeMap<Name, String>>;

fn unlisted(uses: &Uses, layers: &Layers) -> Vec<String> {
    let modules: BTreeSet<&String> = uses.keys().filter_map(|name| name.first()).collect();
    let listed: Vec<&String> = layers.iter().flatten().collect();
    let known: BTreeSet<&String> = listed.iter().copied().collect();
    let missing = modules.difference(&known).map(|name| format!("{name} is in no layer"));
    let deleted = known.difference(&modules).map(|name| format!("{name} is in a layer, but does not exist"));
    let twice = (listed.len() > known.len()).then(|| "a module is in two layers".to_owned());
    missing.chain(deleted).chain(twice).collect()
}

fn upward(uses: &Uses, layers: &Layers) -> Vec<String> {
    let layer = |name: &Name| layers.iter().position(|layer| name.first().is_some_and(|first| layer.contains(first)));
    let mut found = Vec::new();
    for (user, used) in uses {
        for (name, path) in used {
            let is_own = user.first() == name.first();
            if !is_own && layer(user).zip(layer(name)).is_some_and(|(user, used)| used <= user) {
                found.push(format!("{} uses {path}, which is not in a lower layer", user.join("/")));
            }
        }
    }
    found
}

/// The cycles between modules of one folder.
fn cycles(uses: &Uses) -> Vec<String> {
    let mut folders: BTreeMap<&[String], BTreeMap<&String, BTreeSet<&String>>> = BTreeMap::new();
    for (user, used) in uses {
        for name in used.keys() {
            let common = user.iter().zip(name).take_while(|(a, b)| a == b).count();
            if let (Some(from), Some(to)) = (user.get(common), name.get(common)) {
                folders.entry(&user[..common]).or_default().entry(from).or_default().insert(to);
            }
        }
    }
    let mut found = Vec::new();
    for (folder, graph) in &folders {
        let cyclic: Vec<_> = graph.keys().filter(|name| reachable(graph, name).contains(*name)).collect();
        if !cyclic.is_empty() {
            found.push(format!("cycle in {}/: {cyclic:?}", folder.join("/")));
        }
    }
    found
}

fn reachable<'a>(graph: &BTreeMap<&'a String, BTreeSet<&'a String>>, from: &'a String) -> BTreeSet<&'a String> {
    let (mut seen, mut pending) = (BTreeSet::new(), vec![from]);
    while let Some(name) = pending.pop() {
        pending.extend(graph.get(name).into_iter().flatten().copied().filter(|next| seen.insert(*next)));
    }
    seen
}

#[cfg(test)]
mod tests;
