//! The layers that each crate's `lib.rs` lists are those of its code.

use crate::architecture::{layers, violations};
use quorate_harness::files::{repository_path, repository_text};

#[test]
fn crates_have_no_cycles_and_use_lower_layers_only() {
    let crates = [
        "limits",
        "membership",
        "certificates",
        "access-log",
        "api",
        "crds",
        "node",
        "node/server",
        "node/replica",
        "node/network",
        "node/storage",
        "client",
        "operator",
    ];
    let found = crates.iter().flat_map(|name| {
        let listed = layers(&repository_text(&format!("{name}/src/lib.rs")));
        let found = violations(&repository_path(name).join("src"), &listed);
        found.into_iter().map(move |violation| format!("{name}: {violation}"))
    });
    let found: Vec<_> = found.collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// The packages that `package` is built from, one in each line.
fn libraries(package: &str) -> String {
    let mut tree = std::process::Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--edges", "normal", "--prefix", "none", "--package", package]);
    let output = tree.current_dir(repository_path("")).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn only_the_operator_links_the_kubernetes_api() {
    let is_kubernetes = |line: &str| line.starts_with("k8s-openapi ") || line.starts_with("kube");
    assert!(libraries("quorate-operator").lines().any(is_kubernetes));
    assert_eq!(libraries("quorate-node").lines().find(|line| is_kubernetes(line)), None);
}

/// Otherwise a change in an API or a command would compile consensus and the simulation again.
#[test]
fn crates_of_the_node_depend_only_on_those_below_them() {
    let upper = ["quorate-node", "quorate-node-server"];
    for (package, unknown) in [
        ("quorate-simulation", &[][..]),
        ("quorate-node-network", &["quorate-node-replica", "quorate-node-storage", "openraft"]),
        ("quorate-node-storage", &["quorate-node-replica", "quorate-node-network", "quorate-limits", "openraft"]),
    ] {
        let tree = libraries(package);
        let names: Vec<_> = tree.lines().filter_map(|line| line.split(' ').next()).collect();
        assert!(names.contains(&"quorate-node-platform"), "{tree}");
        for name in upper.iter().chain(unknown) {
            assert!(!names.contains(name), "{package} depends on {name}");
        }
    }
}
