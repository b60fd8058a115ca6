//! Who uses the quotas of the whole cluster.

use futures::future::join_all;
use quorate_limits::PolicyName;
use quorate_limits::feature_level::RESERVATIONS;
use quorate_node_platform::{Platform, long_work};

use super::Node;
use super::status::SURVEY_TIMEOUT;
use crate::peers::usage::{RETURNED_CLIENTS, UsageAnswer};

/// What the members have counted together.
#[derive(Clone, Debug, Default)]
pub struct ClusterUsage {
    pub usage: UsageAnswer,
    pub members: usize,
    /// Those that reported in time, including this node.
    pub reporting: usize,
    /// Of those, the ones that have counted for less than half of the time, because they have started since.
    pub restarted: usize,
}

impl<P: Platform> Node<P> {
    /// The recent use of one policy, or of all. Every member counts the requests that it received.
    pub async fn usage(&self, policy: Option<&PolicyName>) -> ClusterUsage {
        let link = self.consensus.link();
        let members = self.consensus.view().membership.members;
        let others = members.keys().filter(|id| **id != link.me());
        // Older nodes do not know the request.
        let knows = self.consensus.state().has_reached(RESERVATIONS);
        let asked = others.filter(|_| knows).map(|id| link.usage_of(*id, policy, SURVEY_TIMEOUT));
        let mut usage = long_work(|| self.limiter.usage(policy));
        let mut spans = vec![usage.span];
        for answer in join_all(asked).await.into_iter().flatten() {
            spans.push(answer.span);
            long_work(|| usage.add(answer));
        }
        // Others have counted for one to two periods.
        let restarted = spans.iter().filter(|span| **span < usage.span / 2).count();
        for policy in usage.policies.values_mut().filter(|_| policy.is_none()) {
            policy.clients.truncate(RETURNED_CLIENTS);
        }
        ClusterUsage { usage, members: members.len().max(1), reporting: spans.len(), restarted }
    }
}
