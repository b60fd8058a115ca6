//! Applies the policies and overrides of a set together, so that no request is decided between them.

use std::collections::BTreeSet;

use super::StateMachine;
use crate::log::command::{Command, PolicyChange};
use crate::log::outcome::{Outcome, PolicyConflict, PolicyOutcome};
use crate::log::overrides::{OverrideChange, OverrideOutcome};
use crate::policy::Owner;
use crate::policy::staging::WholeSet;
use crate::tables::policy_table::PolicyTable;

impl StateMachine {
    /// Changes both or neither. The outcome is that of the policies, or the refusal of the overrides.
    pub(super) fn commit_set(
        &mut self,
        owner: Owner,
        staged: Option<WholeSet>,
        prune: bool,
        touched: &mut BTreeSet<String>,
    ) -> Outcome {
        let Some(WholeSet { policies, put, delete }) = staged else {
            return Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::Incomplete));
        };
        let wanted = if prune { PolicyChange::ReplaceAll } else { PolicyChange::Put };
        let (policies, bytes_max) = (wanted(owner, policies), self.state.table_bytes_max());
        let trial = PolicyTable::clone(&self.state.table).change(&policies, bytes_max, &mut BTreeSet::new());
        if let PolicyOutcome::Conflict(_) = trial {
            return Outcome::Policies(trial);
        }
        // Only locks and reservations depend on the node that has sent a command.
        match self.apply_command(0, &Command::ChangeOverrides(OverrideChange { owner, put, delete }), touched) {
            Outcome::Overrides(OverrideOutcome::Applied { .. }) => {
                Outcome::Policies(self.change_policies(&policies, touched))
            }
            refused => refused,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::base::level::{CLIENT_QUOTAS, LATEST};
    use crate::testing::{SECOND, World, client, limit, policy, quota_override};
    use crate::{
        Algorithm, Command, Outcome, OverrideChange, OverrideOutcome, Owner, Policy, PolicyChange, PolicyConflict,
        PolicyOutcome, SetId, StagedOutcome, StagingCommand, StateMachine,
    };

    /// Stages a policy whose limit has this name, and an override that blocks client `a`.
    fn stage(world: &mut World, name: &str) -> Vec<Outcome> {
        let policies = vec![Policy { limits: vec![limit(name, Algorithm::FixedWindow, 10, SECOND)], ..policy("q") }];
        let (set, mut block) = (SetId(1), quota_override("a", "q", 0));
        name.clone_into(&mut block.limits[0].name);
        let overrides = StagingCommand::StageOverrides { set, piece: 1, put: vec![block], delete: Vec::new() };
        world.send([StagingCommand::Stage { set, piece: 0, policies }, overrides].map(Command::Staging).into())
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
            assert_eq!(commit(&mut world, 3), Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::Incomplete)));
            assert!(matches!(commit(&mut world, 2), Outcome::Policies(PolicyOutcome::Applied { .. })));
            assert!(!world.admits(&client("a", 1)) && world.admits(&client("b", 1)));
        }
    }

    #[test]
    fn refusal_of_either_half_changes_nothing() {
        let put = vec![quota_override("a", "q", 5)];
        for other_owner in [
            Command::ChangePolicies(PolicyChange::Put(Owner::Operator, vec![policy("q")])),
            Command::ChangeOverrides(OverrideChange { owner: Owner::Direct, put, delete: Vec::new() }),
        ] {
            let mut world = world(LATEST);
            world.send(vec![other_owner]);
            let before = revisions(&world);
            stage(&mut world, "l");
            let outcome = commit(&mut world, 2);
            assert!(matches!(
                outcome,
                Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::OwnedBy(..)))
                    | Outcome::Overrides(OverrideOutcome::Refused(_))
            ));
            assert_eq!(revisions(&world), before);
        }
    }

    #[test]
    fn older_cluster_stages_no_overrides() {
        let mut world = world(CLIENT_QUOTAS);
        assert_eq!(stage(&mut world, "l")[1], Outcome::Staged(StagedOutcome::NotYet));
        assert_eq!(commit(&mut world, 1), Outcome::Staged(StagedOutcome::NotYet));
    }
}
