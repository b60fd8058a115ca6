//! Distinguishes an outage from an election, so that requests that fail open wait only for an election.
//!
//! While the leader is silent, the node commits empty parts. So a silence ends with its cause, whether requests arrive or not,
//! and a request with a tiny deadline cannot fake one.

use std::sync::Arc;
use std::time::Duration;

use futures::{FutureExt as _, future};
use openraft_rt::Instant as _;
use quorate_limits::EncodedCommands;
use quorate_node_platform::{Instant, Platform};
use tracing::{info, warn};

use super::pipeline::Silence;
use super::{Courier, Limiter, UnavailableReason};

/// A longer silence is an outage. Every election is shorter.
const OUTAGE_AFTER: Duration = Duration::from_secs(3);
/// Before each probe. In a busy node, a request usually ends the silence first.
const PROBE_PAUSE: Duration = Duration::from_millis(100);
/// Reads that take longer count as unanswered.
const READ_TIMEOUT: Duration = Duration::from_millis(500);

/// The deadline of a request that fails open, during a silence. A request that may wait longer than [`OUTAGE_AFTER`] also
/// expects longer elections.
pub(super) fn open_deadline<P: Platform>(silence: &Silence<P>, until: Instant<P>) -> Option<Instant<P>> {
    let since = silence.since()?;
    Some(until.min(since + until.saturating_duration_since(P::now()).max(OUTAGE_AFTER)))
}

/// Notes again and again whether the leader answers reads.
async fn keep_reading<P: Platform>(courier: &Courier<P>) {
    loop {
        let read = courier.read(&EncodedCommands::default(), P::now() + READ_TIMEOUT).await;
        courier.silence.note_read(read.is_ok());
        P::sleep(PROBE_PAUSE).await;
    }
}

impl<P: Platform> Limiter<P> {
    /// Whether the leader has been silent for longer than an election takes.
    pub fn has_outage(&self) -> bool {
        self.courier.silence.has_lasted(OUTAGE_AFTER)
    }

    /// Finds out whether requests can be decided, by a write that changes nothing.
    ///
    /// # Errors
    /// Why they cannot.
    pub async fn probe(&self, deadline: Duration) -> Result<(), UnavailableReason> {
        self.check_joined(&self.consensus.state().rules())?;
        self.commits.submit(EncodedCommands::default(), P::now() + deadline).await?;
        if self.awaits_policies() { Err(UnavailableReason::AwaitsPolicies) } else { Ok(()) }
    }

    /// Runs for the lifetime of the node.
    pub fn watch_for_outages(&self) -> impl Future<Output = ()> + Send + use<P> {
        future::join(self.probe_during_silences(), self.watch_date()).map(drop)
    }

    /// Without a date, the leader answers but decides no calendar limit.
    fn watch_date(&self) -> impl Future<Output = ()> + Send + use<P> {
        let consensus = self.consensus.clone();
        let dateless = Arc::clone(&self.dateless);
        async move {
            let mut rules = consensus.state().rules();
            loop {
                match rules.cluster_date().at(consensus.clock().now()) {
                    Some(_) => dateless.end(),
                    None => dateless.begin(),
                }
                rules = consensus.state().rules_other_than(&rules).await;
            }
        }
    }

    fn probe_during_silences(&self) -> impl Future<Output = ()> + Send + use<P> {
        let courier = Arc::clone(&self.courier);
        let commits = Arc::clone(&self.commits);
        let state = Arc::clone(self.consensus.state());
        async move {
            loop {
                courier.silence.begun().await;
                P::sleep(PROBE_PAUSE).await;
                let mut is_logged = false;
                while courier.silence.since().is_some() {
                    if !is_logged && courier.silence.has_lasted(OUTAGE_AFTER) && state.rules().is_bootstrapped() {
                        is_logged = true;
                        warn!(
                            "the cluster has decided nothing for {OUTAGE_AFTER:?}, so requests that fail open are admitted \
                             immediately; check that a majority of the voters is running and connected"
                        );
                    }
                    // The courier ends the silence if the write is answered.
                    let write = commits.submit(EncodedCommands::default(), P::now() + OUTAGE_AFTER);
                    future::select(Box::pin(write), Box::pin(keep_reading(&courier))).await;
                    P::sleep(PROBE_PAUSE).await;
                }
                courier.silence.note_read(false);
                if is_logged {
                    info!("the cluster decides requests again");
                }
            }
        }
    }
}
