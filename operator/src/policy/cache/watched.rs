//! What the cache needs to know about a resource, and how a watch returns them: as summaries.

use std::borrow::Cow;
use std::fmt::Debug;
use std::hash::Hash;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use quorate_api::spec::DEFAULT_NAMESPACE;
use quorate_crds::conditions::MESSAGE_CHARS_MAX;
use quorate_crds::{FromApiServer, Reason};
use quorate_limits::PolicyName;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};

use crate::policy::admission::Rejection;

/// What the operator keeps of a resource. Its size does not depend on the resource's.
pub trait Summary: Clone + Debug + PartialEq + Send + Sync + 'static {
    type Resource: Resource<DynamicType = ()> + DeserializeOwned;
    /// What the resource refers to: the cluster of a policy, the policy of an override.
    type Group: Clone + Debug + Eq + Hash;

    /// The memory for the summaries of one namespace.
    const NAMESPACE_BYTES_MAX: usize;

    fn new(resource: &Self::Resource) -> Self;

    fn name(&self) -> &PolicyName;

    fn version(&self) -> ObjectVersion<'_>;

    /// `None` if the reference cannot be parsed.
    fn group(&self) -> Option<&Self::Group>;

    /// An estimate of its memory in bytes. It does not change with the status.
    fn bytes(&self) -> usize;

    /// The type, the status and the reason of each condition.
    fn conditions(&self) -> impl Iterator<Item = [&str; 3]>;

    /// This summary with the status and the version of the other.
    #[must_use]
    fn with_status_of(&self, written: Self) -> Self;

    /// The metadata that identifies the resource.
    fn metadata(&self) -> ObjectMeta {
        let PolicyName { namespace, name } = self.name().clone();
        let uid = self.version().uid.map(ToOwned::to_owned);
        ObjectMeta { namespace: Some(namespace), name: Some(name), uid, ..ObjectMeta::default() }
    }

    /// The resource as an Event names it.
    fn reference(&self) -> ObjectReference {
        let ObjectMeta { namespace, name, uid, .. } = self.metadata();
        let api_version = Self::Resource::api_version(&()).into_owned();
        let kind = Self::Resource::kind(&()).into_owned();
        ObjectReference {
            api_version: Some(api_version),
            kind: Some(kind),
            namespace,
            name,
            uid,
            ..ObjectReference::default()
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct ObjectVersion<'a> {
    pub uid: Option<&'a str>,
    pub generation: Option<i64>,
    /// See [`version_of`].
    pub number: u64,
}

/// The version of an object. It increases, also from a deleted object to a new one with the same name.
pub fn version_of(metadata: &ObjectMeta) -> u64 {
    metadata.resource_version.as_deref().and_then(|version| version.parse().ok()).unwrap_or(0)
}

/// The name that a resource has in the limiters.
pub fn name_of(metadata: &ObjectMeta) -> PolicyName {
    let namespace = metadata.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE).to_owned();
    PolicyName { namespace, name: metadata.name.clone().unwrap_or_default() }
}

/// Fields that only a newer CRD has require a newer operator. All other errors are errors of the resource.
pub fn invalid_or_unsupported<K>(noun: &str, resource: &FromApiServer<K>) -> Rejection {
    let errors: Vec<_> = resource.errors().iter().map(ToString::to_string).collect();
    match resource.unknown() {
        [] => Rejection::new(
            Reason::Invalid,
            format!(
                "the {noun} is invalid: {}; correct it, or upgrade the operator if the {noun} is for a newer version",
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

/// As much of the text as fits into a condition.
pub fn bounded(text: &str) -> String {
    text[..text.floor_char_boundary(MESSAGE_CHARS_MAX)].to_owned()
}

/// A resource that is summarized while it is parsed, so that a list never has whole objects.
#[derive(Clone, Debug)]
pub struct SummarizedResource<S> {
    /// Only the version, and whether it is being deleted.
    metadata: ObjectMeta,
    pub summary: S,
}

impl<'de, S: Summary> Deserialize<'de> for SummarizedResource<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let resource = S::Resource::deserialize(deserializer)?;
        let metadata = ObjectMeta {
            resource_version: resource.meta().resource_version.clone(),
            deletion_timestamp: resource.meta().deletion_timestamp.clone(),
            ..ObjectMeta::default()
        };
        Ok(Self { metadata, summary: S::new(&resource) })
    }
}

impl<S: Summary> Resource for SummarizedResource<S> {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind(dynamic: &()) -> Cow<'_, str> {
        S::Resource::kind(dynamic)
    }

    fn group(dynamic: &()) -> Cow<'_, str> {
        S::Resource::group(dynamic)
    }

    fn version(dynamic: &()) -> Cow<'_, str> {
        S::Resource::version(dynamic)
    }

    fn plural(dynamic: &()) -> Cow<'_, str> {
        S::Resource::plural(dynamic)
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}
