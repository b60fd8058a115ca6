//! Raises the cluster's feature level to the highest that all members support. No entry may need a higher one, because an
//! older release could not apply it.

use std::time::Duration;

use futures::future::join_all;
use quorate_limits::{EncodedPart, Level, Part, PartOutcome};
use quorate_node_platform::Platform;
use tracing::info;

use super::Node;

/// How long a member may take to report its level, and the log to take the entry that raises it.
const TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which the leader polls the members' levels, until the cluster has reached that of this release.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Why the cluster may still be below the level that its members share.
pub(super) enum NotRaised {
    /// The name of a member that has not reported its level.
    NoAnswer(String),
    /// The leader or the members changed, or the entry was not committed in time.
    Interrupted,
}

impl<P: Platform> Node<P> {
    /// The cluster's feature level, as far as this node has applied the log.
    pub fn feature_level(&self) -> Level {
        self.consensus.state().feature_level()
    }

    /// Raises the level as members are upgraded, until it is that of this release.
    pub(super) async fn keep_feature_level(&self) {
        while self.feature_level().0 < self.options.tuning.feature_level {
            if self.consensus.leadership().is_some() {
                // The next round tries again.
                let _ = self.raise_feature_level().await;
            }
            P::sleep(POLL_INTERVAL).await;
        }
        info!("the cluster is at feature level {}, the highest that this node supports", self.feature_level().0);
    }

    /// On the leader, succeeds once the cluster has the highest level that all members support.
    pub(super) async fn raise_feature_level(&self) -> Result<(), NotRaised> {
        let view = self.consensus.view();
        let mut shared = self.options.tuning.feature_level;
        if self.feature_level().0 >= shared {
            return Ok(());
        }
        let others = view.membership.members.iter().filter(|(id, _)| **id != view.me);
        let asked = others.map(|(id, member)| async {
            self.consensus.link().status_of(*id, TIMEOUT).await.ok_or_else(|| NotRaised::NoAnswer(member.name.clone()))
        });
        for answer in join_all(asked).await {
            shared = shared.min(answer?.feature_level);
        }
        // A member that joined in the meantime was not asked.
        if self.consensus.view().membership.at != view.membership.at {
            return Err(NotRaised::Interrupted);
        }
        if self.feature_level().0 >= shared {
            return Ok(());
        }
        let part = EncodedPart::new(&Part::RaiseFeatureLevel(shared)).map_err(|_| NotRaised::Interrupted)?;
        match P::timeout(TIMEOUT, self.queue.submit(part)).await {
            Some(Ok(PartOutcome::Done)) => Ok(()),
            _ => Err(NotRaised::Interrupted),
        }
    }
}
