//! `kubectl quorate replace`: asks the operator to replace a member and its volume, and shows the progress. The request is
//! an entry of `spec.replaceMembers`, so the replacement continues without this command.

#![allow(clippy::doc_markdown, reason = "some docs are the texts of --help")]

mod member;

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::failure::{Cause, Failure, failure};
use crate::kubectl::{Kubectl, is_current, pods_of, printable, why_operator_holds};
use crate::restore::duration;
use member::MemberSnapshot;

/// Flux removes what the default field managers of `kubectl` have written.
const FIELD_MANAGER: &str = "--field-manager=quorate-replace";

#[derive(clap::Args, Clone, Debug)]
pub struct ReplaceArgs {
    /// The name of the RateLimitCluster
    cluster: String,
    /// The pod of the member
    pod: String,
    /// Only ask for the replacement. The request stays in spec.replaceMembers
    #[arg(long)]
    no_wait: bool,
    /// How long to wait for the new member. The operator continues afterwards
    #[arg(long, value_name = "DURATION", value_parser = duration, default_value = "10m")]
    timeout: Duration,
}

pub fn run(kubectl: &Kubectl, args: &ReplaceArgs) -> Result<(), Failure> {
    let ReplaceArgs { cluster, pod, .. } = args;
    let before = read(kubectl, args)?;
    let uid = before.claim_to_replace()?;
    set_request(kubectl, args, &before, Some(uid))?;
    println!(
        "asked the operator to replace {pod}; it deletes the claim {} once the member has left",
        before.claim_name()
    );
    if args.no_wait {
        println!("watch it with: kubectl quorate status {cluster}");
        return Ok(());
    }
    let after = wait(kubectl, args, |now| now.is_replaced(uid) || now.is_withdrawn(uid)).map_err(|error| {
        let message = format!(
            "{pod} is not replaced yet: {error}\nThe request stays in spec.replaceMembers; watch it with: kubectl quorate \
             status {cluster}"
        );
        Failure { message, ..error }
    })?;
    if after.is_withdrawn(uid) {
        return Err(failure!(
            "{pod} is not replaced, because somebody has removed the request from spec.replaceMembers; if Git manages that \
             list, add {{pod: {pod}, claimUID: {uid}}} there"
        ));
    }
    // An operator that does not know the field would leave the cluster alone after a rollback.
    let removed = set_request(kubectl, args, &after, None).and_then(|()| wait(kubectl, args, |_| true));
    if let Err(error) = removed {
        eprintln!("note: the finished request may still be in spec.replaceMembers: {}", printable(&error.message));
    }
    let ready = after.cluster["status"]["ready"].as_str().unwrap_or_default();
    println!("replaced {pod}; healthy voters: {}", printable(ready));
    Ok(())
}

/// Reads the status last, so that it has the operation that has changed the claim.
fn read<'a>(kubectl: &Kubectl, args: &'a ReplaceArgs) -> Result<MemberSnapshot<'a>, Failure> {
    let claims = kubectl.select("persistentvolumeclaims", &pods_of(&args.cluster))?;
    let cluster = kubectl.json(&["get", "ratelimitcluster", &args.cluster])?;
    Ok(MemberSnapshot { pod: &args.pod, cluster, claims })
}

/// Sets or removes the pod's entry. It fails if the spec has changed since `seen`, so that no other request is lost.
fn set_request(
    kubectl: &Kubectl,
    args: &ReplaceArgs,
    seen: &MemberSnapshot<'_>,
    uid: Option<&str>,
) -> Result<(), Failure> {
    let field = "/spec/replaceMembers";
    let requests = seen.requests_with(uid);
    let change = if requests.is_empty() {
        json!({"op": "remove", "path": field})
    } else {
        json!({"op": "add", "path": field, "value": requests})
    };
    let unchanged =
        json!({"op": "test", "path": "/metadata/generation", "value": seen.cluster["metadata"]["generation"]});
    let patch = Value::from([unchanged, change]).to_string();
    let cluster = &args.cluster;
    match kubectl.text(&["patch", "ratelimitcluster", cluster, FIELD_MANAGER, "--type=json", "--patch", &patch]) {
        Ok(_) => Ok(()),
        // The API server does not say that it was the test that failed.
        Err(error) if error.cause == Cause::Rejected => {
            Err(failure!("somebody else has just changed {cluster}; run the command again"))
        }
        Err(error) => Err(error),
    }
}

/// Waits until the operator has seen the spec, and `is_done` holds.
fn wait<'a>(
    kubectl: &Kubectl,
    args: &'a ReplaceArgs,
    is_done: impl Fn(&MemberSnapshot<'_>) -> bool,
) -> Result<MemberSnapshot<'a>, Failure> {
    let started = Instant::now();
    loop {
        let now = read(kubectl, args)?;
        if is_current(&now.cluster) && is_done(&now) {
            return Ok(now);
        }
        if let Some(why) = why_operator_holds(&now.cluster) {
            return Err(failure!("{why}"));
        }
        let waits_for = printable(&now.waits_for());
        if started.elapsed() >= args.timeout {
            return Err(failure!("timed out waiting for {waits_for}"));
        }
        kubectl.pause(&waits_for);
    }
}
