//! What the operator keeps of an object whose type it does not define, such as an `HTTPRoute`: its identity, its labels, and
//! the few fields that its [`ForeignKind`] reads.

use std::borrow::Cow;
use std::fmt::Debug;
use std::marker::PhantomData;

use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use kube::core::DynamicObject;
use kube::{Resource, ResourceExt as _};
use quorate_limits::PolicyName;
use serde::Deserialize;
use serde_json::Value;

use crate::inherited::recorded;
use crate::policy::admission::Labels;
use crate::policy::cache::watched::{ObjectVersion, Summary, name_of, version_of};

pub const MANAGED_BY: (&str, &str) = ("app.kubernetes.io/managed-by", "quorate-operator");
/// The annotation with the name that the operator gave an object. A copy under another name is the user's.
pub const NAME_ANNOTATION: &str = "quorate.dev/generated-name";
/// The annotation with the name of the binding or cluster that an object is for. Velero drops owner references.
pub const OWNER_ANNOTATION: &str = "quorate.dev/generated-for";
/// The annotation with the time since which an extension policy has sent nothing, and only waits for its deletion.
pub const RETIRED_ANNOTATION: &str = "quorate.dev/retired-at";
/// The memory of a summary without its texts, and of its entries in maps.
const FIXED_BYTES: usize = 1200;
/// The operator writes no larger spec.
const SPEC_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KindName {
    pub kind: &'static str,
    pub plural: &'static str,
    pub group: &'static str,
    pub version: &'static str,
}

pub trait ForeignKind: Clone + Debug + PartialEq + Send + Sync + 'static {
    const NAME: KindName;

    fn read(object: &DynamicObject) -> Self;

    /// An estimate of the memory that it allocates.
    fn bytes(&self) -> usize;
}

#[derive(Clone, Debug, PartialEq)]
pub struct ObjectSummary<K> {
    pub name: PolicyName,
    pub uid: Option<String>,
    pub generation: Option<i64>,
    /// See [`version_of`].
    pub version: u64,
    pub created: Option<Timestamp>,
    pub labels: Labels,
    /// `None` if it is a user's.
    pub generated: Option<Generated>,
    pub content: K,
}

impl<K> ObjectSummary<K> {
    /// Of two policies on one target, Envoy Gateway applies that with the lesser value.
    pub fn seniority(&self) -> (Option<Timestamp>, &PolicyName) {
        (self.created, &self.name)
    }
}

/// What the operator needs to know to update one of its own objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Generated {
    /// See [`OWNER_ANNOTATION`].
    pub owner: String,
    /// From its owner references.
    pub owner_uids: Vec<String>,
    /// See [`RETIRED_ANNOTATION`].
    pub retired_at: Option<Timestamp>,
    /// See [`recorded`].
    pub inherited: Option<String>,
    /// As JSON; empty if it is too large.
    pub spec: String,
}

impl Generated {
    fn of(object: &DynamicObject) -> Option<Self> {
        let (label, operator) = MANAGED_BY;
        let is_managed = object.labels().get(label).is_some_and(|value| value == operator);
        let is_original = object.annotations().get(NAME_ANNOTATION) == object.metadata.name.as_ref();
        let owner = object.annotations().get(OWNER_ANNOTATION).filter(|_| is_managed && is_original)?;
        let spec = Some(object.data["spec"].to_string()).filter(|spec| spec.len() <= SPEC_BYTES_MAX);
        Some(Self {
            owner: owner.clone(),
            owner_uids: object.owner_references().iter().map(|owner| owner.uid.clone()).collect(),
            retired_at: object.annotations().get(RETIRED_ANNOTATION).and_then(|time| time.parse().ok()),
            inherited: recorded(&object.metadata),
            spec: spec.unwrap_or_default(),
        })
    }
}

/// A part of an object. It is the default if it is missing, or has a form that this operator does not know.
pub fn field<'a, T: Deserialize<'a> + Default>(value: &'a Value) -> T {
    T::deserialize(value).unwrap_or_default()
}

impl<K: ForeignKind> Summary for ObjectSummary<K> {
    type Resource = ForeignObject<K>;
    type Group = ();

    /// More than 10,000 usual routes fit.
    const NAMESPACE_BYTES_MAX: usize = 24 << 20;

    fn new(ForeignObject(object, _): &ForeignObject<K>) -> Self {
        Self {
            name: name_of(&object.metadata),
            uid: object.uid(),
            generation: object.metadata.generation,
            version: version_of(&object.metadata),
            created: object.metadata.creation_timestamp.as_ref().map(|time| time.0),
            labels: object.labels().clone(),
            generated: Generated::of(object),
            content: K::read(object),
        }
    }

    fn name(&self) -> &PolicyName {
        &self.name
    }

    fn version(&self) -> ObjectVersion<'_> {
        ObjectVersion { uid: self.uid.as_deref(), generation: self.generation, number: self.version }
    }

    fn group(&self) -> Option<&()> {
        Some(&())
    }

    fn bytes(&self) -> usize {
        let labels: usize = self.labels.iter().map(|(key, value)| 96 + key.len() + value.len()).sum();
        let generated = self.generated.as_ref().map_or(0, |it| {
            it.owner.len() + it.spec.len() + it.inherited.as_ref().map_or(0, String::len) + 64 * it.owner_uids.len()
        });
        FIXED_BYTES + 2 * self.name.name.len() + labels + generated + self.content.bytes()
    }

    fn conditions(&self) -> impl Iterator<Item = [&str; 3]> {
        std::iter::empty()
    }

    fn with_status_of(&self, written: Self) -> Self {
        written
    }
}

/// A dynamic object whose kind is known when the operator is compiled.
#[derive(Deserialize)]
#[serde(transparent, bound = "")]
pub struct ForeignObject<K>(DynamicObject, #[serde(skip)] PhantomData<K>);

impl<K: ForeignKind> Resource for ForeignObject<K> {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        K::NAME.kind.into()
    }

    fn group((): &()) -> Cow<'_, str> {
        K::NAME.group.into()
    }

    fn version((): &()) -> Cow<'_, str> {
        K::NAME.version.into()
    }

    fn plural((): &()) -> Cow<'_, str> {
        K::NAME.plural.into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.0.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.0.metadata
    }
}
