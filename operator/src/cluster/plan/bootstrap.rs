//! Plans the bootstrap of a cluster. It happens only once: the ids of the initial members are stored in a `ConfigMap`
//! that can be created only once, and every bootstrap request uses exactly these.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::Reason;

use super::{ClusterPlanner, InFlight, Plan, Step};
use crate::cluster::bootstrap_record::BootstrapRecord;
use crate::cluster::state::NodeState;

impl ClusterPlanner<'_> {
    /// The plan until the cluster exists; `None` afterwards.
    pub(super) fn bootstrap(&self) -> Option<Plan> {
        let ids = self.cluster_ids();
        if ids.len() > 1 {
            let ids: Vec<_> = ids.into_iter().collect();
            let what = format!("claims with data of one cluster only; there is data of {}", ids.join(" and "));
            return Some(
                Plan::unchanged(self.state.operation, Reason::ForeignClaims).waiting(Reason::ForeignClaims, what),
            );
        }
        let exists = self.state.cluster_id().is_some() || self.state.membership.is_some();
        match &self.state.bootstrap {
            None => Some(self.restore_instead(self.record_bootstrap())),
            Some(BootstrapRecord::Invalid) => {
                let what = format!("ConfigMap {} to name the initial members", self.desired.names.bootstrap_record());
                Some(Plan::unchanged(self.state.operation, Reason::FounderLost).waiting(Reason::FounderLost, what))
            }
            Some(_) if exists => None,
            Some(BootstrapRecord::Members(members)) if !self.state.was_bootstrapped => {
                Some(self.request_bootstrap(members))
            }
            // If the disks of all initial members are still empty, repeating the bootstrap is safe.
            Some(BootstrapRecord::Members(members)) if self.are_disks_empty() && self.have_pods(members) => {
                Some(self.request_bootstrap(members))
            }
            Some(_) if self.are_disks_empty() => {
                let plan = Plan::new(self.state.operation, self.pods(), Reason::FounderLost);
                Some(plan.waiting(Reason::FounderLost, "the cluster's data; every pod has an empty disk"))
            }
            // The cluster exists, but no node responds that could confirm it. The current operation continues.
            Some(_) => None,
        }
    }

    /// Whether all expected pods respond and none of them has ever belonged to a cluster.
    fn are_disks_empty(&self) -> bool {
        (0..self.pods()).all(|ordinal| self.running_node(ordinal).is_some_and(|node| node.cluster.is_none()))
    }

    /// The node of a pod that is not being deleted, if it responded.
    fn running_node(&self, ordinal: usize) -> Option<&NodeState> {
        self.state.pods.get(&ordinal).filter(|pod| !pod.terminating)?.node.as_ref()
    }

    /// Whether the pods of all initial members exist, even with other disks.
    fn have_pods(&self, members: &BTreeMap<u64, String>) -> bool {
        let mut ordinals = members.values().map(|name| self.desired.names.ordinal_of_pod(name));
        ordinals.all(|ordinal| ordinal.is_some_and(|ordinal| self.state.pods.contains_key(&ordinal)))
    }

    /// The ids of all clusters whose data was found.
    fn cluster_ids(&self) -> BTreeSet<String> {
        let nodes = self.state.pods.values().filter_map(|pod| pod.node.as_ref()?.cluster.clone());
        let claims = self.state.claims.values().filter_map(|claim| claim.cluster.clone());
        let adopted = match &self.state.bootstrap {
            Some(BootstrapRecord::Adopted(id) | BootstrapRecord::Restored { cluster: id, .. }) => Some(id.clone()),
            _ => None,
        };
        nodes.chain(claims).chain(adopted).collect()
    }

    /// Waits until all pods run and all disks are empty or one belongs to a cluster, and then records that.
    fn record_bootstrap(&self) -> Plan {
        // If there are claims with data, all of them get their pods first; surplus members are removed later by scaling
        // down. Without data only the desired pods are started, because there may be no node for more.
        let marked =
            self.state.claims.iter().filter(|(_, claim)| claim.cluster.is_some()).map(|(ordinal, _)| ordinal + 1);
        let has_data =
            self.state.was_bootstrapped || self.state.cluster_id().is_some() || !self.state.voters.is_empty();
        let needed = if has_data { self.pods() } else { self.desired.replicas };
        let pods = marked.max().unwrap_or(0).max(needed);
        let plan = Plan::new(Some(InFlight::Bootstrap), pods, Reason::Founding);
        if let Some(id) = self.state.cluster_id() {
            return plan.with_step(Step::RecordBootstrap(BootstrapRecord::Adopted(id.to_owned())));
        }
        let mut members = BTreeMap::new();
        for ordinal in 0..pods {
            let Some(node) = self.running_node(ordinal) else { return self.wait_for_pod(plan, ordinal) };
            members.insert(node.id, self.desired.names.pod(ordinal));
        }
        // A claim is annotated with a cluster, but its node reports an empty disk. Do not bootstrap a new cluster.
        if self.state.claims.values().any(|claim| claim.cluster.is_some()) {
            return plan.waiting(
                Reason::WaitingForMembers,
                "a pod to find the data of the cluster that its claim is annotated with",
            );
        }
        if members.len() != pods {
            return plan.waiting(Reason::WaitingForMembers, "pods with different ids; two have the same");
        }
        if self.state.replicas != Some(pods) {
            return plan;
        }
        plan.with_step(Step::RecordBootstrap(BootstrapRecord::Members(members)))
    }

    fn request_bootstrap(&self, members: &BTreeMap<u64, String>) -> Plan {
        // Never reduce the number of pods: the cluster may have grown since, and its nodes may just not respond.
        let pods = self.state.replicas.unwrap_or(0).max(members.len());
        let operation = if self.state.was_bootstrapped { self.state.operation } else { Some(InFlight::Bootstrap) };
        let plan = Plan::new(operation, pods, Reason::Founding);
        // By pod: the recorded id and the one that its node has.
        let mut ids = BTreeMap::new();
        for (id, name) in members {
            let Some(ordinal) = self.desired.names.ordinal_of_pod(name) else {
                let what =
                    format!("ConfigMap {} to name only pods of this cluster", self.desired.names.bootstrap_record());
                return plan.waiting(Reason::FounderLost, what);
            };
            let Some(node) = self.running_node(ordinal) else { return self.wait_for_pod(plan, ordinal) };
            ids.insert(ordinal, (*id, node.id));
        }
        if let Some((ordinal, (id, found))) = ids.iter().find(|(_, (id, found))| id != found) {
            let name = self.desired.names.pod(*ordinal);
            let what = format!("pod {name} with id {id:016x}; it has id {found:016x}, so its disk was replaced");
            return plan.waiting(Reason::FounderLost, what);
        }
        match ids.keys().next() {
            Some(&pod) => plan.with_step(Step::Bootstrap { pod, members: members.clone() }),
            None => plan,
        }
    }
}
