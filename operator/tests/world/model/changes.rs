//! What a user asks of the operator.

use super::restores::RestoreWish;
use super::spec::{Class, Image};
use super::{Model, PODS_MAX, Status};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    GoodTemplate,
    /// A template whose pods never start.
    BadTemplate,
    Replicas(usize),
    NodePool,
    StorageClass(Class),
    /// An entry of `spec.replaceMembers` for this pod. It comes from Git, so the plugin cannot refuse it.
    Replace(usize),
    /// `kubectl rollout restart`.
    Restart,
    /// `spec.restore` is set.
    Restore,
    /// The resource is deleted, and created again over its claims.
    Recreate,
}

impl Model {
    /// `None` while the object that it concerns does not exist.
    pub(super) fn changed(&self, change: Change) -> Option<Self> {
        let mut model = self.clone();
        model.accepts_restarts |= matches!(change, Change::GoodTemplate | Change::BadTemplate | Change::Restart);
        match change {
            Change::GoodTemplate => model.spec.template.image = Image::New,
            Change::BadTemplate => model.spec.template.image = Image::Broken,
            Change::Replicas(replicas) => model.set_replicas(replicas),
            Change::NodePool => model.spec.template.pool = 1,
            Change::StorageClass(class) => model.spec.class = class,
            Change::Replace(ordinal) => model.spec.request_replacement(self.claims[ordinal]?.uid),
            Change::Restart => {
                model.set.as_mut().filter(|set| !set.terminating)?.has_restart_annotation = true;
                model.pods.iter_mut().flatten().for_each(|pod| pod.predates_restart = true);
            }
            Change::Restore => model.spec.restore = RestoreWish::Spec,
            Change::Recreate => {
                model.set = None;
                model.record = None;
                model.pods = [None; PODS_MAX];
                model.status = Status::default();
                model.has_failed = true;
            }
        }
        Some(model.after(|model| model.changes_made += 1))
    }

    pub(super) fn set_replicas(&mut self, replicas: usize) {
        self.is_growing |= replicas > self.spec.replicas;
        self.spec.replicas = replicas;
    }
}
