//! Changes policies: with one command, or for a large set in pieces that take effect at one revision.

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use quorate_limits::encoded::{BATCH_BYTES_TARGET, COMMANDS_BYTES_MAX};
use quorate_limits::feature_level::Level;
use quorate_limits::{
    Command, Owner, Policy, PolicyChange, PolicyConflict, PolicyOutcome, SetId, StagedOutcome, StagingCommand,
    StateMachine, TooLarge,
};
use quorate_node_platform::{Instant, Platform};

use super::known_denials::FORGOTTEN;
use super::{LARGE_PARTS_IN_FLIGHT_MAX, Limiter, Unavailable, UnavailableReason};
use crate::peers::travel_time;

/// How long a change may at least take to reach this node after it was committed.
const FOLLOW_TIME_MIN: Duration = Duration::from_secs(2);

impl<P: Platform> Limiter<P> {
    /// Changes policies, and waits until no node decides by the earlier ones. A set of more than 256 KiB, encoded, may
    /// take longer than `deadline`: another second for each 128 KiB.
    ///
    /// # Errors
    /// When it is unknown within `deadline` whether the change took effect, or when it is too large to be sent.
    pub async fn change_policies(
        &self,
        change: PolicyChange,
        deadline: Duration,
    ) -> Result<PolicyOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        if !self.reaches(change.feature_level()).await {
            return Err(UnavailableReason::OlderMembers.into());
        }
        let until = P::now() + deadline;
        let outcome = match change {
            PolicyChange::ReplaceAll(owner, policies) => self.replace_all(owner, policies, until).await?,
            change => self.change(change, until).await?,
        };
        if let PolicyOutcome::Applied { revision } = outcome {
            self.older_policies_end(revision, until).await;
        }
        Ok(outcome)
    }

    /// Waits until no node decides by policies from before this revision.
    pub(super) async fn older_policies_end(&self, revision: u64, until: Instant<P>) {
        self.follow(revision, until.max(P::now() + FOLLOW_TIME_MIN)).await;
        let state = self.consensus.state();
        let settled = state.older_leases_end().max(state.policies_changed() + FORGOTTEN);
        self.others_forget(settled.since(self.consensus.clock().now())).await;
    }

    async fn change(&self, change: PolicyChange, until: Instant<P>) -> Result<PolicyOutcome, UnavailableReason> {
        self.one(&self.commits, "to change policies", Command::ChangePolicies(change), until).await
    }

    async fn replace_all(
        &self,
        owner: Owner,
        policies: Vec<Policy>,
        until: Instant<P>,
    ) -> Result<PolicyOutcome, UnavailableReason> {
        let bytes: usize = policies.iter().map(Policy::encoded_bytes).sum();
        let max = usize::try_from(Policy::TABLE_BYTES_MAX).unwrap_or(usize::MAX);
        if bytes > max {
            return Err(UnavailableReason::TooLarge(TooLarge { bytes, max }));
        }
        let accepts_pieces = Level(self.consensus.state().read(StateMachine::feature_level)).stages_policies();
        if bytes > BATCH_BYTES_TARGET && accepts_pieces {
            return self.replace_in_pieces(owner, policies, until + travel_time(bytes)).await;
        }
        // Members of an older release accept a set only as one command, which has a maximum size.
        if bytes > COMMANDS_BYTES_MAX {
            return Err(UnavailableReason::OlderMembers);
        }
        self.change(PolicyChange::ReplaceAll(owner, policies), until).await
    }

    async fn replace_in_pieces(
        &self,
        owner: Owner,
        policies: Vec<Policy>,
        until: Instant<P>,
    ) -> Result<PolicyOutcome, UnavailableReason> {
        let set = SetId(P::random());
        let pieces = pieces(policies, Policy::encoded_bytes);
        let count = u32::try_from(pieces.len()).unwrap_or(u32::MAX);
        stream::iter((0..).zip(pieces))
            .map(|(piece, policies)| self.stage(StagingCommand::Stage { set, piece, policies }, until))
            .buffer_unordered(LARGE_PARTS_IN_FLIGHT_MAX)
            .try_collect::<()>()
            .await?;
        let replace = Command::Staging(StagingCommand::ReplaceAll { owner, set, pieces: count });
        match self.one(&self.commits, "to replace policies", replace, until).await? {
            // The set was not completed in time, so its pieces were dropped.
            PolicyOutcome::Conflict(PolicyConflict::Incomplete) => Err(UnavailableReason::Deadline),
            outcome => Ok(outcome),
        }
    }

    pub(super) async fn stage(&self, piece: StagingCommand, until: Instant<P>) -> Result<(), UnavailableReason> {
        match self.one(&self.commits, "to stage policies", Command::Staging(piece), until).await? {
            StagedOutcome::Kept => Ok(()),
            // Other sets are being staged.
            StagedOutcome::NoRoom { .. } => Err(UnavailableReason::Overloaded),
            // The feature level was checked before, and never decreases.
            outcome @ StagedOutcome::NotYet => Err(self.courier.unexpected.note("to stage policies", &outcome)),
        }
    }
}

/// Objects in pieces of about 256 KiB, each of at least one object.
pub(super) fn pieces<T>(objects: Vec<T>, encoded_bytes: impl Fn(&T) -> usize) -> Vec<Vec<T>> {
    let mut pieces = Vec::new();
    let mut piece = Vec::new();
    let mut bytes = 0;
    for object in objects {
        let size = encoded_bytes(&object);
        if bytes + size > BATCH_BYTES_TARGET && !piece.is_empty() {
            pieces.push(std::mem::take(&mut piece));
            bytes = 0;
        }
        bytes += size;
        piece.push(object);
    }
    pieces.extend(Some(piece).filter(|piece| !piece.is_empty()));
    pieces
}
