//! Lost quorums and lost data, and what docs/guides/backup.md tells the user to do about them.

use quorate_crds::Reason;
use quorate_crds::cluster_backup::RESTORE_ANNOTATION;
use serde_json::{Value, json};

use super::{Member, Model, PODS_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum RestoreWish {
    None,
    /// `spec.restore.from` is set.
    Spec,
    /// The two phases of `kubectl quorate recover`.
    Stop,
    Start,
}

impl RestoreWish {
    pub const ALL: [Self; 4] = [Self::None, Self::Spec, Self::Stop, Self::Start];

    pub fn add_to(self, cluster: &mut Value) {
        match self {
            Self::None => {}
            Self::Spec => cluster["spec"]["restore"] = json!({"from": "s3://backups/edge/"}),
            Self::Stop | Self::Start => {
                let request = json!({"phase": format!("{self:?}"), "file": "/edge.backup"});
                cluster["metadata"]["annotations"] = json!({RESTORE_ANNOTATION: request.to_string()});
            }
        }
    }
}

impl Model {
    pub(super) fn has_data(&self) -> bool {
        self.disks.iter().flatten().any(|disk| disk.joined || disk.retired)
    }

    /// A voter that has lost its quorum invites an empty node.
    pub(super) fn invites(&self, ordinal: usize) -> Self {
        let mut model = self.clone();
        let has_host = self.leader().is_none() && self.members.iter().any(|it| it.voter && self.healthy(it));
        if let Some(disk) = model.disks[ordinal].as_mut().filter(|disk| has_host && !disk.joined && !disk.retired) {
            disk.invited |= self.pods[ordinal].is_some_and(|pod| pod.up);
        }
        model
    }

    /// The Job for `spec.restore`.
    pub(super) fn restore_job(&self) -> Result<Self, String> {
        if self.restore == RestoreWish::Spec { self.send_backup() } else { Ok(self.clone()) }
    }

    /// The first node becomes a new cluster, once the operator waits for that. A node that was invited refuses.
    fn send_backup(&self) -> Result<Self, String> {
        let (mut model, plan) = (self.clone(), self.plan());
        let is_awaited = plan.reason == Reason::Restoring && plan.step.is_none() && self.record.is_none();
        let first = model.disks[0].as_mut().filter(|disk| !disk.invited && self.pods[0].is_some_and(|pod| pod.up));
        let Some(disk) = first.filter(|_| is_awaited) else { return Ok(model) };
        if self.has_data() {
            return Err(format!("a backup was restored although a disk has data\n{self:#?}"));
        }
        disk.joined = true;
        model.members = vec![Member { ordinal: 0, generation: disk.generation, voter: true, leaving: false }];
        model.is_bootstrapped = true;
        Ok(model)
    }

    /// The user's next step by the guide. They act only on what the cluster reports, and only when waiting cannot help.
    pub fn follow_guide(&self) -> Result<Self, String> {
        let (mut model, plan) = (self.clone(), self.plan());
        match self.restore {
            RestoreWish::Stop if self.set.is_some_and(|(pods, _)| pods == 0) && self.pods == [None; PODS_MAX] => {
                (model.disks, model.record, model.restore) = ([None; PODS_MAX], None, RestoreWish::Start);
                model.members.clear();
            }
            RestoreWish::Stop => {}
            RestoreWish::Start if self.record.is_some() => model.restore = RestoreWish::None,
            RestoreWish::Start => return self.send_backup(),
            _ if self.is_recoverable() => {}
            _ if plan.reason == Reason::FounderLost => {
                model.restore = RestoreWish::Spec;
                for ordinal in (0..PODS_MAX).filter(|ordinal| plan.waits_for.contains(&format!("data-edge-{ordinal}")))
                {
                    if self.disks[ordinal].is_some_and(|disk| disk.joined) {
                        return Err(format!("the user is told to delete claim {ordinal}, which has data\n{self:#?}"));
                    }
                    (model.disks[ordinal], model.pods[ordinal]) = (None, None);
                }
            }
            _ if self.reports(Reason::QuorumLost) => model.restore = RestoreWish::Stop,
            _ => {}
        }
        Ok(model)
    }
}
