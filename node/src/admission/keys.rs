//! Sends operations on keys to the log. Reads take that way too: the next leader continues from the last entry's time, so a key
//! that had expired only by a leader's clock could come back.

use std::sync::Arc;
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::feature_level::KEYSPACES;
use quorate_limits::{Command, EncodedCommands, KEY_OPERATIONS_MAX, KeyOperation, KeyReply, Keyspace};
use tokio::sync::Semaphore;

use super::pipeline::{Outbox, Purpose};
use super::{Courier, Limiter, PARTS_IN_FLIGHT_MAX, UnavailableReason};
use crate::platform::Platform;

/// Enough to fill the parts in flight and the next ones.
const QUEUED_OPERATIONS_MAX: usize = 2 * PARTS_IN_FLIGHT_MAX * KEY_OPERATIONS_MAX;
/// Enough for most operations.
const OPERATION_BYTES: usize = 40;

/// An outbox of its own, so that long pipelines neither fill nor delay that of decisions.
pub(super) struct KeyQueue<P: Platform> {
    pub outbox: Arc<Outbox<P>>,
    /// A permit for each operation. Callers wait in turn, so a few large pipelines cannot make the outbox refuse others.
    room: Semaphore,
}

impl<P: Platform> KeyQueue<P> {
    pub fn new(courier: Arc<Courier<P>>) -> Self {
        Self { outbox: Arc::new(Outbox::new(Purpose::Commit, courier)), room: Semaphore::new(QUEUED_OPERATIONS_MAX) }
    }
}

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
    /// When there are no replies within `deadline`, or a member runs an older release.
    pub async fn apply_to_keys(
        &self,
        keyspace: &Keyspace,
        operations: &[KeyOperation],
        deadline: Duration,
    ) -> Result<Vec<KeyReply>, UnavailableReason> {
        let (until, unexpected) = (P::now() + deadline, &self.courier.unexpected);
        let count = match u32::try_from(operations.len()) {
            Ok(0) => return Ok(Vec::new()),
            Ok(count) if operations.len() <= KEY_OPERATIONS_MAX => count,
            _ => return Err(unexpected.note("for too many keys", &operations.len())),
        };
        if !self.consensus.state().has_reached(KEYSPACES) && !self.reaches(KEYSPACES).await {
            return Err(UnavailableReason::OlderMembers);
        }
        let _room = if let Ok(room) = self.keys.room.try_acquire_many(count) {
            room
        } else {
            let room = P::timeout(until.saturating_duration_since(P::now()), self.keys.room.acquire_many(count));
            room.await.and_then(Result::ok).ok_or(UnavailableReason::Overloaded)?
        };
        let mut commands = EncodedCommands::with_capacity((operations.len() + 2) * OPERATION_BYTES);
        for operation in operations {
            commands.push(&Command::Key(keyspace.command(*operation)));
        }
        let reply = |outcome| match KeyReply::try_from(outcome) {
            Ok(KeyReply::NotYet) => Err(UnavailableReason::OlderMembers),
            reply => reply.map_err(|outcome| unexpected.note("about a key", &outcome)),
        };
        self.keys.outbox.submit(commands, until).await?.into_iter().map(reply).collect()
    }
}
