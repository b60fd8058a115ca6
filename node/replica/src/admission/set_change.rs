//! Changes the policies and overrides of a set together. Any order of the two can admit what both the old and the new set
//! deny: an override has no effect while its policy lacks the limit that it names.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use quorate_limits::feature_level::Level;
use quorate_limits::{
    Command, EncodedCommands, Outcome, OverrideChange, OverrideOutcome, OverrideRefusal, Owner, Policy, PolicyConflict,
    PolicyName, PolicyOutcome, QuotaOverride, Rules, SetId, StagingCommand, StateMachine, ValueMatch,
};
use quorate_node_platform::{Instant, Platform, long_work};

use super::override_change::concerns_leases;
use super::policy_change::pieces;
use super::{LARGE_PARTS_IN_FLIGHT_MAX, Limiter, Unavailable, UnavailableReason};
use crate::peers::travel_time;

/// So many overrides change in one entry in any case. No decision is applied meanwhile, for about 16 ms.
const AT_ONCE_MAX: usize = 1000;

impl<P: Platform> Limiter<P> {
    /// Whether all members can apply a set as a whole.
    pub fn commits_sets_whole(&self) -> bool {
        Level(self.consensus.state().read(StateMachine::feature_level)).commits_sets_whole()
    }

    /// Writes the policies and changes the overrides of one owner, and waits until no node decides by the earlier ones. Every
    /// descriptor is decided by the old set or by the new one. With `prune`, deletes the owner's other policies.
    ///
    /// # Errors
    /// When it is unknown whether the set took effect, or unless the cluster [commits sets whole](Self::commits_sets_whole).
    pub async fn change_set(
        &self,
        policies: Vec<Policy>,
        prune: bool,
        overrides: OverrideChange,
        deadline: Duration,
    ) -> Result<Result<PolicyOutcome, OverrideRefusal>, Unavailable> {
        let (rules, owner) = (self.current_rules(deadline).await?, overrides.owner);
        if !self.commits_sets_whole() {
            return Err(UnavailableReason::OlderMembers.into());
        }
        // A large import must not stop decisions if its order cannot matter.
        if overrides.put.len() + overrides.delete.len() > AT_ONCE_MAX
            && long_work(|| are_in_force(&rules, owner, &policies, prune) && are_disjoint(&rules, &overrides))
        {
            return Ok(match self.write_overrides(&rules, overrides, deadline).await? {
                OverrideOutcome::Applied { .. } => Ok(PolicyOutcome::Applied { revision: rules.revision() }),
                OverrideOutcome::Refused(refusal) => Err(refusal),
            });
        }
        let (is_leased, bytes) = long_work(|| (concerns_leases(&rules, &overrides), bytes_of(&policies, &overrides)));
        let (set, until) = (SetId(P::random()), P::now() + deadline + travel_time(bytes));
        let pieces = self.stage_set(set, policies, overrides, until).await?;
        let commit = Command::Staging(StagingCommand::Commit { owner, set, pieces, prune });
        let mut outcomes = self.commits.submit(EncodedCommands::from_iter([commit]), until).await?;
        self.freshness.forget();
        match outcomes.pop() {
            Some(Outcome::Policies(PolicyOutcome::Applied { revision })) => {
                // The outcome has no revision of the overrides, and that of the policies may be unchanged.
                let applied = self.current_rules(deadline).await.unwrap_or(rules).overrides().revision();
                futures::join!(
                    self.older_policies_end(revision, until),
                    self.older_overrides_end(applied, is_leased, deadline)
                );
                Ok(Ok(PolicyOutcome::Applied { revision }))
            }
            // The set was not completed in time, so its pieces were dropped.
            Some(Outcome::Policies(PolicyOutcome::Conflict(PolicyConflict::Incomplete))) => {
                Err(UnavailableReason::Deadline.into())
            }
            Some(Outcome::Policies(conflict)) => Ok(Ok(conflict)),
            Some(Outcome::Overrides(OverrideOutcome::Refused(refusal))) => Ok(Err(refusal)),
            other => Err(self.courier.unexpected.note("to commit a set", &other).into()),
        }
    }

    /// Returns the number of pieces.
    async fn stage_set(
        &self,
        set: SetId,
        policies: Vec<Policy>,
        OverrideChange { put, delete, .. }: OverrideChange,
        until: Instant<P>,
    ) -> Result<u32, UnavailableReason> {
        let (mut commands, mut count) = (Vec::new(), 0);
        long_work(|| {
            for policies in pieces(policies, Policy::encoded_bytes) {
                commands.push(StagingCommand::Stage { set, piece: count, policies });
                count += 1;
            }
            let puts = pieces(put, QuotaOverride::encoded_bytes).into_iter().map(|put| (put, Vec::new()));
            for (put, delete) in puts.chain(pieces(delete, name_bytes).into_iter().map(|names| (Vec::new(), names))) {
                commands.push(StagingCommand::StageOverrides { set, piece: count, put, delete });
                count += 1;
            }
        });
        let staged = stream::iter(commands).map(|command| self.stage(command, until));
        staged.buffer_unordered(LARGE_PARTS_IN_FLIGHT_MAX).try_collect::<()>().await?;
        Ok(count)
    }
}

fn name_bytes(name: &PolicyName) -> usize {
    name.namespace.len() + name.name.len() + 4
}

fn bytes_of(policies: &[Policy], overrides: &OverrideChange) -> usize {
    let put = overrides.put.iter().map(QuotaOverride::encoded_bytes);
    policies.iter().map(Policy::encoded_bytes).chain(put).chain(overrides.delete.iter().map(name_bytes)).sum()
}

/// Whether writing these policies would change nothing.
fn are_in_force(rules: &Rules, owner: Owner, policies: &[Policy], prune: bool) -> bool {
    let is_in_force = |it: &Policy| rules.find(&it.name).is_some_and(|(_, its, _, own)| its == owner && own == it);
    policies.iter().all(is_in_force)
        && (!prune || rules.policies().filter(|(_, its, ..)| *its == owner).count() == policies.len())
}

/// Whether no descriptor can match two of the changed overrides, in their old or new form: all name values of one key, and each
/// its own.
fn are_disjoint(rules: &Rules, change: &OverrideChange) -> bool {
    let names = change.delete.iter().chain(change.put.iter().map(|it| &it.name));
    let old: Vec<_> = names.filter_map(|name| Some(rules.overrides().find(name)?.definition)).collect();
    let all = || old.iter().chain(&change.put);
    let keys: BTreeSet<_> = all().take(1).flat_map(|first| &first.matches).map(|it| &it.key).collect();
    keys.into_iter().any(|key| {
        let mut named_by = BTreeMap::new();
        all().all(|definition| {
            let values = definition.matches.iter().filter(|it| it.key == *key).find_map(|it| match &it.value {
                ValueMatch::Exact(value) => Some(std::slice::from_ref(value)),
                ValueMatch::In(values) => Some(values.as_slice()),
                _ => None,
            });
            let is_own = |value| *named_by.entry(value).or_insert(&definition.name) == &definition.name;
            values.is_some_and(|values| values.iter().all(is_own))
        })
    })
}
