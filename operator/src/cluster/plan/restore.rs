//! Plans a restore, which takes the place of the bootstrap: the first pod receives a backup, from a Job or from the
//! plugin, and the others join it. The bootstrap record is created afterwards, so that it names what was restored.
//! The other half of a restore is in `kubectl/src/restore`.

use quorate_crds::Reason;
use quorate_crds::cluster_backup::RestorePhase;

use super::{ClusterPlanner, InFlight, Plan, Step};
use crate::cluster::bootstrap_record::BootstrapRecord;

impl ClusterPlanner<'_> {
    /// Stops all pods, so that no old node runs when the plugin deletes the claims and the new cluster starts.
    pub(super) fn stop_for_restore(&self) -> Option<Plan> {
        self.desired.restore_request.as_ref().filter(|request| request.phase == RestorePhase::Stop)?;
        let what = match self.state.pods.keys().next() {
            Some(&pod) => self.pod_to_stop(pod),
            None => "`kubectl quorate restore` or `recover` to delete the old claims".to_owned(),
        };
        Some(Plan::new(None, 0, Reason::Restoring).waiting(Reason::Restoring, what))
    }

    /// Replaces the step of a plan that would create the bootstrap record, if a restore is wanted or has happened.
    pub(super) fn restore_instead(&self, mut plan: Plan) -> Plan {
        match &plan.step {
            Some(Step::RecordBootstrap(BootstrapRecord::Members(_))) => self.await_restore(plan.pods).unwrap_or(plan),
            Some(Step::RecordBootstrap(BootstrapRecord::Adopted(cluster))) => {
                // The status names a backup only after all disks were found empty.
                let requested = self.desired.restore_request.as_ref().map(|request| &request.file);
                let pending = self.state.restore.as_ref().filter(|it| !it.completed && it.no_backup.is_none());
                if let Some(from) = requested.or(pending.map(|restore| &restore.from)) {
                    let record = BootstrapRecord::Restored { cluster: cluster.clone(), from: from.clone() };
                    plan.step = Some(Step::RecordBootstrap(record));
                }
                plan
            }
            _ => plan,
        }
    }

    /// The plan while all pods run with empty disks; `None` if no restore is wanted, or an optional one has found no backup.
    fn await_restore(&self, pods: Option<usize>) -> Option<Plan> {
        let plan = Plan::new(Some(InFlight::Bootstrap), pods?, Reason::Restoring);
        let is_requested = self.desired.restore_request.is_some();
        let from = if is_requested { None } else { self.desired.spec.restore.as_ref()?.from.as_ref() };
        let Some(from) = from else {
            return Some(plan.waiting(Reason::Restoring, "`kubectl quorate restore` or `recover` to send the backup"));
        };
        let what = format!("Job {} to restore {from}", self.desired.names.restore_job());
        let current = self.state.restore.as_ref().filter(|restore| restore.from == *from);
        if current.is_some_and(|it| it.no_backup.is_some()) && self.desired.may_start_empty(self.state.was_bootstrapped)
        {
            return None;
        }
        Some(match current.and_then(|restore| restore.failure.as_ref()) {
            Some(failure) => plan.waiting(Reason::RestoreFailed, format!("{what}, which failed: {failure}")),
            None => plan.waiting(Reason::Restoring, what),
        })
    }
}
