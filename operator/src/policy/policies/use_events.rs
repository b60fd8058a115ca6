//! Publishes the Events about the use of a cluster's policies in the background, so that a slow API server delays no
//! change of a policy. At most one Event waits for each policy.

use std::collections::HashMap;

use quorate_limits::PolicyName;
use tokio::task::JoinSet;

use super::denials::UseLevel;
use crate::events::Events;
use crate::policy::cache::ObjectCache;
use crate::policy::cache::watched::Summary as _;
use crate::policy::fair_queue::FairQueue;

/// Maximum number of Events that one reconciliation starts to publish.
const BATCH_MAX: usize = 64;

#[derive(Debug, Default)]
pub struct UseEvents {
    queue: FairQueue,
    waiting: HashMap<PolicyName, UseLevel>,
    publishing: JoinSet<()>,
}

impl UseEvents {
    /// Queues an Event if the policy's annotation asks for it.
    pub fn add(&mut self, cache: &ObjectCache, name: PolicyName, news: UseLevel) {
        if cache.policies().get(&name).is_some_and(|policy| policy.wants_use_events) {
            self.waiting.entry(name.clone()).and_modify(|before| *before = news.max(*before)).or_insert(news);
            self.queue.push(name);
        }
    }

    /// Starts to publish the next Events, unless the last ones are still in progress.
    pub fn publish(&mut self, cache: &ObjectCache, events: &Events) {
        self.publishing.try_join_next();
        if !self.publishing.is_empty() || self.queue.is_empty() {
            return;
        }
        let batch: Vec<_> = std::iter::from_fn(|| self.queue.pop())
            .filter_map(|name| {
                let news = self.waiting.remove(&name)?;
                Some((cache.policies().get(&name)?.reference(), news))
            })
            .take(BATCH_MAX)
            .collect();
        let events = events.clone();
        self.publishing.spawn(async move {
            for (policy, news) in batch {
                events.publish_use(&policy, news == UseLevel::Denied).await;
            }
        });
    }

    #[cfg(test)]
    pub async fn until_published(&mut self) {
        self.publishing.join_next().await;
    }
}
