//! The controllers, the scheduler and the kubelets.

use super::spec::Image;
use super::{Claim, Class, Content, Machine, Model, PODS_MAX, Pod, unused_id};

/// Why a pod gets no machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unschedulable {
    ClaimNotFound,
    ProvisioningFailed,
    InsufficientCpu,
    AntiAffinity,
    VolumeAffinity,
}

impl Model {
    /// The `StatefulSet` controller deletes surplus pods, and creates missing ones unless their claims are terminating.
    pub(super) fn control_pods(&self) -> Option<Self> {
        let set = self.set.filter(|set| !set.terminating)?;
        let is_due = |ordinal: &usize| match self.pods[*ordinal] {
            Some(pod) => *ordinal >= set.replicas && !pod.terminating,
            None => *ordinal < set.replicas && self.claims[*ordinal].is_none_or(|claim| !claim.terminating),
        };
        (0..PODS_MAX).find(is_due)?;
        Some(self.after(|model| {
            (set.replicas..PODS_MAX).for_each(|ordinal| model.delete_pod(ordinal));
            for ordinal in (0..set.replicas).filter(is_due) {
                model.claims[ordinal].get_or_insert_with(|| self.new_claim(ordinal, set.class));
                model.pods[ordinal] = Some(Pod {
                    template: set.template,
                    has_restart_annotation: set.has_restart_annotation,
                    predates_restart: false,
                    machine: None,
                    up: false,
                    terminating: false,
                });
                // Where pods compete for machines, their order matters.
                if !self.setup.has_delays && !self.setup.requires_spread {
                    model.schedule(ordinal);
                }
            }
        }))
    }

    /// The controller does not watch claims, so it is late to see that a pending pod has lost its own.
    pub(super) fn create_missing_claim(&self) -> Option<Self> {
        let set = self.set?;
        let ordinal = (0..set.replicas).find(|it| self.pods[*it].is_some() && self.claims[*it].is_none())?;
        Some(self.after(|model| model.claims[ordinal] = Some(self.new_claim(ordinal, set.class))))
    }

    fn new_claim(&self, ordinal: usize, class: Class) -> Claim {
        let is_listed = |uid: u64| self.status.observed.iter().any(|it| it.outdated_claims.contains(&uid.to_string()));
        Claim {
            uid: unused_id(ordinal, |uid| self.spec.replacements.contains(&uid) || is_listed(uid)),
            class,
            machine: None,
            marked: false,
            terminating: false,
            node: self.new_node_id(ordinal),
            content: Content::Empty,
        }
    }

    /// Removes one object whose finalizer is done. `pvc-protection` keeps a claim while a scheduled pod uses it.
    pub(super) fn finalize(&self) -> Option<Self> {
        if self.set.is_some_and(|set| set.terminating) {
            return Some(self.after(|model| model.set = None));
        }
        let is_unused = |ordinal: usize| self.pods[ordinal].is_none_or(|pod| pod.machine.is_none());
        let ordinal =
            (0..PODS_MAX).find(|it| self.claims[*it].is_some_and(|claim| claim.terminating) && is_unused(*it))?;
        Some(self.after(|model| model.claims[ordinal] = None))
    }

    /// A scheduled pod exists until its kubelet confirms that it has stopped.
    pub(super) fn delete_pod(&mut self, ordinal: usize) {
        let stays = |pod: &Pod| pod.machine.is_some() && self.setup.has_delays || self.outage(pod.machine).is_some();
        self.pods[ordinal] = self.pods[ordinal].filter(stays).map(|pod| Pod { terminating: true, ..pod });
    }

    /// Stops the pod, or schedules and starts it. Nothing happens on a machine that is off.
    pub(super) fn run_kubelet(&self, ordinal: usize) -> Option<Self> {
        let pod = self.pods[ordinal].filter(|pod| self.outage(pod.machine).is_none())?;
        if pod.terminating {
            return Some(self.after(|model| model.pods[ordinal] = None));
        }
        if pod.up || self.why_unschedulable(ordinal).is_some() {
            return None;
        }
        let next = self.after(|model| {
            model.schedule(ordinal);
            let machine = model.pod_mut(ordinal).machine;
            if pod.template.image != Image::Broken && self.outage(machine).is_none() {
                if model.claim_mut(ordinal).content == Content::Retired {
                    model.wipe(ordinal);
                }
                model.pod_mut(ordinal).up = true;
            }
        });
        (next.pods[ordinal] != Some(pod)).then_some(next)
    }

    fn schedule(&mut self, ordinal: usize) {
        if let Some(pod) = self.pods[ordinal].filter(|pod| pod.machine.is_none())
            && let Ok(machine) = self.choose_machine(ordinal, pod)
        {
            self.pod_mut(ordinal).machine = Some(machine);
            self.claim_mut(ordinal).machine = Some(machine);
        }
    }

    pub(super) fn why_unschedulable(&self, ordinal: usize) -> Option<Unschedulable> {
        self.choose_machine(ordinal, self.pods[ordinal].filter(|pod| pod.machine.is_none())?).err()
    }

    fn choose_machine(&self, ordinal: usize, pod: Pod) -> Result<Machine, Unschedulable> {
        let claim = self.claims[ordinal].filter(|claim| !claim.terminating).ok_or(Unschedulable::ClaimNotFound)?;
        if !claim.class.provides_volumes() {
            return Err(Unschedulable::ProvisioningFailed);
        }
        if self.is_full {
            return Err(Unschedulable::InsufficientCpu);
        }
        let pool = pod.template.pool;
        let is_free = |machine: &Machine| self.pods.iter().flatten().all(|other| other.machine != Some(*machine));
        let fits = |it: &Machine| {
            it.pool == pool && !self.is_known_down(Some(*it)) && (!self.setup.requires_spread || is_free(it))
        };
        if let Some(machine) = claim.machine.filter(|_| !self.setup.has_network_volumes) {
            return Some(machine).filter(fits).ok_or(Unschedulable::VolumeAffinity);
        }
        // Each pod prefers another machine, so that the order of scheduling adds no states.
        let count = self.machines_per_pool;
        let mut fitting =
            (0..count).map(|step| Machine { pool, number: (ordinal + count - step) % count }).filter(fits);
        fitting.clone().find(is_free).or_else(|| fitting.next()).ok_or(Unschedulable::AntiAffinity)
    }

    pub(super) fn is_known_down(&self, machine: Option<Machine>) -> bool {
        self.outage(machine).is_some_and(|outage| outage.is_noticed)
    }

    pub(super) fn notice_outage(&self) -> Option<Self> {
        let index = self.outages.iter().position(|outage| !outage.is_noticed)?;
        Some(self.after(|model| model.outages[index].is_noticed = true))
    }

    /// After five minutes Kubernetes deletes the pods of a machine that is down.
    pub(super) fn evict_by_taint(&self) -> Option<Self> {
        let is_due = |pod: Pod| !pod.terminating && self.is_known_down(pod.machine);
        let ordinal = self.pods.iter().position(|pod| pod.is_some_and(is_due))?;
        Some(self.after(|model| model.delete_pod(ordinal)))
    }

    pub(super) fn power_on(&self) -> Option<Self> {
        let machine = self.outages.last()?.machine;
        Some(self.after(|model| {
            model.outages.pop();
            model.pods.iter_mut().flatten().filter(|pod| pod.machine == Some(machine)).for_each(|pod| pod.up = false);
        }))
    }

    /// The pod's condition `Ready`.
    pub(super) fn is_ready(&self, ordinal: usize) -> bool {
        let Some((pod, claim)) = self.pods[ordinal].zip(self.claims[ordinal]) else { return false };
        let is_successor = || self.members.iter().any(|old| old.ordinal() == ordinal && old.id != claim.node);
        pod.up
            && !pod.terminating
            && !self.is_known_down(pod.machine)
            && claim.content == Content::Data
            && self.member(claim.node).is_some_and(|member| !member.leaving)
            && (self.setup.has_ready_successors || !is_successor())
    }

    /// Whether the disruption budget allows to evict this pod.
    pub(super) fn is_evictable(&self, ordinal: usize, budget: Option<usize>) -> bool {
        let others = || (0..PODS_MAX).filter(|other| *other != ordinal && self.is_ready(*other)).count();
        self.pods[ordinal].is_some_and(|pod| !pod.up || budget.is_none_or(|least| others() >= least))
    }
}
