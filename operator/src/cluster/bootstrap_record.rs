//! The record of how a cluster was bootstrapped: a `ConfigMap` that is created and never changed, so only the first
//! operator to create it determines the initial members.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use quorate_api::http::HexId;
use serde_json::json;

use super::build::owned;
use super::validate::DesiredCluster;
use crate::template_generation::Generation;

/// The key of the initial members as JSON, pod to id.
const MEMBERS_KEY: &str = "members";
/// The key of the id of a cluster that existed before its `RateLimitCluster`.
const ADOPTED_KEY: &str = "adopted";
/// The key of the backup from which that cluster was restored.
const RESTORED_KEY: &str = "restored";
/// The key that exists if the nodes of this cluster encrypt unless the spec says otherwise.
const ENCRYPTED_KEY: &str = "encrypted";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapRecord {
    /// With exactly these members, id to pod.
    Members(BTreeMap<u64, String>),
    /// The cluster with this id existed before its `RateLimitCluster`.
    Adopted(String),
    /// The cluster with this id was restored from this backup. Older operators read it as adopted.
    Restored { cluster: String, from: String },
    /// The `ConfigMap` exists but cannot be parsed.
    Invalid,
}

impl BootstrapRecord {
    pub fn from_config_map(map: &ConfigMap) -> Self {
        let text = |key| map.data.as_ref().and_then(|data| data.get(key));
        if let Some((cluster, from)) = text(ADOPTED_KEY).cloned().zip(text(RESTORED_KEY).cloned()) {
            return Self::Restored { cluster, from };
        }
        if let Some(cluster) = text(ADOPTED_KEY) {
            return Self::Adopted(cluster.clone());
        }
        let members: Option<BTreeMap<String, HexId>> =
            text(MEMBERS_KEY).and_then(|text| serde_json::from_str(text).ok());
        match members {
            Some(members) if !members.is_empty() => {
                Self::Members(members.into_iter().map(|(pod, id)| (id.0, pod)).collect())
            }
            _ => Self::Invalid,
        }
    }

    /// Builds the `ConfigMap`. For an invalid record it is empty.
    pub fn to_config_map(&self, desired: &DesiredCluster) -> ConfigMap {
        let mut data = match self {
            Self::Members(members) => {
                let members: BTreeMap<&str, HexId> =
                    members.iter().map(|(id, pod)| (pod.as_str(), HexId(*id))).collect();
                BTreeMap::from([(MEMBERS_KEY.to_owned(), json!(members).to_string())])
            }
            Self::Adopted(cluster) => BTreeMap::from([(ADOPTED_KEY.to_owned(), cluster.clone())]),
            Self::Restored { cluster, from } => {
                BTreeMap::from([(ADOPTED_KEY.to_owned(), cluster.clone()), (RESTORED_KEY.to_owned(), from.clone())])
            }
            Self::Invalid => BTreeMap::new(),
        };
        if desired.template_generation != Generation::One {
            data.insert(ENCRYPTED_KEY.to_owned(), "true".to_owned());
        }
        ConfigMap {
            metadata: owned(desired, desired.names.bootstrap_record()),
            data: Some(data),
            immutable: Some(true),
            binary_data: None,
        }
    }
}

/// Whether nodes encrypt if the spec does not say it. A cluster that existed before encryption does not begin with it
/// just because the operator is newer.
pub fn is_encrypted_by_default(record: Option<&ConfigMap>) -> bool {
    record.is_none_or(|map| map.data.as_ref().is_some_and(|data| data.contains_key(ENCRYPTED_KEY)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_bootstrap_record_is_not_a_missing_one() {
        let parse = |data| {
            let map = serde_json::from_value(json!({"data": data})).unwrap();
            BootstrapRecord::from_config_map(&map)
        };
        for data in
            [json!({}), json!({"members": "{}"}), json!({"members": "edge-0"}), json!({"members": r#"{"edge-0":"x"}"#})]
        {
            assert_eq!(parse(data), BootstrapRecord::Invalid);
        }
        assert_eq!(parse(json!({"adopted": "c1"})), BootstrapRecord::Adopted("c1".to_owned()));
    }
}
