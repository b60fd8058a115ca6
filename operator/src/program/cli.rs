//! The operator's settings, each a flag and an environment variable. `make generate` writes docs/reference/settings.md
//! from `--help`.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::net::IpAddr;

use tracing_subscriber::EnvFilter;

/// Manages the RateLimitClusters, QuotaPolicies, QuotaOverrides and QuotaBindings of a Kubernetes cluster.
///
/// It connects to the API server in KUBECONFIG, or, in a pod, to that of its own cluster.
#[derive(clap::Parser, Clone, Debug)]
#[command(name = "quorate-operator", version)]
pub struct Cli {
    /// Without a command, the program runs the operator.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// The namespaces to manage, separated by commas [default: all namespaces]
    ///
    /// The operator needs RBAC permissions only in these.
    #[arg(long, env = "WATCH_NAMESPACES", value_name = "NAMESPACE,...", value_delimiter = ',', value_parser = namespace)]
    pub watch_namespaces: Vec<String>,
    /// Namespaces that the operator no longer manages, separated by commas, or `*` for all others
    ///
    /// It sets the conditions of the resources there to `Unknown`, with the reason `NotManaged`.
    #[arg(long, env = "FORMER_NAMESPACES", value_name = "NAMESPACE,...", value_delimiter = ',', value_parser = former)]
    pub former_namespaces: Vec<String>,
    /// Whether to configure Envoy Gateway for the routes of QuotaBindings
    ///
    /// With `false`, the operator only sends the bindings to the nodes.
    #[arg(long, env = "GATEWAY_API", value_name = "BOOL", default_value_t = true, action = clap::ArgAction::Set)]
    pub gateway_api: bool,
    /// The namespace in which Envoy Gateway runs its proxies
    ///
    /// It matters only for clusters with `spec.network.clientsFrom`, which let these proxies in.
    #[arg(long, env = "ENVOY_GATEWAY_NAMESPACE", value_name = "NAMESPACE", value_parser = namespace)]
    #[arg(default_value = "envoy-gateway-system")]
    pub envoy_gateway_namespace: String,
    /// The log filter: a level, or target=level, separated by commas
    #[arg(long, env = "LOG", value_name = "FILTER", default_value = "info", value_parser = filter)]
    pub log: String,
    /// The log format: `text`, or `json` with one object per line
    #[arg(long, env = "LOG_FORMAT", value_name = "FORMAT", default_value = "text", hide_possible_values = true)]
    pub log_format: LogFormat,
    /// The address on which the HTTP port listens
    ///
    /// `::` means all IPv6 and IPv4 addresses, or all IPv4 addresses on a machine without IPv6.
    #[arg(long, env = "BIND_HOST", value_name = "ADDRESS", default_value = "::")]
    pub bind_host: IpAddr,
    /// The HTTP port of /health, /ready and /metrics; 0 chooses a free port and logs it
    #[arg(long, env = "METRICS_PORT", value_name = "PORT", default_value_t = 8080)]
    pub metrics_port: u16,
    /// Whether to use leader election: the operator then reconciles only while it holds the Lease
    #[arg(long, env = "LEADER_ELECTION", value_name = "BOOL", default_value_t = true, action = clap::ArgAction::Set)]
    pub leader_election: bool,
    /// The name of the Lease
    #[arg(long, env = "LEASE_NAME", value_name = "NAME", default_value = "quorate-operator")]
    pub lease_name: String,
    /// The namespace of the Lease [default: the operator's namespace, or the one in KUBECONFIG]
    ///
    /// It also has the Secrets with the cryptographic keys of all clusters, named `NAMESPACE.CLUSTER.keys`.
    #[arg(long, env = "LEASE_NAMESPACE", value_name = "NAMESPACE")]
    pub lease_namespace: Option<String>,
}

/// What to do instead of managing clusters.
#[derive(clap::Subcommand, Clone, Copy, Debug, PartialEq, Eq)]
pub enum Command {
    /// Check that the resource definitions are installed, and that an operator is active
    ///
    /// `helm test` runs this command.
    Check,
    /// Read a RateLimitCluster from standard input, and print what the operator would do, without doing it
    ///
    /// `kubectl quorate plan` runs this command.
    Plan,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum LogFormat {
    Text,
    Json,
}

impl Cli {
    /// The namespaces to manage; empty for all. An empty variable is parsed as one empty name, and also means all.
    pub fn namespaces(&self) -> Vec<String> {
        let mut names: Vec<_> = self.watch_namespaces.iter().filter(|name| !name.is_empty()).cloned().collect();
        names.sort_unstable();
        names.dedup();
        names
    }
}

fn namespace(text: &str) -> Result<String, String> {
    let text = text.trim();
    let ok = text.len() <= 63
        && !text.starts_with('-')
        && !text.ends_with('-')
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
    if ok {
        Ok(text.to_owned())
    } else {
        Err("not a valid namespace; use at most 63 lower case letters, digits and '-'".to_owned())
    }
}

fn former(text: &str) -> Result<String, String> {
    if text.trim() == "*" { Ok("*".to_owned()) } else { namespace(text) }
}

/// Rejects a single word that is not a level: it would be parsed as a target and silence the log.
fn filter(text: &str) -> Result<String, String> {
    for directive in text.split(',') {
        if !directive.contains(['=', '[']) && directive.parse::<tracing::level_filters::LevelFilter>().is_err() {
            return Err(format!("{directive:?} is not a log level; use off, error, warn, info, debug or trace"));
        }
    }
    EnvFilter::try_new(text).map(|_| text.to_owned()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, Parser as _};

    use super::*;

    fn read(arguments: &[&str]) -> Result<Cli, String> {
        Cli::try_parse_from(["quorate-operator"].iter().chain(arguments)).map_err(|error| error.to_string())
    }

    #[test]
    fn namespaces_are_deduplicated_and_an_empty_list_means_all() {
        let cli = read(&["--watch-namespaces", "shop, edge,shop"]).unwrap();
        assert_eq!(cli.namespaces(), ["edge", "shop"]);
        for empty in [&[][..], &["--watch-namespaces", ""][..]] {
            assert_eq!(read(empty).unwrap().namespaces(), [""; 0]);
        }
        assert!(read(&["--watch-namespaces", "Shop"]).unwrap_err().contains("not a valid namespace"));
    }

    #[test]
    fn former_namespaces_are_names_or_an_asterisk() {
        assert_eq!(read(&["--former-namespaces", "shop, *"]).unwrap().former_namespaces, ["shop", "*"]);
        assert!(read(&["--former-namespaces", "sh*p"]).unwrap_err().contains("not a valid namespace"));
    }

    #[test]
    fn misspelled_log_level_is_rejected() {
        assert!(read(&["--log", "inof"]).unwrap_err().contains("\"inof\" is not a log level"));
        assert!(read(&["--log", "info,kube=debug"]).is_ok());
    }

    #[test]
    fn every_setting_is_a_flag_and_an_environment_variable() {
        for argument in Cli::command().get_arguments() {
            let (Some(flag), Some(variable)) = (argument.get_long(), argument.get_env()) else {
                panic!("{argument:?} has no flag or no variable");
            };
            assert_eq!(flag.replace('-', "_").to_uppercase(), variable.to_str().unwrap());
        }
    }
}
