//! Keeps log filters working that name the targets of 0.3.0 and earlier, where all modules were in `quorate_node`.

/// Each released target that is in another crate, and its target there.
const MOVED: [(&str, &str); 10] = [
    ("quorate_node::admission", "quorate_node_replica::admission"),
    ("quorate_node::consensus", "quorate_node_replica::consensus"),
    ("quorate_node::doors", "quorate_node_server"),
    ("quorate_node::gossip", "quorate_node_network::gossip"),
    ("quorate_node::membership", "quorate_node_replica::membership"),
    ("quorate_node::node", "quorate_node_replica::node"),
    ("quorate_node::peers", "quorate_node_replica::peers"),
    ("quorate_node::security", "quorate_node_network::security"),
    ("quorate_node::storage", "quorate_node_storage"),
    ("quorate_node::transport", "quorate_node_network::transport"),
];

/// Adds a directive with the current target for each one that selects a released target.
///
/// A target in a filter is a prefix, and the longest one that matches wins. Of equal ones the last wins, so the added
/// directives are sorted by the length of their source, and come before the user's own.
pub(super) fn translate(filter: &str) -> String {
    let mut directives: Vec<_> = filter.split(',').map(split_target).collect();
    directives.sort_by_key(|(target, _)| target.len());
    let added = directives.into_iter().flat_map(|(target, rest)| {
        MOVED.into_iter().filter_map(move |(released, current)| match target.strip_prefix(released) {
            Some(module) => Some(format!("{current}{module}{rest}")),
            None => (released.starts_with(target) && !current.starts_with(target)).then(|| format!("{current}{rest}")),
        })
    });
    added.chain([filter.to_owned()]).collect::<Vec<_>>().join(",")
}

/// Splits `target[span]=level` after its target.
fn split_target(directive: &str) -> (&str, &str) {
    let directive = directive.trim();
    directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    const NAMES: &str = include_str!("../../../tests/releases/0.3.0/names.txt");

    /// The target of a released module, found by its file and not by [`MOVED`].
    fn current_target(released: &str) -> String {
        let module = released.strip_prefix("quorate_node::").unwrap();
        let (first, below) = module.split_once("::").unwrap_or((module, ""));
        let places = match first {
            "doors" => vec![("server", below)],
            "storage" => vec![("storage", below)],
            _ => vec![("", module), ("replica", module), ("network", module)],
        };
        let exists = |(directory, module): &(&str, &str)| {
            let path =
                Path::new(env!("CARGO_MANIFEST_DIR")).join(directory).join("src").join(module.replace("::", "/"));
            path.with_extension("rs").exists() || path.join("mod.rs").exists()
        };
        let (directory, module) = places.into_iter().find(exists).unwrap_or_else(|| panic!("{released} is gone"));
        format!("quorate_node{}{directory}::{module}", if directory.is_empty() { "" } else { "_" })
    }

    fn logs_debug(filter: &str, target: &str) -> bool {
        filter.parse::<Targets>().unwrap().would_enable(target, &Level::DEBUG)
    }

    #[test]
    fn every_prefix_of_a_released_target_selects_the_same_modules() {
        let released: Vec<_> = NAMES.lines().filter(|line| line.starts_with("quorate_node::")).collect();
        assert_eq!(released.len(), 41);
        let current: Vec<_> = released.iter().map(|target| current_target(target)).collect();
        for prefix in released.iter().flat_map(|target| (1..=target.len()).map(|length| &target[..length])) {
            for filter in [
                format!("info,{prefix}=debug"),
                format!("debug,{prefix}=off"),
                format!("{prefix}=debug,quorate_node::=warn"),
                format!("quorate_node::doors::resp=info,quorate_node=warn,{prefix}=debug"),
            ] {
                let translated = translate(&filter);
                for (released, current) in released.iter().zip(&current) {
                    assert_eq!(logs_debug(&translated, current), logs_debug(&filter, released), "{filter}: {released}");
                }
            }
        }
    }

    #[test]
    fn spans_and_levels_are_kept_and_other_filters_are_unchanged() {
        assert_eq!(
            translate("info, quorate_node::doors::http[request]=debug"),
            "quorate_node_server::http[request]=debug,info, quorate_node::doors::http[request]=debug"
        );
        for filter in ["info", "off", "[request]=debug", "warn,quorate_node=debug,quorate_node_storage=off,audit=info"]
        {
            assert_eq!(translate(filter), filter);
        }
    }
}
