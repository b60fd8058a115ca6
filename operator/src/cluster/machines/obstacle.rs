//! Recognizes a pod that cannot run where its data is. Pure.

use k8s_openapi::api::core::v1::{Pod, PodCondition};

use super::{Machines, machine_of};

/// What the scheduler's versions say about a machine that would fit, if the pod's bound volume were available there.
const VOLUME_CONFLICTS: [&str; 3] =
    ["volume node affinity conflict", "PersistentVolume's node affinity", "no available volume zone"];

/// Why restarting a pod does not bring its member back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Obstacle {
    MachineDown,
    /// The pod cannot be scheduled on any machine that has access to its volume.
    VolumeElsewhere,
}

impl Obstacle {
    /// For a pod whose node does not respond.
    pub(crate) fn of(pod: &Pod, machines: &Machines) -> Option<Self> {
        let Some(name) = machine_of(pod) else {
            let message = scheduling_failure(pod)?.message.as_deref()?;
            return VOLUME_CONFLICTS.iter().any(|text| message.contains(text)).then_some(Self::VolumeElsewhere);
        };
        let is_down = machines.get(name).map_or_else(|| has_lost_its_kubelet(pod), |machine| !machine.is_ready);
        is_down.then_some(Self::MachineDown)
    }
}

pub fn scheduling_failure(pod: &Pod) -> Option<&PodCondition> {
    condition(pod, "PodScheduled", "False")
}

/// A kubelet changes both conditions together, unless a readiness gate fails. The node controller changes only `Ready`.
fn has_lost_its_kubelet(pod: &Pod) -> bool {
    condition(pod, "ContainersReady", "True").is_some()
        && condition(pod, "Ready", "False").is_some_and(|it| it.reason.as_deref() != Some("ReadinessGatesNotReady"))
}

fn condition<'a>(pod: &'a Pod, type_: &str, status: &str) -> Option<&'a PodCondition> {
    pod.status.as_ref()?.conditions.iter().flatten().find(|it| it.type_ == type_ && it.status == status)
}
