//! Compares the files with what is in force.

use std::collections::BTreeMap;

use quorate_api::PolicyFiles;
use quorate_limits::binding::Binding;
use quorate_limits::{Owner, Policy, QuotaOverride, Rules};
use quorate_node_platform::{Tokio, long_work};
use quorate_node_replica::node::Node;

/// Files for which a node waits.
pub(super) struct Wanted {
    policies: Vec<Policy>,
    bindings: Vec<Binding>,
    /// Only their [`digest`], because there may be very many.
    overrides: (u64, u64),
    /// The revisions of policies and overrides at the last comparison.
    compared: Option<(u64, u64)>,
}

impl Wanted {
    pub fn of(files: &PolicyFiles) -> Self {
        let overrides = digest(&files.overrides);
        Self { policies: files.policies.clone(), bindings: files.bindings.clone(), overrides, compared: None }
    }

    /// Cheap to poll: it compares each revision once.
    pub fn has_come_into_force(&mut self, node: &Node<Tokio>) -> bool {
        // Until it has caught up, the node's own rules may be older than those in force.
        if !node.has_caught_up() {
            return false;
        }
        let rules = node.rules();
        let revisions = (rules.revision(), rules.overrides().revision());
        self.compared.replace(revisions) != Some(revisions)
            && long_work(|| {
                digest_in_force(&rules) == self.overrides
                    && !differ(&rules, &self.policies)
                    && !bindings_differ(&rules, &self.bindings)
            })
    }
}

/// The number of overrides and the sum of their hashes.
pub(super) fn digest(overrides: &[QuotaOverride]) -> (u64, u64) {
    (overrides.len() as u64, overrides.iter().map(QuotaOverride::digest).fold(0, u64::wrapping_add))
}

/// The [`digest`] of the overrides of the files that are in force.
pub(super) fn digest_in_force(rules: &Rules) -> (u64, u64) {
    let namespaces = rules.overrides().digests(Owner::Files);
    namespaces.fold((0, 0), |(count, sum), (_, digest)| (count + digest.count, sum.wrapping_add(digest.sum)))
}

/// Whether `policies` differ from those of the files that are in force.
pub(super) fn differ(rules: &Rules, policies: &[Policy]) -> bool {
    let wanted: BTreeMap<_, _> = policies.iter().map(|policy| (&policy.name, policy)).collect();
    let in_force = rules.policies().filter(|(_, owner, ..)| *owner == Owner::Files);
    let in_force: BTreeMap<_, _> = in_force.map(|(_, _, _, policy)| (&policy.name, policy)).collect();
    wanted != in_force
}

/// The same for bindings.
pub(super) fn bindings_differ(rules: &Rules, bindings: &[Binding]) -> bool {
    !rules.bindings().differences(Owner::Files, bindings.to_vec(), true).is_empty()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use quorate_limits::{Batch, Command, Part, PolicyChange, Run, SessionId, Settings, StateMachine};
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
