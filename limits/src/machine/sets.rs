//! Applies the policies, overrides and bindings of a set together, so that no request is decided between them.

use std::collections::BTreeSet;

use super::StateMachine;
use crate::log::bindings::{BindingChange, BindingOutcome};
use crate::log::command::PolicyChange;
use crate::log::outcome::{Outcome, PolicyConflict, PolicyOutcome};
use crate::log::overrides::{OverrideChange, OverrideOutcome};
use crate::policy::Owner;
use crate::policy::staging::WholeSet;
use crate::tables::policy_table::PolicyTable;

impl StateMachine {
    /// Changes all or none. The outcome is that of the policies, or the refusal of the overrides or the bindings.
    pub(super) fn commit_set(
        &mut self,
        owner: Owner,
        staged: Option<WholeSet>,
        prune: bool,
        touched: &mut BTreeSet<String>,
    ) -> Outcome {
        let Some(WholeSet { policies, overrides: (put, delete), bindings }) = staged else {
            return Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::Incomplete));
        };
        let wanted = if prune { PolicyChange::ReplaceAll } else { PolicyChange::Put };
        let policies = wanted(owner, policies);
        let bytes_max = self.state.table_bytes_max();
        let trial = PolicyTable::clone(&self.state.table).change(&policies, bytes_max, &mut BTreeSet::new());
        if let PolicyOutcome::Conflict(_) = trial {
            return Outcome::Policies(trial);
        }
        let bindings = match self.plan_bindings(&BindingChange { owner, put: bindings.0, delete: bindings.1 }) {
            Ok(planned) => planned,
            Err(refusal) => return Outcome::Bindings(BindingOutcome::Refused(refusal)),
        };
        match self.change_overrides(&OverrideChange { owner, put, delete }) {
            OverrideOutcome::Applied { .. } => {
                self.change_policies(&policies, touched);
                Outcome::Policies(PolicyOutcome::Applied { revision: self.write_bindings(bindings) })
            }
            refused @ OverrideOutcome::Refused(_) => Outcome::Overrides(refused),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::base::level::{CLIENT_QUOTAS, LATEST};
    use crate::binding::{BindingChange, BindingOutcome};
    use crate::testing::{SECOND, World, binding, client, limit, policy, quota_override};
    use crate::{
        Algorithm, Command, Outcome, OverrideChange, OverrideOutcome, Owner, Policy, PolicyChange, PolicyConflict,
        PolicyOutcome, SetId, StagedOutcome, StagingCommand, StateMachine,
    };

    /// Stages a policy whose limit has this name, an override that blocks client `a`, and a binding for a route of this name.
    fn stage(world: &mut World, name: &str) -> Vec<Outcome> {
        let policies = vec![Policy { limits: vec![limit(name, Algorithm::FixedWindow, 10, SECOND)], ..policy("q") }];
        let set = SetId(1);
        let mut block = quota_override("a", "q", 0);
        name.clone_into(&mut block.limits[0].name);
        let overrides = StagingCommand::StageOverrides { set, piece: 1, put: vec![block], delete: Vec::new() };
        let bindings =
            StagingCommand::StageBindings { set, piece: 2, put: vec![binding("b", &[name])], delete: Vec::new() };
        world
            .send([StagingCommand::Stage { set, piece: 0, policies }, overrides, bindings].map(Command::Staging).into())
    }

    fn commit(world: &mut World, pieces: u32) -> Outcome {
        let commit = StagingCommand::Commit { owner: Owner::Files, set: SetId(1), pieces, prune: true };
        world.send(vec![Command::Staging(commit)]).remove(0)
    }

    fn world(level: u32) -> World {
        let mut world = World::new(Vec::new());
        world.raise(level);
        world
    }

    fn revisions(world: &World) -> (u64, u64) {
        (world.machine.revision(), world.machine.rules().overrides().revision())
    }

    #[test]
    fn set_has_no_effect_until_it_is_committed_and_survives_a_snapshot() {
        let mut world = world(LATEST);
        for name in ["old", "new"] {
            let before = revisions(&world);
            stage(&mut world, name);
            let hash = world.machine.state_hash();
            world.machine = StateMachine::decode(&world.bytes()).unwrap();
            assert_eq!((revisions(&world), world.machine.state_hash()), (before, hash));
            assert_eq!(commit(&mut world, 4), Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::Incomplete)));
            assert_eq!(commit(&mut world, 3), Outcome::Policies(PolicyOutcome::Applied { revision: before.0 + 1 }));
            let rules = world.machine.rules();
            let bindings: Vec<_> = rules.bindings().iter().map(|it| (it.revision, &*it.binding)).collect();
            assert_eq!(bindings, [(before.0 + 1, &binding("b", &[name]))]);
            assert!(!world.admits(&client("a", 1)) && world.admits(&client("b", 1)));
        }
    }

    #[test]
    fn refusal_of_any_kind_changes_nothing() {
        let put = vec![quota_override("a", "q", 5)];
        for other_owner in [
            Command::ChangePolicies(PolicyChange::Put(Owner::Operator, vec![policy("q")])),
            Command::ChangeOverrides(OverrideChange { owner: Owner::Direct, put, delete: Vec::new() }),
            Command::ChangeBindings(BindingChange {
                put: vec![binding("c", &["l"])],
                ..BindingChange::none(Owner::Api)
            }),
        ] {
            let mut world = world(LATEST);
            world.send(vec![other_owner]);
            let before = revisions(&world);
            stage(&mut world, "l");
            let outcome = commit(&mut world, 3);
            assert!(matches!(
                outcome,
                Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::OwnedBy(..)))
                    | Outcome::Overrides(OverrideOutcome::Refused(_))
                    | Outcome::Bindings(BindingOutcome::Refused(_))
            ));
            assert_eq!(revisions(&world), before);
        }
    }

    #[test]
    fn older_cluster_stages_no_overrides_or_bindings() {
        let mut world = world(CLIENT_QUOTAS);
        assert_eq!(stage(&mut world, "l")[1..], vec![Outcome::Staged(StagedOutcome::NotYet); 2]);
        assert_eq!(commit(&mut world, 1), Outcome::Staged(StagedOutcome::NotYet));
    }
}
