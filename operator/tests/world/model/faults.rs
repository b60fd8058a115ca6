//! What goes wrong.

use super::spec::Spec;
use super::{Content, Model, Outage, PODS_MAX};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The container restarts.
    Crash,
    /// The pod restarts with an empty disk, on a claim without annotations.
    ClaimReplaced,
    /// The pod restarts with an empty disk, on the same claim.
    DiskWiped,
    /// The pod's machine is powered off. It may return, but nobody can rely on that.
    MachineOff,
    PodDeleted,
    ClaimDeleted,
    AllClaimsDeleted,
    /// No further pod can be scheduled.
    MachinesFull,
    /// `kubectl scale statefulset --replicas=1`.
    ScaledByHand,
    /// The first spec is applied again.
    TakenBack,
}

impl Fault {
    pub const ALL: [Self; 10] = [
        Self::Crash,
        Self::ClaimReplaced,
        Self::DiskWiped,
        Self::MachineOff,
        Self::PodDeleted,
        Self::ClaimDeleted,
        Self::AllClaimsDeleted,
        Self::MachinesFull,
        Self::ScaledByHand,
        Self::TakenBack,
    ];

    /// The number of pods that it can hit; 1 if it concerns the whole cluster.
    pub(super) fn targets(self) -> usize {
        match self {
            Self::AllClaimsDeleted | Self::MachinesFull | Self::ScaledByHand | Self::TakenBack => 1,
            _ => PODS_MAX,
        }
    }
}

impl Model {
    /// `None` if the fault would change nothing.
    pub(super) fn hit(&self, fault: Fault, ordinal: usize) -> Option<Self> {
        let mut model = self.clone();
        match fault {
            Fault::Crash => model.pods[ordinal].as_mut()?.up = false,
            Fault::ClaimReplaced => {
                model.claims[ordinal].as_mut()?.marked = false;
                model.wipe(ordinal);
            }
            Fault::DiskWiped => {
                self.claims[ordinal]?;
                model.wipe(ordinal);
            }
            Fault::MachineOff => {
                let machine = self.claims[ordinal]?.machine.filter(|it| self.outage(Some(*it)).is_none())?;
                model.outages.push(Outage { machine, is_noticed: false });
            }
            Fault::PodDeleted => model.delete_pod(ordinal),
            Fault::ClaimDeleted => model.claims[ordinal].as_mut()?.terminating = true,
            Fault::AllClaimsDeleted => model.claims.iter_mut().flatten().for_each(|claim| claim.terminating = true),
            Fault::MachinesFull => model.is_full = true,
            Fault::ScaledByHand => model.set.as_mut()?.replicas = 1,
            Fault::TakenBack => {
                model.set_replicas(self.first_replicas);
                model.spec = Spec { replicas: self.first_replicas, ..Spec::default() };
            }
        }
        (model != *self).then(|| {
            model.after(|model| {
                model.faults_left -= 1;
                model.has_failed = true;
            })
        })
    }

    /// Stops the node, and empties its disk.
    pub(super) fn wipe(&mut self, ordinal: usize) {
        self.claim_mut(ordinal).node = self.new_node_id(ordinal);
        self.claim_mut(ordinal).content = Content::Empty;
        if let Some(pod) = &mut self.pods[ordinal] {
            pod.up = false;
        }
    }
}
