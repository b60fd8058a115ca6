//! What the operator keeps of a `QuotaPolicy`. It is computed once for each version, and its size does not depend on
//! the resource's, which anybody who may edit a namespace can choose.

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use kube::{Resource, ResourceExt as _};
use quorate_api::spec::{DEFAULT_NAMESPACE, Enforcement, PolicyDocument};
use quorate_crds::conditions::MESSAGE_CHARS_MAX;
use quorate_crds::{QuotaPolicy, QuotaPolicyStatus, Reason};
use quorate_limits::{Policy, PolicyName};
use serde::{Deserialize, Deserializer};
use siphasher::sip128::SipHasher13;

use super::admission::Rejection;
use super::describe::{limits_text, warnings_text};
use super::shares::Size;
use crate::context::PolicyObject;
use crate::names::{ClusterKey, USE_EVENTS};

/// A larger document is not cached, but read from the API server when it has to be sent.
const DOCUMENT_BYTES_MAX: usize = 1024;
/// The memory of a cached policy without its texts: the summary, a status, and its entries in maps.
const FIXED_BYTES: usize = 1200;

/// A valid policy, reduced to what is needed to compare and to count it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    pub digest: u128,
    pub size: Size,
    /// Whether a cluster refuses it while it has members of the first release.
    pub needs_feature_level: bool,
}

impl Fingerprint {
    /// Also returns the policy as JSON, as nodes take it.
    pub fn of(policy: &Policy) -> (Self, String) {
        // A document has only strings as keys, so this cannot fail.
        let json = serde_json::to_string(&PolicyDocument::from(policy)).unwrap_or_default();
        // The size is that of the disabled policy, so that disabling never needs capacity.
        let to_disable = match policy.enforcement {
            Enforcement::Enforce => "Disabled".len() - "Enforce".len(),
            Enforcement::Shadow => "Disabled".len() - "Shadow".len(),
            Enforcement::Disabled => 0,
        };
        // One more byte each: a comma in the request, and the owner in the nodes' table.
        let size = Size::of_policy(json.len() + to_disable + 1, policy.encoded_bytes() + 1);
        let digest = SipHasher13::new().hash(json.as_bytes()).as_u128();
        (Self { digest, size, needs_feature_level: policy.feature_level() > 0 }, json)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct PolicySummary {
    /// The name that the policy has in the limiters.
    pub name: PolicyName,
    pub uid: Option<String>,
    pub generation: Option<i64>,
    /// See [`version_of`].
    pub version: u64,
    pub created: Option<Timestamp>,
    /// The cluster that it names; `None` if `clusterRef` cannot be parsed, so that any cluster may have it.
    pub cluster: Option<ClusterKey>,
    /// `None` if the spec cannot be parsed.
    pub domain: Option<String>,
    /// The policy, or why no cluster can take it.
    pub content: Result<Fingerprint, Rejection>,
    /// The policy as JSON, if it is valid and small.
    pub document: Option<Box<str>>,
    pub enforcement: Enforcement,
    /// For `status.limits`.
    pub limits: String,
    /// For the condition `Accepted`.
    pub warnings: String,
    pub wants_use_events: bool,
    pub status: Option<QuotaPolicyStatus>,
}

impl PolicySummary {
    pub fn of(resource: &PolicyObject) -> Self {
        let (content, json) = match convert(resource) {
            Ok((fingerprint, json)) => (Ok(fingerprint), Some(json)),
            Err(rejection) => (Err(Rejection::new(rejection.reason, bounded(&rejection.message))), None),
        };
        Self {
            name: PolicyName {
                namespace: resource.namespace().unwrap_or_else(|| DEFAULT_NAMESPACE.to_owned()),
                name: resource.name_any(),
            },
            uid: resource.uid(),
            generation: resource.metadata.generation,
            version: version_of(&resource.metadata),
            created: resource.metadata.creation_timestamp.as_ref().map(|time| time.0),
            cluster: resource.has_read("spec.clusterRef").then(|| ClusterKey::named_by(resource)),
            domain: resource.is_whole().then(|| bounded(&resource.spec.domain)),
            content,
            document: json.filter(|json| json.len() <= DOCUMENT_BYTES_MAX).map(|json| json.as_str().into()),
            enforcement: resource.spec.enforcement,
            limits: limits_text(&resource.spec),
            warnings: bounded(&warnings_text(&resource.spec)),
            wants_use_events: resource.annotations().get(USE_EVENTS).is_some_and(|value| value == "true"),
            status: resource.status.clone(),
        }
    }

    /// An estimate of its memory in bytes, including the copies of its texts that its status will have.
    pub fn bytes(&self) -> usize {
        let error = self.content.as_ref().err().map_or(0, |rejection| rejection.message.len());
        let repeated = self.name.namespace.len()
            + self.name.name.len()
            + self.domain.as_ref().map_or(0, String::len)
            + self.limits.len()
            + self.warnings.len()
            + error;
        FIXED_BYTES + self.document.as_ref().map_or(0, |json| json.len()) + 4 * repeated
    }

    /// The metadata that identifies the resource.
    pub fn metadata(&self) -> ObjectMeta {
        let PolicyName { namespace, name } = self.name.clone();
        ObjectMeta { namespace: Some(namespace), name: Some(name), uid: self.uid.clone(), ..ObjectMeta::default() }
    }

    /// The status and the reason of the condition `Accepted`, if it describes this generation.
    pub fn accepted(&self) -> Option<(&str, &str)> {
        let status = self.status.as_ref().filter(|status| status.observed_generation == self.generation)?;
        let condition = status.conditions.iter().find(|condition| condition.type_ == "Accepted")?;
        Some((&condition.status, &condition.reason))
    }

    pub fn is_reported_as_accepted(&self) -> bool {
        self.accepted().is_some_and(|(status, _)| status == "True")
    }
}

/// The version of an object. It increases, also from a deleted object to a new one with the same name.
pub fn version_of(metadata: &ObjectMeta) -> u64 {
    metadata.resource_version.as_deref().and_then(|version| version.parse().ok()).unwrap_or(0)
}

/// Converts a resource to the JSON that nodes take.
pub fn convert(resource: &PolicyObject) -> Result<(Fingerprint, String), Rejection> {
    if !resource.is_whole() {
        return Err(invalid_or_unsupported(resource));
    }
    let policy =
        Policy::try_from(&**resource).map_err(|invalid| Rejection::new(Reason::Invalid, invalid.to_string()))?;
    Ok(Fingerprint::of(&policy))
}

/// Fields that only a newer CRD has require a newer operator. All other errors are errors of the policy.
fn invalid_or_unsupported(resource: &PolicyObject) -> Rejection {
    let errors: Vec<_> = resource.errors().iter().map(ToString::to_string).collect();
    match resource.unknown() {
        [] => Rejection::new(
            Reason::Invalid,
            format!(
                "the policy is invalid: {}; correct it, or upgrade the operator if the policy is for a newer version",
                errors.join("; ")
            ),
        ),
        unknown => Rejection::new(
            Reason::Unsupported,
            format!(
                "this operator does not support {}; upgrade the operator to the version of the CRDs, or remove that \
                 part",
                unknown.join(", ")
            ),
        ),
    }
}

fn bounded(text: &str) -> String {
    text[..text.floor_char_boundary(MESSAGE_CHARS_MAX)].to_owned()
}

/// A `QuotaPolicy` that is summarized while it is parsed, so that a list never has whole objects.
#[derive(Clone, Debug)]
pub struct WatchedPolicy {
    /// Only the version, and whether it is being deleted.
    metadata: ObjectMeta,
    pub summary: PolicySummary,
}

impl<'de> Deserialize<'de> for WatchedPolicy {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let resource = PolicyObject::deserialize(deserializer)?;
        let metadata = ObjectMeta {
            resource_version: resource.resource_version(),
            deletion_timestamp: resource.metadata.deletion_timestamp.clone(),
            ..ObjectMeta::default()
        };
        Ok(Self { metadata, summary: PolicySummary::of(&resource) })
    }
}

impl Resource for WatchedPolicy {
    type DynamicType = ();
    type Scope = <QuotaPolicy as Resource>::Scope;

    fn kind(dynamic: &()) -> Cow<'_, str> {
        QuotaPolicy::kind(dynamic)
    }

    fn group(dynamic: &()) -> Cow<'_, str> {
        QuotaPolicy::group(dynamic)
    }

    fn version(dynamic: &()) -> Cow<'_, str> {
        QuotaPolicy::version(dynamic)
    }

    fn plural(dynamic: &()) -> Cow<'_, str> {
        QuotaPolicy::plural(dynamic)
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}
