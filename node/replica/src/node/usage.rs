//! Who uses the quotas of the whole cluster.

use std::time::Duration;

use futures::future::{join, join_all};
use prometheus::HistogramVec;
use quorate_limits::feature_level::{EVERYDAY, RESERVATIONS};
use quorate_limits::{PolicyId, PolicyName};
use quorate_node_platform::{Platform, long_work};

use super::Node;
use super::status::SURVEY_TIMEOUT;
use crate::peers::traffic::TrafficAnswer;
use crate::peers::usage::{RETURNED_CLIENTS, UsageAnswer};

/// What the members have counted together.
#[derive(Clone, Debug, Default)]
pub struct ClusterUsage {
    pub usage: UsageAnswer,
    /// Empty in the answer about one policy.
    pub traffic: TrafficAnswer,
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
        let traffic = async { if policy.is_none() { self.traffic().await } else { TrafficAnswer::default() } };
        let (answers, traffic) = join(join_all(asked), traffic).await;
        for answer in answers.into_iter().flatten() {
            spans.push(answer.span);
            long_work(|| usage.add(answer));
        }
        // Others have counted for one to two periods.
        let restarted = spans.iter().filter(|span| **span < usage.span / 2).count();
        for policy in usage.policies.values_mut().filter(|_| policy.is_none()) {
            policy.clients.truncate(RETURNED_CLIENTS);
        }
        ClusterUsage { usage, traffic, members: members.len().max(1), reporting: spans.len(), restarted }
    }

    /// Only that of this node, while older members do not know the request.
    async fn traffic(&self) -> TrafficAnswer {
        let mut traffic = self.limiter.usage.traffic();
        if self.consensus.state().has_reached(EVERYDAY) {
            let link = self.consensus.link();
            let members = self.consensus.view().membership.members;
            let asked = members.keys().filter(|id| **id != link.me()).map(|id| link.traffic_of(*id, SURVEY_TIMEOUT));
            for answer in join_all(asked).await.into_iter().flatten() {
                traffic.add(answer);
            }
        }
        traffic
    }

    /// Includes this histogram of the APIs in what the node reports. Only the first call has an effect.
    pub fn report_decision_times(&self, seconds: HistogramVec) {
        self.limiter.usage.decision_seconds.get_or_init(|| seconds);
    }

    /// For how long a policy keeps blocking the client with these counted values, by this node's own state.
    pub fn blocked_for(&self, policy: PolicyId, values: &[String]) -> Option<Duration> {
        let now = self.consensus.clock().now();
        self.consensus.state().read_complete(|state| state.blocked_ns(now, policy, values))?.map(Duration::from_nanos)
    }
}
