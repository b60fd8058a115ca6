//! The ledger's copy of the policies, and of the sets that are staged.

use std::collections::BTreeSet;

use quorate_limits::{
    Algorithm, Limit, Outcome, Owner, Policy, PolicyConflict, PolicyId, PolicyOutcome, StagedOutcome, StagingCommand,
};

use super::{CheckResult, Ledger, ensure};

impl Ledger {
    /// Assigns ids to new policies: consecutive ones after the highest id so far, in the order of their names.
    pub(super) fn put(&mut self, owner: Owner, policies: &[Policy]) {
        let mut policies: Vec<&Policy> = policies.iter().collect();
        policies.sort_by(|a, b| a.name.cmp(&b.name));
        for policy in policies {
            let back = self.kept.extract_if(.., |_, (kept, until)| kept.name == policy.name && *until > self.now);
            self.policies.extend(back.map(|(id, (kept, _))| (id, (owner, kept))));
            let known = self.policies.iter().find(|(_, (_, known))| known.name == policy.name).map(|(id, _)| *id);
            let id = known.unwrap_or_else(|| {
                self.last_policy += 1;
                PolicyId(self.last_policy)
            });
            let Some((_, before)) = self.policies.insert(id, (owner, policy.clone())) else { continue };
            if before.limits != policy.limits {
                self.edit_reserved(id);
            }
            let is_edited = |it: &&Limit| it.algorithm == Algorithm::TokenBucket && !policy.limits.contains(it);
            if let Some(bucket) = before.limits.first().filter(is_edited) {
                let own = self.charges.iter_mut().filter(|(counter, _)| self.policy_of.get(counter) == Some(&id));
                own.for_each(|(_, charges)| charges.edit_bucket(bucket, self.level, self.now));
            }
        }
    }

    pub(super) fn replace(&mut self, owner: Owner, policies: &[Policy]) {
        let names: BTreeSet<_> = policies.iter().map(|policy| &policy.name).collect();
        self.delete(|its, policy| its == owner && !names.contains(&policy.name));
        self.put(owner, policies);
    }

    pub(super) fn delete(&mut self, is_deleted: impl Fn(Owner, &Policy) -> bool) {
        for (id, (_, policy)) in self.policies.extract_if(.., |_, (owner, policy)| is_deleted(*owner, policy)) {
            // Accounts outlive their limit, and the policy keeps its id while they do.
            let until = self.model.end_of_use(id).unwrap_or(self.now + policy.keep_use_ns());
            self.kept.insert(id, (policy, until));
        }
    }

    pub(super) fn staging(&mut self, command: &StagingCommand, outcome: &Outcome) -> CheckResult {
        match (command, outcome) {
            (StagingCommand::Stage { set, piece, policies }, Outcome::Staged(StagedOutcome::Kept)) => {
                self.staged.entry(*set).or_default().insert(*piece, policies.clone());
                self.counts.staged_pieces += 1;
                Ok(())
            }
            (StagingCommand::ReplaceAll { owner, set, pieces }, Outcome::Policies(PolicyOutcome::Applied { .. })) => {
                let staged = self.staged.remove(set).unwrap_or_default();
                ensure(staged.keys().copied().eq(0..*pieces), || {
                    format!("a set took effect without all of its {pieces} pieces")
                })?;
                self.counts.policy_changes += 1;
                self.replace(*owner, &staged.into_values().flatten().collect::<Vec<_>>());
                Ok(())
            }
            // Clients commit only sets of bindings, and check the outcomes themselves.
            (StagingCommand::Commit { prune: false, .. }, Outcome::Policies(outcome)) => {
                self.counts.binding_changes += u64::from(matches!(outcome, PolicyOutcome::Applied { .. }));
                Ok(())
            }
            // A piece of bindings; or one of policies that was too large, or whose space other sets used.
            (StagingCommand::StageBindings { .. }, Outcome::Staged(_))
            | (StagingCommand::Stage { .. }, Outcome::Staged(StagedOutcome::NoRoom { .. })) => Ok(()),
            (
                StagingCommand::ReplaceAll { set, .. },
                Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::Incomplete)),
            ) => {
                self.staged.remove(set);
                Ok(())
            }
            _ => Err(format!("unexpected outcome of a staging command: {outcome:?}")),
        }
    }
}
