//! Optional fields of the spec. An absent one changes no byte, and the definition refuses one that the limiter's version
//! does not support, so they belong to no generation.

use k8s_openapi::api::core::v1::{Affinity, EnvVar, PodSpec};
use quorate_crds::cluster_settings::{Authorize, LogFormat, is_reserved};

use super::drain::stream_drain_timeout;
use super::generation_1::port;
use crate::cluster::build::pods;
use crate::cluster::validate::DesiredCluster;
use crate::ports::REDIS_PORT;

pub(super) fn add(desired: &DesiredCluster, pod: &mut PodSpec) {
    let spec = &desired.spec;
    for container in &mut pod.containers {
        add_variables(desired, container.env.get_or_insert_default());
        if spec.serves_redis_protocol() {
            container.ports.get_or_insert_default().push(port("redis", "TCP", REDIS_PORT));
        }
    }
    pod.service_account_name.clone_from(&spec.pod_template.service_account_name);
    if let Some(given) = spec.placement.affinity.clone() {
        add_affinity(given, pod.affinity.get_or_insert_default());
    }
    for mut constraint in spec.placement.topology_spread_constraints.iter().cloned() {
        // Without a selector Kubernetes would count no pod, and the constraint would have no effect.
        constraint.label_selector.get_or_insert_with(|| pods(desired));
        pod.topology_spread_constraints.get_or_insert_default().push(constraint);
    }
}

fn add_variables(desired: &DesiredCluster, variables: &mut Vec<EnvVar>) {
    let spec = &desired.spec;
    let log = spec.log.as_ref();
    let format = log.and_then(|log| log.format).map(|format| match format {
        LogFormat::Json => "json",
        LogFormat::Text => "text",
    });
    let settings = [
        ("DRAIN_DELAY", spec.drain_delay.map(|delay| delay.to_string())),
        ("AUTHORIZE_DESCRIPTORS", spec.authorize.as_ref().map(descriptors)),
        ("CLIENT_THREADS", spec.client_threads.map(|count| count.to_string())),
        ("CONNECTIONS_MAX", spec.connections_max.map(|count| count.to_string())),
        ("DISK_RESERVE", spec.disk_reserve.as_ref().map(|size| format!("{}KiB", size.value().div_ceil(1024)))),
        ("LOG", log.and_then(|log| log.filter.clone())),
        ("LOG_FORMAT", format.map(ToOwned::to_owned)),
        ("RATE_RESET", spec.rate_reset.map(|is_enabled| is_enabled.to_string())),
        ("REPLACE_LOST_DISK_INTERVAL", spec.recovery.replace_lost_disk_interval.map(|time| time.to_string())),
        ("RESP_PORT", spec.serves_redis_protocol().then(|| REDIS_PORT.to_string())),
        ("STREAM_DRAIN_TIMEOUT", stream_drain_timeout(desired).map(|time| time.to_string())),
    ];
    for (name, value) in settings.into_iter().filter(|(_, value)| value.is_some()) {
        match variables.iter_mut().find(|variable| variable.name == name) {
            Some(variable) => variable.value = value,
            None => variables.push(EnvVar { name: name.to_owned(), value, value_from: None }),
        }
    }
    // The definition refuses reserved names, but an older one does not know all of them.
    variables.extend(spec.env.iter().filter(|variable| !is_reserved(&variable.name)).cloned());
}

fn descriptors(authorize: &Authorize) -> String {
    let entries = authorize.descriptors.iter().map(|descriptor| match (&descriptor.header, descriptor.from_right) {
        (Some(header), Some(from_right)) => format!("{}=header:{header}:-{from_right}", descriptor.key),
        (Some(header), None) => format!("{}=header:{header}", descriptor.key),
        (None, _) => format!("{}=uri", descriptor.key),
    });
    entries.collect::<Vec<_>>().join(",")
}

/// Keeps the operator's anti-affinity, which separates the voters.
fn add_affinity(given: Affinity, affinity: &mut Affinity) {
    (affinity.node_affinity, affinity.pod_affinity) = (given.node_affinity, given.pod_affinity);
    let given = given.pod_anti_affinity.unwrap_or_default();
    let own = affinity.pod_anti_affinity.get_or_insert_default();
    for term in given.required_during_scheduling_ignored_during_execution.into_iter().flatten() {
        own.required_during_scheduling_ignored_during_execution.get_or_insert_default().push(term);
    }
    for term in given.preferred_during_scheduling_ignored_during_execution.into_iter().flatten() {
        own.preferred_during_scheduling_ignored_during_execution.get_or_insert_default().push(term);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn position_in_a_header_is_negative_in_the_setting() {
        let entries = json!([{"key": "ip", "header": "X-Forwarded-For", "fromRight": 2}, {"key": "a", "header": "B"}]);
        let authorize = serde_json::from_value(json!({ "descriptors": entries })).unwrap();
        assert_eq!(descriptors(&authorize), "ip=header:X-Forwarded-For:-2,a=header:B");
    }
}
