//! openraft behind a facade: propose batches, read linearizably, change the members.
//!
//! No type of openraft leaves this module; [`View`] is what the rest of the node sees. Consensus does not know what a
//! policy is: it passes batches to `quorate_limits`.

mod acknowledged;
mod append_pipeline;
mod clock;
mod commit_notices;
mod convert;
mod first_snapshot;
mod heartbeats;
mod image;
mod leader_contact;
mod leader_queue;
mod leader_watch;
mod log_adapter;
mod log_bounds;
mod machine;
mod membership_change;
mod network;
mod pauses;
mod raft_requests;
mod reads;
mod receiver;
mod roles;
mod snapshot_schedule;
mod state;
mod stored;
mod types;
mod view;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

pub use clock::ClusterClock;
pub use first_snapshot::RESTORED_AT;
pub(crate) use leader_queue::QUEUE_SECONDS;
pub use leader_queue::{LeaderQueue, Refused};
pub use machine::FEATURE_LEVEL;
pub use membership_change::MembershipChange;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use openraft::{Config, Raft, ReadPolicy, SnapshotPolicy};
use openraft_rt::{AsyncRuntime as _, Instant as _, Select2};
pub use pauses::Paused;
use quorate_limits::{Batch, Command, EncodedBatch, Outcome, PartOutcome};
pub(crate) use state::{APPLY_SECONDS, SNAPSHOT_SECONDS};
pub use state::{Changes, State, StateObserver};
pub use stored::{StoredEntry, decode_entry, decode_snapshot, replay, store_snapshot};
pub use types::Member;
pub use view::{Follower, Membership, Role, View};

/// openraft's side of storage, for its test suite.
#[cfg(feature = "testing")]
pub mod openraft_side {
    pub use super::log_adapter::LogAdapter;
    pub use super::types::{Applied, Types};
}

use quorate_node_platform::{Platform, long_work};
use quorate_node_storage::{Disk, LogId, RESTORE, invalid};

use self::leader_contact::LeaderContact;
use self::log_adapter::LogAdapter;
use self::log_bounds::keep_bounds;
use self::machine::Machine;
use self::network::Network;
use self::receiver::Receiver;
use self::roles::RoleChanges;
use self::types::{CommittedLeaderId, Proposal, Types};
use crate::peers::Link;
use crate::span::{Span, in_span};
use convert::Convert;

type RaftOf<P> = Raft<Types<P>, Machine<P>>;

#[derive(Clone, Debug)]
pub struct Tuning {
    pub heartbeat: Duration,
    pub election_min: Duration,
    /// Also the length of the leader's lease.
    pub election_max: Duration,
    /// Log entries between snapshots, unless they are small next to the state; see `snapshot_schedule`.
    pub snapshot_every: u64,
    /// Bytes of log between snapshots. The first limit that is reached counts, because entries can be large.
    pub snapshot_bytes: u64,
    /// Log entries to keep although a snapshot covers them, so that followers that lag a little need no snapshot.
    pub keep_behind_snapshot: u64,
    /// Bytes of such entries to keep. The smaller limit counts.
    pub keep_bytes_behind_snapshot: u64,
    /// Log entries to keep at most while a follower catches up. Each takes memory in the log's index.
    pub keep_for_follower: u64,
    /// The size of the pieces in which a snapshot is written, read and sent, in bytes.
    pub snapshot_piece_bytes: usize,
    /// The feature level that this node reports as supported. Less than [`FEATURE_LEVEL`] only to simulate an older
    /// release.
    pub feature_level: u32,
}

impl Default for Tuning {
    fn default() -> Self {
        Self {
            heartbeat: Duration::from_millis(100),
            election_min: Duration::from_millis(300),
            election_max: Duration::from_millis(600),
            snapshot_every: 50_000,
            snapshot_bytes: 256 << 20,
            keep_behind_snapshot: 5_000,
            keep_bytes_behind_snapshot: 64 << 20,
            keep_for_follower: 400_000,
            snapshot_piece_bytes: 1 << 20,
            feature_level: FEATURE_LEVEL,
        }
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

impl Tuning {
    fn config(&self) -> io::Result<Config> {
        let election_max = millis(self.election_max);
        Config {
            cluster_name: "quorate".to_owned(),
            heartbeat_interval: millis(self.heartbeat),
            election_timeout_min: millis(self.election_min),
            election_timeout_max: election_max,
            // The module `heartbeats` has the timer.
            enable_tick: false,
            enable_pre_vote: Some(true),
            // Lets a connected majority elect a leader although the old one still reaches a part of it (openraft
            // #2080).
            quorum_loss_probe_interval: Some(2 * election_max),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_every),
            // `log_bounds` purges the log instead, because openraft counts entries, not bytes.
            max_in_snapshot_log_to_keep: u64::MAX,
            install_snapshot_timeout: 30_000,
            // The log adapter bounds an append in bytes; see `APPEND_BYTES`.
            max_payload_entries: 64,
            // A restarted leader would start an election without a pre-vote, and so disturb its successor.
            enable_leader_restore: Some(false),
            // A follower whose log became shorter has lost data. It must rejoin under a new id.
            allow_log_reversion: None,
            ..Config::default()
        }
        .validate()
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error.to_string()))
    }
}

/// The leadership that this node had when it was queried. Proposals under it fail once it is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership(CommittedLeaderId);

/// The proposal was not applied under its leadership. It may still be applied later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotLeader {
    /// The node that may lead now.
    pub leader: Option<u64>,
}

/// Consensus on one node. Clones share it.
#[derive(Clone)]
pub struct Consensus<P: Platform> {
    raft: RaftOf<P>,
    roles: RoleChanges<P>,
    log: LogAdapter<P>,
    state: Arc<State>,
    clock: Arc<ClusterClock<P>>,
    link: Arc<Link<P>>,
    receiver: Arc<Receiver<P>>,
    leader_contact: Arc<LeaderContact<P>>,
    early_elections: Arc<AtomicU64>,
    /// After this long without an append, this node is a witness against its leader; see `leader_watch`.
    witness_after: Duration,
    /// Whether the leader's queue has had no request for a long time, and has little to drop.
    is_quiet: Arc<AtomicBool>,
    /// After this long without a message from the leader, this node reports that there is no leader.
    silence_max: Duration,
}

impl<P: Platform> Consensus<P> {
    /// Starts consensus from the data on `disk`. Snapshots of other nodes must leave `reserve` bytes free.
    ///
    /// # Errors
    /// When the disk cannot be read or the settings contradict each other.
    pub async fn start(disk: &Disk, link: Arc<Link<P>>, tuning: &Tuning, reserve: u64) -> io::Result<Self> {
        let clock = Arc::new(ClusterClock::default());
        let piece_bytes = tuning.snapshot_piece_bytes;
        let machine =
            Machine::open(Arc::clone(&disk.log), Arc::clone(&disk.snapshots), Arc::clone(&clock), piece_bytes).await?;
        check_snapshot(machine.last.map(Convert::convert), disk.log.state().purged)?;
        let state = Arc::clone(&machine.state);
        let known = Arc::clone(&state);
        link.check_runs_by(move |node| known.runs().get(&node).copied());
        let observed = Arc::clone(&clock);
        let volume = Arc::new(AtomicU64::new(0));
        let written = Arc::clone(&volume);
        let observe = Arc::new(move |proposal: &Proposal| {
            written.fetch_add(proposal.0.len() as u64, Ordering::Relaxed);
            if let Some(stamp) = Batch::peek_stamp(&proposal.0) {
                observed.appended(stamp);
            }
        });
        let log = LogAdapter::<P>::new(Arc::clone(&disk.log), observe);
        let config = Arc::new(tuning.config()?);
        let network = Network::new(Arc::clone(&link), Arc::clone(&state), piece_bytes, tuning.election_min);
        let raft = Raft::new(link.me(), config, network, log.clone(), machine)
            .await
            .map_err(|fatal| io::Error::other(fatal.to_string()))?;
        let bounds = tuning.for_disk(disk.volume.size());
        P::spawn(keep_bounds(raft.clone(), Arc::clone(&state), Arc::clone(&disk.log), volume, bounds));
        let receiver = Arc::new(Receiver::new(Arc::clone(&disk.snapshots), Arc::clone(&disk.volume), reserve));
        // Longer than a healthy leader is ever silent, and well below two election timeouts.
        let silence_max = tuning.election_max * 3 / 2;
        let leader_contact = Arc::default();
        let is_quiet = Arc::default();
        let roles = roles::watch(&raft);
        P::spawn(heartbeats::send_while_leading(raft.clone(), roles.clone(), Arc::clone(&is_quiet), tuning.heartbeat));
        let early_elections = Arc::default();
        let this = Self {
            raft,
            roles,
            log,
            state,
            clock,
            link,
            receiver,
            leader_contact,
            early_elections,
            // The margin is for a heartbeat that was sent just before the end of the lease.
            witness_after: tuning.election_max + tuning.heartbeat / 2,
            is_quiet,
            silence_max,
        };
        P::spawn(this.clone().watch_leaders());
        Ok(this)
    }

    pub fn state(&self) -> &Arc<State> {
        &self.state
    }

    pub fn clock(&self) -> &ClusterClock<P> {
        &self.clock
    }

    pub fn link(&self) -> &Arc<Link<P>> {
        &self.link
    }

    pub fn view(&self) -> View {
        View::of::<P>(&self.raft.metrics().borrow_watched())
    }

    /// Deletes a snapshot from another node that was begun and never finished.
    pub fn drop_interrupted_snapshot(&self) {
        self.receiver.drop_interrupted();
    }

    /// The current leader, if this node has heard from it recently. If this node leads itself, a majority must have
    /// acknowledged it recently, unless it is the only voter.
    pub fn leader(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let leader = metrics.current_leader?;
        let leads = if leader == metrics.id {
            let acknowledged = metrics.last_quorum_acked.is_some_and(|at| at.elapsed() <= self.silence_max);
            acknowledged || metrics.membership_config.membership().voter_ids().eq([leader])
        } else {
            self.leader_contact.within(self.silence_max, leader, metrics.current_term)
        };
        leads.then_some(leader)
    }

    /// The last leader that this node knows of, even if it has been silent since.
    pub fn last_leader(&self) -> Option<u64> {
        self.raft.server_metrics().borrow_watched().current_leader
    }

    /// Waits for a leader other than `known`. Returns the last leader that this node knows of, which may have failed
    /// since.
    pub async fn leader_other_than(&self, known: Option<u64>) -> Option<u64> {
        let mut roles = self.roles.clone();
        // A clone has not seen the changes so far.
        drop(roles.borrow_and_update());
        loop {
            let leader = self.last_leader();
            if leader.is_some() && leader != known {
                return leader;
            }
            if roles.changed().await.is_err() {
                // Consensus has stopped, so there will be no leader.
                std::future::pending::<()>().await;
            }
        }
    }

    pub fn leadership(&self) -> Option<Leadership> {
        Some(Leadership(self.raft.as_leader().ok()?.to_committed_leader_id()))
    }

    /// This node's leadership, once it has applied the first entry of its term, and so all entries of earlier leaders.
    /// Until then its state may be outdated, and its [clock](Self::clock) may jump forward. `None` if it does not lead.
    pub async fn established_leadership(&self) -> Option<Leadership> {
        let leadership = self.leadership()?;
        #[cfg(feature = "testing")]
        if crate::bugs::active(crate::bugs::Bug::DateBeforeLogIsApplied) {
            return Some(leadership);
        }
        let mut metrics = self.raft.metrics();
        while self.leadership() == Some(leadership) {
            if metrics.borrow_watched().last_applied.is_some_and(|id| *id.committed_leader_id() == leadership.0) {
                return Some(leadership);
            }
            metrics.changed().await.ok()?;
        }
        None
    }

    /// Proposes a batch under a leadership. Returns as soon as the batch is queued; the returned future waits for the
    /// outcome. The log contains batches in the order in which they were proposed. `traced` are the requests in it that are
    /// traced.
    pub async fn propose(
        &self,
        leadership: Leadership,
        batch: EncodedBatch,
        traced: Vec<Span>,
    ) -> impl Future<Output = Result<Vec<PartOutcome>, NotLeader>> + Send + use<P> {
        let (responder, committed, done) = if traced.is_empty() {
            let (responder, done) = ProgressResponder::complete_only();
            (responder, None, done)
        } else {
            let (responder, committed, done) = ProgressResponder::new();
            (responder, Some(committed), done)
        };
        let request = self.raft.write(Proposal(batch.into_bytes()));
        let sent = request.responder(responder).with_leader(leadership.0).await.is_ok();
        async move {
            if !sent {
                return Err(NotLeader { leader: None });
            }
            if let Some(committed) = committed {
                // If leadership is lost, `done` reports it.
                let _ = in_span(Span::shared("commit", &traced), committed).await;
            }
            match in_span(Span::shared("apply", &traced), done).await {
                Ok(Ok(response)) => Ok(response.data.0),
                Ok(Err(ClientWriteError::ForwardToLeader(forward))) => Err(NotLeader { leader: forward.leader_id }),
                Ok(Err(_)) | Err(_) => Err(NotLeader { leader: None }),
            }
        }
    }

    /// Evaluates commands against the leader's state without applying them. The result reflects everything that was
    /// acknowledged before the call. Also returns a log index that the outcomes reflect at least.
    ///
    /// # Errors
    /// When this node does not lead, or cannot confirm it with a majority.
    pub async fn read(&self, commands: &[Command]) -> Result<(Vec<Outcome>, u64), NotLeader> {
        let index = self.barrier().await?;
        let now = self.clock.now();
        let evaluate = || {
            self.state
                .read_complete(|state| commands.iter().map(|command| reads::evaluate(state, now, command)).collect())
        };
        let outcomes = if is_long_read(commands) { long_work(evaluate) } else { evaluate() };
        // Only a follower installs a snapshot.
        Ok((outcomes.ok_or_else(|| self.not_leader())?, index))
    }

    /// Confirms with a majority that this node still leads, and waits until it has applied everything that was
    /// committed before. Returns the index of the last such entry.
    async fn barrier(&self) -> Result<u64, NotLeader> {
        #[cfg(feature = "testing")]
        if crate::bugs::active(crate::bugs::Bug::ReadWithoutBarrier) && self.leadership().is_some() {
            return Ok(self.raft.metrics().borrow_watched().last_applied.map_or(0, |id| id.index()));
        }
        let at = self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await.map_err(|_| self.not_leader())?;
        // A follower that has asked may wait until it has applied as much.
        self.state.needed_commit.raise(at.index());
        Ok(at.index())
    }

    /// The refusal of a request for the leader, with the node that may lead instead.
    fn not_leader(&self) -> NotLeader {
        NotLeader { leader: self.leader().filter(|leader| *leader != self.link.me()) }
    }

    /// Waits until this node has applied the entry at `index`.
    pub async fn applied(&self, index: u64) {
        let mut metrics = self.raft.metrics();
        loop {
            if metrics.borrow_watched().last_applied.is_some_and(|id| id.index() >= index) {
                return;
            }
            if metrics.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Bootstraps the cluster with these members. Repeating it with the same members changes nothing.
    ///
    /// # Errors
    /// When consensus has stopped.
    pub async fn initialize(&self, members: BTreeMap<u64, Member>) -> Result<(), String> {
        match self.raft.initialize(members).await {
            Err(error) if error.api_error().is_none() => Err(error.to_string()),
            _ => Ok(()),
        }
    }

    /// Waits until consensus stops by itself or must be stopped because the disk failed. Returns the reason.
    pub async fn failed(&self) -> String {
        match P::Rt::select2(Box::pin(self.stopped()), Box::pin(self.receiver.failed())).await {
            Select2::First(reason) | Select2::Second(reason) => reason,
        }
    }

    async fn stopped(&self) -> String {
        // The changes end with the core, which has put its reason into the metrics by then.
        let mut roles = self.roles.clone();
        while roles.changed().await.is_ok() {}
        match &self.raft.metrics().borrow_watched().running_state {
            Err(fatal) => fatal.to_string(),
            Ok(()) => "consensus has stopped".to_owned(),
        }
    }

    pub fn is_running(&self) -> bool {
        self.raft.metrics().borrow_watched().running_state.is_ok()
    }

    /// Transfers leadership to `target`, which must have caught up.
    ///
    /// # Errors
    /// When consensus has stopped.
    pub async fn transfer_leader(&self, target: u64) -> Result<(), String> {
        self.raft.trigger().transfer_leader(target).await.map_err(|fatal| fatal.to_string())
    }

    /// Frees disk space: purges the log that the last snapshot covers, and starts a new snapshot.
    pub async fn free_disk_space(&self) {
        let upto = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            // Only what all other members have. They would need a snapshot otherwise, and their disks may be as full.
            let others = metrics.replication.iter().flatten().filter(|(id, _)| **id != metrics.id);
            let matched = others.map(|(_, matched)| matched.as_ref().map(openraft::LogId::index)).min();
            let snapshot = metrics.snapshot.map(|snapshot| snapshot.index());
            let upto = matched.map_or(snapshot, |matched| matched.min(snapshot));
            // Without a known leader, this node may become the leader at any moment.
            upto.filter(|_| metrics.current_leader.is_some_and(|id| id != metrics.id || metrics.replication.is_some()))
        };
        // The only error is that consensus has stopped, which `failed` reports.
        if let Some(upto) = upto {
            let _ = self.raft.trigger().purge_log(upto).await;
        }
        self.state.snapshot_schedule.demand();
        let _ = self.raft.trigger().snapshot().await;
    }

    pub async fn stop(&self) {
        // The only error is that the core had panicked, which `failed` reports.
        let _ = self.raft.shutdown().await;
        self.log.close().await;
    }
}

/// Whether a read may look at so many counters and locks that it takes more than milliseconds.
fn is_long_read(commands: &[Command]) -> bool {
    let items = |command: &Command| match command {
        Command::Decide { charges, .. } => charges.iter().map(|charge| charge.counters.len()).sum(),
        Command::Reservation(command) if let Some((attempt, _)) = command.attempt() => {
            attempt.charges.iter().map(|charge| charge.counters.len()).sum()
        }
        // The longest list.
        _ => 1000,
    };
    commands.iter().map(items).sum::<usize>() > 10_000
}

/// Checks that the snapshot covers everything that was purged from the log. An older one would leave a gap.
///
/// # Errors
/// When there is a gap.
pub fn check_snapshot(snapshot: Option<LogId>, purged: Option<LogId>) -> io::Result<()> {
    if snapshot >= purged {
        return Ok(());
    }
    let name = |id: Option<LogId>| id.map_or_else(|| "nothing".to_owned(), |id| format!("entry {id}"));
    let reason = format!(
        "snapshot.bin contains everything up to {}, but the log begins after {}: the snapshot is an older copy. \
         Restore the original data folder. Otherwise start this node with an empty DATA_DIR: it replaces its old \
         member and copies the state from the others. {RESTORE}",
        name(snapshot),
        name(purged)
    );
    Err(invalid(reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_older_than_the_purged_part_of_the_log_is_refused() {
        let at = |index| Some(LogId { term: 3, index });
        for (snapshot, purged) in [(None, None), (at(5), None), (at(5), at(5)), (at(6), at(5))] {
            check_snapshot(snapshot, purged).unwrap();
        }
        for (snapshot, part) in [(None, "up to nothing"), (at(4), "up to entry 4 of term 3")] {
            let refusal = check_snapshot(snapshot, at(5)).unwrap_err().to_string();
            assert!(refusal.contains(part) && refusal.contains("after entry 5 of term 3"), "{refusal}");
            assert!(refusal.contains("empty DATA_DIR") && refusal.ends_with(RESTORE), "{refusal}");
        }
    }
}
