//! The operator: the product's planner, and a model of how its plan is carried out.

use std::collections::BTreeMap;

use quorate_operator::cluster::bootstrap_record::BootstrapRecord;
use quorate_operator::cluster::build::min_available;
use quorate_operator::cluster::plan::Step;

use super::{GENERATIONS_MAX, Member, Model, Pod, Record, id};

impl Model {
    /// The operator writes the operation, the objects, and then performs the step. It may stop after each write.
    pub(super) fn operator(&self) -> Result<Self, String> {
        let plan = self.plan();
        let mut model = self.clone();
        let is_reported = self.is_reported || self.state().cluster_id().is_some();
        if (plan.operation, is_reported) != (self.operation, self.is_reported) {
            (model.operation, model.is_reported) = (plan.operation, is_reported);
            return Ok(model);
        }
        let size = plan.pods.map(|pods| self.state().size(pods));
        let set_first = size.is_some_and(|size| size.is_set_first(self.set.map(|(pods, _)| pods)));
        let budget = size.filter(|_| self.drains_left > 0).map(|size| min_available(self.desired(), size));
        let set = plan.pods.map(|pods| (pods, self.template)).filter(|set| self.set != Some(*set));
        if let Some(budget) = budget.filter(|budget| self.budget != *budget && !(set_first && set.is_some())) {
            model.budget = budget;
            return Ok(model);
        }
        if let Some((pods, _)) = set {
            model.set = Some((pods, self.template));
            model.by_hand = false;
            // This acts immediately, like an eviction: Kubernetes follows within milliseconds, and the operator cannot
            // foresee a failure after that.
            if self.set.is_some_and(|(before, _)| pods < before) {
                model.pods.iter_mut().skip(pods).for_each(|pod| *pod = None);
                self.check_majority(&model, "the operator let the StatefulSet shrink")?;
            }
            return Ok(model);
        }
        match plan.step {
            None => {}
            Some(Step::RecordBootstrap(BootstrapRecord::Members(members))) => {
                if self.record.is_some() || self.has_data() {
                    return Err(format!("initial members were recorded for a cluster that exists\n{self:#?}"));
                }
                (model.record, model.is_bootstrapped) = (Some(Record::Members(members.into_keys().collect())), false);
                model.members.clear();
            }
            Some(Step::RecordBootstrap(BootstrapRecord::Adopted(_) | BootstrapRecord::Restored { .. })) => {
                if !self.has_data() {
                    return Err(format!("empty disks were taken for a cluster\n{self:#?}"));
                }
                model.record = Some(Record::Existing);
            }
            Some(Step::DeleteRecord) => {
                if self.has_data() {
                    return Err(format!("the record of a cluster that has data was deleted\n{self:#?}"));
                }
                model.record = None;
            }
            Some(Step::Bootstrap { members, .. }) => model.bootstrap(&members)?,
            Some(Step::MarkClaim { claim, .. }) => {
                if let Some(disk) = &mut model.disks[claim] {
                    disk.marked = true;
                }
            }
            Some(Step::Decommission { id }) => {
                let last = self.members.iter().all(|member| member.id() == id || member.leaving);
                if last {
                    return Err(format!("the last remaining member was decommissioned\n{self:#?}"));
                }
                for member in model.members.iter_mut().filter(|member| member.id() == id) {
                    member.leaving = true;
                }
            }
            // The budget rejects the eviction, and the operator tries again.
            Some(Step::Evict { pod, .. }) if !self.is_evictable(pod, self.present_budget()) => {}
            Some(Step::Evict { pod, .. } | Step::DeletePod { pod, .. }) => {
                model.pods[pod] = None;
                self.check_majority(&model, &format!("pod {pod} was removed"))?;
            }
            Some(Step::DeleteClaim { claim, .. }) => {
                let needed = model.members.iter().any(|member| member.ordinal == claim) || model.pods[claim].is_some();
                if needed {
                    return Err(format!("claim {claim} was deleted but is still needed\n{self:#?}"));
                }
                model.disks[claim] = None;
            }
            Some(step) => return Err(format!("{step:?} is not supported by this model\n{self:#?}")),
        }
        Ok(model)
    }

    /// The disruption budget as the operator has just applied it.
    pub(super) fn present_budget(&self) -> Option<usize> {
        let (pods, _) = self.set?;
        min_available(self.desired(), self.state().size(pods))
    }

    /// Bootstraps the cluster with these members. Repeating it has no effect.
    fn bootstrap(&mut self, members: &BTreeMap<u64, String>) -> Result<(), String> {
        if self.is_bootstrapped {
            return Ok(());
        }
        if self.record != Some(Record::Members(members.keys().copied().collect())) {
            return Err(format!("the initial members differ from the recorded ones: {members:?}\n{self:#?}"));
        }
        for id in members.keys() {
            let ordinal = usize::try_from(id / GENERATIONS_MAX).unwrap();
            let there = self.disks[ordinal].filter(|disk| self::id(ordinal, disk.generation) == *id);
            let (Some(mut disk), Some(Pod { up: true, .. })) = (there, self.pods[ordinal]) else { return Ok(()) };
            disk.joined = true;
            self.disks[ordinal] = Some(disk);
            self.members.push(Member { ordinal, generation: disk.generation, voter: true, leaving: false });
        }
        self.is_bootstrapped = true;
        Ok(())
    }
}
