//! Takes a copy of this node's state, and starts a new cluster from such a copy.
//!
//! A backup freezes the state after the leader has confirmed it, or applies the rest of the log to a copy.
//! `backup_file` encodes it in pieces, which the command `backup` verifies and stores.
//!
//! `StateMachine::restore` clears members and sessions, raises the fencing tokens and pauses locks. An empty node
//! installs the result as a snapshot, with a new cluster id and itself as the only voter (`consensus::first_snapshot`).

use std::io;
use std::time::Duration;

use quorate_limits::{Date, EncodedCommands, Frozen, StateMachine};
use quorate_node_platform::{ClusterId, Platform, long_work};
use quorate_node_storage::{LogId, is_full};
use tracing::info;

use super::Node;
use crate::backup_file::Header;
use crate::consensus::{Member, replay};

/// How long the leader may take to confirm the state. Longer than an election.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(4);

pub struct Backup {
    pub header: Header,
    pub state: Frozen,
}

/// Why a node cannot take a backup.
#[derive(Debug, thiserror::Error)]
pub enum NoBackup {
    #[error("this node has no state: it has not joined a cluster, or has not received its data yet; ask another node")]
    NoState,
    #[error("this node is installing a snapshot; try again, or ask another node")]
    Installing,
    #[error(
        "no leader has confirmed that this node is up to date. Try again, or accept what this node has with --stale"
    )]
    Unconfirmed,
    #[error("cannot read the end of this node's log: {0}; try again")]
    LogUnreadable(io::Error),
    #[error("a new leader has replaced the end of this node's log; try again")]
    LogReplaced,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    /// The node is not empty.
    #[error("{0}")]
    Refused(String),
    #[error(
        "the state cannot be written to the disk of this node, and nothing was changed: {reason}; free disk space or repair the disk"
    )]
    NotWritten { reason: String, is_full: bool },
    #[error("the restore failed, and this node stops: {0}; start it again, and repeat the restore")]
    Failed(String),
}

impl<P: Platform> Node<P> {
    /// A state with everything that the cluster has acknowledged before the call.
    ///
    /// # Errors
    /// There is no leader, or this node cannot catch up with it.
    pub async fn backup(&self) -> Result<Backup, NoBackup> {
        let cluster = self.consensus.link().cluster().ok_or(NoBackup::NoState)?;
        let confirmed = async {
            let read = self.limiter.courier.read(&EncodedCommands::default(), P::now() + CONFIRM_TIMEOUT).await;
            self.consensus.applied(read.ok()?.1).await;
            Some(())
        };
        P::timeout(CONFIRM_TIMEOUT, confirmed).await.flatten().ok_or(NoBackup::Unconfirmed)?;
        if !self.rules().is_bootstrapped() {
            return Err(NoBackup::NoState);
        }
        // Read first, so that its date is not later than that of the state.
        let name = self.options.name.clone();
        let now = Date(P::wall_clock());
        let header = self.consensus.state().read(|state| Header::new(cluster, name, LogId::default(), state, now));
        let (last, state) = self.consensus.state().freeze().ok_or(NoBackup::Installing)?;
        let LogId { term, index } = last.unwrap_or_default();
        let feature_level = state.feature_level();
        Ok(Backup { header: Header { term, index, stale: false, feature_level, ..header }, state })
    }

    /// Everything that this node has, whether there is a leader or not. That includes the end of its log, because a leader may
    /// have acknowledged it before this node learned that it was committed.
    ///
    /// # Errors
    /// The node has no state, is installing a snapshot, or its log cannot be read.
    pub fn stale_backup(&self) -> Result<Backup, NoBackup> {
        let cluster = self.consensus.link().cluster().ok_or(NoBackup::NoState)?;
        let (applied, state) = self.consensus.state().freeze().ok_or(NoBackup::Installing)?;
        let log = &*self.disk.log;
        let end = self.disk.log.state().last.max(applied).ok_or(NoBackup::NoState)?;
        let (last, state) = long_work(|| {
            let mut state = state.thaw();
            replay(log, &mut state, applied, end.index).map(|last| (last, state))
        })
        .map_err(NoBackup::LogUnreadable)?;
        if last != Some(end) {
            return Err(NoBackup::LogReplaced);
        }
        if !state.settings().is_bootstrapped() {
            return Err(NoBackup::NoState);
        }
        let header = Header::new(cluster, self.options.name.clone(), end, &state, Date(P::wall_clock()));
        Ok(Backup { header, state: state.freeze() })
    }

    /// The id of this cluster, if it was started from this [backup](quorate_limits::Restore::backup).
    pub fn restored_from(&self, backup: u128) -> Option<ClusterId> {
        self.identity().cluster.filter(|_| self.consensus.state().read(StateMachine::restored_from) == Some(backup))
    }

    /// Makes this empty node the first member of a new cluster, whose state [was restored](StateMachine::restore). The future
    /// must be awaited to its end.
    ///
    /// # Errors
    /// See [`RestoreError`].
    pub async fn restore(&self, mut state: StateMachine) -> Result<ClusterId, RestoreError> {
        self.bootstrap.begin_restore().map_err(RestoreError::Refused)?;
        // This node will confirm the date of the backup, which says nothing about its age. Its clock may still end holders.
        if state.awaited_voters() == Some(1) && state.needs_second_clock() {
            state.check_restored_holders(Some(Date(P::wall_clock())));
        }
        let me = Member { name: self.options.name.clone(), address: self.options.raft_address.clone() };
        let snapshot =
            self.consensus.write_first_snapshot(&*self.disk.snapshots, state, me).await.map_err(|error| {
                self.bootstrap.cancel_restore();
                RestoreError::NotWritten { reason: error.to_string(), is_full: is_full(&error) }
            })?;
        let installed = self.consensus.install_first_snapshot(snapshot).await;
        let cluster = installed.and_then(|()| self.bootstrap.end_restore()).map_err(|error| {
            self.fail(format!("cannot restore a backup: {error}"));
            RestoreError::Failed(error.to_string())
        })?;
        info!(%cluster, "restored a backup; this node is the first member of a new cluster");
        Ok(cluster)
    }

    /// Completes a restore at the start: one that was written into the directory of this node, or that a crash has interrupted.
    pub(super) async fn resume_restore(&self) -> io::Result<()> {
        let state = self.consensus.state();
        if self.identity().cluster.is_some() || state.read(StateMachine::restored_from).is_none() {
            return Ok(());
        }
        if state.read(|state| state.members().present().is_empty()) {
            let (_, frozen) = state.freeze().ok_or_else(|| io::Error::other(NoBackup::Installing))?;
            return self.restore(frozen.thaw()).await.map(drop).map_err(io::Error::other);
        }
        self.bootstrap.end_restore().map(drop)
    }
}
