//! What clients have used recently, as nodes report it to each other.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_limits::PolicyName;
use quorate_node_network::transport::Lane;
use quorate_node_platform::Platform;
use serde::{Deserialize, Serialize};

use super::codec::{decode, encode};
use super::envelope::Kind;
use super::link::Link;

/// Clients of each policy that a node reports to others, in an answer about all policies, and how many of them a client of
/// the API gets. With more reported than returned, those that are returned are nearly exact.
pub const REPORTED_CLIENTS: usize = 50;
pub const RETURNED_CLIENTS: usize = 10;
/// The same for policies. A node reports the hits of all its policies, and the clients of the busiest.
pub const REPORTED_POLICIES: usize = 200;
pub const RETURNED_POLICIES: usize = 100;

/// What requests have asked for under a policy. Not the hits of requests that another policy denied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyUsage {
    pub hits: u64,
    /// How many of them this policy has denied, or would have in shadow mode.
    pub denied: u64,
    /// The hits of a client may differ by this number.
    pub error: u64,
    /// Those with the most hits first.
    pub clients: Vec<ClientUsage>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientUsage {
    /// The values of the keys by which the policy counts.
    pub values: Vec<String>,
    pub hits: u64,
    /// At least so many of them were denied.
    pub denied: u64,
    /// At least so many were admitted while less than a fifth of a limit was left.
    pub near_limit: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageAnswer {
    /// The time that it covers.
    pub span: Duration,
    pub policies: BTreeMap<PolicyName, PolicyUsage>,
}

impl PolicyUsage {
    /// Adds clients. Those that are there already have the hits of both.
    pub fn add_clients(&mut self, clients: impl Iterator<Item = ClientUsage>) {
        self.clients.extend(clients);
        self.clients.sort_by(|one, other| one.values.cmp(&other.values));
        self.clients.dedup_by(|client, kept| {
            let is_same = client.values == kept.values;
            if is_same {
                kept.hits += client.hits;
                kept.denied += client.denied;
                kept.near_limit += client.near_limit;
            }
            is_same
        });
        self.clients.sort_by_key(|client| std::cmp::Reverse(client.hits));
    }

    /// Leaves only this number of clients. The others are missing when answers are added, so they are a part of the error.
    pub fn shorten(&mut self, clients: usize) {
        self.error += self.clients.get(clients).map_or(0, |client| client.hits);
        self.clients.truncate(clients);
    }
}

impl UsageAnswer {
    /// Adds what another node reports.
    pub fn add(&mut self, other: Self) {
        self.span = self.span.max(other.span);
        for (name, PolicyUsage { hits, denied, error, clients }) in other.policies {
            let policy = self.policies.entry(name).or_default();
            policy.hits += hits;
            policy.denied += denied;
            policy.error += error;
            policy.add_clients(clients.into_iter());
        }
    }
}

impl<P: Platform> Link<P> {
    /// What another node reports about one policy, or about all, if it answers within `limit`. Heartbeats do not wait for
    /// it.
    pub async fn usage_of(&self, node: u64, policy: Option<&PolicyName>, limit: Duration) -> Option<UsageAnswer> {
        let body = self.call(node, Kind::Usage, Lane::Snapshot, &encode(&policy), limit).await.ok()?;
        decode(&body).ok()
    }
}
