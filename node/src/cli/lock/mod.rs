//! `ratelimiter lock`: runs a command while it holds a lock.
//!
//! It takes two processes, because one that is killed or stopped can neither renew a lock nor end a command:
//!
//! * the [`front`] is the process that the user starts. It passes signals on, and reports the exit code;
//! * the [supervisor](supervise) is its child. It holds the lock, and is the parent of the command's [`job`].
//!
//! Each of them kills the job if the other one dies.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

use std::ffi::OsString;

use quorate_api::Duration as Span;
use quorate_api::spec::DEFAULT_DOMAIN;

use super::admin_client::ServerArgs;

pub(super) mod front;
pub(super) mod job;
mod messages;
mod processes;
mod signals;
pub(super) mod supervise;

/// The hidden command of the supervisor.
pub(super) const SUPERVISE: &str = "supervise-for-parent";
/// The hidden command that becomes the user's command.
pub(super) const EXEC: &str = "exec-with-parent";
/// The end of `--help`.
pub(super) const HELP: &str = "The lock is held until the command and all processes that it started have ended. Signals \
    are passed on. If the lock cannot be renewed, these processes get SIGTERM when a third of --ttl is left, and \
    SIGKILL before the lock expires.\n\nThe exit code is that of the command, 75 if the lock was not acquired, 126 if \
    the command cannot be run, and 127 if it was not found.";

/// What `ps` calls the supervisor. With a name of its own it survives `killall -9 ratelimiter`, and can end the job.
const SUPERVISOR_NAME: &str = "quorate-lock";

#[derive(clap::Args, Clone, Debug)]
pub struct LockArgs {
    #[command(flatten)]
    pub server: ServerArgs,
    /// How long the lock is kept after a failure of this program, at least 3s. It is renewed while the command runs
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    pub ttl: Span,
    /// How long to wait for the lock; 0s does not wait, like flock -n [default: until it is free]
    #[arg(long, value_name = "DURATION")]
    pub wait: Option<Span>,
    /// How long nobody gets the lock after it has ended without a release, at most 1m
    #[arg(long, value_name = "DURATION")]
    pub lock_delay: Option<Span>,
    /// Who holds the lock, as others see it [default: the host name and the id of this process]
    #[arg(long, value_name = "NAME")]
    pub owner: Option<String>,
    /// How many may hold the lock at the same time
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    pub permits: u32,
    /// The domain of the lock
    #[arg(long, value_name = "DOMAIN", default_value = DEFAULT_DOMAIN)]
    pub domain: String,
    /// Release the lock when the command itself ends, and let the processes that it started continue, such as a daemon
    #[arg(long)]
    pub leave_running: bool,
    /// The name of the lock
    pub name: String,
    /// The command and its arguments. It gets the fencing token in QUORATE_LOCK_TOKEN
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub command: Vec<OsString>,
}
