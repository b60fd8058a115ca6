//! The nodes: their responses, and the policies that they share.

use std::collections::BTreeMap;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::header::HOST;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::IntoResponse;
use serde_json::{Value, json};

use super::{FakeKubernetes, merge};

/// The policies as nodes return them, by namespace and name, and their revision; 0 if a test does not use them.
#[derive(Default)]
pub(super) struct SharedPolicies {
    pub revision: u64,
    pub rows: BTreeMap<String, Value>,
    /// The bindings in the same form. They share the revision.
    pub bindings: BTreeMap<String, Value>,
    /// Fields that nodes add to each spec, as newer nodes would.
    pub added: Value,
    /// The number of policies in each set that was sent.
    pub sent: Vec<usize>,
}

impl SharedPolicies {
    /// Replaces all policies of the owner.
    pub fn apply(&mut self, owner: &str, policies: &[Value]) {
        self.revision += u64::from(replace(&mut self.rows, self.revision + 1, owner, policies, true));
    }

    pub fn apply_bindings(&mut self, owner: &str, bindings: &[Value], prune: bool) {
        self.revision += u64::from(replace(&mut self.bindings, self.revision + 1, owner, bindings, prune));
    }
}

/// Returns whether any row has changed. Those get this revision.
fn replace(rows: &mut BTreeMap<String, Value>, revision: u64, owner: &str, documents: &[Value], prune: bool) -> bool {
    let old = rows.clone();
    rows.retain(|_, row| !prune || row["owner"] != owner);
    for document in documents {
        let metadata = &document["metadata"];
        let name = [&metadata["namespace"], &metadata["name"]].map(|text| text.as_str().unwrap()).join("/");
        let before = old.get(&name).filter(|row| row["owner"] == owner && row["spec"] == document["spec"]);
        let revision = before.map_or(json!(revision), |row| row["revision"].clone());
        rows.insert(
            name,
            json!({"metadata": metadata, "spec": document["spec"], "owner": owner, "revision": revision}),
        );
    }
    *rows != old
}

/// Responds for the node with the requested address.
pub(super) async fn node(
    State(kubernetes): State<FakeKubernetes>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> axum::response::Response {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    let address: std::net::SocketAddrV4 = host.parse().unwrap();
    let number = address.ip().octets()[3];
    let mut inner = kubernetes.inner();
    if method == Method::GET {
        inner.reads.push(format!("node {} {}", number - 1, uri.path()));
    } else {
        inner.writes.push(format!("{method} node {} {}", number - 1, uri.path()));
    }
    if let Some((status, answer)) = inner.instead(&format!("{method} node {} {}", number - 1, uri.path())) {
        return (StatusCode::from_u16(status).unwrap(), axum::Json(answer)).into_response();
    }
    let Some(mut answer) = inner.nodes.get(&number).cloned() else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    if uri.path().starts_with("/v1/overrides") {
        let (status, answer) = inner.overrides.answer(&answer["clusterId"], &method, &uri, &body);
        return (status, axum::Json(answer)).into_response();
    }
    let policies = &mut inner.policies;
    match (method, uri.path()) {
        (Method::POST, "/v1/policies:apply") => {
            let set: Value = serde_json::from_slice(&body).unwrap();
            if let Some(bindings) = set["bindings"].as_array().filter(|_| set["clusterId"] == answer["clusterId"]) {
                policies.apply_bindings(set["owner"].as_str().unwrap(), bindings, set["prune"] != false);
                return axum::Json(json!({"revision": policies.revision})).into_response();
            }
            if set["clusterId"] == answer["clusterId"] {
                let new = set["policies"].as_array().unwrap();
                policies.sent.push(new.len());
                let kept = policies.rows.values().filter(|row| set["prune"] == false && row["owner"] == set["owner"]);
                let all: Vec<_> = kept.chain(new).cloned().collect();
                policies.apply(set["owner"].as_str().unwrap(), &all);
                return axum::Json(json!({"revision": policies.revision})).into_response();
            }
        }
        (Method::GET, "/v1/policies") => {
            let mut rows: Vec<_> = policies.rows.values().cloned().collect();
            for row in rows.iter_mut().filter(|_| !policies.added.is_null()) {
                merge(&mut row["spec"], &policies.added);
            }
            return axum::Json(json!({"revision": policies.revision, "policies": rows})).into_response();
        }
        (Method::GET, "/v1/bindings") => {
            let rows: Vec<_> = policies.bindings.values().collect();
            return axum::Json(json!({"revision": policies.revision, "bindings": rows})).into_response();
        }
        (Method::GET, "/v1/denied") => {
            let counts = inner.denied.get(&number).cloned().unwrap_or_else(|| json!({}));
            return axum::Json(json!({"policies": counts, "isComplete": true})).into_response();
        }
        (Method::GET, _) => {
            // A member without a revision in the test's response has applied everything.
            for member in answer["members"].as_array_mut().unwrap().iter_mut().filter(|_| policies.revision > 0) {
                if member["reachable"] == true && member["appliedRevision"].is_null() {
                    member["appliedRevision"] = policies.revision.into();
                }
            }
            if policies.revision > 0 {
                answer["revision"] = policies.revision.into();
            }
            return axum::Json(answer).into_response();
        }
        _ => {}
    }
    (StatusCode::CONFLICT, axum::Json(json!({"error": "the test rejects this"}))).into_response()
}
