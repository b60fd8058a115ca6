//! Knows how old the state of this node may be, compared with that of the cluster.
//!
//! While it is asked, it confirms again and again with the leader that this node has applied everything that was
//! acknowledged up to a moment ago. Until then, the node can deny requests by itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft_rt::Instant as _;
use parking_lot::Mutex;
use quorate_limits::EncodedCommands;
use quorate_node_platform::{Instant, Platform};

use crate::admission::Courier;
use crate::consensus::Consensus;

/// After this time, no other node decides by the state before a change any more.
pub const FORGOTTEN: Duration = Duration::from_millis(100);
/// The maximum age of a state by which a node decides. It is shorter by as much as two clocks may differ.
const AGE_MAX: Duration = Duration::from_millis(80);
/// From this age on, the state is confirmed again.
const RENEWED: Duration = Duration::from_millis(30);
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Freshness<P: Platform> {
    consensus: Consensus<P>,
    courier: Arc<Courier<P>>,
    confirmed: Mutex<Confirmed<P>>,
    is_confirming: AtomicBool,
}

struct Confirmed<P: Platform> {
    /// The state contains every change that was acknowledged before this time.
    complete_at: Option<Instant<P>>,
    /// How long the host had been suspended then. See [`Platform::suspended`].
    suspended: Duration,
    /// When something was acknowledged here that this node may not have applied yet.
    changed_at: Option<Instant<P>>,
}

impl<P: Platform> Freshness<P> {
    pub fn new(consensus: Consensus<P>, courier: Arc<Courier<P>>) -> Self {
        let confirmed = Confirmed { complete_at: None, suspended: Duration::ZERO, changed_at: None };
        Self { consensus, courier, confirmed: Mutex::new(confirmed), is_confirming: AtomicBool::new(false) }
    }

    /// Whether this node may decide by its state. If not, it can a moment later.
    pub fn is_recent(self: &Arc<Self>) -> bool {
        let age = {
            let confirmed = self.confirmed.lock();
            let slept = P::suspended().saturating_sub(confirmed.suspended);
            confirmed.complete_at.map(|at| P::now().saturating_duration_since(at) + slept)
        };
        if age.is_none_or(|age| age > RENEWED) && !self.is_confirming.swap(true, Ordering::Relaxed) {
            P::spawn(Arc::clone(self).confirm());
        }
        age.is_some_and(|age| age < AGE_MAX)
    }

    /// Notes that a change was acknowledged here which this node may not have applied yet.
    pub fn forget(&self) {
        let mut confirmed = self.confirmed.lock();
        (confirmed.complete_at, confirmed.changed_at) = (None, Some(P::now()));
    }

    async fn confirm(self: Arc<Self>) {
        let asked = P::now();
        let suspended = P::suspended();
        let until = asked + CONFIRM_TIMEOUT;
        if let Ok((_, index)) = self.courier.read(&EncodedCommands::default(), until).await {
            let applied = P::timeout(until.saturating_duration_since(P::now()), self.consensus.applied(index)).await;
            let mut confirmed = self.confirmed.lock();
            if applied.is_some() && confirmed.changed_at.is_none_or(|changed| changed < asked) {
                (confirmed.complete_at, confirmed.suspended) = (Some(asked), suspended);
            }
        }
        self.is_confirming.store(false, Ordering::Relaxed);
    }
}
