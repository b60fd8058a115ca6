//! The operation in progress, and how the status records it.

use quorate_crds::cluster_status::{Operation, OperationKind};

use crate::names::Names;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum InFlight {
    Bootstrap,
    /// Pods are added. Complete when all of them are healthy members.
    ScaleUp,
    /// The pod with this number and its member are removed.
    ScaleDown(usize),
    /// The pod with this number is replaced by one from the current template.
    ReplacePod(usize),
    /// The claim with this number is deleted; its member was removed.
    ReclaimClaim(usize),
    /// The member of the pod with this number leaves, and the pod joins again with a new volume.
    ReplaceMember(usize),
}

impl InFlight {
    /// `None` if the name of the pod cannot belong to this cluster. If still needed, the operation is planned again.
    pub fn recorded(names: &Names, operation: &Operation) -> Option<Self> {
        let pod = || names.ordinal_of_pod(operation.pod.as_deref()?);
        Some(match operation.kind {
            OperationKind::Found => Self::Bootstrap,
            OperationKind::ScaleUp => Self::ScaleUp,
            OperationKind::ScaleDown => Self::ScaleDown(pod()?),
            OperationKind::ReplacePod => Self::ReplacePod(pod()?),
            OperationKind::ReclaimClaim => Self::ReclaimClaim(pod()?),
            OperationKind::ReplaceMember => Self::ReplaceMember(pod()?),
        })
    }

    pub fn kind(self) -> OperationKind {
        match self {
            Self::Bootstrap => OperationKind::Found,
            Self::ScaleUp => OperationKind::ScaleUp,
            Self::ScaleDown(_) => OperationKind::ScaleDown,
            Self::ReplacePod(_) => OperationKind::ReplacePod,
            Self::ReclaimClaim(_) => OperationKind::ReclaimClaim,
            Self::ReplaceMember(_) => OperationKind::ReplaceMember,
        }
    }

    pub fn pod(self) -> Option<usize> {
        match self {
            Self::ScaleDown(pod) | Self::ReplacePod(pod) | Self::ReclaimClaim(pod) | Self::ReplaceMember(pod) => {
                Some(pod)
            }
            Self::Bootstrap | Self::ScaleUp => None,
        }
    }
}
