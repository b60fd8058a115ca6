//! `kubectl quorate`: checks an installation, and shows and operates clusters of limiters.
//!
//! It calls `kubectl` for everything, so it uses the same cluster, user and permissions. What only a node knows it asks
//! the program in one of the limiter's pods, which needs neither certificates nor tokens there.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

mod accounts;
mod adopt;
mod backup_file;
mod check;
mod complete;
mod explain;
mod failure;
mod hashed;
mod kubectl;
mod progress;
mod replace;
mod report;
mod reset;
mod restore;
mod retained;
mod survivors;
mod tenants;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser as _;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use failure::{Cause, Failure, failure};
use kubectl::{Kubectl, KubectlArgs, printable};
use restore::RestoreArgs;

/// Check an installation of Quorate, and show and operate its clusters.
#[derive(clap::Parser, Clone, Debug)]
#[command(name = "kubectl-quorate", bin_name = "kubectl quorate", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    kubectl: KubectlArgs,
}

#[derive(clap::Subcommand, Clone, Debug)]
enum Command {
    /// Find what is wrong with the installation, its clusters, policies, overrides and bindings, and how to fix it
    Check {
        /// Before the installation: only check whether this Kubernetes cluster is suitable
        #[arg(long)]
        pre: bool,
    },
    /// Show the members of a cluster, and what the operator does with it
    Status {
        /// The name of the RateLimitCluster
        cluster: String,
    },
    /// Show which policies are used, and by which clients
    Policies {
        /// The name of the RateLimitCluster
        cluster: String,
    },
    /// Show what would be decided about a request of a client or to a route, and why
    Explain(explain::ExplainArgs),
    /// Unblock a client, and delete its hits in one policy
    Reset(reset::ResetArgs),
    /// Show what the clients of a policy have used, or export that as CSV or JSON
    Accounts(accounts::AccountsArgs),
    /// Grant or refund an amount to a client, set what it has used, or delete its account
    Adjust(accounts::AdjustArgs),
    /// Show which accounts have reached a threshold; --follow waits for more
    Events(accounts::EventsArgs),
    /// Show what the operator would do after a change of a RateLimitCluster, without changing anything
    Plan {
        /// The file with the changed RateLimitCluster; - for standard input
        #[arg(short, long = "filename", value_name = "FILE")]
        file: PathBuf,
    },
    /// Let another pod lead
    Transfer {
        /// The name of the RateLimitCluster
        cluster: String,
        /// The new leader; any voter that has caught up if not given
        pod: Option<String>,
    },
    /// Restart all pods of a cluster, one at a time. They keep their volumes
    Restart {
        /// The name of the RateLimitCluster
        cluster: String,
    },
    /// Replace one member and its volume, for example after its machine has died. The new member gets the data from the others
    ///
    /// See docs/guides/replace-members.md.
    Replace(replace::ReplaceArgs),
    /// Save the state of a cluster in a file, and verify it. The file is a secret
    ///
    /// See docs/guides/backup.md#save-a-backup-in-a-file.
    Backup {
        /// The name of the RateLimitCluster
        cluster: String,
        /// Where to save the backup
        #[arg(short, long, value_name = "FILE")]
        output: PathBuf,
        /// Without a quorum, use the pod with the most recent log. Acknowledged hits may be missing
        #[arg(long)]
        stale: bool,
    },
    /// Replace the state of a cluster with a backup. Run it again after an interruption
    ///
    /// See docs/guides/restore.md#restore-a-file.
    Restore {
        /// The name of the RateLimitCluster
        cluster: String,
        /// The backup
        #[arg(short, long = "filename", value_name = "FILE")]
        file: PathBuf,
        #[command(flatten)]
        args: RestoreArgs,
    },
    /// Rebuild a cluster that has permanently lost its quorum
    ///
    /// The command uses the surviving pod with the most recent data. If the command is interrupted, run it again. See
    /// docs/guides/restore.md#recover-from-a-lost-quorum.
    Recover {
        /// The name of the RateLimitCluster
        cluster: String,
        /// Where to save the survivor's state [default: CLUSTER-ID-INDEX.backup]
        #[arg(short, long, value_name = "FILE")]
        output: Option<PathBuf>,
        #[command(flatten)]
        args: RestoreArgs,
    },
    /// Make a RateLimitCluster the owner of its Kubernetes objects again. Restarts no pod
    ///
    /// Use it when the objects have no owner references, as after a restore by the backup tool Velero. See
    /// docs/guides/restore.md#adopt-a-cluster-that-velero-has-restored.
    Adopt {
        /// The name of the RateLimitCluster
        cluster: String,
    },
    /// Print the logs of a cluster's pods
    Logs {
        /// The name of the RateLimitCluster
        cluster: String,
        /// Continue with new lines
        #[arg(short, long)]
        follow: bool,
        /// Lines of each pod
        #[arg(long, value_name = "LINES", default_value_t = 100)]
        tail: u32,
    },
    /// Write a file for a bug report: resources, pods, Events and logs, without secrets
    Report {
        /// Where to save the report
        #[arg(short, long, value_name = "FILE", default_value = "quorate-report.txt")]
        output: PathBuf,
    },
    /// Print the program that lets kubectl complete the commands of this plugin
    Completion,
    /// The completions that kubectl asks for
    #[command(name = "__complete", hide = true)]
    Complete {
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        words: Vec<String>,
    },
}

fn main() -> ExitCode {
    let Cli { command, kubectl } = Cli::parse();
    match run(&command, &Kubectl::new(&kubectl)) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("kubectl quorate: {}", printable(&error.message));
            if error.cause == Cause::NoCluster {
                eprintln!("name its namespace with -n; see: kubectl get ratelimitclusters --all-namespaces");
            }
            if let Some(hint) = tenants::hint(&command, &error) {
                eprintln!("{hint}");
            }
            ExitCode::FAILURE
        }
    }
}

fn run(command: &Command, kubectl: &Kubectl) -> Result<ExitCode, Failure> {
    match command {
        Command::Check { pre } => return Ok(check::run(kubectl, *pre)),
        Command::Status { cluster } => {
            print!("{}", status(&kubectl.json(&["get", "ratelimitcluster", cluster])?));
            print!("\n{}", kubectl.in_node(cluster, &["status"])?);
        }
        Command::Policies { cluster } => print!("{}", kubectl.in_node(cluster, &["top", "--once"])?),
        Command::Explain(args) => explain::run(kubectl, args)?,
        Command::Reset(args) => reset::run(kubectl, args)?,
        Command::Accounts(args) => return accounts::accounts(kubectl, args),
        Command::Adjust(args) => return accounts::adjust(kubectl, args),
        Command::Events(args) => return accounts::events(kubectl, args),
        Command::Plan { file } => {
            let file = file.to_str().ok_or_else(|| failure!("the file's name is not UTF-8"))?;
            // The API server validates it and adds the defaults, but stores nothing.
            let changed = kubectl.json(&["apply", "--dry-run=server", "--filename", file])?;
            if changed["kind"] != "RateLimitCluster" {
                return Err(failure!("{file} must contain one RateLimitCluster, and nothing else"));
            }
            print!("{}", kubectl.in_operator(&["plan"], &changed.to_string())?);
        }
        Command::Transfer { cluster, pod } => println!("{} leads now", transfer(kubectl, cluster, pod.as_deref())?),
        Command::Restart { cluster } => {
            let restarted = json!({"restarted-at": Timestamp::now().to_string()});
            let patch = json!({"spec": {"podTemplate": {"annotations": restarted}}}).to_string();
            kubectl.text(&["patch", "ratelimitcluster", cluster, "--type=merge", "--patch", &patch])?;
            println!("the operator replaces the pods one at a time; watch it with: kubectl quorate status {cluster}");
        }
        Command::Replace(args) => replace::run(kubectl, args)?,
        Command::Backup { cluster, output, stale } => {
            let pod = survivors::source_of_backup(kubectl, cluster, *stale)?;
            let saved = backup_file::save(kubectl, &pod, *stale, output)?;
            println!("saved {}: {}", output.display(), saved.summary);
        }
        Command::Restore { cluster, file, args } => restore::restore(kubectl, cluster, file, args)?,
        Command::Recover { cluster, output, args } => restore::recover(kubectl, cluster, output.as_deref(), args)?,
        Command::Adopt { cluster } => adopt::run(kubectl, cluster)?,
        Command::Logs { cluster, follow, tail } => {
            let selector = kubectl::pods_of(cluster);
            let tail = format!("--tail={tail}");
            let mut arguments = vec!["logs", "--selector", &selector, "--prefix", "--max-log-requests=9", &tail];
            arguments.extend(follow.then_some("--follow"));
            return kubectl.pass(&arguments);
        }
        Command::Report { output } => report::write(kubectl, output)?,
        Command::Completion => print!("{}", complete::PROGRAM),
        Command::Complete { words } => print!("{}", complete::complete(words)),
    }
    Ok(ExitCode::SUCCESS)
}

/// What the operator reports about a cluster.
fn status(cluster: &Value) -> String {
    let status = &cluster["status"];
    let name = cluster["metadata"]["name"].as_str().unwrap_or_default();
    let mut lines = vec![format!("RateLimitCluster {name}")];
    for condition in status["conditions"].as_array().into_iter().flatten() {
        let [type_, value, reason, message] =
            ["type", "status", "reason", "message"].map(|field| condition[field].as_str().unwrap_or_default());
        let message = message.trim_start_matches(&format!("{name}: "));
        // They repeat others, for tools.
        if !matches!(type_, "Reconciling" | "Stalled") {
            lines.push(format!("  {type_:18} {value:7} {reason}: {message}"));
        }
    }
    if let Some(operation) = status["operation"]["kind"].as_str() {
        let waits_for = status["operation"]["waitsFor"].as_str().map(|what| format!(", waits for {what}"));
        lines.push(format!("  operation: {operation}{}", waits_for.unwrap_or_default()));
    }
    let steps = status["nextSteps"].as_array().into_iter().flatten().filter_map(Value::as_str);
    lines.extend(steps.map(|step| format!("  next: {step}")));
    lines.extend(
        retained::policies(cluster).map(|names| format!("  retained policies, in force without a resource: {names}")),
    );
    for kind in ["overrides", "bindings"] {
        let count = |field: &str| status["policies"][kind][field].as_u64().filter(|count| *count > 0);
        let retained = count("retainedCount").map(|count| format!(", of which {count} have no resource yet"));
        lines.extend(count("count").map(|count| format!("  {kind}: {count}{}", retained.unwrap_or_default())));
    }
    let restore = &status["restore"];
    match (restore["from"].as_str(), restore["completed"] == true, restore["noBackup"] == true) {
        (Some(from), true, _) => {
            let file = restore["file"].as_str().unwrap_or(from);
            let time = restore["backupTime"].as_str().map_or_default(|time| format!(", saved at {time}"));
            lines.push(format!("  restored from {file}{time}; later use was lost"));
        }
        (Some(from), _, true) => lines.push(format!("  started empty, because {from} had no backup")),
        _ => {}
    }
    let backup = |field: &str| status["backup"][field].as_str();
    if status["backup"].is_object() {
        lines.push(format!("  last backup: {}", backup("lastSuccessTime").unwrap_or("none")));
    }
    let failure = backup("lastFailureTime").zip(backup("lastFailure"));
    lines.extend(failure.map(|(time, why)| format!("  last failed backup: {time}: {why}")));
    lines.extend(backup("problem").map(|problem| format!("  backups are not scheduled: {problem}")));
    printable(&lines.join("\n")) + "\n"
}

/// Returns the pod that leads afterwards.
fn transfer(kubectl: &Kubectl, cluster: &str, pod: Option<&str>) -> Result<String, Failure> {
    let call = |arguments: &[&str]| -> Result<Value, Failure> {
        let text = kubectl.in_node(cluster, &[&["call"], arguments].concat())?;
        serde_json::from_str(&text).map_err(|error| failure!("a node's response is not JSON: {error}"))
    };
    let members = call(&["GET", "/v1/cluster"])?["members"].take();
    let members = || members.as_array().into_iter().flatten();
    let target = match pod {
        None => json!({}),
        Some(pod) => {
            let member = members().find(|member| member["name"] == pod);
            json!({"to": member.ok_or_else(|| failure!("{pod} is not a member of {cluster}"))?["id"]})
        }
    };
    let leader = call(&["POST", "/v1/cluster/transfer-leader", &target.to_string()])?["leader"].take();
    let leader = members().find(|member| member["id"] == leader).and_then(|member| member["name"].as_str());
    Ok(leader.unwrap_or("another pod").to_owned())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn status_leaves_out_conditions_that_repeat_others() {
        let condition =
            |type_: &str| json!({"type": type_, "status": "True", "reason": "ScalingUp", "message": "edge: m"});
        let cluster = json!({
            "metadata": {"name": "edge"},
            "status": {
                "conditions": [condition("Progressing"), condition("Reconciling")],
                "operation": {"kind": "ScaleUp", "waitsFor": "pod edge-3"},
                "nextSteps": ["replace pod edge-0"],
                "policies": {
                    "retained": ["old/a"], "retainedCount": 1, "overrides": {"count": 7, "retainedCount": 2},
                    "bindings": {"count": 3, "retainedCount": 0},
                },
                "backup": {"lastFailureTime": "then", "lastFailure": "S3\u{1b}"},
            },
        });
        let expected = "RateLimitCluster edge\n  Progressing        True    ScalingUp: m\n  operation: ScaleUp, waits \
                        for pod edge-3\n  next: replace pod edge-0\n  retained policies, in force without a \
                        resource: old/a\n  overrides: 7, of which 2 have no resource \
                        yet\n  bindings: 3\n  last backup: none\n  last failed backup: then: S3\u{fffd}\n";
        assert_eq!(status(&cluster), expected);
    }
}
