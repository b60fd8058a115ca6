//! The way to a shared cluster for users who may not use its pods.

use crate::Command;
use crate::failure::{Cause, Failure};

/// What to do instead, if a command has failed because the user cannot reach the cluster's pods.
pub fn hint(command: &Command, error: &Failure) -> Option<String> {
    let (words, role) = match command {
        Command::Explain(_) => ("explain CLIENT --domain DOMAIN", "read"),
        Command::Accounts(_) => ("accounts NAMESPACE/POLICY", "read"),
        Command::Events(_) => ("events NAMESPACE", "read"),
        Command::Adjust(_) => ("adjust NAMESPACE/POLICY CLIENT ...", "adjust"),
        Command::Reset(_) => ("reset CLIENT --domain DOMAIN --policy NAMESPACE/POLICY", "reset"),
        _ => return None,
    };
    matches!(error.cause, Cause::NoPods | Cause::Forbidden { is_about_pods: true, .. }).then(|| {
        format!(
            "If another team runs the cluster, ask it for a token with the role {role} for your domain, and run:\n  \
             ratelimiter {words} --server CLUSTER.ITS-NAMESPACE:8080 --token-file FILE\n\
             See docs/guides/security-kubernetes.md#inspect-a-shared-cluster-as-a-tenant"
        )
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::Cli;
    use crate::kubectl::no_pods;

    #[test]
    fn user_without_pods_is_shown_the_way_with_a_token() {
        let hint = |line: &str, error: &Failure| hint(&Cli::parse_from(line.split(' ')).command, error);
        let list = "Error from server (Forbidden): pods is forbidden: User \"a\" cannot list resource \"pods\"";
        let exec = "pods \"edge-0\" is forbidden: User \"a\" cannot create resource \"pods/exec\"";
        for error in &[no_pods("edge"), Failure::of_kubectl(list), Failure::of_kubectl(exec)] {
            let command = "ratelimiter accounts NAMESPACE/POLICY --server CLUSTER.ITS-NAMESPACE:8080 ";
            assert!(hint("quorate accounts edge teams", error).unwrap().contains(command), "{error}");
            assert_eq!(hint("quorate transfer edge", error), None);
        }
        assert_eq!(hint("quorate explain edge alice", &Failure::of_kubectl("edge-0: no leader")), None);
    }
}
