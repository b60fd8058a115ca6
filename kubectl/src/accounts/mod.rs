//! `kubectl quorate accounts`, `adjust` and `events`. They run the commands of the same names in a pod.

#![allow(clippy::doc_markdown, reason = "these docs are the texts of --help")]

mod events;
mod remote;

use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::process::ExitCode;

use quorate_command_line::{AccountsFlags, AdjustFlags, INCOMPLETE_CSV, LOST_EXIT_CODE, LOST_MARK, ListFormat};

pub use self::events::{EventsArgs, events};
use self::remote::Pod;
use crate::failure::{Failure, failure};
use crate::kubectl::{Kubectl, printable};

#[derive(clap::Args, Clone, Debug)]
pub struct AccountsArgs {
    /// The name of the RateLimitCluster
    cluster: String,
    /// NAMESPACE/NAME, or the NAME of a QuotaPolicy in the cluster's namespace
    policy: String,
    #[command(flatten)]
    flags: AccountsFlags,
}

#[derive(clap::Args, Clone, Debug)]
pub struct AdjustArgs {
    /// The name of the RateLimitCluster
    cluster: String,
    /// NAMESPACE/NAME, or the NAME of a QuotaPolicy in the cluster's namespace
    policy: String,
    #[command(flatten)]
    flags: AdjustFlags,
}

/// The arguments of a command about a policy.
fn arguments(flags: Vec<String>, pod: &Pod, policy: &str, client: &[String]) -> Vec<String> {
    let policy = if policy.contains('/') { policy.to_owned() } else { format!("{}/{policy}", pod.namespace) };
    [flags, vec!["--".to_owned(), policy], client.to_vec()].concat()
}

pub fn accounts(kubectl: &Kubectl, args: &AccountsArgs) -> Result<ExitCode, Failure> {
    let pod = Pod::find(kubectl, &args.cluster, None)?;
    let arguments = arguments(args.flags.to_arguments(), &pod, &args.policy, &args.flags.client);
    let failed = match pod.run(kubectl, "accounts", &arguments, &mut io::stdout())? {
        Ok(mark) => return Ok(if mark == LOST_MARK { LOST_EXIT_CODE.into() } else { ExitCode::SUCCESS }),
        Err(failed) => failed,
    };
    if !failed.has_printed {
        return Ok(failed.exit_code());
    }
    if args.flags.format == ListFormat::Csv {
        remote::print(&mut io::stdout(), INCOMPLETE_CSV.as_bytes())?;
    }
    Err(failure!("the output of {} is incomplete; discard it and try again", pod.name))
}

pub fn adjust(kubectl: &Kubectl, args: &AdjustArgs) -> Result<ExitCode, Failure> {
    let pod = Pod::find(kubectl, &args.cluster, None)?;
    // An id that the pod chose would be lost with the connection to it.
    let id = args.flags.id.clone().or_else(|| {
        let random = |half: u8| RandomState::new().hash_one(half);
        let id = (!args.flags.delete).then(|| format!("{:016x}{:016x}", random(0), random(1)));
        id.inspect(|id| eprintln!("to repeat this adjustment safely, add --id {id}"))
    });
    let flags = AdjustFlags { id, ..args.flags.clone() };
    let arguments = arguments(flags.to_arguments(), &pod, &args.policy, &args.flags.client);
    match (pod.run(kubectl, "adjust", &arguments, &mut io::stdout())?, flags.id) {
        (Ok(_), _) => Ok(ExitCode::SUCCESS),
        (Err(failed), _) if failed.is_explained || failed.is_invalid => Ok(failed.exit_code()),
        (Err(_), Some(id)) => {
            Err(failure!("the adjustment may have taken effect. Repeat it with --id {}", printable(&id)))
        }
        (Err(_), None) => Err(failure!("the account may have been deleted. Check with `kubectl quorate accounts`")),
    }
}
