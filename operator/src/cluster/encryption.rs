//! Determines the next keys of a cluster. Pure, except that new keys are random.

use std::time::SystemTime;

use k8s_openapi::api::core::v1::Pod;
use quorate_crds::FieldError;
use quorate_crds::cluster_security::TlsMode;

use super::bootstrap_record::is_encrypted_by_default;
use super::observe::Observation;
use super::validate::DesiredCluster;
use crate::keys::{DesiredKeys, Keys, NodeCertificate};
use crate::template_generation::Generation;

/// What the conditions report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Encryption {
    /// Whether nodes refuse unencrypted connections.
    pub is_encrypted: bool,
    pub is_rotating: bool,
    /// Whether the nodes' Secret does not contain the next certificate yet.
    pub is_renewing: bool,
    /// The pods that have not loaded the current files.
    pub missing: Vec<String>,
    /// Why the issuer's certificate cannot be used.
    pub problem: Option<String>,
}

/// Pods of the first generation cannot use encryption. While nodes still encrypt, such a change has to wait: encryption
/// ends first, which takes a few minutes.
pub fn keep_keys_while_encrypted(desired: &mut DesiredCluster, keys: Option<&Keys>) -> Result<(), FieldError> {
    if desired.template_generation != Generation::One || keys.is_none_or(Keys::is_plain) {
        return Ok(());
    }
    if Generation::of_version(&desired.spec.version) == Generation::One {
        let version = &desired.spec.version;
        let message =
            format!("{version} has no encryption; set spec.tls.mode to Plain, and wait until Encrypted=False");
        return Err(FieldError::new("spec.version", message));
    }
    desired.template_generation = Generation::Two;
    Ok(())
}

/// Returns the keys that nodes should load next; `None` if they need none, or if nothing may be changed.
pub fn plan_keys(
    desired: &DesiredCluster,
    observation: &Observation,
    issued: Result<Option<NodeCertificate>, String>,
    now: SystemTime,
) -> (Option<Keys>, Encryption) {
    let before = observation.keys.keys.as_ref();
    let missing = before.map_or_else(Vec::new, |keys| pods_without(keys, observation));
    let has_keys = before.is_some() || desired.template_generation != Generation::One;
    // Objects of others do not stop the renewal, unless the nodes' Secret may be one of them.
    let has_own_secret = observation.metadata_of("Secret", &desired.names.node_keys()).is_some();
    let may_write = observation.name_conflict.is_none() || (has_own_secret && before.is_some());
    let next = if has_keys && !desired.deleting && may_write {
        next_keys(desired, observation, missing.is_empty(), issued, now).map(Some)
    } else {
        Ok(None)
    };
    let (next, problem) =
        next.map_or_else(|problem| (without_issuer(desired, before, now), Some(problem)), |next| (next, None));
    let keys = next.as_ref().or(before);
    let encryption = Encryption {
        is_encrypted: keys.is_some_and(Keys::is_encrypted),
        is_rotating: keys.is_some_and(Keys::is_rotating),
        is_renewing: next.as_ref().is_some_and(|next| next.expires() != observation.certificate_expires),
        missing: if keys == before { missing } else { Vec::new() },
        problem,
    };
    (next, encryption)
}

/// Returns the next keys if nothing is known about the nodes; `None` if the cluster has none.
pub(super) fn renew_keys(
    desired: &DesiredCluster,
    observation: &Observation,
    issued: Result<Option<NodeCertificate>, String>,
    now: SystemTime,
) -> Option<Keys> {
    let before = observation.keys.keys.as_ref()?;
    next_keys(desired, observation, false, issued, now).ok().or_else(|| without_issuer(desired, Some(before), now))
}

/// While the other issuer provides no certificate, only one that the operator has issued can be renewed.
fn without_issuer(desired: &DesiredCluster, before: Option<&Keys>, now: SystemTime) -> Option<Keys> {
    before.map(|keys| keys.renewed(&desired.key().node(), None, now).unwrap_or_else(|_| keys.clone()))
}

/// The error says why there are none.
fn next_keys(
    desired: &DesiredCluster,
    observation: &Observation,
    is_loaded: bool,
    issued: Result<Option<NodeCertificate>, String>,
    now: SystemTime,
) -> Result<Keys, String> {
    let wanted = wanted(desired, observation, issued?);
    let may_begin = !desired.spec.paused && desired.unknown.is_empty() && observation.name_conflict.is_none();
    let keys = match &observation.keys.keys {
        Some(keys) => keys.next(&wanted, is_loaded, may_begin, now),
        None => Keys::new(&desired.uid, &first(wanted, &observation.pods)),
    };
    keys.map_err(|error| error.to_string())
}

/// Without `spec.tls` the nodes continue as they are. The definitions of 0.1 remove the field, so it may be missing after
/// a rollback.
fn wanted(desired: &DesiredCluster, observation: &Observation, issued: Option<NodeCertificate>) -> DesiredKeys {
    let spec = &desired.spec;
    let is_possible = desired.template_generation != Generation::One && spec.pod_template.generation != Some(1);
    let is_chosen = match (&spec.tls, &observation.keys.keys) {
        (Some(tls), _) => tls.mode == TlsMode::Require,
        (None, Some(keys)) => keys.will_encrypt(),
        (None, None) => is_encrypted_by_default(observation.bootstrap_record.as_ref()),
    };
    DesiredKeys {
        node: desired.key().node(),
        is_encrypted: is_possible && is_chosen,
        rotate: spec.tls.as_ref().and_then(|tls| tls.rotate.clone()),
        issued,
    }
}

/// The first keys are for no encryption if pods without keys run.
fn first(wanted: DesiredKeys, pods: &[Pod]) -> DesiredKeys {
    let has_old_pods = pods.iter().any(|pod| Generation::of_pod(&pod.metadata) == Generation::One);
    DesiredKeys { is_encrypted: wanted.is_encrypted && !has_old_pods, ..wanted }
}

/// The pods that may run and have not reported that they have loaded these keys.
fn pods_without(keys: &Keys, observation: &Observation) -> Vec<String> {
    let loaded = keys.loaded();
    let may_run = |pod: &&Pod| {
        let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
        // A pod that is not on a node yet will start with the latest files.
        pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some()) && !matches!(phase, Some("Succeeded" | "Failed"))
    };
    // Pods of the first generation load no keys, and can join nodes that do not encrypt.
    let needs_keys = |pod: &&Pod| !keys.is_plain() || Generation::of_pod(&pod.metadata) != Generation::One;
    let pods = observation.pods.iter().filter(may_run).filter(needs_keys);
    let names = pods.filter_map(|pod| pod.metadata.name.clone());
    names.filter(|name| !observation.answers.iter().any(|(pod, answer)| pod == name && answer.keys == loaded)).collect()
}

#[cfg(test)]
mod tests {
    use quorate_api::http::{ClusterAnswer, KeysAnswer};
    use quorate_crds::RateLimitCluster;
    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::key_store::StoredKeys;
    use crate::cluster::validate::validate;

    fn desired(spec: &Value) -> DesiredCluster {
        let cluster = json!({
            "apiVersion": "quorate.dev/v1alpha1", "kind": "RateLimitCluster",
            "metadata": {"name": "edge", "namespace": "shop", "uid": "u"}, "spec": spec,
        });
        validate(&serde_json::from_value::<RateLimitCluster>(cluster).unwrap()).unwrap()
    }

    /// Three pods of this generation that have loaded these keys.
    fn observed(generation: &str, keys: Option<&Keys>) -> Observation {
        let pod = |name: &str| -> Pod {
            let annotations = json!({"quorate.dev/template-generation": generation});
            let metadata = json!({"name": name, "annotations": annotations});
            serde_json::from_value(json!({"metadata": metadata, "spec": {"nodeName": "n", "containers": []}})).unwrap()
        };
        let answer = |name: &str| {
            let answer = json!({
                "clusterId": "c1", "node": "1", "leader": "1", "term": 1, "revision": 1, "members": [], "intents": [],
                "autopilot": null,
            });
            let mut answer: ClusterAnswer = serde_json::from_value(answer).unwrap();
            answer.keys = keys.map_or_else(KeysAnswer::default, Keys::loaded);
            (name.to_owned(), answer)
        };
        let names = ["edge-0", "edge-1", "edge-2"];
        Observation {
            pods: names.map(pod).into(),
            answers: names.map(answer).into(),
            keys: StoredKeys { keys: keys.cloned(), ..StoredKeys::default() },
            ..Observation::default()
        }
    }

    fn plan(spec: &Value, observation: &Observation) -> (Option<Keys>, Encryption) {
        plan_keys(&desired(spec), observation, Ok(None), SystemTime::now())
    }

    #[test]
    fn new_cluster_is_encrypted_and_one_of_version_0_1_has_no_keys() {
        let (keys, encryption) = plan(&json!({"version": "0.2.0"}), &Observation::default());
        assert!(keys.unwrap().is_encrypted() && encryption.is_encrypted);
        let (keys, encryption) = plan(&json!({"version": "0.1.0"}), &observed("1", None));
        assert_eq!((keys, encryption), (None, Encryption::default()));
        let (keys, _) = plan(&json!({"version": "0.2.0", "tls": {"mode": "Plain"}}), &Observation::default());
        assert!(keys.unwrap().is_plain());
    }

    #[test]
    fn cluster_from_before_encryption_stays_plain_until_the_spec_demands_it() {
        let record = |data: Value| Some(serde_json::from_value(json!({ "data": data })).unwrap());
        let mut observation = observed("1", None);
        observation.bootstrap_record = record(json!({"members": "{}"}));
        let (keys, _) = plan(&json!({"version": "0.2.0"}), &observation);
        let keys = keys.unwrap();
        assert!(keys.is_plain());
        let observation = Observation { bootstrap_record: observation.bootstrap_record, ..observed("2", Some(&keys)) };
        assert!(plan(&json!({"version": "0.2.0"}), &observation).0.unwrap() == keys);
        let (next, encryption) = plan(&json!({"version": "0.2.0", "tls": {}}), &observation);
        assert!(next.unwrap().is_rotating() && encryption.is_rotating && !encryption.is_encrypted);
    }

    #[test]
    fn encryption_neither_begins_nor_ends_because_the_field_was_removed() {
        let without = json!({"version": "0.2.0"});
        for (mode, is_encrypted) in [("Plain", false), ("Require", true)] {
            let keys = plan(&json!({"version": "0.2.0", "tls": {"mode": mode}}), &Observation::default()).0.unwrap();
            let mut observation = observed("2", Some(&keys));
            observation.bootstrap_record = is_encrypted.then(|| serde_json::from_value(json!({"data": {}})).unwrap());
            let (next, encryption) = plan(&without, &observation);
            assert!(next.unwrap() == keys && encryption.is_encrypted == is_encrypted, "{mode}");
        }
    }

    #[test]
    fn next_phase_waits_for_every_pod_that_may_run() {
        let spec = json!({"version": "0.2.0", "tls": {"rotate": "1"}});
        let first = plan(&json!({"version": "0.2.0"}), &Observation::default()).0.unwrap();
        let trusted = plan(&spec, &observed("2", Some(&first))).0.unwrap();
        let mut observation = observed("2", Some(&trusted));
        observation.answers.remove(1);
        let (same, encryption) = plan(&spec, &observation);
        assert!(same.unwrap() == trusted);
        assert_eq!(encryption.missing, ["edge-1"]);
        // It is not on a node yet, so it will start with the latest files.
        observation.pods[1].spec.as_mut().unwrap().node_name = None;
        assert!(plan(&spec, &observation).0.unwrap() != trusted);
    }

    #[test]
    fn missing_certificate_is_reported_and_changes_nothing() {
        let first = plan(&json!({"version": "0.2.0"}), &Observation::default()).0.unwrap();
        let desired = desired(&json!({"version": "0.2.0", "tls": {"issuer": "Secret", "secretName": "s"}}));
        let problem = Err("Secret shop/s does not exist".to_owned());
        let (keys, encryption) = plan_keys(&desired, &observed("2", Some(&first)), problem, SystemTime::now());
        assert!(keys.unwrap() == first);
        assert_eq!(encryption.problem.as_deref(), Some("Secret shop/s does not exist"));
    }

    #[test]
    fn encrypted_pods_are_not_replaced_by_pods_without_keys() {
        let encrypted = plan(&json!({"version": "0.2.0"}), &Observation::default()).0.unwrap();
        let mut pinned = desired(&json!({"version": "0.2.0", "podTemplate": {"generation": 1}}));
        keep_keys_while_encrypted(&mut pinned, Some(&encrypted)).unwrap();
        assert_eq!(pinned.template_generation, Generation::Two);
        let (next, _) = plan_keys(&pinned, &observed("2", Some(&encrypted)), Ok(None), SystemTime::now());
        assert!(next.unwrap().is_rotating(), "encryption ends first");
        // Once nodes send nothing encrypted, pods without keys replace them, and end the last phase.
        let plain = DesiredKeys { is_encrypted: false, ..wanted(&pinned, &Observation::default(), None) };
        let last = (0..3).fold(encrypted.clone(), |keys, _| keys.next(&plain, true, true, SystemTime::now()).unwrap());
        assert!(last.is_plain() && last.is_rotating());
        let pods = Observation { keys: observed("1", Some(&last)).keys, ..observed("1", None) };
        assert!(!plan_keys(&pinned, &pods, Ok(None), SystemTime::now()).0.unwrap().is_rotating());
        let mut older = desired(&json!({"version": "0.1.0"}));
        let error = keep_keys_while_encrypted(&mut older, Some(&encrypted)).unwrap_err().to_string();
        assert!(error.starts_with("spec.version: 0.1.0 has no encryption"), "{error}");
        let plain =
            Keys::new("u", &DesiredKeys { is_encrypted: false, ..wanted(&older, &Observation::default(), None) })
                .unwrap();
        assert_eq!(keep_keys_while_encrypted(&mut older, Some(&plain)), Ok(()));
    }
}
