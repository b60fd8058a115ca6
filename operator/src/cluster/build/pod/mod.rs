//! The pod template. It depends only on the spec and its [`Generation`], and contains nothing that a running pod does
//! not need, because every change replaces all pods. `tests/golden` compares each generation byte by byte. Later
//! generations are defined by their differences from the first.

use std::hash::Hasher;

use k8s_openapi::api::core::v1::{EnvVar, PodSpec, PodTemplateSpec};
use quorate_api::Duration;
use siphasher::sip::SipHasher13;

use crate::cluster::validate::DesiredCluster;
use crate::names::TEMPLATE_ANNOTATION;
use crate::template_generation::Generation;

mod generation_1;
mod generation_2;

/// The time that a node gets after its drain delay, for its last requests. Pods with the default delay get the same.
const GRACE_AFTER_DRAIN_SECONDS: i64 = 20;

pub(super) fn template(desired: &DesiredCluster) -> PodTemplateSpec {
    let mut template = unnamed(desired);
    let name = name_of(&template);
    let metadata = template.metadata.get_or_insert_default();
    metadata.annotations.get_or_insert_default().insert(TEMPLATE_ANNOTATION.to_owned(), name);
    template
}

/// The name of the template from which pods should be created: a hash of it.
pub fn template_name(desired: &DesiredCluster) -> String {
    name_of(&unnamed(desired))
}

fn name_of(template: &PodTemplateSpec) -> String {
    // The template contains only strings, numbers and sorted maps, so its JSON is deterministic.
    let json = serde_json::to_vec(template).unwrap_or_default();
    let mut hasher = SipHasher13::new();
    hasher.write(&json);
    format!("{:016x}", hasher.finish())
}

fn unnamed(desired: &DesiredCluster) -> PodTemplateSpec {
    let first = generation_1::template(desired);
    let mut template = match desired.template_generation {
        Generation::One => first,
        Generation::Two => generation_2::template(desired, first),
    };
    if let Some((delay, spec)) = desired.spec.drain_delay.zip(template.spec.as_mut()) {
        set_drain_delay(spec, delay);
    }
    template
}

/// Limiters of every version have this setting, so it belongs to no generation.
fn set_drain_delay(spec: &mut PodSpec, delay: Duration) {
    let seconds = i64::try_from(delay.as_nanos().div_ceil(1_000_000_000)).ok();
    spec.termination_grace_period_seconds = seconds.map(|seconds| seconds + GRACE_AFTER_DRAIN_SECONDS);
    for container in &mut spec.containers {
        let variable = EnvVar { name: "DRAIN_DELAY".to_owned(), value: Some(delay.to_string()), value_from: None };
        container.env.get_or_insert_default().push(variable);
    }
}
