//! The steps by which a started node becomes a member that has caught up.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use quorate_limits::{EncodedCommands, EncodedPart, Part, Settings};
use quorate_node_network::transport::Transport;
use quorate_node_platform::Platform;
use tracing::{error, info, warn};

use super::feature_level::NotRaised;
use super::{End, Node, NotReady};
use crate::admission::UnavailableReason;
use crate::membership::duplicate_name::duplicate_name;
use crate::membership::removal;

/// How long a proposal during the start, or the first read, may take before it is repeated.
const SETUP_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a new cluster waits for the feature level of a member before it logs a warning.
const WARN_AFTER: Duration = Duration::from_secs(5);
/// Interval at which to poll state that has no notification.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl<P: Platform> Node<P> {
    /// Takes the node from an empty disk, or a restart, to a member that has caught up.
    pub(super) async fn join(self: Arc<Self>) {
        if let Some(members) = self.bootstrap.run(self.options.bootstrap_expect).await
            && let Err(reason) = self.consensus.initialize(members).await
        {
            return self.fail(reason);
        }
        self.spawn(Arc::clone(&self).keep_session());
        self.spawn(Arc::clone(&self).set_up_cluster());
        self.spawn(Arc::clone(&self).keep_date());
        self.spawn(Arc::clone(&self).learn_addresses());
        self.catch_up().await;
        self.caught_up.store(true, Ordering::SeqCst);
        if let Err(reason @ NotReady::AwaitsVoters(_)) = self.ready() {
            info!("this node has caught up, but is not ready yet: {reason}");
        } else {
            info!("ready: this node has caught up with its cluster");
        }
    }

    /// Until this node has caught up, lets it call the members at the addresses at which they have joined. A follower
    /// could otherwise not reach its leader while gossip has no contacts.
    async fn learn_addresses(self: Arc<Self>) {
        while !self.has_caught_up() {
            for (id, member) in self.consensus.view().membership.members {
                self.consensus.link().learn(id, &member.address);
            }
            P::next_round(POLL_INTERVAL).await;
        }
    }

    async fn keep_session(self: Arc<Self>) {
        self.refuse_disk(self.limiter.courier.keep_session().await);
    }

    /// Until this node is a member, stops it if another node has the same name.
    pub(super) async fn keep_name(self: Arc<Self>, transport: Arc<dyn Transport>) {
        if let Some(reason) = duplicate_name(&self.consensus, &*transport).await {
            self.fail(reason);
        }
    }

    /// Stops this node if other members find that its disk is stale.
    pub(super) async fn watch_for_stale_disk(self: Arc<Self>) {
        let link = self.consensus.link();
        self.refuse_disk(link.stale.heard().await.reason(link.run()));
    }

    /// Stops this node once it was removed from its cluster, or lets it restart as a new node.
    pub(super) async fn watch_for_removal(self: Arc<Self>) {
        if !removal::removed(&self.consensus).await {
            return;
        }
        if let Err(error) = self.bootstrap.note_removed() {
            return self
                .fail(format!("this node was removed from its cluster, but could not save that to its disk: {error}"));
        }
        self.end_tasks();
        self.consensus.stop().await;
        if self.caught_up.load(Ordering::SeqCst) {
            // The APIs stay open to report that the node was removed.
            error!("{}", UnavailableReason::Removed);
        } else {
            let _ = self.ending.set(End::Removed);
        }
    }

    /// Stops this node, and records the reason so that any later start on this disk fails too.
    fn refuse_disk(&self, reason: String) {
        self.bootstrap.refuse(&reason);
        self.fail(reason);
    }

    pub(super) fn fail(&self, reason: String) {
        let _ = self.ending.set(End::Failed(reason));
    }

    /// Until the cluster is bootstrapped, the leader proposes its settings and first policies. The first proposal in
    /// the log wins. Nothing is decided before it, so the feature level is raised first: no request then meets the rules
    /// of an older release than the members run.
    async fn set_up_cluster(self: Arc<Self>) {
        let mut warn_at = Some(P::now() + WARN_AFTER);
        while !self.rules().is_bootstrapped() {
            if self.consensus.leadership().is_some() {
                match self.raise_feature_level().await {
                    Ok(()) => {
                        let secret = (u128::from(P::random()) | u128::from(P::random()) << 64).to_le_bytes();
                        let settings = Settings { secret, counters_max: self.options.counters_max };
                        let part = Part::Bootstrap { settings, policies: self.options.first_policies.clone() };
                        match EncodedPart::new(&part) {
                            Ok(part) => drop(P::timeout(SETUP_TIMEOUT, self.queue.submit(part)).await),
                            Err(error) => return self.fail(format!("the first policies are too large: {error}")),
                        }
                    }
                    Err(NotRaised::NoAnswer(name)) if warn_at.is_some_and(|at| P::now() >= at) => {
                        warn!(
                            "the new cluster decides nothing until {name} reports its feature level; start that node"
                        );
                        warn_at = None;
                    }
                    Err(_) => {}
                }
            }
            P::sleep(POLL_INTERVAL).await;
        }
        self.keep_feature_level().await;
    }

    /// Waits until this node has applied everything that was committed when it asked, including an entry that was
    /// created after its start. With the entries of its own log alone, its cluster time would be the last stamp there,
    /// and a window that it had already reported as ended would briefly be open again.
    async fn catch_up(&self) {
        let courier = &self.limiter.courier;
        courier.session_open().await;
        loop {
            let until = P::now() + SETUP_TIMEOUT;
            if let Ok((_, index)) = courier.read(&EncodedCommands::default(), until).await {
                self.consensus.applied(index).await;
                if self.rules().is_bootstrapped() {
                    return;
                }
            }
            P::sleep(POLL_INTERVAL).await;
        }
    }
}
