//! Reads accounts and their events from this node's own state.

use std::sync::Arc;
use std::time::Duration;

use quorate_limits::feature_level::ACCOUNTS;
use quorate_limits::{
    AccountCommand, AccountOutcome, AccountPage, AccountPosition, AdjustmentPage, Command, Date, EventCursor,
    EventPage, PolicyName, Rules, StateMachine,
};
use quorate_node_platform::Platform;

use super::{Limiter, UnavailableReason};

/// How often a reader that waits looks whether there are new events.
const EVENTS_PAUSE: Duration = Duration::from_millis(50);
/// How long a reader waits while a snapshot is installed.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(30);

impl<P: Platform> Limiter<P> {
    /// Waits until this node has applied all that was acknowledged before, in a cluster that has accounts.
    ///
    /// # Errors
    /// When that is not known within `deadline`, or a member runs an older release.
    pub async fn rules_with_accounts(&self, deadline: Duration) -> Result<Arc<Rules>, UnavailableReason> {
        self.check_joined(&self.consensus.state().rules())?;
        if !self.reaches(ACCOUNTS).await {
            return Err(UnavailableReason::OlderMembers);
        }
        self.current_rules(deadline).await
    }

    /// The same, and until the periods have ended whose end lies before now. In an idle cluster that would take until the
    /// next tick.
    ///
    /// # Errors
    /// As [`rules_with_accounts`](Self::rules_with_accounts).
    pub async fn catch_up_accounts(&self, deadline: Duration) -> Result<(), UnavailableReason> {
        let until = P::now() + deadline;
        let rules = self.rules_with_accounts(deadline).await?;
        // Periods end on whole minutes.
        let minute = |date: Option<Date>| date.map(|date| date.seconds() / 60);
        if minute(self.consensus.state().read(StateMachine::last_date))
            < minute(rules.date(self.consensus.clock().now()))
        {
            let advance = Command::Account(AccountCommand::Advance);
            // A cluster that cannot write can still be read.
            if self.one::<AccountOutcome>(&self.commits, "to advance the time", advance, until).await.is_ok() {
                self.current_rules(deadline).await?;
            }
        }
        Ok(())
    }

    /// See [`StateMachine::accounts`].
    ///
    /// # Errors
    /// When this node takes too long to install a snapshot.
    pub async fn accounts(
        &self,
        policy: &PolicyName,
        from: AccountPosition,
    ) -> Result<Option<AccountPage>, UnavailableReason> {
        self.read_counters(|state| state.accounts(policy, from)).await
    }

    /// See [`StateMachine::account`].
    ///
    /// # Errors
    /// As [`accounts`](Self::accounts).
    pub async fn account(
        &self,
        policy: &PolicyName,
        client: &[(String, String)],
    ) -> Result<Option<AccountPage>, UnavailableReason> {
        self.read_counters(|state| state.account(policy, client)).await
    }

    /// See [`StateMachine::adjustments`].
    ///
    /// # Errors
    /// As [`accounts`](Self::accounts).
    pub async fn adjustments(
        &self,
        policy: &PolicyName,
        from: AccountPosition,
    ) -> Result<Option<AdjustmentPage>, UnavailableReason> {
        self.read_counters(|state| state.adjustments(policy, from)).await
    }

    async fn read_counters<T: Send>(
        &self,
        look: impl Fn(&StateMachine) -> T + Send + Sync,
    ) -> Result<T, UnavailableReason> {
        let read = self.consensus.state().read_when_complete(look);
        P::timeout(INSTALL_TIMEOUT, read).await.ok_or(UnavailableReason::Deadline)
    }

    /// See [`StateMachine::events`].
    ///
    /// # Errors
    /// The cursor of the oldest event, if this one is stale.
    pub fn events(&self, namespace: &str, after: Option<EventCursor>) -> Result<EventPage, EventCursor> {
        self.consensus.state().read(|state| state.events(namespace, after))
    }

    /// Waits a moment for new events. False if a reader should stop waiting, because the node is stopping.
    pub async fn pause_for_events(&self) -> bool {
        P::sleep(EVENTS_PAUSE).await;
        !self.waiters.is_closed()
    }
}
