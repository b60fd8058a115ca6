//! Turns what the members have counted into the answer for one caller.

use std::cmp::Reverse;

use quorate_api::http::policy_ref;
use quorate_api::usage::{ClientUsage, LatencyBucket, PolicyUsage, UnmatchedRequests, UsageAnswer};
use quorate_limits::{Enforcement, Policy, PolicyId};
use quorate_node_platform::Tokio;
use quorate_node_replica::built_in_policies::shown_value;
use quorate_node_replica::node::{ClusterUsage, Node};
use quorate_node_replica::peers::traffic::{RequestShape, TrafficAnswer};
use quorate_node_replica::peers::usage::{self, RETURNED_POLICIES};

use crate::access::Sender;
use crate::headers::whole_seconds;

struct UsedPolicy<'a> {
    id: PolicyId,
    policy: &'a Policy,
    usage: usage::PolicyUsage,
}

/// Lists the busiest policies and the unmatched requests of the domains that the sender may use.
pub(super) fn to_answer(counted: ClusterUsage, node: &Node<Tokio>, sender: &Sender) -> UsageAnswer {
    let ClusterUsage { usage, traffic, members, reporting, restarted } = counted;
    let rules = node.rules();
    let known = usage.policies.into_iter().filter_map(|(name, usage)| {
        // Without its keys, what a policy has counted says nothing. It was deleted a moment ago.
        let (id, .., policy) = rules.find(&name)?;
        Some(UsedPolicy { id, policy, usage })
    });
    let mut visible: Vec<_> = known.filter(|used| sender.check_domain(&used.policy.domain).is_ok()).collect();
    visible.sort_by_key(|used| Reverse(used.usage.hits));
    // A shadow policy counts denials that no client has seen.
    let enforced = || visible.iter().filter(|used| used.policy.enforcement == Enforcement::Enforce);
    UsageAnswer {
        seconds: usage.span.as_secs(),
        members,
        reporting,
        restarted,
        policies: visible.iter().take(RETURNED_POLICIES).map(|used| to_policy(used, node)).collect(),
        policies_omitted: visible.len().saturating_sub(RETURNED_POLICIES),
        hits: enforced().map(|used| used.usage.hits).sum(),
        denied: enforced().map(|used| used.usage.denied).sum(),
        // Its counts include the requests of all domains.
        latency: if sender.check_all_domains().is_ok() { latency(&traffic) } else { Vec::new() },
        unmatched: unmatched(traffic, sender),
    }
}

fn to_policy(UsedPolicy { id, policy, usage }: &UsedPolicy<'_>, node: &Node<Tokio>) -> PolicyUsage {
    let to_client = |client: &usage::ClientUsage| {
        let entries = policy.count_by.iter().zip(&client.values);
        let blocked = if policy.has_lockout() { node.blocked_for(*id, &client.values) } else { None };
        ClientUsage {
            client: entries.map(|(key, value)| (key.clone(), shown_value(&policy.domain, key, value))).collect(),
            hits: client.hits,
            denied: client.denied,
            near_limit: client.near_limit,
            blocked_seconds: blocked.map(whole_seconds),
        }
    };
    PolicyUsage {
        policy: policy_ref(&policy.name),
        hits: usage.hits,
        denied: usage.denied,
        error: usage.error,
        clients: usage.clients.iter().map(to_client).collect(),
        domain: policy.domain.clone(),
        shadow: policy.enforcement == Enforcement::Shadow,
    }
}

fn unmatched(traffic: TrafficAnswer, sender: &Sender) -> Vec<UnmatchedRequests> {
    let visible = traffic.unmatched.into_iter().filter(|(shape, _)| sender.check_domain(&shape.domain).is_ok());
    let mut listed: Vec<_> =
        visible.map(|(RequestShape { domain, keys }, requests)| UnmatchedRequests { domain, keys, requests }).collect();
    listed.sort_by_key(|entry| Reverse(entry.requests));
    listed
}

fn latency(traffic: &TrafficAnswer) -> Vec<LatencyBucket> {
    // The last bound is too large for the field, and becomes `None`.
    (traffic.decision_times.iter())
        .map(|(bound, count)| LatencyBucket { microseconds: bound.as_micros().try_into().ok(), decisions: *count })
        .collect()
}
