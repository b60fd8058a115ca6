//! What the operator keeps of a `QuotaOverride`. There may be tens of thousands, so it keeps only a digest of their status.

mod columns;

use std::hash::{Hash as _, Hasher as _};

use k8s_openapi::jiff::Timestamp;
use quorate_crds::conditions::Grace;
use quorate_crds::{ConditionStatus, QuotaOverrideStatus, Reason, StatusWarning};
use quorate_limits::{PolicyName, QuotaOverride, ValueMatch};
use siphasher::sip::SipHasher13;

use self::columns::{client_text, values_text};
use super::describe::likely_mistake;
use super::watched::{ObjectVersion, Summary, bounded, invalid_or_unsupported, name_of, version_of};
use crate::context::OverrideObject;
use crate::policy::admission::Rejection;

/// The lists of a larger override are not cached, but read from the API server when it has to be sent.
const CACHED_BYTES_MAX: usize = 1024;
/// The memory of a cached override without its texts: the summary, its allocations, and its entries in maps.
const FIXED_BYTES: usize = 800;
/// The memory of the texts of a large override.
const LARGE_BYTES: usize = 1024;
/// The types of the conditions in [`ReportedStatus`].
pub const CONDITIONS: [&str; 2] = ["Accepted", "Enforced"];

#[derive(Clone, Debug, PartialEq)]
pub struct OverrideSummary {
    pub name: PolicyName,
    pub uid: Option<String>,
    pub generation: Option<i64>,
    /// See [`version_of`].
    pub version: u64,
    /// `None` if `policyRef` cannot be parsed.
    pub policy: Option<PolicyName>,
    /// The override, or why no cluster can take it.
    pub content: Result<OverrideContent, Rejection>,
    pub status: ReportedStatus,
}

/// It keeps the override encoded, so that 200,000 fit into the operator's default memory limit.
#[derive(Clone, Debug, PartialEq)]
pub struct OverrideContent {
    encoded: Box<[u8]>,
    pub digest: u64,
    /// See [`QuotaOverride::match_digest`].
    pub match_digest: u64,
    /// `None` if the override is cached whole.
    large: Option<Box<LargeOverride>>,
}

#[derive(Clone, Debug, PartialEq)]
struct LargeOverride {
    encoded_bytes: usize,
    texts: OverrideTexts,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct OverrideTexts {
    /// For `status.client`.
    pub client: Box<str>,
    /// For `status.limits`.
    pub limits: Box<str>,
    /// Its first likely mistake.
    pub warning: Option<StatusWarning>,
}

impl OverrideTexts {
    fn of(definition: &QuotaOverride) -> Self {
        let warnings = quorate_api::override_warnings(&quorate_api::OverrideDocument::from(definition).spec);
        let warning = warnings.first().map(likely_mistake);
        Self { client: client_text(definition), limits: values_text(definition), warning }
    }
}

impl OverrideContent {
    fn of(mut definition: QuotaOverride) -> Self {
        let digest = definition.digest();
        let match_digest = definition.match_digest();
        let encoded_bytes = definition.encoded_bytes();
        let mut large = None;
        if encoded_bytes > CACHED_BYTES_MAX {
            large = Some(Box::new(LargeOverride { encoded_bytes, texts: OverrideTexts::of(&definition) }));
            definition.matches.iter_mut().for_each(|condition| keep_first_value(&mut condition.value));
        }
        Self { encoded: definition.to_bytes(), digest, match_digest, large }
    }

    /// Each list has only its first value, unless the override [is whole](Self::is_whole).
    pub fn definition(&self) -> Option<QuotaOverride> {
        QuotaOverride::from_bytes(&self.encoded)
    }

    pub fn is_whole(&self) -> bool {
        self.large.is_none()
    }

    pub fn encoded_bytes(&self) -> usize {
        self.large.as_ref().map_or(self.encoded.len(), |large| large.encoded_bytes)
    }

    pub fn texts(&self) -> OverrideTexts {
        match &self.large {
            Some(large) => large.texts.clone(),
            None => self.definition().as_ref().map_or_default(OverrideTexts::of),
        }
    }
}

fn keep_first_value(condition: &mut ValueMatch) {
    match condition {
        ValueMatch::In(values) => values.truncate(1),
        ValueMatch::Cidr(networks) => networks.truncate(1),
        ValueMatch::Not(other) => keep_first_value(other),
        ValueMatch::Exact(_)
        | ValueMatch::Prefix(_)
        | ValueMatch::Suffix(_)
        | ValueMatch::Any
        | ValueMatch::Template(_) => {}
    }
}

/// Converts a resource to what nodes take.
pub fn convert(resource: &OverrideObject) -> Result<QuotaOverride, Rejection> {
    if !resource.is_whole() {
        return Err(invalid_or_unsupported("override", resource));
    }
    QuotaOverride::try_from(&**resource).map_err(|invalid| Rejection::new(Reason::Invalid, invalid.to_string()))
}

/// Enough of a status to know whether another one differs, and to continue its conditions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReportedStatus {
    pub generation: Option<i64>,
    pub has_warnings: bool,
    /// Of everything but times.
    pub digest: u64,
    /// The status, the reason and the last transition of each of [`CONDITIONS`].
    pub conditions: [Option<(ConditionStatus, Reason, Timestamp)>; 2],
    grace: Grace,
}

impl ReportedStatus {
    pub fn of(status: &QuotaOverrideStatus) -> Self {
        let mut hasher = SipHasher13::new();
        (status.observed_generation, &status.client, &status.limits, &status.warnings).hash(&mut hasher);
        let mut all: Vec<_> = status
            .conditions
            .iter()
            .map(|it| (&it.type_, &it.status, &it.reason, &it.message, it.observed_generation))
            .collect();
        all.sort_unstable();
        all.hash(&mut hasher);
        let conditions = CONDITIONS.map(|type_| {
            let condition = status.conditions.iter().find(|it| it.type_ == type_)?;
            let status = ConditionStatus::ALL.iter().find(|it| it.as_str() == condition.status)?;
            let reason = Reason::ALL.iter().find(|it| it.as_str() == condition.reason)?;
            Some((*status, *reason, condition.last_transition_time.0))
        });
        Self {
            generation: status.observed_generation,
            has_warnings: !status.warnings.is_empty(),
            digest: hasher.finish(),
            conditions,
            grace: Grace::of(&status.conditions, status.observed_generation),
        }
    }
}

impl OverrideSummary {
    /// The reason of the condition `Enforced`, if it describes this generation.
    pub fn reported_reason(&self) -> Option<Reason> {
        let [_, enforced] = self.status.conditions;
        enforced.filter(|_| self.status.generation == self.generation).map(|(_, reason, _)| reason)
    }

    /// The grace time of this generation.
    pub fn grace(&self) -> Grace {
        if self.status.generation == self.generation { self.status.grace } else { Grace::NotBegun }
    }

    pub fn is_reported_as_expired(&self) -> bool {
        self.reported_reason() == Some(Reason::Expired)
    }
}

impl Summary for OverrideSummary {
    type Resource = OverrideObject;
    type Group = PolicyName;

    /// About 70,000 usual overrides fit.
    const NAMESPACE_BYTES_MAX: usize = 64 << 20;

    fn new(resource: &OverrideObject) -> Self {
        let name = name_of(&resource.metadata);
        let policy = resource.has_read("spec.policyRef").then_some(&resource.spec.policy_ref.name);
        Self {
            policy: policy.map(|policy| PolicyName { namespace: name.namespace.clone(), name: bounded(policy) }),
            name,
            uid: resource.metadata.uid.clone(),
            generation: resource.metadata.generation,
            version: version_of(&resource.metadata),
            content: convert(resource)
                .map(OverrideContent::of)
                .map_err(|it| Rejection::new(it.reason, bounded(&it.message))),
            status: resource.status.as_ref().map_or_default(ReportedStatus::of),
        }
    }

    fn name(&self) -> &PolicyName {
        &self.name
    }

    fn version(&self) -> ObjectVersion<'_> {
        ObjectVersion { uid: self.uid.as_deref(), generation: self.generation, number: self.version }
    }

    fn group(&self) -> Option<&PolicyName> {
        self.policy.as_ref()
    }

    fn bytes(&self) -> usize {
        let content = match &self.content {
            Ok(content) => content.encoded.len() + if content.is_whole() { 0 } else { LARGE_BYTES },
            Err(rejection) => rejection.message.len(),
        };
        FIXED_BYTES + 3 * (self.name.namespace.len() + self.name.name.len()) + content
    }

    fn conditions(&self) -> impl Iterator<Item = [&str; 3]> {
        let conditions = CONDITIONS.into_iter().zip(self.status.conditions);
        conditions.filter_map(|(type_, it)| it.map(|(status, reason, _)| [type_, status.as_str(), reason.as_str()]))
    }

    fn with_status_of(&self, written: Self) -> Self {
        Self { version: written.version, status: written.status, ..self.clone() }
    }
}
