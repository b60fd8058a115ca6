//! The entry point for the APIs, and what all kinds of requests share.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft_rt::Instant as _;
use quorate_limits::feature_level::{ELASTIC_SHARES, EVERYDAY};
use quorate_limits::{
    Command, CountersMax, DecommissionOutcome, EncodedCommands, Outcome, Part, PolicyName, Rules, StateMachine,
};
use quorate_node_platform::{Instant, Platform};

use super::known_denials::{Freshness, RecentDenials};
use super::leases::Leases;
use super::pipeline::{KeyQueue, Outbox, Outcomes, Purpose, Silence};
use super::usage::Usage;
use super::wait::{self, Awaited, Turns, Waiters, WaitingClient};
use super::{Courier, Unavailable, UnavailableReason};
use crate::consensus::{Changes, Consensus, StateObserver};
use crate::peers::usage::UsageAnswer;

/// How long a request waits for a feature level.
const LEVEL_WAIT: Duration = Duration::from_secs(1);
/// How long a node that is stopping waits until its leases are returned.
const RETURN_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Limiter<P: Platform> {
    pub(super) consensus: Consensus<P>,
    pub courier: Arc<Courier<P>>,
    pub(super) commits: Arc<Outbox<P>>,
    /// The requests of gateways that may need a refund, and their refunds.
    pub(super) refundable: Arc<Outbox<P>>,
    /// The charges for responses that gateways have served. Their deadlines outlast an outage.
    pub(super) served: Arc<Outbox<P>>,
    pub(super) reads: Arc<Outbox<P>>,
    pub(super) keys: KeyQueue<P>,
    pub(super) waiters: Arc<Waiters>,
    pub(super) turns: Arc<Turns>,
    pub(super) leases: Arc<Leases<P>>,
    pub(super) recent_denials: RecentDenials,
    pub(super) freshness: Arc<Freshness<P>>,
    pub(crate) usage: Usage<P>,
    pub(super) refunded_denials: Arc<AtomicU64>,
    /// Since when the cluster has had no date.
    pub(super) dateless: Arc<Silence<P>>,
    awaits_policies: AtomicBool,
}

impl<P: Platform> Limiter<P> {
    pub fn new(consensus: Consensus<P>, courier: Arc<Courier<P>>) -> Self {
        let commits = Arc::new(Outbox::new(Purpose::Commit, Arc::clone(&courier)));
        let refundable = Arc::new(Outbox::new(Purpose::CommitAndFollow, Arc::clone(&courier)));
        let served = Arc::new(Outbox::new(Purpose::Commit, Arc::clone(&courier)));
        let reads = Arc::new(Outbox::new(Purpose::Read, Arc::clone(&courier)));
        let keys = KeyQueue::new(Arc::clone(&courier));
        let waiters = Arc::new(Waiters::default());
        let leases = Arc::new(Leases::new(Arc::clone(&commits)));
        let observer = Observer { waiters: Arc::clone(&waiters), leases: Arc::downgrade(&leases) };
        consensus.state().set_observer(Arc::new(observer));
        let freshness = Arc::new(Freshness::new(consensus.clone(), Arc::clone(&courier)));
        let (recent_denials, turns, usage, awaits_policies) = Default::default();
        Self {
            consensus,
            courier,
            commits,
            refundable,
            served,
            reads,
            keys,
            waiters,
            turns,
            leases,
            recent_denials,
            freshness,
            usage,
            refunded_denials: Arc::default(),
            dateless: Arc::default(),
            awaits_policies,
        }
    }

    /// Starts or stops refusing decisions, because policies that this node was started with are not in force yet.
    pub fn await_policies(&self, awaits: bool) {
        self.awaits_policies.store(awaits, Ordering::Relaxed);
    }

    pub fn awaits_policies(&self) -> bool {
        self.awaits_policies.load(Ordering::Relaxed)
    }

    /// Checks that this node belongs to a cluster, without which there are no decisions.
    pub(super) fn check_joined(&self, rules: &Rules) -> Result<(), UnavailableReason> {
        if self.consensus.link().was_removed() {
            Err(UnavailableReason::Removed)
        } else if rules.is_bootstrapped() {
            Ok(())
        } else {
            Err(UnavailableReason::NotJoined)
        }
    }

    /// Whether all members can read what came with this feature level. Older ones would stop at it. A new cluster knows it a
    /// moment after it is ready.
    pub(super) async fn reaches(&self, level: u32) -> bool {
        P::timeout(LEVEL_WAIT, self.consensus.state().reached(level)).await.is_some()
    }

    pub(super) fn waiting_client(&self, awaited: Awaited) -> WaitingClient<P> {
        WaitingClient::new(awaited, Arc::clone(&self.waiters), Arc::clone(&self.commits))
    }

    /// Shows regularly that clients of this node wait, for the lifetime of the node.
    pub fn keep_waiting(&self) -> impl Future<Output = ()> + Send + use<P> {
        wait::keep_waiting(Arc::clone(&self.waiters), Arc::clone(&self.commits))
    }

    /// Ends all waits at this node, because it is stopping.
    pub fn stop_waiting(&self) {
        self.waiters.close();
    }

    /// Number of requests to this node that wait for a lock, and for a limit: reservations and checks.
    pub fn waiting_clients(&self) -> (usize, usize) {
        self.waiters.len()
    }

    /// Returns leases in time, for the lifetime of the node.
    pub fn keep_leases(&self) -> impl Future<Output = ()> + Send + use<P> {
        Arc::clone(&self.leases).run()
    }

    /// Returns all leases, because the node is stopping. Takes at most a second.
    pub async fn return_leases(&self) {
        P::timeout(RETURN_TIMEOUT, self.leases.close()).await;
    }

    /// Number of leases that this node holds, and of requests that it has admitted from leases.
    pub fn leased(&self) -> (usize, u64) {
        (self.leases.held(), self.leases.admitted())
    }

    /// What clients have used on this node recently: of one policy, or of those that are used most.
    pub fn usage(&self, policy: Option<&PolicyName>) -> UsageAnswer {
        self.usage.answer(&self.consensus.state().rules(), policy)
    }

    pub fn waiting(&self) -> usize {
        let outboxes = [&self.commits, &self.refundable, &self.served, &self.reads];
        outboxes.into_iter().map(|outbox| outbox.waiting()).sum::<usize>() + self.keys.waiting()
    }

    /// Waits until other nodes no longer decide by themselves as they did before a change. Afterwards no client sees the
    /// state before it, whichever node it asks.
    pub(super) async fn others_forget(&self, span: Duration) {
        if self.consensus.view().membership.members.len() > 1 {
            P::sleep(span).await;
        }
    }

    /// Records in the log that a member is leaving; the leader's autopilot removes it. Idempotent.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether this was recorded.
    pub async fn decommission(&self, member: u64, deadline: Duration) -> Result<DecommissionOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        Ok(self.courier.decommission(&Part::Decommission { node: member }, P::now() + deadline).await?)
    }

    /// Like [`Self::decommission`], for a member whose place another node will take.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether this was recorded.
    pub async fn replace_member(&self, member: u64, deadline: Duration) -> Result<DecommissionOutcome, Unavailable> {
        self.check_joined(&self.consensus.state().rules())?;
        // A dead member keeps the level from rising, so a refusal would prevent the repair.
        if !self.reaches(EVERYDAY).await {
            return self.decommission(member, deadline).await;
        }
        Ok(self.courier.decommission(&Part::ReplaceMember { node: member }, P::now() + deadline).await?)
    }

    /// Changes the maximum number of counters of the whole cluster, and waits until this node has applied that.
    ///
    /// # Errors
    /// When it is not known within `deadline` whether it was changed, or a member runs an older release.
    pub async fn set_counters_max(&self, max: u64, deadline: Duration) -> Result<u64, UnavailableReason> {
        self.check_joined(&self.consensus.state().rules())?;
        if !self.reaches(ELASTIC_SHARES).await {
            return Err(UnavailableReason::OlderMembers);
        }
        let until = P::now() + deadline;
        let CountersMax(max) =
            self.one(&self.commits, "to set countersMax", Command::SetCountersMax(max), until).await?;
        let (_, index) =
            self.courier.read(&EncodedCommands::default(), until).await.map_err(|_| UnavailableReason::Deadline)?;
        P::timeout(until.saturating_duration_since(P::now()), self.consensus.applied(index)).await;
        Ok(max)
    }

    /// Waits until this node has applied `revision`, so that a client that knows this revision finds it here.
    pub(super) async fn follow(&self, revision: u64, until: Instant<P>) {
        let state = self.consensus.state();
        let caught_up = async {
            let mut rules = state.rules();
            while rules.revision() < revision {
                rules = state.rules_other_than(&rules).await;
            }
        };
        P::timeout(until.saturating_duration_since(P::now()), caught_up).await;
    }

    /// Sends one command and returns its outcome. `asked` describes the command in log messages.
    pub(super) async fn one<Answer: TryFrom<Outcome, Error = Outcome>>(
        &self,
        outbox: &Arc<Outbox<P>>,
        asked: &str,
        command: Command,
        until: Instant<P>,
    ) -> Result<Answer, UnavailableReason> {
        let outcomes = outbox.submit(EncodedCommands::from_iter([command]), until).await?;
        if !Arc::ptr_eq(outbox, &self.reads) {
            // It may have given hits or slots back.
            self.freshness.forget();
        }
        self.only(asked, outcomes)
    }

    /// The outcome of a single command.
    pub(super) fn only<Answer: TryFrom<Outcome, Error = Outcome>>(
        &self,
        asked: &str,
        mut outcomes: Outcomes,
    ) -> Result<Answer, UnavailableReason> {
        let unexpected = &self.courier.unexpected;
        let outcome = outcomes.pop().ok_or_else(|| unexpected.note(asked, &outcomes))?;
        Answer::try_from(outcome).map_err(|outcome| unexpected.note(asked, &outcome))
    }
}

/// Passes on what the applied state changes for this node.
struct Observer<P: Platform> {
    waiters: Arc<Waiters>,
    /// Weak, because the leases own the state that owns this.
    leases: Weak<Leases<P>>,
}

impl<P: Platform> StateObserver for Observer<P> {
    fn changed(&self, changes: Changes) {
        if let Some(leases) = self.leases.upgrade() {
            leases.recall(&changes.recalled_leases);
        }
        self.waiters.changed(changes.locks, &changes.called_waiters);
    }

    fn replaced(&self, machine: &StateMachine) {
        self.waiters.replaced(machine);
    }
}
