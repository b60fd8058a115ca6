//! `kubectl quorate reset`: runs the command of the same name in a pod.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use quorate_command_line::HashedArgs;

use crate::failure::Failure;
use crate::hashed;
use crate::kubectl::{Kubectl, NodeCommand};

#[derive(clap::Args, Clone, Debug)]
pub struct ResetArgs {
    /// The name of the RateLimitCluster
    cluster: String,
    /// The client's client_id, or the entries of its descriptor, as in user=bob ip=192.0.2.7
    #[arg(required = true, value_name = "CLIENT|KEY=VALUE")]
    client: Vec<String>,
    /// The QuotaPolicy to reset. A NAME alone is in the cluster's namespace. Without it, nothing is reset, and the error
    /// names the policies that match
    #[arg(long, value_name = "[NAMESPACE/]NAME")]
    policy: Option<String>,
    /// The domain of the policy [default: default]
    #[arg(long, value_name = "DOMAIN")]
    domain: Option<String>,
    #[command(flatten)]
    secrets: HashedArgs,
    /// json is the answer of the HTTP API
    #[arg(short = 'o', long = "output", default_value = "text", value_parser = ["text", "json"])]
    format: String,
}

pub fn run(kubectl: &Kubectl, args: &ResetArgs) -> Result<(), Failure> {
    let mut arguments = vec!["reset".to_owned(), format!("--output={}", args.format)];
    arguments.extend(args.domain.iter().map(|domain| format!("--domain={domain}")));
    if let Some(policy) = &args.policy {
        let namespace = if policy.contains('/') { String::new() } else { kubectl.namespace_of(&args.cluster)? + "/" };
        arguments.push(format!("--policy={namespace}{policy}"));
    }
    arguments.extend(hashed::arguments(&args.secrets, &args.client));
    let command = NodeCommand { arguments, input: hashed::input(&args.secrets, &args.client)?, since: "0.6" };
    print!("{}", kubectl.run_in_node(&args.cluster, &command)?);
    Ok(())
}
