//! Finds and changes bindings.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::binding::{Binding, BindingChange, BindingLookup, BindingOutcome, BindingRef};
use quorate_limits::{Command, Owner};
use quorate_node_platform::{Platform, long_work};

use super::{Limiter, Unavailable, UnavailableReason};

impl<P: Platform> Limiter<P> {
    /// Finds a binding without a lock or a wait if this node has it. Any other answer takes every change into account that
    /// was acknowledged before, through whichever node.
    ///
    /// # Errors
    /// When this node lacks the binding, and cannot confirm within `deadline` that it is up to date.
    pub async fn binding(&self, wanted: &BindingRef, deadline: Duration) -> Result<BindingLookup, Unavailable> {
        let state = self.consensus.state();
        if let Some(stored) = state.rules().bindings().get(wanted) {
            return Ok(BindingLookup::Found(Arc::clone(&stored.binding)));
        }
        self.check_joined(&state.rules())?;
        let until = P::now() + deadline;
        // The binding may be in the files that this node was started with.
        if !self.policies_in_force(until).await {
            return Err(UnavailableReason::AwaitsPolicies.into());
        }
        let rules = if self.freshness.is_recent() { state.rules() } else { self.confirmed_rules(until).await? };
        Ok(rules.bindings().lookup(wanted, self.consensus.clock().now()))
    }

    /// Changes a few bindings with one command, and waits until no node answers that a written one does not exist.
    ///
    /// # Errors
    /// When it is unknown within `deadline` whether the change took effect, or a member runs an older release.
    pub async fn change_bindings(
        &self,
        change: BindingChange,
        deadline: Duration,
    ) -> Result<BindingOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        if !self.reaches(change.feature_level()).await {
            return Err(UnavailableReason::OlderMembers.into());
        }
        let until = P::now() + deadline;
        let outcome = self.one(&self.commits, "to change bindings", Command::ChangeBindings(change), until).await?;
        if let BindingOutcome::Applied { revision } = outcome {
            self.older_policies_end(revision, until).await;
        }
        Ok(outcome)
    }

    /// The change with which [`change_set`](Self::change_set) writes those of an owner's bindings that differ. With `prune`,
    /// it deletes the owner's others.
    ///
    /// # Errors
    /// When the bindings in force are not known within `deadline`, or some are `wanted` and a member runs an older release.
    pub async fn plan_bindings(
        &self,
        owner: Owner,
        wanted: Vec<Binding>,
        prune: bool,
        deadline: Duration,
    ) -> Result<BindingChange, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        if let Some(level) = wanted.iter().map(Binding::feature_level).max()
            && !self.reaches(level).await
        {
            return Err(UnavailableReason::OlderMembers.into());
        }
        let rules = self.confirmed_rules(P::now() + deadline).await?;
        Ok(long_work(|| rules.bindings().differences(owner, wanted, prune)))
    }
}
