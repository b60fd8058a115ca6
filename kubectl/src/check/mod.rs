//! `kubectl quorate check`: finds what is wrong, and names the remedy. [`rules`] has no connection to Kubernetes, so
//! each mistake is a test.

mod backups;
mod claims;
mod filter_order;
mod finding;
mod pods;
mod rules;
mod surroundings;
mod warnings;

use std::process::ExitCode;

use quorate_crds::cluster::ANY_CLUSTER;
use serde_json::Value;

use crate::failure::Cause;
use crate::kubectl::{Kubectl, OPERATORS};
pub use finding::Finding;
use rules::InstallationSnapshot;
pub use rules::binding_problems;

/// Prints all findings. It succeeds only if everything was checked and there is no problem.
pub fn run(kubectl: &Kubectl, is_before_installation: bool) -> ExitCode {
    let findings = findings(kubectl, is_before_installation);
    for finding in &findings {
        println!("{finding}");
    }
    let failures = finding::failures(&findings);
    println!("\n{}", failures.as_deref().unwrap_or("no problems"));
    if failures.is_none() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

pub fn findings(kubectl: &Kubectl, is_before_installation: bool) -> Vec<Finding> {
    let version = match kubectl.json(&["version"]) {
        Ok(version) => version,
        Err(error) => {
            let remedy = "check the context in your kubeconfig file";
            return vec![Finding::problem(format!("Kubernetes does not respond: {error}"), remedy)];
        }
    };
    let mut unreadable = Vec::new();
    let mut list = |kubectl: &Kubectl, kind, selector| {
        kubectl.list(kind, selector).map_err(|error| unreadable.push((kind, error))).ok()
    };
    let mut snapshot = InstallationSnapshot { version, ..InstallationSnapshot::default() };
    if is_before_installation {
        let can_install = kubectl.text(&["auth", "can-i", "create", "customresourcedefinitions.apiextensions.k8s.io"]);
        snapshot.can_install = can_install.is_ok();
        snapshot.nodes = list(kubectl, "nodes", "");
        snapshot.storage_classes = list(kubectl, "storageclasses", "");
        return rules::before_installation(&InstallationSnapshot { unreadable, ..snapshot });
    }
    snapshot.definitions = list(kubectl, "customresourcedefinitions", "");
    snapshot.operators = list(&kubectl.anywhere(), "deployments", OPERATORS);
    snapshot.clusters = list(kubectl, "ratelimitclusters", "");
    snapshot.policies = list(kubectl, "quotapolicies", "");
    snapshot.overrides = list(kubectl, "quotaoverrides", "");
    snapshot.pods = list(kubectl, "pods", ANY_CLUSTER);
    snapshot.claims = list(kubectl, "persistentvolumeclaims", ANY_CLUSTER);
    if snapshot.claims.iter().flatten().any(claims::is_pending) {
        snapshot.storage_classes = list(kubectl, "storageclasses", "");
    }
    snapshot.bindings =
        kubectl.list_if_defined("quotabindings", "").map_err(|error| unreadable.push(("quotabindings", error))).ok();
    let order =
        filter_order::findings(snapshot.bindings.as_deref().unwrap_or_default(), |kind| readable(kubectl, kind));
    [rules::installation(&InstallationSnapshot { unreadable, ..snapshot }), order].concat()
}

/// The objects of another project that the user may read. A route's Gateway is usually in another namespace.
fn readable(kubectl: &Kubectl, kind: &str) -> Vec<Value> {
    match kubectl.anywhere().list(kind, "") {
        Err(error) if kubectl.namespace().is_some() && error.cause != Cause::UndefinedKind => kubectl.list(kind, ""),
        listed => listed,
    }
    .unwrap_or_default()
}
