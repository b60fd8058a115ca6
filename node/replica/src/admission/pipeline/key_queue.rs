//! Where operations on keys wait. They have an outbox of their own, so that pipelines neither fill nor delay that of decisions.

use std::sync::Arc;

use openraft_rt::Instant as _;
use quorate_limits::{EncodedCommands, KEY_OPERATIONS_MAX};
use quorate_node_platform::{Instant, Platform};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::courier::Courier;
use super::outbox::{Outbox, Outcomes, Purpose};
use crate::admission::{LARGE_PARTS_IN_FLIGHT_MAX, UnavailableReason};

/// The operations of short submissions in the outbox, and those of long ones: enough for the parts in flight and the next.
const OPERATIONS_MAX: usize = (LARGE_PARTS_IN_FLIGHT_MAX + 1) * KEY_OPERATIONS_MAX;
/// A submission with more operations is long.
const SHORT_MAX: usize = 64;

pub struct KeyQueue<P: Platform> {
    outbox: Arc<Outbox<P>>,
    /// Each has a permit for each operation, and callers wait for them in turn. So a single command waits only for the long
    /// pipelines that are in the outbox, not for all that clients have sent.
    short: Semaphore,
    long: Semaphore,
}

impl<P: Platform> KeyQueue<P> {
    pub fn new(courier: Arc<Courier<P>>) -> Self {
        let outbox = Arc::new(Outbox::new(Purpose::Commit, courier));
        Self { outbox, short: Semaphore::new(OPERATIONS_MAX), long: Semaphore::new(OPERATIONS_MAX) }
    }

    /// Operations waiting to be sent or answered.
    pub fn waiting(&self) -> usize {
        self.outbox.waiting()
    }

    /// As [`Outbox::submit`], but waits for its turn.
    ///
    /// # Errors
    /// When that takes more than half of the time, so that what is sent has the other half. Or there are no outcomes by `until`.
    pub async fn submit(&self, commands: EncodedCommands, until: Instant<P>) -> Result<Outcomes, UnavailableReason> {
        let _turn = self.turn(commands.count(), until).await.ok_or(UnavailableReason::Overloaded)?;
        self.outbox.submit(commands, until).await
    }

    async fn turn(&self, operations: usize, until: Instant<P>) -> Option<SemaphorePermit<'_>> {
        let permits = if operations <= SHORT_MAX { &self.short } else { &self.long };
        let operations = u32::try_from(operations).ok()?;
        if let Ok(turn) = permits.try_acquire_many(operations) {
            return Some(turn);
        }
        P::timeout(until.saturating_duration_since(P::now()) / 2, permits.acquire_many(operations)).await?.ok()
    }
}
