//! One attempt to write the files to the cluster, in as few steps as its oldest member allows.

use quorate_api::PolicyFiles;
use quorate_limits::binding::BindingChange;
use quorate_limits::{OverrideOutcome, OverrideRefusal, Owner, Policy, PolicyChange, PolicyOutcome, QuotaOverride};
use quorate_node_platform::{Tokio, long_work};
use quorate_node_replica::admission::{SetRefusal, Unavailable, UnavailableReason};
use quorate_node_replica::node::Node;
use quorate_node_server::http::{CHANGE_DEADLINE, conflict_text};

use super::in_force::{bindings_differ, differ, digest, digest_in_force};

pub(super) async fn try_propose(node: &Node<Tokio>, files: PolicyFiles) -> Attempt {
    let limiter = node.limiter();
    let bindings = if long_work(|| bindings_differ(&node.rules(), &files.bindings)) {
        let planned = limiter.plan_bindings(Owner::Files, files.bindings.clone(), true, CHANGE_DEADLINE).await;
        planned.map_err(|unavailable| unavailable.reason)
    } else {
        Ok(BindingChange::none(Owner::Files))
    };
    let overrides_differ = || long_work(|| digest(&files.overrides)) != digest_in_force(&node.rules());
    match bindings {
        Ok(change) if !change.is_empty() || (limiter.commits_sets_whole() && overrides_differ()) => {
            propose_set(node, files, change).await
        }
        Ok(_) => propose_in_steps(node, files).await,
        // What older members know need not wait for their upgrade.
        Err(reason @ UnavailableReason::OlderMembers) => match propose_in_steps(node, files).await {
            Attempt::InForce => undecided(node, "bindings", reason),
            other => other,
        },
        Err(reason) => undecided(node, "bindings", reason),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    InForce,
    Refused,
    Unavailable,
}

/// Proposes the policies, and then the overrides.
async fn propose_in_steps(node: &Node<Tokio>, files: PolicyFiles) -> Attempt {
    match propose_policies(node, &files.policies).await {
        Attempt::InForce => propose_overrides(node, files.overrides).await,
        other => other,
    }
}

/// Proposes policies, overrides and the change of the bindings so that they take effect together.
async fn propose_set(node: &Node<Tokio>, files: PolicyFiles, binding_change: BindingChange) -> Attempt {
    let limiter = node.limiter();
    let policies = files.policies.len();
    let overrides = files.overrides.len();
    let bindings = (!binding_change.is_empty()).then_some(files.bindings.len());
    let outcome = match limiter.plan_overrides(Owner::Files, files.overrides, true, CHANGE_DEADLINE).await {
        Ok(Ok(change)) => limiter.change_set(files.policies, true, change, binding_change, CHANGE_DEADLINE).await,
        Ok(Err(refusal)) => Ok(Err(SetRefusal::Overrides(refusal))),
        Err(unavailable) => Err(unavailable),
    };
    match outcome {
        Ok(Ok(PolicyOutcome::Applied { revision })) => {
            tracing::info!(policies, revision, "the policies of the files are in force");
            if let Some(bindings) = bindings {
                tracing::info!(bindings, revision, "the bindings of the files are in force");
            }
            let revision = node.rules().overrides().revision();
            tracing::info!(overrides, revision, "the overrides of the files are in force");
            Attempt::InForce
        }
        Ok(Ok(PolicyOutcome::Conflict(conflict))) => refused("policies", &conflict_text(&conflict)),
        Ok(Err(refusal)) => {
            let kind = if matches!(refusal, SetRefusal::Bindings(_)) { "bindings" } else { "overrides" };
            refused(kind, &format!("{refusal}; their policies were not applied either"))
        }
        Err(Unavailable { reason, .. }) => undecided(node, "policies", reason),
    }
}

async fn propose_policies(node: &Node<Tokio>, policies: &[Policy]) -> Attempt {
    if !differ(&node.rules(), policies) {
        tracing::info!(policies = policies.len(), "the policies in force already match the files");
        return Attempt::InForce;
    }
    let change = PolicyChange::ReplaceAll(Owner::Files, policies.to_vec());
    match node.limiter().change_policies(change, CHANGE_DEADLINE).await {
        Ok(PolicyOutcome::Applied { revision }) => {
            tracing::info!(policies = policies.len(), revision, "the policies of the files are in force");
            Attempt::InForce
        }
        Ok(PolicyOutcome::Conflict(conflict)) => refused("policies", &conflict_text(&conflict)),
        Err(Unavailable { reason, .. }) => undecided(node, "policies", reason),
    }
}

/// Sends nothing if neither the files nor the cluster have any, so a cluster with older members notices nothing.
async fn propose_overrides(node: &Node<Tokio>, overrides: Vec<QuotaOverride>) -> Attempt {
    if long_work(|| digest(&overrides)) == digest_in_force(&node.rules()) {
        return Attempt::InForce;
    }
    let count = overrides.len();
    match node.limiter().replace_overrides(Owner::Files, overrides, true, CHANGE_DEADLINE).await {
        Ok(OverrideOutcome::Applied { revision }) => {
            tracing::info!(overrides = count, revision, "the overrides of the files are in force");
            Attempt::InForce
        }
        Ok(OverrideOutcome::Refused(OverrideRefusal::NotYet)) => {
            undecided(node, "overrides", UnavailableReason::OlderMembers)
        }
        Ok(OverrideOutcome::Refused(refusal)) => refused("overrides", &refusal.to_string()),
        Err(Unavailable { reason, .. }) => undecided(node, "overrides", reason),
    }
}

fn refused(kind: &str, why: &str) -> Attempt {
    tracing::error!("the {kind} of the files were refused: {why}");
    Attempt::Refused
}

fn undecided(node: &Node<Tokio>, kind: &str, reason: UnavailableReason) -> Attempt {
    if matches!(reason, UnavailableReason::TooLarge(_)) {
        return refused(kind, &reason.to_string());
    }
    tracing::warn!("the {kind} of the files are not in force yet: {reason}");
    if reason == UnavailableReason::OlderMembers {
        // A rolling upgrade replaces the older members only after this node is ready.
        node.limiter().await_policies(false);
    }
    Attempt::Unavailable
}
