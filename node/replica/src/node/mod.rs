//! A complete node without its APIs: it assembles identity, consensus, gossip and admission. The simulator runs many of
//! these.

mod backup;
mod data_loss;
mod date;
mod disk_space_watch;
mod feature_level;
mod figures;
mod join;
pub mod on_tokio;
mod peer_requests;
mod readiness;
mod status;
#[cfg(feature = "testing")]
pub mod testing;
mod usage;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use quorate_node_network::gossip::{Contacts, Datagrams, Gossip, Peer};
use quorate_node_network::security::GossipKeys;
use quorate_node_network::transport::Transport;
use quorate_node_platform::Platform;
use quorate_node_storage::{DataLoss, Disk, DiskSpace, Identity};

pub use backup::{Backup, NoBackup, RestoreError};
pub use figures::{Figures, STEPS};
use futures::future::{AbortHandle, abortable};
use openraft_rt::{AsyncRuntime, Select2};
use quorate_limits::{Policy, Rules, Run};
use quorate_membership::ReplacementRules;
pub use readiness::NotReady;
pub use status::{ClusterStatus, MemberStatus};
use tokio::sync::{SetOnce, watch};
use tracing::info;
pub use usage::ClusterUsage;

use crate::admission::{Courier, Limiter};
use crate::consensus::{Consensus, LeaderQueue, Tuning};
use crate::membership::autopilot::Autopilot;
use crate::membership::bootstrap::{Bootstrap, JoinDelay};
use crate::membership::leadership_transfer::{LeadershipTransfer, TransferError};
use crate::membership::start;
use crate::peers::Link;

/// How long announcing the departure to other nodes may take. Without it they detect it themselves.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(500);
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub struct NodeOptions {
    pub name: String,
    pub gossip_address: SocketAddr,
    /// `host:port`.
    pub raft_address: String,
    /// Keys for gossip; `None` for packets that everybody can read and forge.
    pub gossip_keys: Option<watch::Receiver<Arc<GossipKeys>>>,
    /// The number of nodes that bootstrap the cluster; 0 waits for [`Node::bootstrap`].
    pub bootstrap_expect: usize,
    pub first_policies: Vec<Policy>,
    /// The maximum number of counters of a cluster that this node bootstraps.
    pub counters_max: u64,
    /// Disk space that is kept in reserve, in bytes; 0 for none.
    pub disk_reserve: u64,
    pub tuning: Tuning,
    pub replacing: ReplacementRules,
    /// How long a leaving member still serves requests before this node, as the leader, removes it.
    pub drain: Duration,
}

pub struct Node<P: Platform> {
    options: NodeOptions,
    consensus: Consensus<P>,
    queue: Arc<LeaderQueue<P>>,
    limiter: Limiter<P>,
    bootstrap: Bootstrap<P>,
    transfer: Arc<LeadershipTransfer<P>>,
    autopilot: Arc<Autopilot<P>>,
    disk: Disk,
    pub disk_space: DiskSpace,
    /// The result of the last check of the data directory.
    data_loss: Mutex<Option<DataLoss>>,
    caught_up: AtomicBool,
    draining: AtomicBool,
    close_streams: OnceLock<Box<dyn Fn() -> usize + Send + Sync>>,
    /// Why the node ends, once that is known. The first reason counts.
    ending: SetOnce<End>,
    /// Tasks that are aborted when the node stops.
    tasks: Mutex<Vec<AbortHandle>>,
}

/// Why a node cannot continue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// A disk failure, an unknown log entry, a stale disk, or a name that another node has. Contains a human-readable
    /// message.
    Failed(String),
    /// Its cluster removed it while it was away. It must restart as a new node;
    /// [`Disk::open`](quorate_node_storage::Disk::open) then moves its old data aside.
    Removed,
}

impl<P: Platform> Node<P> {
    /// Starts a node on its disk. Returns before the node has joined a cluster or caught up, which happens in the
    /// background.
    ///
    /// # Errors
    /// The disk cannot be read or written, or its data must not be used.
    pub async fn start(
        options: NodeOptions,
        disk: &Disk,
        transport: Arc<dyn Transport>,
        datagrams: Arc<dyn Datagrams>,
        contacts: Arc<dyn Contacts>,
    ) -> io::Result<Arc<Self>> {
        let identity = start::start::<P>(disk, &options.name, &options.raft_address, &*transport).await?;
        let run = Run { boot: identity.boot, name: P::random() };
        let me = Peer {
            node: identity.node,
            boot: identity.boot,
            version: 0,
            name: identity.name.clone(),
            cluster: identity.cluster,
            gossip_address: options.gossip_address,
            raft_address: options.raft_address.clone(),
        };
        let gossip = Gossip::start(me, datagrams, contacts, options.gossip_keys.clone())?;
        let link = Arc::new(Link::new(identity.node, run, identity.cluster, Arc::clone(&transport), gossip));
        let consensus = Consensus::start(disk, Arc::clone(&link), &options.tuning, options.disk_reserve).await?;
        let queue = Arc::new(LeaderQueue::new(consensus.clone()));
        let courier = Arc::new(Courier::new(consensus.clone(), Arc::clone(&queue)));
        let election_max = options.tuning.election_max;
        let disk_reserve = options.disk_reserve;
        let transfer = Arc::new(LeadershipTransfer::new(consensus.clone(), Arc::clone(&queue), election_max));
        let autopilot = Autopilot::new(consensus.clone(), Arc::clone(&transfer), options.replacing, options.drain);
        let node = Arc::new(Self {
            options,
            limiter: Limiter::new(consensus.clone(), courier),
            bootstrap: Bootstrap::new(identity, Arc::clone(&disk.identity), link),
            consensus,
            queue,
            transfer,
            autopilot: Arc::new(autopilot),
            disk: disk.clone(),
            disk_space: DiskSpace::new(disk_reserve),
            data_loss: Mutex::default(),
            caught_up: AtomicBool::new(false),
            draining: AtomicBool::new(false),
            close_streams: OnceLock::new(),
            ending: SetOnce::new(),
            tasks: Mutex::default(),
        });
        node.resume_restore().await?;
        node.spawn(Arc::clone(&node.queue).run());
        node.spawn(node.limiter.keep_waiting());
        node.spawn(node.limiter.keep_leases());
        node.spawn(node.limiter.watch_for_outages());
        node.spawn(Arc::clone(&node.autopilot).run());
        node.spawn(Arc::clone(&node).join());
        node.spawn(Arc::clone(&node).keep_name(transport));
        node.spawn(Arc::clone(&node).watch_disk_space());
        node.spawn(Arc::clone(&node).watch_for_stale_disk());
        P::spawn(Arc::clone(&node).watch_for_removal());
        Ok(node)
    }

    /// Starts a task that ends with the node.
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let (task, handle) = abortable(task);
        self.tasks.lock().push(handle);
        P::spawn(async move {
            // It does not matter whether the task completed or was aborted.
            let _ = task.await;
        });
    }

    fn end_tasks(&self) {
        self.tasks.lock().drain(..).for_each(|task| task.abort());
    }

    pub fn limiter(&self) -> &Limiter<P> {
        &self.limiter
    }

    /// Bootstraps the cluster with exactly these members (Raft id to name). For nodes that start with
    /// `bootstrap_expect` 0. Idempotent for the same members.
    ///
    /// # Errors
    /// Why not all members have promised.
    pub async fn bootstrap(&self, members: BTreeMap<u64, String>) -> Result<(), JoinDelay> {
        self.bootstrap.bootstrap(members).await
    }

    /// The rules this node has applied.
    pub fn rules(&self) -> Arc<Rules> {
        self.consensus.state().rules()
    }

    /// The maximum number of counters that this node has applied; 0 before the bootstrap.
    pub fn counters_max(&self) -> u64 {
        self.consensus.state().read(|state| state.settings().counters_max)
    }

    /// The identity of this node, as stored on its disk.
    pub fn identity(&self) -> Identity {
        self.bootstrap.identity()
    }

    /// Whether this node is the leader, as far as it knows.
    pub fn leads(&self) -> bool {
        self.consensus.leadership().is_some()
    }

    /// Whether its cluster has no other member, as far as it knows.
    pub fn is_only_member(&self) -> bool {
        self.consensus.view().membership.members.len() == 1
    }

    pub fn is_draining(&self) -> bool {
        self.draining.load(Ordering::SeqCst)
    }

    /// Sets what the leader calls before it removes this member. `close` makes the APIs refuse new streams, and returns for
    /// how many they still wait. The member stays until that is 0.
    pub fn close_streams_by(&self, close: impl Fn() -> usize + Send + Sync + 'static) {
        // Set once, when the APIs start.
        let _ = self.close_streams.set(Box::new(close));
    }

    /// Becomes unready, and transfers the leadership if it leads. Requests are still answered.
    pub async fn drain(&self) {
        self.draining.store(true, Ordering::SeqCst);
        self.limiter.stop_waiting();
        self.limiter.return_leases().await;
        if self.consensus.leadership().is_some()
            && let Err(reason) = self.transfer.transfer(None).await
        {
            // If no voter can take over, the others elect a leader once this node is gone.
            info!("leadership was not transferred: {reason}");
        }
    }

    /// Transfers the leadership to `target`, or to any voter that has caught up.
    ///
    /// # Errors
    /// Why the leadership was not transferred.
    pub async fn transfer_leader(&self, target: Option<u64>) -> Result<u64, TransferError> {
        self.transfer.transfer(target).await
    }

    /// Waits until this member is being decommissioned. It is no longer ready then, but still answers requests for a
    /// while.
    pub async fn leaving(&self) {
        self.consensus.state().leaves(self.consensus.link().me()).await;
    }

    /// Waits until the node cannot continue, and returns why.
    pub async fn ended(&self) -> End {
        let failed = async {
            let reason = self.consensus.failed().await;
            if self.consensus.link().was_removed() {
                // Consensus was stopped on purpose.
                std::future::pending::<()>().await;
            }
            End::Failed(reason)
        };
        match P::Rt::select2(Box::pin(async { self.ending.wait().await.clone() }), Box::pin(failed)).await {
            Select2::First(end) | Select2::Second(end) => end,
        }
    }

    /// Stops consensus and gossip. The node answers nothing afterwards.
    pub async fn stop(&self) {
        self.end_tasks();
        P::timeout(LEAVE_TIMEOUT, self.consensus.link().gossip.leave()).await;
        // Consensus may be waiting for space on a full disk.
        P::timeout(STOP_TIMEOUT, self.consensus.stop()).await;
    }
}
