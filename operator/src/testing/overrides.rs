//! The overrides that the nodes share, and `QuotaOverrides` for the tests of their controller.

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode, Uri};
use quorate_api::http::policy_ref;
use quorate_api::overrides::OverrideView;
use quorate_api::{ParsedBatch, parse_override, parse_override_batch};
use quorate_limits::{Owner, StoredOverride};
use serde_json::{Value, json};

use super::FakeKubernetes;
use super::policies::node;

/// The size of a page, small enough that tests need several.
const PAGE: usize = 100;

#[derive(Default)]
pub(super) struct SharedOverrides {
    revision: u64,
    /// By `namespace/name`.
    stored: BTreeMap<String, StoredOverride>,
    /// The number of overrides that a namespace may have.
    share: Option<usize>,
    /// The number of entries in each batch that was sent.
    sent: Vec<usize>,
}

impl SharedOverrides {
    pub fn answer(&mut self, cluster_id: &Value, method: &Method, uri: &Uri, body: &[u8]) -> (StatusCode, Value) {
        let parameter =
            |name: &str| uri.query()?.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        let own = self.stored.iter().filter(|(_, stored)| stored.owner == Owner::Operator);
        let answer = match uri.path() {
            "/v1/overrides:batch" if method == Method::POST => {
                return self.change(cluster_id, parse_override_batch(body).unwrap());
            }
            "/v1/overrides:digests" => {
                let mut totals: BTreeMap<&str, (u64, u64, u64)> = BTreeMap::new();
                for (_, StoredOverride { definition, is_expired, .. }) in own {
                    let (count, expired, sum) = totals.entry(&definition.name.namespace).or_default();
                    (*count, *expired) = (*count + 1, *expired + u64::from(*is_expired));
                    *sum = sum.wrapping_add(definition.digest());
                }
                let digest = |(count, expired, sum)| json!({ "count": count, "expired": expired, "digest": format!("{sum:016x}") });
                let namespaces: BTreeMap<_, _> =
                    totals.into_iter().map(|(name, totals)| (name, digest(totals))).collect();
                json!({ "clusterId": cluster_id, "revision": self.revision, "namespaces": namespaces })
            }
            "/v1/overrides" => {
                let listed = own.filter(|(name, stored)| {
                    parameter("namespace") == Some(&stored.definition.name.namespace)
                        && Some(name.as_str()) > parameter("after")
                });
                let page: Vec<_> = listed.take(PAGE).collect();
                let views: Vec<_> = page.iter().map(|(_, stored)| OverrideView::of(stored, None, &[])).collect();
                json!({ "overrides": views, "next": page.get(PAGE - 1).map(|(name, _)| name) })
            }
            one => match self.stored.get(one.trim_start_matches("/v1/overrides/")) {
                Some(stored) => json!(OverrideView::of(stored, None, &[])),
                None => return (StatusCode::NOT_FOUND, json!({ "error": "no such override" })),
            },
        };
        (StatusCode::OK, answer)
    }

    fn change(
        &mut self,
        cluster_id: &Value,
        ParsedBatch { cluster_id: meant, change }: ParsedBatch,
    ) -> (StatusCode, Value) {
        assert_eq!((&json!(meant), change.owner), (cluster_id, Owner::Operator));
        self.sent.push(change.put.len() + change.delete.len());
        let mut next = self.stored.clone();
        for name in &change.delete {
            next.remove(&policy_ref(name));
        }
        for (position, definition) in change.put.into_iter().enumerate() {
            let name = policy_ref(&definition.name);
            let prefix = format!("{}/", definition.name.namespace);
            let stored =
                StoredOverride { definition, owner: change.owner, revision: self.revision + 1, is_expired: false };
            if next.insert(name, stored).is_some_and(|before| before.owner != change.owner) {
                let fault = json!({ "path": format!("put[{position}]"), "message": "it belongs to the owner direct" });
                return (StatusCode::CONFLICT, json!({ "error": "refused", "faults": [fault] }));
            }
            if self.share.is_some_and(|share| next.keys().filter(|name| name.starts_with(&prefix)).count() > share) {
                return (StatusCode::CONFLICT, json!({ "error": "the namespace is full" }));
            }
        }
        (self.stored, self.revision) = (next, self.revision + 1);
        (StatusCode::OK, json!({ "revision": self.revision }))
    }
}

impl FakeKubernetes {
    /// The overrides on the nodes, as `NAMESPACE/NAME=LIMIT`.
    pub fn overrides(&self) -> Vec<String> {
        let limit = |stored: &StoredOverride| stored.definition.limits[0].limit.unwrap();
        self.inner().overrides.stored.iter().map(|(name, stored)| format!("{name}={}", limit(stored))).collect()
    }

    /// Writes an override on the nodes, as another client would.
    pub fn set_override(&self, owner: Owner, object: &Value) {
        let document = json!({
            "apiVersion": object["apiVersion"], "kind": object["kind"], "spec": object["spec"],
            "metadata": { "namespace": object["metadata"]["namespace"], "name": object["metadata"]["name"] },
        });
        let definition = parse_override(document.to_string().as_bytes(), false).unwrap();
        let overrides = &mut self.inner().overrides;
        overrides.revision += 1;
        let stored = StoredOverride { definition, owner, revision: overrides.revision, is_expired: false };
        overrides.stored.insert(policy_ref(&stored.definition.name), stored);
    }

    pub fn delete_override(&self, name: &str) {
        let overrides = &mut self.inner().overrides;
        overrides.revision += 1;
        overrides.stored.remove(name).unwrap();
    }

    pub fn expire_override(&self, name: &str) {
        let overrides = &mut self.inner().overrides;
        overrides.revision += 1;
        overrides.stored.get_mut(name).unwrap().is_expired = true;
    }

    /// Sets the number of overrides that a namespace may have.
    pub fn set_override_share(&self, share: usize) {
        self.inner().overrides.share = Some(share);
    }

    /// The number of entries in each batch that the nodes have received since the last call.
    pub fn batches(&self) -> Vec<usize> {
        std::mem::take(&mut self.inner().overrides.sent)
    }

    /// Sets the versions of the three members.
    pub fn set_versions(&self, versions: [&str; 3]) {
        for ordinal in 0..3 {
            let mut answer = node(ordinal);
            for (member, version) in versions.into_iter().enumerate() {
                answer["members"][member]["version"] = version.into();
            }
            self.set_node(ordinal, Some(answer));
        }
    }
}

/// An override `NAMESPACE/NAME` that gives the client `NAME` this limit per minute.
pub fn quota_override(name: &str, policy: &str, limit: u64) -> Value {
    let (namespace, name) = name.split_once('/').unwrap();
    json!({
        "apiVersion": "quorate.dev/v1alpha1",
        "kind": "QuotaOverride",
        "metadata": { "name": name, "namespace": namespace, "uid": format!("uid-{name}"), "generation": 1 },
        "spec": {
            "policyRef": { "name": policy },
            "match": [{ "key": "client_id", "exact": name }],
            "limits": [{ "name": "minute", "limit": limit }],
        }
    })
}

pub fn override_path(name: &str) -> String {
    let (namespace, name) = name.split_once('/').unwrap();
    format!("/apis/quorate.dev/v1alpha1/namespaces/{namespace}/quotaoverrides/{name}")
}

/// Creates such a [`quota_override`].
pub fn create_override(kubernetes: &FakeKubernetes, name: &str, policy: &str, limit: u64) {
    kubernetes.put(&override_path(name), quota_override(name, policy, limit));
}

/// Changes these fields of an override's spec.
pub fn edit_override(kubernetes: &FakeKubernetes, name: &str, fields: &Value) {
    let generation = kubernetes.get(&override_path(name)).unwrap()["metadata"]["generation"].as_i64().unwrap();
    kubernetes.change(&override_path(name), &json!({ "metadata": { "generation": generation + 1 }, "spec": fields }));
}

/// The reason and the message of the condition `Enforced` of an override's current generation.
pub fn enforced(kubernetes: &FakeKubernetes, name: &str) -> (String, String) {
    let object = kubernetes.get(&override_path(name)).unwrap();
    let is_current = object["status"]["observedGeneration"] == object["metadata"]["generation"];
    let text = |field: &str| {
        object["status"]["conditions"][1][field].as_str().filter(|_| is_current).unwrap_or_default().to_owned()
    };
    (text("reason"), text("message"))
}
