//! What requests that change policies, overrides, bindings or settings have in common: how their bodies are read, and how they fail.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, Response, StatusCode};
use quorate_api::files::write_warnings;
use quorate_api::http::{ErrorCode, Warning, policy_ref};
use quorate_limits::{Owner, Policy, PolicyName, QuotaOverride};
use quorate_node_platform::long_work;
use quorate_node_replica::admission::UnavailableReason;

use super::answer::{BadRequest, bad_request};
use super::error_codes::HasCode as _;
use super::{CHANGE_DEADLINE, HttpState, answer, query};

/// A query parameter that is false unless it is given.
pub(super) fn flag(query: Option<&str>, name: &str) -> Result<bool, BadRequest> {
    match query::parameter(query, name).as_ref().map(|value| value.as_deref()) {
        Ok(None | Some("false")) => Ok(false),
        Ok(Some("" | "true")) => Ok(true),
        _ => Err(bad_request(format!("{name}: is not valid; give true or false"))),
    }
}

pub(super) fn check_same_name(in_body: &PolicyName, in_path: &PolicyName) -> Result<(), BadRequest> {
    if in_body == in_path {
        return Ok(());
    }
    let body = policy_ref(in_body);
    let path = policy_ref(in_path);
    Err(bad_request(format!("metadata: names {body}, but the path names {path}; use the same name in both")))
}

/// The response to a `body` that names another cluster than this node's.
pub(super) fn other_cluster(http_state: &HttpState, body: &str, named: Option<&str>) -> Option<Response<Body>> {
    let own = http_state.cluster_id();
    let named: String = named.filter(|named| *named != own)?.chars().take(64).collect();
    let text = format!("the {body} is for cluster {named:?}, but this node belongs to {own:?}; nothing was changed");
    Some(answer::error(StatusCode::CONFLICT, ErrorCode::OtherCluster, text))
}

/// Parses policies, one body at a time: the largest take a core for a second, and many times their size in memory.
/// `None` if too many others came first.
pub(super) async fn in_turn<T>(http_state: &HttpState, parse: impl FnOnce() -> T) -> Option<T> {
    let _turn = tokio::time::timeout(CHANGE_DEADLINE, http_state.parsing.lock()).await.ok()?;
    Some(long_work(parse))
}

/// The likely mistakes in what an owner writes. The operator reports those of its objects in their conditions.
pub(super) fn warnings(
    http_state: &HttpState,
    owner: Owner,
    written: (&[Policy], &[QuotaOverride]),
    deletes: impl Fn(&PolicyName) -> bool,
) -> Vec<Warning> {
    if owner == Owner::Operator {
        return Vec::new();
    }
    long_work(|| {
        write_warnings(written, |it| it.owner == owner && deletes(&it.definition.name), &http_state.node.rules())
    })
}

/// The response when it is unknown whether a change was made, or when it can never be made.
pub(super) fn unknown(reason: UnavailableReason) -> Response<Body> {
    answer::error(answer::status_without_decision(reason), reason.code(), unknown_text(reason))
}

pub(super) fn unknown_text(reason: UnavailableReason) -> String {
    let effect = match reason {
        UnavailableReason::TooLarge(_) => "nothing was changed",
        _ if reason.may_have_taken_effect() => "the change may have been made: send it again",
        _ => "the change was not made: send it again",
    };
    format!("{reason}; {effect}")
}

/// Any body without a JSON content type is parsed as YAML, of which JSON is a subset: curl sends files with another
/// type.
pub(super) fn is_yaml(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    kind != "application/json" && !kind.ends_with("+json")
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn body_is_yaml_unless_its_content_type_is_json() {
        for (kind, yaml) in [
            ("application/json", false),
            ("Application/JSON; charset=utf-8", false),
            ("application/merge-patch+json", false),
            ("application/yaml", true),
            ("text/yaml", true),
            ("application/x-www-form-urlencoded", true),
        ] {
            let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(kind))]);
            assert_eq!(is_yaml(&headers), yaml, "{kind}");
        }
        assert!(is_yaml(&HeaderMap::new()));
    }
}
