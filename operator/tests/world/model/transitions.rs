//! What can happen next: every component may act, the user may change the spec, and something may fail.

use super::{BAD, Change, Disk, GENERATIONS_MAX, Model, PODS_MAX, Pod, RestoreWish};

impl Model {
    /// All possible next states.
    pub fn next(&self, changes: &[Change]) -> Result<Vec<(String, Self)>, String> {
        if self.generations.iter().any(|generation| u64::from(*generation) >= GENERATIONS_MAX / 2) {
            return Err(format!("disks are replaced forever\n{self:#?}"));
        }
        let mut next = vec![
            ("the operator".to_owned(), self.operator()?),
            ("the StatefulSet's controller".to_owned(), self.controller()?),
            ("autopilot".to_owned(), self.autopilot()),
            ("the Job of the restore".to_owned(), self.restore_job()?),
        ];
        for ordinal in 0..PODS_MAX {
            next.push((format!("node {ordinal} starts"), self.starts(ordinal)));
            if self.has_old_nodes {
                next.push((format!("node {ordinal} is invited without a quorum"), self.invites(ordinal)));
            }
        }
        if let Some(change) = changes.get(self.changes_made) {
            next.push((format!("{change:?}"), self.changed(*change)));
        }
        if self.drains_left > 0 {
            for ordinal in (0..PODS_MAX).filter(|ordinal| self.is_evictable(*ordinal, self.budget)) {
                let mut drained = Self { drains_left: self.drains_left - 1, ..self.clone() };
                drained.pods[ordinal] = None;
                self.check_majority(&drained, &format!("a drain evicted pod {ordinal}"))?;
                next.push((format!("a drain evicts pod {ordinal}"), drained));
            }
        }
        if self.faults_left > 0 {
            let broken = Self { faults_left: self.faults_left - 1, ..self.clone() };
            next.extend((0..PODS_MAX).map(|ordinal| (format!("node {ordinal} crashes"), broken.crashes(ordinal))));
            next.extend((0..PODS_MAX).map(|ordinal| (format!("disk {ordinal} is lost"), broken.loses_disk(ordinal))));
            if let Some((_, template)) = broken.set {
                let set = Some((1, template));
                next.push(("kubectl scale sts --replicas=1".to_owned(), Self { set, by_hand: true, ..broken }));
            }
        }
        next.retain(|(_, model)| model != self);
        Ok(next)
    }

    /// Lets every component act once.
    pub fn round(&self) -> Result<Self, String> {
        let mut model = self.clone();
        for ordinal in 0..PODS_MAX {
            model = model.starts(ordinal);
        }
        model.autopilot().operator()?.controller()?.restore_job()
    }

    fn changed(&self, change: Change) -> Self {
        let mut model = Self { changes_made: self.changes_made + 1, ..self.clone() };
        match change {
            Change::GoodTemplate => model.template = 1,
            Change::BadTemplate => model.template = BAD,
            Change::Replicas(replicas) => model.replicas = replicas,
            Change::Restore => model.restore = RestoreWish::Spec,
            Change::Recreate => {
                (model.set, model.record, model.operation, model.pods) = (None, None, None, [None; PODS_MAX]);
                (model.is_reported, model.by_hand) = (false, false);
            }
        }
        model
    }

    /// Whether the disruption budget allows to evict this pod.
    pub(super) fn is_evictable(&self, ordinal: usize, budget: Option<usize>) -> bool {
        let state = self.state();
        let ready = state.pods.values().filter(|pod| pod.ready).count();
        state.pods.get(&ordinal).is_some_and(|pod| !pod.ready || budget.is_none_or(|least| ready > least))
    }

    fn starts(&self, ordinal: usize) -> Self {
        let mut model = self.clone();
        if self.pods.iter().flatten().filter(|pod| pod.up).count() >= self.capacity {
            return model;
        }
        if let Some(pod) = model.pods[ordinal].as_mut().filter(|pod| !pod.up && pod.template != BAD) {
            pod.up = true;
            if let Some(disk) = &mut model.disks[ordinal] {
                disk.retired = false;
            }
        }
        model
    }

    fn crashes(&self, ordinal: usize) -> Self {
        let mut model = self.clone();
        if let Some(pod) = &mut model.pods[ordinal] {
            pod.up = false;
        }
        model
    }

    /// The pod restarts with an empty disk.
    fn loses_disk(&self, ordinal: usize) -> Self {
        let mut model = self.crashes(ordinal);
        if model.disks[ordinal].is_some() {
            model.generations[ordinal] += 1;
            model.disks[ordinal] = Some(Disk { generation: model.generations[ordinal], ..Disk::default() });
        }
        model
    }

    /// The `StatefulSet` controller: removes surplus pods, and creates missing ones with their claims.
    fn controller(&self) -> Result<Self, String> {
        let Some((replicas, template)) = self.set else { return Ok(self.clone()) };
        let mut model = self.clone();
        for ordinal in 0..PODS_MAX {
            if ordinal >= replicas {
                model.pods[ordinal] = None;
            } else if model.pods[ordinal].is_none() {
                model.pods[ordinal] = Some(Pod { template, up: false });
                if model.disks[ordinal].is_none() {
                    model.generations[ordinal] += 1;
                    model.disks[ordinal] = Some(Disk { generation: model.generations[ordinal], ..Disk::default() });
                }
            }
        }
        if !self.by_hand {
            self.check_majority(&model, "the StatefulSet shrank")?;
        }
        Ok(model)
    }
}
