//! The names of the bucket API: registers, finds and deletes them.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::{ClientNameCommand, ClientNameId, ClientNameOutcome, Command};
use quorate_node_platform::{Instant, Platform};

use super::pipeline::Outbox;
use super::{Limiter, Unavailable};

impl<P: Platform> Limiter<P> {
    /// Registers a name under a new id, which the outcome contains.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect.
    pub async fn create_bucket(&self, name: &str, deadline: Duration) -> Result<ClientNameOutcome, Unavailable> {
        let until = P::now() + deadline;
        loop {
            // Generated before the proposal, so that every node applies the same id.
            let id = ClientNameId::of_random(u128::from(P::random()) << 64 | u128::from(P::random()));
            match self.bucket(&self.commits, ClientNameCommand::Create { name: name.to_owned(), id }, until).await? {
                ClientNameOutcome::IdTaken => {}
                outcome => return Ok(outcome),
            }
        }
    }

    /// Deletes a name. One that is not registered is not an error.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it took effect.
    pub async fn delete_bucket(&self, name: String, deadline: Duration) -> Result<(), Unavailable> {
        self.bucket(&self.commits, ClientNameCommand::Delete { name }, P::now() + deadline).await.map(|_| ())
    }

    /// The name that is registered under an id. If this node does not know the id, it asks the leader. So every node
    /// finds an id as soon as any client has received it. A deleted one may still be found for a moment.
    ///
    /// # Errors
    /// When this node does not know it, and the leader does not answer within `deadline`.
    pub async fn find_bucket(&self, id: ClientNameId, deadline: Duration) -> Result<Option<String>, Unavailable> {
        let until = P::now() + deadline;
        let known = self.consensus.state().read(|state| state.client_names().name(id).map(ToOwned::to_owned));
        if known.is_some() {
            return Ok(known);
        }
        match self.bucket(&self.reads, ClientNameCommand::Find { id }, until).await? {
            ClientNameOutcome::Found(name) => Ok(Some(name)),
            _ => Ok(None),
        }
    }

    async fn bucket(
        &self,
        outbox: &Arc<Outbox<P>>,
        command: ClientNameCommand,
        until: Instant<P>,
    ) -> Result<ClientNameOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        Ok(self.one(outbox, "about a bucket", Command::ClientName(command), until).await?)
    }

    /// All client names that this node has applied, each with its id.
    pub fn buckets(&self) -> Vec<(String, ClientNameId)> {
        let buckets = self.consensus.state().read(|state| state.client_names().clone());
        buckets.iter().map(|(name, id)| (name.to_owned(), id)).collect()
    }
}
