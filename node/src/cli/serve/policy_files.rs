//! Policies, overrides and bindings from files. They are validated at the start and on SIGHUP. They are read again when they
//! are proposed, which happens if they differ from those in force. The files are the whole desired state of their owner.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::account_warnings::unfit_overrides::unfit_override_warnings;
use quorate_api::account_warnings::write_edit_warnings;
use quorate_api::http::Warning;
use quorate_api::{FileError, PolicyFiles, ReadError, read_policies};
use quorate_limits::binding::{Binding, BindingChange};
use quorate_limits::{
    OverrideOutcome, OverrideRefusal, Owner, Policy, PolicyChange, PolicyOutcome, QuotaOverride, Rules,
};
use quorate_node_platform::{Tokio, long_work};
use quorate_node_replica::admission::{SetRefusal, Unavailable, UnavailableReason};
use quorate_node_replica::node::Node;
use quorate_node_server::http::{CHANGE_DEADLINE, conflict_text};
use tokio::task::JoinHandle;

/// Pause before the same policies are proposed again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Interval at which to poll whether the node has caught up, and whether the files are in force. It decides nothing until then.
const READY_PAUSE: Duration = Duration::from_millis(20);

/// Reads the files without proposing them. `None` if there is none, which is only logged, because its volume may not be
/// mounted yet; the policies in force stay meanwhile.
///
/// # Errors
/// What is wrong with the files.
pub(super) fn check(path: &Path) -> Result<Option<PolicyFiles>, Vec<FileError>> {
    match read_policies(&[path], false) {
        Ok(files) => {
            files.skipped.iter().for_each(|skipped| tracing::warn!("{skipped}"));
            files.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
            files.missing_policies.values().for_each(|warning| tracing::warn!("{warning}"));
            files.binding_misfits.iter().for_each(|warning| tracing::warn!("{warning}"));
            Ok(Some(files))
        }
        Err(ReadError::NoFile(error)) => {
            tracing::warn!("no policies were read from files, the old policies stay in force: {error}");
            Ok(None)
        }
        Err(ReadError::Invalid(errors)) => Err(errors),
    }
}

/// Keeps the node from deciding until the files that it has read at its start are in force, or their proposal has ended.
pub(super) fn await_in_force(node: &Arc<Node<Tokio>>, files: PolicyFiles) {
    let (node, mut compared) = (Arc::clone(node), None);
    node.limiter().await_policies(true);
    tokio::spawn(async move {
        let digest = long_work(|| digest(&files.overrides));
        while node.limiter().awaits_policies() {
            // Until it has caught up, the node's own rules may be older than those in force.
            let rules = node.has_caught_up().then(|| node.rules());
            let unseen = rules.filter(|rules| {
                let revisions = (rules.revision(), rules.overrides().revision());
                compared.replace(revisions) != Some(revisions)
            });
            let is_in_force = |rules: &Rules| {
                digest_in_force(rules) == digest
                    && !differ(rules, &files.policies)
                    && !bindings_differ(rules, &files.bindings)
            };
            if unseen.is_some_and(|rules| long_work(|| is_in_force(&rules))) {
                node.limiter().await_policies(false);
            }
            tokio::time::sleep(READY_PAUSE).await;
        }
    });
}

pub(super) fn log_invalid(errors: &[FileError]) {
    for error in errors {
        tracing::error!("the policy files are invalid, the old policies stay in force: {error}");
    }
}

/// A running proposal; dropping it aborts it.
pub(super) struct PolicyProposal(JoinHandle<()>);

impl Drop for PolicyProposal {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Proposes the files until the cluster accepts or refuses them. Waits until there is a file, and ends if
/// the files are invalid.
pub(super) fn propose(node: &Arc<Node<Tokio>>, path: &Path) -> PolicyProposal {
    let (node, path) = (Arc::clone(node), path.to_owned());
    PolicyProposal(tokio::spawn(async move {
        // Until it has caught up, the node's own rules may be older than those in force.
        while node.check_member().is_err() {
            tokio::time::sleep(READY_PAUSE).await;
        }
        let mut logged = Vec::new();
        loop {
            // Read again each time: another node may have proposed newer files since, and this must not undo that.
            match long_work(|| read_policies(&[&path], false)) {
                Ok(files) => {
                    let is_own = |owner, _: &_| owner == Owner::Files;
                    let edits = long_work(|| {
                        let rules = node.rules();
                        let mut edits = write_edit_warnings(&files.policies, is_own, &rules);
                        edits.extend(unfit_override_warnings(&files.policies, |it| it.owner == Owner::Files, &rules));
                        edits
                    });
                    let attempt = try_propose(&node, files).await;
                    // An attempt without a result may have taken effect, and the next one would then find no edit.
                    if attempt != Attempt::Refused && edits != logged {
                        for Warning { name, path, message } in &edits {
                            tracing::warn!("{name}: {path}: {message}");
                        }
                        logged = edits;
                    }
                    if attempt != Attempt::Unavailable {
                        break;
                    }
                }
                Err(ReadError::NoFile(_)) => node.limiter().await_policies(false),
                Err(ReadError::Invalid(errors)) => break log_invalid(&errors),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        node.limiter().await_policies(false);
    }))
}

async fn try_propose(node: &Node<Tokio>, files: PolicyFiles) -> Attempt {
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
enum Attempt {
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
    let (limiter, policies, overrides) = (node.limiter(), files.policies.len(), files.overrides.len());
    let bindings = Some(files.bindings.len()).filter(|_| !binding_change.is_empty());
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

/// The number of overrides and the sum of their hashes.
fn digest(overrides: &[QuotaOverride]) -> (u64, u64) {
    (overrides.len() as u64, overrides.iter().map(QuotaOverride::digest).fold(0, u64::wrapping_add))
}

/// The [`digest`] of the overrides of the files that are in force.
fn digest_in_force(rules: &Rules) -> (u64, u64) {
    let namespaces = rules.overrides().digests(Owner::Files);
    namespaces.fold((0, 0), |(count, sum), (_, digest)| (count + digest.count, sum.wrapping_add(digest.sum)))
}

/// Whether `policies` differ from those of the files that are in force.
fn differ(rules: &Rules, policies: &[Policy]) -> bool {
    let wanted: BTreeMap<_, _> = policies.iter().map(|policy| (&policy.name, policy)).collect();
    let in_force = rules.policies().filter(|(_, owner, ..)| *owner == Owner::Files);
    let in_force: BTreeMap<_, _> = in_force.map(|(_, _, _, policy)| (&policy.name, policy)).collect();
    wanted != in_force
}

/// The same for bindings.
fn bindings_differ(rules: &Rules, bindings: &[Binding]) -> bool {
    !rules.bindings().differences(Owner::Files, bindings.to_vec(), true).is_empty()
}

#[cfg(test)]
mod tests {
    use quorate_limits::{Batch, Command, Part, Run, SessionId, Settings, StateMachine};
    use quorate_node_replica::built_in_policies::DefaultLimit;

    use super::*;

    fn policy(name: &str, limit: u64) -> Policy {
        let mut policy = DefaultLimit { limit, window: Duration::from_mins(1) }.policy();
        name.clone_into(&mut policy.name.name);
        policy
    }

    fn rules(changes: Vec<PolicyChange>) -> Arc<Rules> {
        let mut machine = StateMachine::new(Settings { secret: [0; 16], counters_max: 1000 });
        let session = SessionId(1);
        let commands = Arc::new(changes.into_iter().map(Command::ChangePolicies).collect());
        let parts = vec![
            Part::OpenSession { node: 1, run: Run { boot: 1, name: 1 }, session },
            Part::Commands { session, sequence: 1, commands },
        ];
        machine.apply(&Batch { parts, ..Batch::default() });
        machine.rules()
    }

    #[test]
    fn folder_without_files_proposes_nothing_and_an_empty_file_an_empty_set() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        assert!(matches!(read_policies(&[path], false), Err(ReadError::NoFile(_))) && check(path) == Ok(None));
        std::fs::write(path.join("none.yaml"), "").unwrap();
        assert_eq!(check(path), Ok(Some(PolicyFiles::default())));
        std::fs::write(path.join("wrong.yaml"), "a: 1").unwrap();
        assert!(check(path).is_err());
    }

    #[test]
    fn only_differences_in_policies_of_files_are_proposed() {
        let in_force = rules(vec![
            PolicyChange::Put(Owner::Files, vec![policy("a", 1), policy("b", 2)]),
            PolicyChange::Put(Owner::Api, vec![policy("c", 3)]),
        ]);
        assert!(!differ(&in_force, &[policy("b", 2), policy("a", 1)]));
        assert!(differ(&in_force, &[policy("a", 1)]));
        assert!(differ(&in_force, &[policy("a", 1), policy("b", 3)]));
        assert!(differ(&in_force, &[policy("a", 1), policy("b", 2), policy("c", 3)]));
        assert!(differ(&in_force, &[]));
    }
}
