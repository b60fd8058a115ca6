//! The labels and annotations that a `RateLimitCluster` passes on to its objects.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::pod_schemas::{self, foreign_keys};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InheritedMetadata {
    /// Labels of every object. Those in `podTemplate` and `backup` take precedence.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "pod_schemas::labels")]
    #[x_kube(validation = foreign_keys())]
    pub labels: BTreeMap<String, String>,
    /// Annotations of every object. Those in `podTemplate`, `service` and `backup` take precedence. The operator
    /// reserves `argocd.argoproj.io/sync-options` and `compare-options`, to keep Argo CD from deleting volumes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "pod_schemas::annotations")]
    #[x_kube(validation = foreign_keys(), validation = claims_stay_protected())]
    pub annotations: BTreeMap<String, String>,
}

impl InheritedMetadata {
    pub fn is_empty(&self) -> bool {
        self.labels.is_empty() && self.annotations.is_empty()
    }
}

fn claims_stay_protected() -> kube::core::Rule {
    kube::core::Rule::new(
        "!('argocd.argoproj.io/sync-options' in self || 'argocd.argoproj.io/compare-options' in self)",
    )
    .message(
        "argocd.argoproj.io/sync-options and compare-options are reserved for the operator, which keeps Argo CD from \
             deleting volumes; remove them",
    )
}
