//! Counts the requests that each policy of a cluster denied, summed over its nodes and their restarts.
//!
//! A node counts from its start. This module remembers the counts of its earlier runs, so the sum never decreases. A
//! restarted operator continues from the rounded number in the policy's status. The sum is a lower bound, because
//! denials between the last poll and the end of a node are lost.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use futures::future::join_all;
use quorate_api::http::policy_ref;
use quorate_api::usage::DeniedAnswer;
use quorate_limits::PolicyName;
use tokio::time::Instant;

use crate::limiter::{Limiters, Target};
use crate::policy::cache::policy_summary::PolicySummary;
use crate::policy::inbox::ChangedNames;

/// Not the path of this module, because the log filters of users name this target.
const LOG_TARGET: &str = "quorate_operator::policy::denials";
pub(in crate::policy) const REFRESH: Duration = Duration::from_secs(30);
/// Maximum number of remembered pods. Deleted pods are included, because they return under the same name.
const PODS_MAX: usize = 32;

/// The counts of each pod, and the resulting sum for each policy.
#[derive(Debug, Default)]
pub struct DenialCounts {
    polled: Option<Instant>,
    /// The pods of the last poll. `counts` also has those that were deleted before.
    current_pods: Vec<String>,
    counts: BTreeMap<String, DeniedAnswer>,
    totals: HashMap<String, DenialTotal>,
    /// Policies with new denials, or with admitted requests that nearly used up a limit.
    news: HashMap<String, UseLevel>,
}

/// How far the clients of a policy have gone since the last poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UseLevel {
    /// A client had less than a fifth of a limit left.
    NearLimit,
    Denied,
}

/// The sum for one policy, a lower bound.
#[derive(Debug)]
struct DenialTotal {
    /// The policy's uid. A new policy of the same name starts from zero.
    uid: Option<String>,
    denied: u64,
}

impl DenialCounts {
    /// Polls all pods if the interval has passed. A pod that does not respond keeps its last counts. Returns the
    /// policies whose numbers may have changed.
    pub async fn refresh(&mut self, limiters: &Limiters, pods: &[Target]) -> ChangedNames {
        if pods.is_empty() || self.polled.is_some_and(|polled| polled.elapsed() < REFRESH) {
            return ChangedNames::default();
        }
        let mut names = self.counted();
        let was_complete = self.is_complete();
        self.polled = Some(Instant::now());
        self.current_pods = pods.iter().map(|target| target.pod.clone()).collect();
        let answers = join_all(pods.iter().map(|target| limiters.denied(target))).await;
        for (target, answer) in pods.iter().zip(answers) {
            match answer {
                Ok(answer) => self.record(&target.pod, answer),
                Err(error) => tracing::debug!(target: LOG_TARGET, "cannot read the number of denied requests: {error}"),
            }
        }
        names.append(&mut self.counted());
        ChangedNames { names, is_all: self.is_complete() != was_complete, ..ChangedNames::default() }
    }

    /// The policies for which a pod has reported denials.
    fn counted(&self) -> BTreeSet<PolicyName> {
        self.counts.values().flat_map(|answer| answer.policies.keys()).filter_map(|name| parse_name(name)).collect()
    }

    /// Whether all other policies are known to have none.
    fn is_complete(&self) -> bool {
        self.current_pods.iter().filter_map(|pod| self.counts.get(pod)).any(|answer| answer.is_complete)
    }

    fn record(&mut self, pod: &str, answer: DeniedAnswer) {
        if let Some(before) = self.counts.remove(pod) {
            for (policy, now) in &answer.near_limit {
                if increase(&before.near_limit, policy, *now) > 0 {
                    self.news.entry(policy.clone()).or_insert(UseLevel::NearLimit);
                }
            }
            for (policy, now) in &answer.policies {
                let new = increase(&before.policies, policy, *now);
                if new > 0 {
                    self.news.insert(policy.clone(), UseLevel::Denied);
                }
                if let Some(total) = self.totals.get_mut(policy) {
                    total.denied = total.denied.saturating_add(new);
                }
            }
        }
        if self.counts.len() < PODS_MAX {
            self.counts.insert(pod.to_owned(), answer);
        }
    }

    /// How far the clients of policies have gone since this was last called.
    pub fn take_news(&mut self) -> Vec<(PolicyName, UseLevel)> {
        self.news.drain().filter_map(|(name, news)| Some((parse_name(&name)?, news))).collect()
    }

    /// A lower bound of the requests that this policy denied; `reported` is the number in its status. `None` until a
    /// pod has responded, or if no pod counts the policy separately.
    pub fn total(&mut self, policy: &PolicySummary, reported: u64) -> Option<u64> {
        let name = policy_ref(&policy.name);
        let sum = sum(self.counts.values(), &name)?;
        let uid = &policy.uid;
        let total = self.totals.entry(name).or_insert_with(|| DenialTotal { uid: uid.clone(), denied: sum });
        if total.uid != *uid {
            *total = DenialTotal { uid: uid.clone(), denied: sum };
        }
        total.denied = total.denied.max(reported);
        Some(total.denied)
    }

    /// The requests that this policy denied on the current pods since each of them started. `None` as for
    /// [`total`](Self::total).
    pub fn since_start(&self, policy: &PolicySummary) -> Option<u64> {
        sum(self.current_pods.iter().filter_map(|pod| self.counts.get(pod)), &policy_ref(&policy.name))
    }

    pub fn forget(&mut self, name: &PolicyName) {
        self.totals.remove(&policy_ref(name));
    }
}

fn parse_name(text: &str) -> Option<PolicyName> {
    let (namespace, name) = text.split_once('/')?;
    Some(PolicyName { namespace: namespace.to_owned(), name: name.to_owned() })
}

/// Adds up the denials of a policy; `None` if none of the answers counts it separately.
fn sum<'a>(answers: impl Iterator<Item = &'a DeniedAnswer>, policy: &str) -> Option<u64> {
    answers
        .filter_map(|answer| answer.policies.get(policy).copied().or_else(|| answer.is_complete.then_some(0)))
        .reduce(u64::saturating_add)
}

/// How many were added since `before`. A smaller count than then means that the node has restarted.
fn increase(before: &BTreeMap<String, u64>, policy: &str, now: u64) -> u64 {
    before.get(policy).map_or(now, |then| now.checked_sub(*then).unwrap_or(now))
}

#[cfg(test)]
mod tests;
