//! The replicated state machine on this node: applies entries, makes and installs snapshots.

use std::io;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use openraft_rt::Instant as _;
use prometheus::Histogram;
use quorate_limits::{Frozen, StateMachine};
use quorate_node_platform::{Platform, long_work};
use quorate_node_storage::{Image, LogId, LogStore, SnapshotStore, invalid};

use super::clock::ClusterClock;
use super::convert::Convert as _;
use super::image::{self, Head};
use super::log_adapter::with_proposal;
use super::state::State;
use super::stored::StoredEntry;
use super::types::{Applied, Proposal, RaftLogId, Snapshot, SnapshotMeta, StoredMembership, Types};

/// The highest feature level that this release can apply.
pub const FEATURE_LEVEL: u32 = quorate_limits::feature_level::LATEST;
/// An entry up to this size is applied within milliseconds.
const SHORT_ENTRY_BYTES: usize = 128 << 10;
/// A larger entry always gets a commit notice, and so does an empty one. A connection needs small round trips to learn that its
/// link has become slow; see `QUIET_AFTER` in the leader's queue.
const UNANNOUNCED_BYTES_MAX: usize = 8 << 10;

pub struct Machine<P: Platform> {
    pub(super) state: Arc<State>,
    log: Arc<dyn LogStore>,
    clock: Arc<ClusterClock<P>>,
    /// The last log entry that the state reflects.
    pub(super) last: Option<RaftLogId>,
    membership: StoredMembership,
    snapshots: Snapshots<P>,
}

#[derive(Clone)]
struct Snapshots<P> {
    store: Arc<dyn SnapshotStore>,
    /// The log position that the stored snapshot covers.
    kept: Arc<tokio::sync::Mutex<Option<LogId>>>,
    kept_bytes: Arc<AtomicU64>,
    piece_bytes: usize,
    times: Histogram,
    platform: PhantomData<P>,
}

impl<P: Platform> Machine<P> {
    /// Opens the state of the last snapshot; openraft replays the log after it.
    pub async fn open(
        log: Arc<dyn LogStore>,
        store: Arc<dyn SnapshotStore>,
        clock: Arc<ClusterClock<P>>,
        piece_bytes: usize,
    ) -> io::Result<Self> {
        let last = store.last().await?;
        let state = Arc::new(State::new(StateMachine::default()));
        let times = state.snapshot_times.clone();
        let mut machine = Self {
            state,
            log,
            clock,
            last: None,
            membership: StoredMembership::default(),
            snapshots: Snapshots {
                store,
                kept: Arc::default(),
                kept_bytes: Arc::default(),
                piece_bytes,
                times,
                platform: PhantomData,
            },
        };
        if let Some(image) = last {
            machine.install(&image).await?;
        }
        Ok(machine)
    }

    /// Installs the state of an image, after reading all of it and making it the stored snapshot.
    ///
    /// The old counters are freed first, because two sets would double the memory that a node needs. So the state stays
    /// incomplete after an error. openraft stops the node then, and the next start reads the stored snapshot and the log.
    async fn install(&mut self, image: &Arc<dyn Image>) -> io::Result<()> {
        let (head, offset) = Head::read(image).await?;
        let meta = head.meta()?;
        let released = self.state.lock().release_counters();
        long_work(|| drop(released));
        let machine = image::read_state(image, offset, self.snapshots.piece_bytes).await?;
        self.snapshots.keep(image, head.last).await?;
        self.clock.installed(machine.now());
        self.last = meta.last_log_id;
        self.membership = meta.last_membership;
        let mut shared = self.state.lock();
        let replaced = std::mem::replace(&mut *shared, machine);
        *self.state.changed_by.lock() = head.last;
        self.state.publish_replaced(shared);
        long_work(|| drop(replaced));
        #[cfg(feature = "testing")]
        self.show(&crate::probe::Step::Installed(head.last));
        Ok(())
    }

    #[cfg(feature = "testing")]
    fn show(&self, step: &crate::probe::Step<'_>) {
        crate::probe::show(step, &self.state.lock());
    }

    fn apply_proposal(&self, at: LogId, proposal: &Proposal) -> io::Result<Applied> {
        let batch = &proposal.0;
        self.state.snapshot_schedule.note_entry(batch.len());
        if batch.len() > SHORT_ENTRY_BYTES {
            long_work(|| self.apply_batch(at, batch))
        } else {
            self.apply_batch(at, batch)
        }
    }

    fn apply_batch(&self, at: LogId, batch: &[u8]) -> io::Result<Applied> {
        let began = P::now();
        let mut machine = self.state.lock();
        let outcomes = machine.apply_encoded(batch, |step| long_work(step));
        let outcomes = outcomes.map_err(|error| invalid(format!("log entry: {error}")))?;
        *self.state.changed_by.lock() = Some(at);
        self.state.apply_times.observe(P::now().saturating_duration_since(began).as_secs_f64());
        self.clock.applied(machine.now());
        if machine.feature_level() > FEATURE_LEVEL {
            return Err(invalid(format!(
                "the cluster has moved to feature level {}, but this release knows only {FEATURE_LEVEL}; run a newer \
                 release",
                machine.feature_level()
            )));
        }
        let is_plain = machine.has_only_decided() && !outcomes.is_empty() && batch.len() <= UNANNOUNCED_BYTES_MAX;
        if self.state.publish(machine) || !is_plain {
            self.state.needed_commit.raise(at.index);
        }
        Ok(Applied(outcomes))
    }
}

impl<P: Platform> Snapshots<P> {
    /// Stores an image, unless the stored one covers as much or more: the snapshot made here may be older by now than
    /// one received from another node.
    async fn keep(&self, image: &Arc<dyn Image>, last: Option<LogId>) -> io::Result<()> {
        let mut kept = self.kept.lock().await;
        if *kept < last {
            image::when_space::<P, _>(|| Arc::clone(image).keep()).await?;
            *kept = last;
            self.kept_bytes.store(image.length(), Ordering::Relaxed);
        }
        Ok(())
    }
}

impl<P: Platform> RaftStateMachine<Types<P>> for Machine<P> {
    type SnapshotData = Arc<dyn Image>;
    type SnapshotBuilder = Builder<P>;

    async fn applied_state(&mut self) -> io::Result<(Option<RaftLogId>, StoredMembership)> {
        Ok((self.last, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types<P>>>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let entry = with_proposal(self.log.as_ref(), entry)?;
            let applied = match &entry.payload {
                EntryPayload::Blank => {
                    let mut machine = self.state.lock();
                    #[cfg(feature = "testing")]
                    if crate::bugs::active(crate::bugs::Bug::ReusedToken) {
                        machine.forget_released_tokens();
                    }
                    StoredEntry::Blank.apply(&mut machine);
                    *self.state.changed_by.lock() = Some(entry.log_id.convert());
                    self.state.publish(machine);
                    Applied::default()
                }
                EntryPayload::Normal(proposal) => self.apply_proposal(entry.log_id.convert(), proposal)?,
                EntryPayload::Membership(membership) => {
                    self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                    let mut machine = self.state.lock();
                    StoredEntry::of_membership(membership).apply(&mut machine);
                    *self.state.changed_by.lock() = Some(entry.log_id.convert());
                    self.state.publish(machine);
                    self.state.publish_removed();
                    Applied::default()
                }
            };
            if !matches!(entry.payload, EntryPayload::Normal(_)) {
                self.state.needed_commit.raise(entry.log_id.index());
            }
            self.last = Some(entry.log_id);
            #[cfg(feature = "testing")]
            self.show(&crate::probe::Step::Applied {
                at: entry.log_id.convert(),
                payload: super::convert::encode_payload(&entry.payload),
                outcomes: &applied.0,
            });
            if let Some(responder) = responder {
                responder.send(applied);
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder<P>> {
        let stored_bytes = self.snapshots.kept_bytes.load(Ordering::Relaxed);
        if force || self.state.snapshot_schedule.begins(stored_bytes) {
            Some(self.get_snapshot_builder().await)
        } else {
            None
        }
    }

    async fn get_snapshot_builder(&mut self) -> Builder<P> {
        Builder {
            frozen: Some(self.state.lock().freeze()),
            last: self.last,
            membership: self.membership.clone(),
            snapshots: self.snapshots.clone(),
        }
    }

    async fn install_snapshot(&mut self, _meta: &SnapshotMeta, image: Arc<dyn Image>) -> io::Result<()> {
        tracing::info!(bytes = image.length(), "installing a snapshot; local checks wait, and backups are refused");
        self.install(&image).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let Some(image) = self.snapshots.store.last().await? else { return Ok(None) };
        let (head, _) = Head::read(&image).await?;
        Ok(Some(Snapshot { meta: head.meta()?, snapshot: image }))
    }
}

/// Makes one snapshot from a frozen state while the machine continues.
pub struct Builder<P: Platform> {
    /// Freed piece by piece while it is written.
    frozen: Option<Frozen>,
    last: Option<RaftLogId>,
    membership: StoredMembership,
    snapshots: Snapshots<P>,
}

impl<P: Platform> RaftSnapshotBuilder<Types<P>> for Builder<P> {
    type SnapshotData = Arc<dyn Image>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let frozen = self.frozen.take().ok_or_else(|| io::Error::other("a snapshot is made once"))?;
        let began = P::now();
        let head = Head::new(self.last, &self.membership);
        let image = image::when_space::<P, _>(|| self.snapshots.store.begin()).await?;
        for piece in std::iter::once(head.encode()).chain(long_work(|| frozen.into_pieces(self.snapshots.piece_bytes)))
        {
            let piece = Bytes::from(piece);
            image::when_space::<P, _>(|| Arc::clone(&image).append(piece.clone())).await?;
        }
        self.snapshots.keep(&image, head.last).await?;
        self.snapshots.times.observe(P::now().saturating_duration_since(began).as_secs_f64());
        Ok(Snapshot { meta: head.meta()?, snapshot: image })
    }
}

#[cfg(test)]
mod tests;
