//! The program `ratelimiter`, with a file for each command. Exit codes: 0 for success, 1 for failure, 2 for an invalid
//! command or setting. A command's help names further ones.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::{self, Display};
use std::io;
use std::process::ExitCode;

use quorate_api::PolicyMetadata;
use quorate_api::http::{Entry, ErrorCode};
use quorate_api::spec::DEFAULT_NAMESPACE;
use quorate_limits::PolicyName;

use crate::config::ServeArgs;

// First, so that its macros are those of all other modules.
#[macro_use]
mod output;

/// Like `format!`, for a command that could not be completed.
macro_rules! failure {
    ($($text:tt)*) => { $crate::cli::Failure::Failed(format!($($text)*)) };
}

mod accounts;
mod admin_client;
mod apply;
mod backup;
mod call;
mod certs;
mod columns;
mod command_line;
mod credential_files;
mod dev;
mod evaluator;
mod explain;
mod hashed;
mod inspect;
mod lock;
mod objects;
mod policy_test;
mod ports;
mod progress;
mod replay;
mod reset;
mod serve;
mod status;
mod stopped_node;
mod token;
mod top;
mod validate;

/// Maximum number of items that a command lists before its summary.
const LISTED_MAX: usize = 20;

/// A distributed rate limiter: runs a node, or one of its tools.
#[derive(clap::Parser, Clone, Debug)]
#[command(name = "ratelimiter", version, args_conflicts_with_subcommands = true)]
pub struct Cli {
    /// Without a command, the program runs a node.
    #[command(subcommand)]
    pub command: Option<Command>,
    /// The node's settings.
    #[command(flatten)]
    pub serve: ServeArgs,
}

/// What to do instead of serving a node.
#[derive(clap::Subcommand, Clone, Debug)]
pub enum Command {
    /// Run a cluster of processes on this machine
    ///
    /// A node that was killed is restarted after 5 s. The nodes ignore the settings in the environment. See
    /// docs/guides/local.md#three-nodes.
    Dev(dev::DevArgs),
    /// Check files of policies, overrides and bindings, without a cluster
    ///
    /// See docs/reference/policies.md#policy-files.
    Validate(validate::ValidateArgs),
    /// Run tests of policies, without a cluster
    ///
    /// See docs/reference/policy-tests.md.
    Test(policy_test::TestArgs),
    /// Show which requests of an access log the policies would deny
    ///
    /// Needs no cluster. See docs/reference/replay.md.
    Replay(replay::ReplayArgs),
    /// Apply files of policies, overrides and bindings to a cluster
    ///
    /// By default, the files replace all policies that were created with `apply` or through the HTTP API. With
    /// --prune=false, nothing is deleted. Needs an admin port. See docs/guides/policies.md#through-the-http-api.
    Apply(apply::ApplyArgs),
    /// List policies, overrides or bindings, or print one of them
    ///
    /// See docs/reference/policy-files.md#ratelimiter-get-and-delete.
    Get(objects::get::GetArgs),
    /// Delete one policy, override or binding
    ///
    /// Needs an admin port. See docs/reference/policy-files.md#ratelimiter-get-and-delete.
    Delete(objects::delete::DeleteArgs),
    /// Show the members of the cluster
    ///
    /// See docs/guides/nodes.md#check-a-cluster.
    Status(status::StatusArgs),
    /// Show the heaviest clients and the members, every two seconds
    ///
    /// See docs/guides/top.md.
    Top(top::TopArgs),
    /// Show whether a request would be admitted, and why
    Explain(explain::ExplainArgs),
    /// Unblock a client, and delete its hits in one policy
    ///
    /// Needs an admin port. See docs/guides/top.md#reset-a-client.
    Reset(reset::ResetArgs),
    /// Show the usage of a policy's clients, or export it as CSV or JSON
    ///
    /// See docs/guides/accounts.md#read-accounts.
    #[command(after_help = accounts::HELP)]
    Accounts(accounts::AccountsArgs),
    /// Grant or refund quota, set a client's usage, or delete its account
    ///
    /// Needs an admin port, or a token with the role `adjust` to use the data port. See
    /// docs/guides/accounts.md#adjust-an-account.
    #[command(after_help = accounts::adjust::HELP)]
    Adjust(accounts::adjust::AdjustArgs),
    /// Show which accounts have reached a threshold
    ///
    /// See docs/guides/accounts.md#follow-events.
    #[command(after_help = accounts::events::HELP)]
    Events(accounts::events::EventsArgs),
    /// Send a request to the admin API of a node, and print the response
    Call(call::CallArgs),
    /// Run a command while holding a lock
    ///
    /// See docs/guides/locks.md#run-a-command-under-a-lock and docs/guides/locks.md#exit-codes.
    #[command(after_help = lock::HELP)]
    Lock(lock::LockArgs),
    #[command(name = lock::SUPERVISE, hide = true)]
    Supervise {
        socket: String,
        #[command(flatten)]
        args: lock::LockArgs,
    },
    #[command(name = lock::EXEC, hide = true)]
    Exec {
        supervisor: i32,
        #[arg(last = true)]
        command: Vec<OsString>,
    },
    /// Create or renew certificates and keys, outside Kubernetes
    ///
    /// See docs/guides/tls.md#certificates-and-keys.
    Certs(certs::CertsArgs),
    /// Create a token for a client
    ///
    /// See docs/guides/security.md#tokens.
    Token(token::TokenArgs),
    /// Save the state of a cluster to a file or to S3
    ///
    /// See docs/guides/backup.md#back-up-without-kubernetes.
    #[command(after_help = backup::HELP)]
    Backup(backup::BackupArgs),
    /// Start a new cluster from a backup
    ///
    /// See docs/guides/restore-nodes.md#restore-a-backup.
    #[command(after_help = backup::HELP)]
    Restore(backup::RestoreArgs),
    /// Verify and describe a backup, or a stopped node's data directory
    ///
    /// For a data directory, it prints the ids of the node and its cluster, and describes the latest snapshot and the
    /// Raft log. See docs/debugging.md#inspect-a-data-directory.
    Inspect(inspect::InspectArgs),
}

/// The thread for everything but clients; see docs/decisions/0022-clients-have-their-own-threads.md.
const THREADS: usize = 1;

/// Runs the command to completion.
pub fn run(cli: Cli) -> ExitCode {
    let _last_lines = quorate_logging::FlushOnDrop;
    // A command waits for its reader. A node must exit even if nobody reads its log.
    let print_error = if cli.command.is_some() { output::warn } else { output::warn_in_log };
    let runtime = match tokio::runtime::Builder::new_multi_thread()
        .worker_threads(THREADS)
        .thread_name("consensus")
        .enable_all()
        .build()
    {
        Ok(runtime) => runtime,
        Err(error) => return fail(failure!("cannot start: {error}"), print_error),
    };
    let result = match cli.command {
        None => runtime.block_on(serve::run(&cli.serve)),
        Some(Command::Dev(args)) => runtime.block_on(dev::run(&args)),
        Some(Command::Validate(args)) => runtime.block_on(async { validate::run(&args) }),
        Some(Command::Test(args)) => runtime.block_on(async { policy_test::run(&args) }),
        Some(Command::Replay(args)) => runtime.block_on(async { replay::run(&args) }),
        Some(Command::Apply(args)) => runtime.block_on(apply::run(&args)),
        Some(Command::Get(args)) => runtime.block_on(objects::get::run(&args)),
        Some(Command::Delete(args)) => runtime.block_on(objects::delete::run(&args)),
        Some(Command::Status(args)) => runtime.block_on(status::run(&args)),
        Some(Command::Top(args)) => runtime.block_on(top::run(&args)),
        Some(Command::Explain(args)) => runtime.block_on(explain::run(&args)),
        Some(Command::Reset(args)) => runtime.block_on(reset::run(&args)),
        Some(Command::Accounts(args)) => runtime.block_on(accounts::run(&args)),
        Some(Command::Adjust(args)) => runtime.block_on(accounts::adjust::run(&args)),
        Some(Command::Events(args)) => runtime.block_on(accounts::events::run(&args)),
        Some(Command::Call(args)) => runtime.block_on(call::run(&args)),
        Some(Command::Lock(_)) => runtime.block_on(lock::front::run()),
        Some(Command::Supervise { socket, args }) => runtime.block_on(lock::supervise::run(&socket, &args)),
        Some(Command::Exec { supervisor, command }) => Err(lock::job::exec(supervisor, &command)),
        Some(Command::Certs(args)) => certs::run(&args),
        Some(Command::Token(args)) => token::run(&args),
        Some(Command::Backup(args)) => runtime.block_on(backup::create(&args)),
        Some(Command::Restore(args)) => runtime.block_on(backup::restore(&args)),
        Some(Command::Inspect(args)) => runtime.block_on(inspect::run(&args)),
    };
    // A pending name resolution or read of standard input would delay the exit.
    runtime.shutdown_background();
    result.and_then(|()| check_output()).map_or_else(|failure| fail(failure, print_error), |()| ExitCode::SUCCESS)
}

/// Fails if some of the standard output was not written.
fn check_output() -> Result<(), Failure> {
    match output::failure() {
        None => Ok(()),
        // A reader such as `head` has seen enough.
        Some(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(Failure::Exited(1)),
        Some(error) => Err(failure!("cannot write to the standard output: {error}")),
    }
}

/// Why a command failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
enum Failure {
    /// The command or its input is invalid; one line for each error.
    #[error("{}", .0.join("\n"))]
    Invalid(Vec<String>),
    /// The command could not be completed.
    #[error("{0}")]
    Failed(String),
    /// Like `Failed`, for a caller that adds a hint for some codes of the node.
    #[error("{0}")]
    Refused(String, Option<ErrorCode>),
    /// An exit code whose cause was printed already, such as that of another program that this one ran.
    #[error("exit code {0}")]
    Exited(u8),
}

impl Failure {
    fn of(error: impl Display) -> Self {
        Self::Failed(error.to_string())
    }

    /// Invalid input with one error, which may quote the input.
    fn invalid(error: impl Display) -> Self {
        Self::Invalid(vec![output::escaped(&error.to_string())])
    }

    /// Ends this program as another one has ended.
    fn of_exit_code(code: u8) -> Result<(), Self> {
        if code == 0 { Ok(()) } else { Err(Self::Exited(code)) }
    }
}

fn texts(errors: &[impl ToString]) -> Vec<String> {
    errors.iter().map(ToString::to_string).collect()
}

/// The entries by which a client is counted, as `key=value`. A value with a space at either end is quoted, to show that.
fn client_name(entries: &BTreeMap<String, String>) -> String {
    if entries.is_empty() {
        return "everybody".to_owned();
    }
    let quote = |value: &str| if value.trim() == value { "" } else { "\"" };
    let entries: Vec<_> = entries.iter().map(|(key, value)| format!("{key}={0}{value}{0}", quote(value))).collect();
    entries.join(" ")
}

/// Parses the arguments `CLIENT|KEY=VALUE`. A value without a key is a `client_id`.
fn client_entries(arguments: &[String]) -> Result<Vec<Entry>, Failure> {
    let mut entries: Vec<Entry> = Vec::new();
    for text in arguments {
        let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).unwrap_or(("client_id", text));
        if entries.iter().any(|earlier| earlier.key == key) {
            return Err(Failure::Invalid(vec![format!("{key} is given twice; ask for one client at a time")]));
        }
        entries.push(Entry { key: key.to_owned(), value: value.to_owned() });
    }
    Ok(entries)
}

/// Parses the argument `NAMESPACE/NAME`. `noun` is what it names.
fn parse_name(text: &str, noun: &str) -> Result<PolicyName, String> {
    let (namespace, name) = text.split_once('/').unwrap_or((DEFAULT_NAMESPACE, text));
    if namespace.is_empty() || name.is_empty() || name.contains('/') {
        return Err(format!("give NAMESPACE/NAME, or the NAME of a {noun} in the namespace default"));
    }
    Ok(PolicyName { namespace: namespace.to_owned(), name: name.to_owned() })
}

/// A count with its noun: `1 policy`, `2 policies`.
fn count(number: usize, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}

/// The number of policies, and those of overrides and bindings if there are any.
fn count_objects(policies: usize, overrides: usize, bindings: usize) -> String {
    let mut counts = vec![count(policies, "policy", "policies")];
    counts.extend((overrides > 0).then(|| count(overrides, "override", "overrides")));
    counts.extend((bindings > 0).then(|| count(bindings, "binding", "bindings")));
    counts.join(", ")
}

/// The name of a policy, override or binding in the form of the API, `namespace/name`.
fn object_name(metadata: &PolicyMetadata) -> String {
    let [namespace, name] = [&metadata.namespace, &metadata.name].map(Option::as_deref);
    format!("{}/{}", namespace.unwrap_or_default(), name.unwrap_or_default())
}

/// The first `LISTED_MAX` items, and one that counts the rest.
fn first_items(items: &[String]) -> Vec<String> {
    let mut lines: Vec<_> = items.iter().take(LISTED_MAX).cloned().collect();
    if items.len() > LISTED_MAX {
        lines.push(format!("… and {} more", items.len() - LISTED_MAX));
    }
    lines
}

/// The same with an item a line.
fn first_lines(items: &[String]) -> String {
    first_items(items).into_iter().map(|line| line + "\n").collect()
}

fn fail(failure: Failure, print_error: fn(fmt::Arguments<'_>)) -> ExitCode {
    let (lines, code) = match failure {
        Failure::Invalid(lines) => (lines, 2),
        Failure::Failed(text) | Failure::Refused(text, _) => (vec![text], 1),
        Failure::Exited(code) => (vec![], code),
    };
    for line in lines {
        print_error(format_args!("ratelimiter: {line}\n"));
    }
    ExitCode::from(code)
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;

    #[test]
    fn long_list_is_shortened_and_counts_the_rest() {
        let items: Vec<_> = (0..23).map(|number| number.to_string()).collect();
        assert_eq!(first_lines(&items[..2]), "0\n1\n");
        assert!(first_lines(&items[..20]).ends_with("\n19\n"));
        assert!(first_lines(&items).ends_with("\n19\n… and 3 more\n"));
    }

    #[test]
    fn path_to_apply_has_a_short_flag_and_two_long_ones() {
        for flag in ["-f", "--file", "--folder"] {
            let cli = Cli::try_parse_from(["ratelimiter", "apply", flag, "search.yaml"]).unwrap();
            let Some(Command::Apply(args)) = cli.command else { panic!("{cli:?}") };
            assert_eq!(args.paths, [std::path::Path::new("search.yaml")], "{flag}");
        }
    }
}
