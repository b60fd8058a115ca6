//! Plans the bootstrap of a cluster. It happens only once: the ids of the initial members are stored in a `ConfigMap`
//! that cannot change, and every bootstrap request uses exactly these. Only a restore replaces that record.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::Reason;

use super::{ClusterPlanner, InFlight, Plan, Step};
use crate::cluster::bootstrap_record::BootstrapRecord;
use crate::cluster::state::NodeState;

const NO_DATA: &str = "the cluster's data; every pod has an empty disk";

impl ClusterPlanner<'_> {
    /// The plan until the cluster exists; `None` afterwards.
    pub(super) fn bootstrap(&self) -> Option<Plan> {
        let clusters = self.known_clusters();
        if clusters.len() > 1 {
            let places =
                |(id, places): (&str, BTreeSet<String>)| format!("{id} ({})", Vec::from_iter(places).join(", "));
            let clusters: Vec<_> = clusters.into_iter().map(places).collect();
            let what = format!("claims with data of one cluster only; there is data of {}", clusters.join(" and "));
            return Some(
                Plan::unchanged(self.state.operation, Reason::ForeignClaims).waiting(Reason::ForeignClaims, what),
            );
        }
        let exists = self.state.cluster_id().is_some() || self.state.membership.is_some();
        let plan = match &self.state.bootstrap {
            None => return Some(self.restore_instead(self.record_bootstrap())),
            Some(BootstrapRecord::Invalid) => {
                let what = format!("ConfigMap {} to name the initial members", self.desired.names.bootstrap_record());
                return Some(
                    Plan::unchanged(self.state.operation, Reason::FounderLost).waiting(Reason::FounderLost, what),
                );
            }
            Some(_) if exists => return None,
            Some(BootstrapRecord::Members(members)) if !self.state.was_bootstrapped => self.request_bootstrap(members),
            // If the disks of all initial members are still empty, repeating the bootstrap is safe.
            Some(BootstrapRecord::Members(members)) if self.are_disks_empty() && self.have_pods(members) => {
                self.request_bootstrap(members)
            }
            Some(_) if self.are_disks_empty() => {
                Plan::new(self.state.operation, self.pods(), Reason::FounderLost).waiting(Reason::FounderLost, NO_DATA)
            }
            // The cluster exists, but no node responds that could confirm it. The current operation continues.
            Some(_) => return None,
        };
        Some(if plan.reason == Reason::FounderLost { self.restore_after_loss(plan) } else { plan })
    }

    /// Continues a plan that reports lost data. If `spec.restore` is set and no pod has data, the bootstrap record is
    /// deleted, so that the restore starts as for a new cluster.
    fn restore_after_loss(&self, lost: Plan) -> Plan {
        let is_wanted = self.desired.spec.restore.is_some() && self.desired.restore_request.is_none();
        let lost = if is_wanted { Plan { pods: lost.pods.max(Some(self.pods())), ..lost } } else { lost };
        if !self.are_disks_empty() {
            return lost;
        }
        // A claim that was left by scaling down may have the last data. Only its pod can tell.
        if self.state.pods_of_used_claims() > self.pods() {
            let plan = Plan::new(lost.operation, self.state.pods_of_used_claims(), Reason::FounderLost);
            return plan.waiting(Reason::FounderLost, "the pods of all claims that may have the cluster's data");
        }
        match self.wait_for_used_claims(&lost) {
            Some(waiting) => waiting,
            None if is_wanted => {
                Plan::new(Some(InFlight::Bootstrap), self.pods(), Reason::Restoring).with_step(Step::DeleteRecord)
            }
            None => lost,
        }
    }

    /// Whether all expected pods respond and none of them has data.
    fn are_disks_empty(&self) -> bool {
        (0..self.pods()).all(|ordinal| self.running_node(ordinal).is_some_and(|node| !node.has_data))
    }

    /// While no node has data: adds the claims on which no other cluster may start to what the plan waits for. `None` if
    /// there are none.
    ///
    /// A claim that is annotated with a cluster may have data that its pod does not see, and a node that was invited
    /// refuses every other cluster. Only the user can decide to delete them.
    fn wait_for_used_claims(&self, plan: &Plan) -> Option<Plan> {
        let used: BTreeSet<_> = self.claims_with_cluster().map(|(ordinal, _)| ordinal).collect();
        let names: Vec<_> = used.into_iter().map(|ordinal| self.desired.names.claim(ordinal)).collect();
        let what = format!("{}. These claims still belong to the lost cluster: {}", plan.waits_for, names.join(", "));
        (!names.is_empty()).then(|| plan.clone().waiting(Reason::FounderLost, what))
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

    /// The numbers of the claims that belong to a cluster according to their annotation or their node, with its id.
    fn claims_with_cluster(&self) -> impl Iterator<Item = (usize, &str)> {
        let pods = self.state.pods.iter();
        let claims = self.state.claims.iter();
        let nodes = pods.filter_map(|(ordinal, pod)| Some((*ordinal, pod.node.as_ref()?.cluster.as_deref()?)));
        nodes.chain(claims.filter_map(|(ordinal, claim)| Some((*ordinal, claim.cluster.as_deref()?))))
    }

    /// The ids of all clusters that were found, each with the objects that have it.
    fn known_clusters(&self) -> BTreeMap<&str, BTreeSet<String>> {
        let names = &self.desired.names;
        let mut clusters: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (ordinal, id) in self.claims_with_cluster() {
            clusters.entry(id).or_default().insert(names.claim(ordinal));
        }
        if let Some(BootstrapRecord::Adopted(id) | BootstrapRecord::Restored { cluster: id, .. }) =
            &self.state.bootstrap
        {
            clusters.entry(id.as_str()).or_default().insert(format!("ConfigMap {}", names.bootstrap_record()));
        }
        clusters
    }

    /// Waits until all pods run and all disks are empty or one belongs to a cluster, and then records that.
    fn record_bootstrap(&self) -> Plan {
        // If there are claims with data, all of them get their pods first; surplus members are removed later by scaling
        // down. Without data only the desired pods are started, because there may be no node for more.
        let has_data =
            self.state.was_bootstrapped || self.state.cluster_id().is_some() || !self.state.voters.is_empty();
        let needed = if has_data { self.pods() } else { self.desired.replicas };
        let pods = self.state.pods_of_used_claims().max(needed);
        let plan = Plan::new(Some(InFlight::Bootstrap), pods, Reason::Founding);
        if let Some(id) = self.state.cluster_id() {
            return plan.with_step(Step::RecordBootstrap(BootstrapRecord::Adopted(id.to_owned())));
        }
        let mut members = BTreeMap::new();
        for ordinal in 0..pods {
            let Some(node) = self.running_node(ordinal) else { return self.wait_for_pod(plan, ordinal) };
            members.insert(node.id, self.desired.names.pod(ordinal));
        }
        if let Some(lost) = self.wait_for_used_claims(&plan.clone().waiting(Reason::FounderLost, NO_DATA)) {
            return lost;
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
        // The first member continues by itself once another has promised.
        if ids.keys().filter_map(|ordinal| self.running_node(*ordinal)).any(|node| node.cluster.is_some()) {
            return plan.waiting(Reason::Founding, "a leader");
        }
        match ids.keys().next() {
            Some(&pod) => plan.with_step(Step::Bootstrap { pod, members: members.clone() }),
            None => plan,
        }
    }
}
