//! What the operator keeps of a `QuotaOverride`. There may be tens of thousands, so it keeps only a digest of their status.

mod columns;

use std::hash::{Hash as _, Hasher as _};

use k8s_openapi::jiff::Timestamp;
use quorate_crds::{ConditionStatus, QuotaOverrideStatus, Reason};
use quorate_limits::{PolicyName, QuotaOverride, ValueMatch};
use siphasher::sip::SipHasher13;

use self::columns::{client_text, values_text};
use super::watched::{ObjectVersion, Summary, bounded, invalid_or_unsupported, name_of, version_of};
use crate::context::OverrideObject;
use crate::policy::admission::Rejection;

/// The conditions of a larger override are not cached, but read from the API server when it has to be sent.
const CACHED_BYTES_MAX: usize = 1024;
/// The memory of a cached override without its texts: the summary, its allocations, and its entries in maps.
const FIXED_BYTES: usize = 900;
/// The memory of a value of the condition `in`, without its text.
const VALUE_BYTES: usize = 56;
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

#[derive(Clone, Debug, PartialEq)]
pub struct OverrideContent {
    /// Without its conditions, unless it [is whole](Self::is_whole).
    pub definition: QuotaOverride,
    pub digest: u64,
    pub encoded_bytes: usize,
    /// For `status.client`.
    pub client: Box<str>,
    /// For `status.limits`.
    pub limits: Box<str>,
    /// Its first likely mistake, for the condition `Accepted`.
    pub warning: Option<Box<str>>,
}

impl OverrideContent {
    fn of(mut definition: QuotaOverride) -> Self {
        let (digest, encoded_bytes) = (definition.digest(), definition.encoded_bytes());
        let (client, limits) = (client_text(&definition), values_text(&definition));
        let warnings = quorate_api::override_warnings(&quorate_api::OverrideDocument::from(&definition).spec);
        let warning = warnings.first().map(|warning| warning.to_string().into());
        if encoded_bytes > CACHED_BYTES_MAX {
            definition.matches = Vec::new();
        }
        definition.matches.shrink_to_fit();
        definition.limits.shrink_to_fit();
        Self { definition, digest, encoded_bytes, client, limits, warning }
    }

    pub fn is_whole(&self) -> bool {
        self.encoded_bytes <= CACHED_BYTES_MAX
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
    /// Of everything but times.
    pub digest: u64,
    /// The status, the reason and the last transition of each of [`CONDITIONS`].
    pub conditions: [Option<(ConditionStatus, Reason, Timestamp)>; 2],
}

impl ReportedStatus {
    pub fn of(status: &QuotaOverrideStatus) -> Self {
        let mut hasher = SipHasher13::new();
        (status.observed_generation, &status.client, &status.limits).hash(&mut hasher);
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
        Self { generation: status.observed_generation, digest: hasher.finish(), conditions }
    }
}

impl OverrideSummary {
    /// The reason of the condition `Enforced`, if it describes this generation.
    pub fn reported_reason(&self) -> Option<Reason> {
        let [_, enforced] = self.status.conditions;
        enforced.filter(|_| self.status.generation == self.generation).map(|(_, reason, _)| reason)
    }

    pub fn is_reported_as_expired(&self) -> bool {
        self.reported_reason() == Some(Reason::Expired)
    }
}

impl Summary for OverrideSummary {
    type Resource = quorate_crds::QuotaOverride;
    type Group = PolicyName;

    /// About 50,000 usual overrides fit.
    const NAMESPACE_BYTES_MAX: usize = 64 << 20;

    fn new(resource: &OverrideObject) -> Self {
        let name = name_of(&resource.metadata);
        let policy = Some(&resource.spec.policy_ref.name).filter(|_| resource.has_read("spec.policyRef"));
        Self {
            policy: policy.map(|policy| PolicyName { namespace: name.namespace.clone(), name: bounded(policy) }),
            name,
            uid: resource.metadata.uid.clone(),
            generation: resource.metadata.generation,
            version: version_of(&resource.metadata),
            content: convert(resource)
                .map(OverrideContent::of)
                .map_err(|it| Rejection::new(it.reason, bounded(&it.message))),
            status: resource.status.as_ref().map(ReportedStatus::of).unwrap_or_default(),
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
            // A short value of a list takes much more memory than it does encoded.
            Ok(OverrideContent { definition, warning, .. }) => {
                4 * definition.encoded_bytes()
                    + VALUE_BYTES * listed_values(definition)
                    + warning.as_deref().map_or(0, str::len)
            }
            Err(rejection) => rejection.message.len(),
        };
        FIXED_BYTES + 4 * (self.name.namespace.len() + self.name.name.len()) + content
    }

    fn conditions(&self) -> impl Iterator<Item = [&str; 3]> {
        let conditions = CONDITIONS.into_iter().zip(self.status.conditions);
        conditions.filter_map(|(type_, it)| it.map(|(status, reason, _)| [type_, status.as_str(), reason.as_str()]))
    }

    fn with_status_of(&self, written: Self) -> Self {
        Self { version: written.version, status: written.status, ..self.clone() }
    }
}

fn listed_values(definition: &QuotaOverride) -> usize {
    fn count(value: &ValueMatch) -> usize {
        match value {
            ValueMatch::In(values) => values.len(),
            ValueMatch::Not(value) => count(value),
            _ => 0,
        }
    }
    definition.matches.iter().map(|condition| count(&condition.value)).sum()
}
