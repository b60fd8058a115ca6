//! Refusals of fields that need feature level 6. Released programs recognize them by "upgrade all members first".

use axum::body::Body;
use axum::http::{Response, StatusCode};
use quorate_api::http::{ErrorCode, policy_ref};
use quorate_limits::Policy;
use quorate_limits::feature_level::EVERYDAY;
use quorate_node_replica::admission::UnavailableReason;

use super::{admin_requests, answer};

/// `subject` names the object and its fields.
pub(super) fn refuse(subject: &str) -> Response<Body> {
    let text = format!(
        "{subject} needs feature level {EVERYDAY}, but a member of this cluster runs an older release, or has just joined; \
         upgrade all members first, nothing was changed"
    );
    answer::error(StatusCode::SERVICE_UNAVAILABLE, ErrorCode::OlderMembers, text)
}

/// The first policy of a write that has such fields. It is found beforehand, because the write consumes the policies.
pub(super) struct NewFields(Option<String>);

impl NewFields {
    pub fn of(policies: &[Policy]) -> Self {
        Self(policies.iter().find_map(|policy| {
            let fields = [
                policy.count_by.is_empty().then_some("countBy: []"),
                policy.has_lockout().then_some("blockFor"),
                policy.templates().next().map(|_| "template"),
            ];
            let fields: Vec<_> = fields.into_iter().flatten().collect();
            (!fields.is_empty()).then(|| format!("policy {} with {}", policy_ref(&policy.name), fields.join(" and ")))
        }))
    }

    /// The response if the write has failed.
    pub fn failure(&self, reason: UnavailableReason) -> Response<Body> {
        match &self.0 {
            Some(subject) if reason == UnavailableReason::OlderMembers => refuse(subject),
            _ => admin_requests::unknown(reason),
        }
    }
}
