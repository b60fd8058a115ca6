//! `kubectl quorate check`: finds what is wrong, and names the remedy. [`rules`] has no connection to Kubernetes, so
//! each mistake is a test.

mod rules;

use std::process::ExitCode;

use quorate_crds::cluster::ANY_CLUSTER;

use crate::kubectl::{Kubectl, OPERATORS};
use rules::{Finding, Level, Snapshot};

/// Prints all findings. The exit code says whether there is a problem.
pub fn run(kubectl: &Kubectl, is_before_installation: bool) -> ExitCode {
    let findings = findings(kubectl, is_before_installation);
    for finding in &findings {
        println!("{finding}");
    }
    let problems = findings.iter().filter(|finding| finding.level == Level::Problem).count();
    println!("\n{}", if problems == 0 { "no problems".to_owned() } else { format!("problems: {problems}") });
    if problems == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

pub fn findings(kubectl: &Kubectl, is_before_installation: bool) -> Vec<Finding> {
    let version = match kubectl.json(&["version"]) {
        Ok(version) => version,
        Err(error) => {
            let remedy = "check the context in your kubeconfig file";
            return vec![Finding::problem(format!("Kubernetes does not respond: {error}"), remedy)];
        }
    };
    let can_install = kubectl.text(&["auth", "can-i", "create", "customresourcedefinitions.apiextensions.k8s.io"]);
    // What a user may not read is not checked.
    let list = |kind, selector| kubectl.list(kind, selector).ok();
    let snapshot = Snapshot {
        version,
        can_install: can_install.is_ok(),
        nodes: list("nodes", ""),
        storage_classes: list("storageclasses", ""),
        definitions: list("customresourcedefinitions", ""),
        operators: kubectl.anywhere().list("deployments", OPERATORS).ok(),
        clusters: list("ratelimitclusters", ""),
        policies: list("quotapolicies", ""),
        pods: list("pods", ANY_CLUSTER),
        claims: list("persistentvolumeclaims", ANY_CLUSTER),
    };
    if is_before_installation { rules::before_installation(&snapshot) } else { rules::installation(&snapshot) }
}
