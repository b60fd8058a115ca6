//! Reads from a node's response what the controller of policies needs to know about its cluster. Pure.

use std::collections::BTreeSet;

use quorate_api::http::{ClusterAnswer, Role};

use super::status::LiveMembers;
use crate::limiter::Target;
use crate::version::numbers;

/// The first version whose nodes know overrides as objects, calendar windows and further conditions.
const CLIENT_QUOTAS_SINCE: [u64; 2] = [0, 3];
/// The first version whose nodes know `keepUseFor`, accounts, units, soft limits and priorities.
const ACCOUNTS_SINCE: [u64; 2] = [0, 4];
/// The first version whose nodes know `overflowTo` and `grace`.
const INVOICES_SINCE: [u64; 2] = [0, 5];
/// The first version whose nodes know `blockFor`, `template` and an empty `countBy`.
const LOCKOUTS_SINCE: [u64; 2] = [0, 6];
/// The first version whose nodes know `"prune":false`.
const SINGLE_POLICIES_SINCE: [u64; 2] = [0, 3];

/// What a node reports about its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterView {
    pub cluster_id: String,
    /// The revision of its policies: the highest that a live member has applied.
    pub revision: u64,
    pub members: LiveMembers,
    /// Whether all members are live.
    pub is_complete: bool,
    pub versions: BTreeSet<String>,
    /// A pod that has applied this revision, or otherwise the one that responded.
    pub newest: Target,
    /// Whether that pod can change some of an owner's policies and leave the others.
    pub takes_single_policies: bool,
}

impl ClusterView {
    /// Checks the response of the node `target`. The error says why the response cannot be used.
    pub fn new(cluster_id: &str, target: &Target, pods: &[Target], answer: &ClusterAnswer) -> Result<Self, String> {
        let problem = if answer.cluster_id.is_empty() {
            Some("has not joined a cluster yet")
        } else if answer.cluster_id != cluster_id || !target.is_sender_of(answer) {
            Some("belongs to another cluster or pod")
        } else if answer.leader.is_none() {
            Some("knows no leader")
        } else if !reaches_majority(answer) {
            Some("does not reach a majority of the voters")
        } else {
            None
        };
        if let Some(problem) = problem {
            return Err(format!("{} {problem}", target.pod));
        }
        let live: Vec<_> = answer.members.iter().filter(|member| member.reachable).collect();
        let revision = live.iter().filter_map(|member| member.applied_revision).max().unwrap_or(answer.revision);
        // The newest version supports the most fields of a policy. Of several, prefer the one that responded.
        let (version, newest) = live
            .iter()
            .filter(|member| member.applied_revision.unwrap_or(answer.revision) == revision)
            .filter_map(|member| Some((member.version.as_deref(), pods.iter().find(|pod| pod.pod == member.name)?)))
            .max_by_key(|(version, pod)| (version.map(numbers), *pod == target))
            .unwrap_or((None, target));
        Ok(Self {
            cluster_id: answer.cluster_id.clone(),
            revision,
            members: LiveMembers(live.iter().map(|member| member.applied_revision.unwrap_or(0)).collect()),
            versions: live.iter().filter_map(|member| member.version.clone()).collect(),
            is_complete: live.len() == answer.members.len(),
            newest: newest.clone(),
            takes_single_policies: version.is_some_and(|version| numbers(version)[..] >= SINGLE_POLICIES_SINCE[..]),
        })
    }

    /// The version of a live member that keeps the cluster below the feature level `CLIENT_QUOTAS`.
    pub fn version_without_client_quotas(&self) -> Option<&str> {
        self.version_before(CLIENT_QUOTAS_SINCE)
    }

    /// The version of a live member that keeps the cluster below the feature level `ACCOUNTS`.
    pub fn version_without_accounts(&self) -> Option<&str> {
        self.version_before(ACCOUNTS_SINCE)
    }

    /// The version of a live member that keeps the cluster below the feature level `INVOICES`.
    pub fn version_without_invoices(&self) -> Option<&str> {
        self.version_before(INVOICES_SINCE)
    }

    /// The version of a live member that keeps the cluster below the feature level `EVERYDAY`.
    pub fn version_without_lockouts(&self) -> Option<&str> {
        self.version_before(LOCKOUTS_SINCE)
    }

    fn version_before(&self, first: [u64; 2]) -> Option<&str> {
        self.versions.iter().map(String::as_str).find(|version| numbers(version)[..] < first[..])
    }
}

fn reaches_majority(answer: &ClusterAnswer) -> bool {
    let voters = answer.members.iter().filter(|member| member.role == Role::Voter);
    2 * voters.clone().filter(|member| member.reachable).count() > voters.count()
}
