//! Changes the policies, overrides and bindings of a set together. Any order of them can admit what both the old and the new
//! set deny: an override has no effect while its policy lacks the limit that it names, and a policy has none while its binding
//! lacks the key by which it counts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use quorate_limits::binding::{Binding, BindingChange, BindingOutcome, BindingRefusal};
use quorate_limits::feature_level::Level;
use quorate_limits::{
    Command, EncodedCommands, Outcome, OverrideChange, OverrideOutcome, OverrideRefusal, Owner, Policy, PolicyConflict,
    PolicyName, PolicyOutcome, QuotaOverride, Rules, SetId, StagingCommand, StateMachine, TooLarge, ValueMatch,
};
use quorate_node_platform::{Instant, Platform, long_work};

use super::override_change::concerns_leases;
use super::policy_change::pieces;
use super::{LARGE_PARTS_IN_FLIGHT_MAX, Limiter, Unavailable, UnavailableReason};
use crate::peers::travel_time;

/// So many overrides change in one entry in any case. No decision is applied meanwhile, for about 16 ms.
const AT_ONCE_MAX: usize = 1000;

/// Why a set was refused although its policies were not. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetRefusal {
    #[error(transparent)]
    Overrides(OverrideRefusal),
    #[error(transparent)]
    Bindings(BindingRefusal),
}

impl<P: Platform> Limiter<P> {
    /// Whether all members can apply a set as a whole.
    pub fn commits_sets_whole(&self) -> bool {
        Level(self.consensus.state().read(StateMachine::feature_level)).commits_sets_whole()
    }

    /// Writes the policies and changes the overrides and bindings of one owner, and waits until no node decides by the earlier
    /// ones. Every descriptor is decided by the old set or by the new one. With `prune`, deletes the owner's other policies.
    ///
    /// # Errors
    /// When it is unknown whether the set took effect, or unless the cluster [commits sets whole](Self::commits_sets_whole).
    pub async fn change_set(
        &self,
        policies: Vec<Policy>,
        prune: bool,
        overrides: OverrideChange,
        bindings: BindingChange,
        deadline: Duration,
    ) -> Result<Result<PolicyOutcome, SetRefusal>, Unavailable> {
        let rules = self.current_rules(deadline).await?;
        let owner = overrides.owner;
        if !self.commits_sets_whole() || !self.reaches(bindings.feature_level()).await {
            return Err(UnavailableReason::OlderMembers.into());
        }
        // A large import must not stop decisions if its order cannot matter.
        if overrides.put.len() + overrides.delete.len() > AT_ONCE_MAX
            && bindings.is_empty()
            && long_work(|| are_in_force(&rules, owner, &policies, prune) && are_disjoint(&rules, &overrides))
        {
            return Ok(match self.write_overrides(&rules, overrides, deadline).await? {
                OverrideOutcome::Applied { .. } => Ok(PolicyOutcome::Applied { revision: rules.revision() }),
                OverrideOutcome::Refused(refusal) => Err(SetRefusal::Overrides(refusal)),
            });
        }
        let (is_leased, bytes) = long_work(|| (concerns_leases(&rules, &overrides), bytes_of(&policies, &overrides)));
        let bytes = bytes + long_work(|| checked_bytes(&bindings))?;
        let set = SetId(P::random());
        let until = P::now() + deadline + travel_time(bytes);
        let pieces = self.stage_set(set, policies, overrides, bindings, until).await?;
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
            Some(Outcome::Overrides(OverrideOutcome::Refused(refusal))) => Ok(Err(SetRefusal::Overrides(refusal))),
            Some(Outcome::Bindings(BindingOutcome::Refused(refusal))) => Ok(Err(SetRefusal::Bindings(refusal))),
            other => Err(self.courier.unexpected.note("to commit a set", &other).into()),
        }
    }

    /// Returns the number of pieces.
    async fn stage_set(
        &self,
        set: SetId,
        policies: Vec<Policy>,
        overrides: OverrideChange,
        bindings: BindingChange,
        until: Instant<P>,
    ) -> Result<u32, UnavailableReason> {
        let mut commands = Vec::new();
        let mut count = 0;
        long_work(|| {
            for policies in pieces(policies, Policy::encoded_bytes) {
                commands.push(StagingCommand::Stage { set, piece: count, policies });
                count += 1;
            }
            for (put, delete) in change_pieces(overrides.put, overrides.delete, QuotaOverride::encoded_bytes) {
                commands.push(StagingCommand::StageOverrides { set, piece: count, put, delete });
                count += 1;
            }
            for (put, delete) in change_pieces(bindings.put, bindings.delete, Binding::encoded_bytes) {
                commands.push(StagingCommand::StageBindings { set, piece: count, put, delete });
                count += 1;
            }
        });
        let staged = stream::iter(commands).map(|command| self.stage(command, until));
        staged.buffer_unordered(LARGE_PARTS_IN_FLIGHT_MAX).try_collect::<()>().await?;
        Ok(count)
    }
}

/// Objects to write and names to delete, in pieces that have one or the other.
fn change_pieces<T>(
    put: Vec<T>,
    delete: Vec<PolicyName>,
    encoded_bytes: fn(&T) -> usize,
) -> impl Iterator<Item = (Vec<T>, Vec<PolicyName>)> {
    let puts = pieces(put, encoded_bytes).into_iter().map(|put| (put, Vec::new()));
    puts.chain(pieces(delete, name_bytes).into_iter().map(|names| (Vec::new(), names)))
}

/// The size of a change. The error says that no cluster can hold its bindings.
fn checked_bytes(bindings: &BindingChange) -> Result<usize, UnavailableReason> {
    let bytes = bindings.put.iter().map(Binding::encoded_bytes).sum();
    let max = usize::try_from(Binding::TABLE_BYTES_MAX).unwrap_or(usize::MAX);
    if bytes > max {
        return Err(UnavailableReason::TooLarge(TooLarge { bytes, max }));
    }
    Ok(bytes + bindings.delete.iter().map(name_bytes).sum::<usize>())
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
