//! Sends operations on keys to the log. Reads take that way too: the next leader's cluster time can be a little behind, so a
//! key that had expired only by a leader's clock could come back.

use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::{Command, EncodedCommands, KEY_OPERATIONS_MAX, KeyOperation, KeyReply, Keyspace};
use quorate_node_platform::Platform;

use super::{Limiter, UnavailableReason};

/// Enough for most operations.
const OPERATION_BYTES: usize = 40;

impl<P: Platform> Limiter<P> {
    /// # Errors
    /// When this node belongs to no cluster, whose secret the keys are hashed with.
    pub fn keyspace(&self, domain: &str) -> Result<Keyspace, UnavailableReason> {
        let rules = self.consensus.state().rules();
        self.check_joined(&rules)?;
        Ok(rules.keyspace(domain))
    }

    /// Applies at most [`KEY_OPERATIONS_MAX`] operations in order, in one log entry, once. Returns a reply for each.
    ///
    /// # Errors
    /// When there are no replies within `deadline`, a member runs an older release, or an operation needs a date and the
    /// cluster has never had one.
    pub async fn apply_to_keys(
        &self,
        keyspace: &Keyspace,
        operations: &[KeyOperation],
        deadline: Duration,
    ) -> Result<Vec<KeyReply>, UnavailableReason> {
        let until = P::now() + deadline;
        let unexpected = &self.courier.unexpected;
        if operations.len() > KEY_OPERATIONS_MAX {
            return Err(unexpected.note("for too many keys", &operations.len()));
        }
        let level = keyspace.level_for(operations);
        if !self.consensus.state().has_reached(level) && !self.reaches(level).await {
            return Err(UnavailableReason::OlderMembers);
        }
        // Before the log, so that no `INCR` is applied without the `EXPIREAT` that follows it.
        if operations.iter().any(KeyOperation::needs_date) {
            let left = until.saturating_duration_since(P::now());
            P::timeout(left, self.first_date()).await.ok_or(UnavailableReason::NoDate)?;
        }
        let mut commands = EncodedCommands::with_capacity((operations.len() + 2) * OPERATION_BYTES);
        for operation in operations {
            commands.push(&Command::Key(keyspace.command(*operation)));
        }
        let reply = |outcome| match KeyReply::try_from(outcome) {
            Ok(KeyReply::NotYet) => Err(UnavailableReason::OlderMembers),
            reply => reply.map_err(|outcome| unexpected.note("about a key", &outcome)),
        };
        self.keys.submit(commands, until).await?.into_iter().map(reply).collect()
    }

    /// Waits until the cluster has had a date. It never loses it.
    async fn first_date(&self) {
        let mut rules = self.consensus.state().rules();
        while rules.cluster_date().offset_ns.is_none() {
            rules = self.consensus.state().rules_other_than(&rules).await;
        }
    }
}
