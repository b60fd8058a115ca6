//! The layers that ARCHITECTURE.md defines are those of the code.

use crate::architecture::{layers, violations};
use quorate_harness::files::{repository_path, repository_text};

#[test]
fn crates_have_no_cycles_and_use_lower_layers_only() {
    let page = repository_text("ARCHITECTURE.md");
    let crates = ["limits", "membership", "certificates", "api", "crds", "node", "operator"];
    let found = crates.iter().flat_map(|name| {
        let found = violations(&repository_path(name).join("src"), &layers(&page, name).unwrap());
        found.into_iter().map(move |violation| format!("{name}: {violation}"))
    });
    let found: Vec<_> = found.collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}
