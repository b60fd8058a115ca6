//! How many counters fit into the memory of a pod. docs/guides/capacity.md explains the figures.

use k8s_openapi::api::core::v1::Pod;
use quorate_crds::RateLimitClusterSpec;
use quorate_crds::quantity::Quantity;

use crate::names::CONTAINER;
use crate::version::numbers;

const MIB: u64 = 1 << 20;
/// The memory of a counter at the peak, while a snapshot is written.
const COUNTER_BYTES: u64 = 190;
/// A small pod is not sized for the full load. Its counters get a quarter of its memory.
const SMALL_POD_DIVISOR: u64 = 4;

/// What a node needs besides its counters.
pub(super) struct NodeMemory {
    least: u64,
    at_full_load: u64,
}

impl NodeMemory {
    pub fn of(spec: &RateLimitClusterSpec) -> Self {
        if numbers(&spec.version) >= vec![0, 5] {
            Self { least: 128 * MIB, at_full_load: 192 * MIB }
        } else {
            // These cache more of their log and use huge pages.
            Self { least: 256 * MIB, at_full_load: 256 * MIB }
        }
    }

    pub fn needed_for(&self, counters: u32) -> Quantity {
        let bytes = COUNTER_BYTES * u64::from(counters);
        Quantity::mebibytes((bytes * SMALL_POD_DIVISOR).clamp(self.least, self.at_full_load + bytes))
    }

    pub fn counters_in(&self, limit: &Quantity) -> u32 {
        let limit = limit.value() / MIB * MIB;
        let bytes = limit.saturating_sub(self.at_full_load).max(limit / SMALL_POD_DIVISOR);
        u32::try_from(bytes / COUNTER_BYTES / 1000 * 1000).unwrap_or(u32::MAX).max(1000)
    }
}

/// The pods count too, because a `LimitRange` adds its limit only to them, and because they keep their limit until they are
/// replaced.
pub(super) fn smallest_limit(spec: &RateLimitClusterSpec, pods: &[Pod]) -> Option<Quantity> {
    let of_pod = |pod: &Pod| {
        let node = pod.spec.as_ref()?.containers.iter().find(|container| container.name == CONTAINER)?;
        Quantity::parse(&node.resources.as_ref()?.limits.as_ref()?.get("memory")?.0)
    };
    let limits = spec.resources.limits.get("memory").cloned().into_iter().chain(pods.iter().filter_map(of_pod));
    // For Kubernetes, 0 means no limit.
    limits.filter(|limit| limit.value() > 0).min_by_key(Quantity::value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_that_fit_need_no_more_than_the_limit_and_a_thousand_more_do() {
        let memory = NodeMemory { least: 128 * MIB, at_full_load: 192 * MIB };
        for limit in ["128Mi", "200M", "256Mi", "257Mi", "500M", "917Mi", "8Gi"] {
            let limit = Quantity::parse(limit).unwrap();
            let counters = memory.counters_in(&limit);
            assert!(memory.needed_for(counters).value() <= limit.value(), "{limit}");
            assert!(memory.needed_for(counters + 1000).value() > limit.value(), "{limit}");
        }
    }
}
