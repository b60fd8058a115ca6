//! Calls other nodes by their Raft id: finds the address, adds the envelope and checks the answer.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_limits::Run;
use quorate_node_network::gossip::Gossip;
use quorate_node_network::transport::{Lane, Transport};
use quorate_node_platform::{ClusterId, Platform};

use super::codec::encode;
use super::envelope::{Envelope, Kind, Refusal, decode_answer};
use super::stale_disk::{StaleDisk, StaleDisks};

/// How long a node may take to answer a notice that its disk is stale, or a request for its id.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(1);

/// The lowest expected transfer rate of a frame, in bytes per second: less than a quarter of the bandwidth of a link of
/// 5 Mbit/s (610 KiB/s), because a leader shares it between two or more followers and several lanes.
const BYTES_PER_SECOND_MIN: u64 = 128 << 10;

/// How long this many bytes may take to reach another node, without the time to process them.
pub fn travel_time(bytes: usize) -> Duration {
    Duration::from_millis(bytes as u64 * 1000 / BYTES_PER_SECOND_MIN)
}

/// Returns the latest run of a node that the cluster knows.
type LatestRun = Box<dyn Fn(u64) -> Option<Run> + Send + Sync>;

pub struct Link<P: Platform> {
    me: u64,
    run: Run,
    cluster: Mutex<Option<ClusterId>>,
    transport: Arc<dyn Transport>,
    pub gossip: Arc<Gossip<P>>,
    /// Addresses from the membership, for nodes that gossip does not know yet.
    members: Mutex<BTreeMap<u64, String>>,
    latest_run: OnceLock<LatestRun>,
    pub stale: StaleDisks<P>,
    removed: AtomicBool,
}

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    #[error("this node has not joined a cluster yet")]
    NoCluster,
    #[error("no address is known for node {0:016x}")]
    NoAddress(u64),
    /// The node may have received the message.
    #[error("no answer in time")]
    Timeout,
    /// The connection failed.
    #[error("{0}")]
    Failed(io::Error),
    #[error("refused: {0:?}")]
    Refused(Refusal),
    #[error("the data of node {0:016x} is an older copy")]
    StaleDisk(u64),
}

impl<P: Platform> Link<P> {
    pub fn new(
        me: u64,
        run: Run,
        cluster: Option<ClusterId>,
        transport: Arc<dyn Transport>,
        gossip: Arc<Gossip<P>>,
    ) -> Self {
        Self {
            me,
            run,
            cluster: Mutex::new(cluster),
            transport,
            gossip,
            members: Mutex::default(),
            latest_run: OnceLock::new(),
            stale: StaleDisks::default(),
            removed: AtomicBool::new(false),
        }
    }

    pub fn run(&self) -> Run {
        self.run
    }

    /// Sets the source of the latest runs, against which other nodes are checked.
    pub fn check_runs_by(&self, latest: impl Fn(u64) -> Option<Run> + Send + Sync + 'static) {
        // Set once, when consensus starts.
        let _ = self.latest_run.set(Box::new(latest));
    }

    /// Evidence that `node`, which runs as `run`, has a stale disk.
    fn check_run(&self, node: u64, run: Run) -> Option<StaleDisk> {
        let latest = self.latest_run.get()?(node)?;
        run.is_older_than(latest).then_some(StaleDisk::Run(latest))
    }

    /// Checks the sender of a frame. Returns the reason if frames of `node`, which runs as `run`, do not count.
    pub fn check_sender(&self, node: u64, run: Run) -> Option<StaleDisk> {
        let why = self.check_run(node, run)?;
        // The refusal notifies the node.
        self.stale.note(node, why);
        Some(why)
    }

    /// Handles a node that was found to have a stale disk: its answer does not count, and it is notified.
    pub fn reject_stale(&self, node: u64, why: StaleDisk) -> CallError {
        if self.stale.note(node, why)
            && let (Some(cluster), Some(address)) = (self.cluster(), self.address(node))
        {
            let frame = self.envelope(Kind::StaleDisk, cluster, node).seal(&encode(&why));
            let notice = self.transport.call(&address, Lane::Control, frame);
            P::spawn(async move { drop(P::timeout(NOTICE_TIMEOUT, notice).await) });
        }
        CallError::StaleDisk(node)
    }

    fn envelope(&self, kind: Kind, cluster: ClusterId, to: u64) -> Envelope {
        Envelope { kind, cluster, from: self.me, run: self.run, to }
    }

    pub fn me(&self) -> u64 {
        self.me
    }

    pub fn cluster(&self) -> Option<ClusterId> {
        *self.cluster.lock()
    }

    pub fn join(&self, cluster: ClusterId) {
        *self.cluster.lock() = Some(cluster);
    }

    /// Whether this node was removed from its cluster, according to another member or its own log. This is permanent.
    pub fn was_removed(&self) -> bool {
        self.removed.load(Ordering::SeqCst)
    }

    pub fn note_removed(&self) {
        self.removed.store(true, Ordering::SeqCst);
    }

    /// Records a node's address from the membership.
    pub fn learn(&self, node: u64, address: &str) {
        self.members.lock().insert(node, address.to_owned());
    }

    /// A node's address from gossip, or from the membership if gossip does not know the node.
    pub fn address(&self, node: u64) -> Option<String> {
        self.gossip.address_of(node).or_else(|| self.members.lock().get(&node).cloned())
    }

    /// Keeps an idle connection to a node open, and returns why it ended. See [`Transport::watch`].
    pub async fn watch(&self, node: u64) -> io::Error {
        match self.address(node) {
            Some(address) => self.transport.watch(&address).await,
            None => io::Error::other(CallError::NoAddress(node)),
        }
    }

    /// Calls a node of this cluster. The answer may take `limit`, plus the [time](travel_time) to transfer `body`.
    ///
    /// # Errors
    /// When there is no answer in time, or the node refuses the message.
    pub async fn call(
        &self,
        to: u64,
        kind: Kind,
        lane: Lane,
        body: &[u8],
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let cluster = self.cluster().ok_or(CallError::NoCluster)?;
        self.call_as(cluster, to, kind, lane, body, limit).await
    }

    /// Calls a node on behalf of a cluster that is being bootstrapped.
    ///
    /// # Errors
    /// As [`call`](Self::call).
    pub async fn call_as(
        &self,
        cluster: ClusterId,
        to: u64,
        kind: Kind,
        lane: Lane,
        body: &[u8],
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        let address = self.address(to).ok_or(CallError::NoAddress(to))?;
        let frame = self.envelope(kind, cluster, to).seal(body);
        let limit = limit + travel_time(frame.len());
        let bytes = P::timeout(limit, self.transport.call(&address, lane, frame))
            .await
            .ok_or(CallError::Timeout)?
            .map_err(CallError::Failed)?;
        let (run, answer) = decode_answer(bytes).map_err(CallError::Failed)?;
        if let Err(refusal @ Refusal::OtherNode(_)) = answer {
            // Its run says nothing about the node that was called, such as one whose disk was lost.
            return Err(CallError::Refused(refusal));
        }
        if let Some(why) = self.check_run(to, run) {
            return Err(self.reject_stale(to, why));
        }
        if let Err(Refusal::StaleDisk(why)) = answer {
            // Such a refusal is only about this run, not about the log.
            self.stale.hear(self.run, None, why);
        }
        if matches!(answer, Err(Refusal::Removed)) {
            self.note_removed();
        }
        answer.map_err(CallError::Refused)
    }
}

/// Whether a process at `address` answers as `node`, in any state. The call names neither a sender nor a cluster.
pub async fn answers_as<P: Platform>(transport: &dyn Transport, address: &str, node: u64) -> bool {
    let nobody = Envelope { kind: Kind::Status, cluster: ClusterId(0), from: 0, run: Run::default(), to: node };
    let answered = P::timeout(NOTICE_TIMEOUT, transport.call(address, Lane::Control, nobody.seal(&[]))).await;
    // A node compares the receiver's id with its own before anything else.
    let Some(Ok(answer)) = answered else { return false };
    matches!(decode_answer(answer), Ok((_, answer)) if !matches!(answer, Err(Refusal::OtherNode(_))))
}

#[cfg(test)]
mod tests;
