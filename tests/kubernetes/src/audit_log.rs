//! Compares the operator's permissions with its requests, which are in the audit log of the API server.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::PathBuf;

use k8s_openapi::api::rbac::v1::{ClusterRole, PolicyRule, Role};
use kube::{Api, Client};
use serde::Deserialize;
use serde_json::Value;

use super::objects::{NAMESPACE, OPERATOR};

/// A permission in a role, or the permission that a request needs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Permission {
    /// The API group; empty for the core group.
    pub group: String,
    /// The resource, with its subresource if it has one: `pods/eviction`.
    pub resource: String,
    /// `get`, `list`, `watch`, `create`, …
    pub verb: String,
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { group, resource, verb } = self;
        write!(f, "{verb} {resource}{}{group}", if group.is_empty() { "" } else { "." })
    }
}

/// Follows the audit log while it grows. It would miss a rotation, which `lib/control-plane.sh` prevents with a large maximum size.
#[derive(Debug)]
pub struct AuditLog {
    path: PathBuf,
    offset: u64,
    rest: String,
    used: BTreeSet<Permission>,
}

/// An entry of the audit log.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Request {
    verb: String,
    user: User,
    object_ref: Option<Object>,
    response_status: Option<ResponseStatus>,
    #[serde(default)]
    annotations: Value,
}

#[derive(Debug, Deserialize)]
struct User {
    username: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Object {
    api_group: String,
    resource: String,
    subresource: String,
    namespace: String,
    name: String,
}

#[derive(Debug, Deserialize)]
struct ResponseStatus {
    #[serde(default)]
    code: u16,
    #[serde(default)]
    message: String,
}

impl AuditLog {
    /// Reads the audit log at this path from the beginning.
    pub fn new(path: PathBuf) -> Self {
        Self { path, offset: 0, rest: String::new(), used: BTreeSet::new() }
    }

    /// Reads the new entries. Returns the operator's requests that were forbidden.
    pub fn read_new_entries(&mut self) -> Vec<String> {
        let mut file = match std::fs::File::open(&self.path) {
            Ok(file) => file,
            // The API server creates the file with the first request.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return vec![],
            Err(error) => panic!("{}: {error}", self.path.display()),
        };
        file.seek(SeekFrom::Start(self.offset)).expect("a file");
        self.offset += file.read_to_string(&mut self.rest).expect("text") as u64;
        let end = self.rest.rfind('\n').map_or(0, |newline| newline + 1);
        let lines: String = self.rest.drain(..end).collect();
        lines.lines().filter_map(|line| self.add(&serde_json::from_str(line).expect("a request"))).collect()
    }

    /// Records a request of the operator. Returns a description if it was forbidden.
    fn add(&mut self, request: &Request) -> Option<String> {
        if request.user.username != format!("system:serviceaccount:{NAMESPACE}:{OPERATOR}") {
            return None;
        }
        let object = request.object_ref.as_ref()?;
        let resource = [object.resource.as_str(), object.subresource.as_str()].join("/");
        let permission = Permission {
            group: object.api_group.clone(),
            resource: resource.trim_end_matches('/').to_owned(),
            verb: request.verb.clone(),
        };
        // These refusals are temporary. Nobody can create objects in a terminating namespace, and for some seconds
        // after a definition is created the API server cannot check whether its objects may be owners.
        // A claim is refused until its storage class allows expansion.
        let temporary = ["being terminated", "cannot find RESTMapping", "must support resize"];
        let is_forbidden = |response: &ResponseStatus| {
            response.code == 403 && !temporary.iter().any(|words| response.message.contains(words))
        };
        if request.annotations["authorization.k8s.io/decision"] == "forbid"
            || request.response_status.as_ref().is_some_and(is_forbidden)
        {
            return Some(format!("{permission}, {} in {:?}", object.name, object.namespace));
        }
        // An apply that creates the object also needs the permission to create.
        if permission.verb == "patch" && request.response_status.as_ref().is_some_and(|response| response.code == 201) {
            self.used.insert(Permission { verb: "create".to_owned(), ..permission.clone() });
        }
        self.used.insert(permission);
        None
    }

    /// The highest number of times that the operator wrote the status of any one object of this resource in a
    /// namespace.
    pub fn most_status_writes(&self, resource: &str, namespace: &str) -> usize {
        let text = std::fs::read_to_string(&self.path).unwrap_or_else(|e| panic!("{}: {e}", self.path.display()));
        let mut writes: BTreeMap<String, usize> = BTreeMap::new();
        // The last line may be incomplete.
        for request in text.lines().filter_map(|line| serde_json::from_str::<Request>(line).ok()) {
            let is_written = request.response_status.is_some_and(|response| response.code < 300);
            let object = request.object_ref.filter(|object| {
                (object.resource.as_str(), object.subresource.as_str(), object.namespace.as_str())
                    == (resource, "status", namespace)
            });
            if let Some(object) = object.filter(|_| is_written) {
                *writes.entry(object.name).or_default() += 1;
            }
        }
        writes.values().copied().max().unwrap_or(0)
    }

    /// The operator's requests for objects of a namespace so far, in order: `get statefulsets`.
    pub fn requests(&self, namespace: &str) -> Vec<String> {
        let text = std::fs::read_to_string(&self.path).unwrap_or_else(|e| panic!("{}: {e}", self.path.display()));
        let requests = text.lines().filter(|line| line.contains(namespace));
        let requests = requests.filter_map(|line| serde_json::from_str::<Request>(line).ok()).filter_map(|request| {
            let object = request.object_ref.filter(|object| object.namespace == namespace)?;
            Some(format!("{} {}", request.verb, object.resource))
        });
        requests.collect()
    }

    /// Whether the entries that were read show the use of a permission, such as `watch pods`.
    pub fn has_used(&self, permission: &str) -> bool {
        self.used.iter().any(|used| used.to_string() == permission)
    }

    /// The permissions that the operator has and has not used so far.
    pub async fn unused(&self, client: &Client) -> Vec<String> {
        let role = Api::<ClusterRole>::all(client.clone()).get(OPERATOR).await.expect("the operator's ClusterRole");
        let lease = Api::<Role>::namespaced(client.clone(), NAMESPACE).get(&format!("{OPERATOR}-lease")).await;
        let rules =
            role.rules.unwrap_or_default().into_iter().chain(lease.expect("its Role").rules.unwrap_or_default());
        let mut granted = rules.flat_map(|rule| granted(&rule)).collect::<BTreeSet<_>>();
        // The API server checks these permissions when an owner reference is set or changed, but does not log the check.
        granted.retain(|Permission { resource, verb, .. }| {
            resource != "ratelimitclusters/finalizers"
                && (resource.as_str(), verb.as_str()) != ("networkpolicies", "delete")
        });
        granted.difference(&self.used).map(ToString::to_string).collect()
    }
}

fn granted(rule: &PolicyRule) -> Vec<Permission> {
    let mut permissions = vec![];
    for group in rule.api_groups.iter().flatten() {
        for resource in rule.resources.iter().flatten() {
            for verb in &rule.verbs {
                permissions.push(Permission { group: group.clone(), resource: resource.clone(), verb: verb.clone() });
            }
        }
    }
    permissions
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use serde_json::json;

    use super::*;

    fn request(verb: &str, resource: &str, code: u16, decision: &str) -> String {
        let request = json!({
            "verb": verb, "user": {"username": "system:serviceaccount:quorate-system:quorate-operator"},
            "objectRef": {"resource": resource, "apiGroup": "apps", "name": "edge", "namespace": "shop"},
            "responseStatus": {"code": code}, "annotations": {"authorization.k8s.io/decision": decision},
        });
        format!("{request}\n")
    }

    #[test]
    fn forbidden_requests_are_returned_and_allowed_ones_recorded() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let mut log = AuditLog::new(file.path().to_owned());
        let (first, second) =
            (request("patch", "statefulsets", 201, "allow"), request("list", "secrets", 403, "forbid"));
        file.write_all(first.as_bytes()).unwrap();
        file.write_all(&second.as_bytes()[..20]).unwrap();
        assert!(log.read_new_entries().is_empty());
        file.write_all(&second.as_bytes()[20..]).unwrap();
        assert_eq!(log.read_new_entries(), ["list secrets.apps, edge in \"shop\""]);
        let used: Vec<_> = log.used.iter().map(ToString::to_string).collect();
        assert_eq!(used, ["create statefulsets.apps", "patch statefulsets.apps"]);
    }
}
