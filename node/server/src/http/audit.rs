//! One log line for each change: who made it, from where, and what was before and after.

use std::sync::Arc;

use axum::RequestPartsExt as _;
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::header::ORIGIN;
use axum::http::{Response, StatusCode};
use axum::middleware::Next;
use quorate_api::PolicyDocument;
use quorate_api::http::ErrorCode;
use quorate_api::spec::{BindingDocument, OverrideDocument};
use quorate_limits::PolicyName;

use super::{HttpState, SharedHttpState, answer};
use crate::access::{Origin, Sender};

/// The length of the longest text that a line contains about the state, in characters.
const STATE_CHARACTERS_MAX: usize = 2000;

/// What a change of accounts or a reset has asked for. In a response, it takes the place of the state afterwards.
#[derive(Clone)]
pub(super) struct Audited(pub String);

pub(super) async fn audit(
    State(http_state): SharedHttpState,
    sender: Sender,
    request: Request,
    next: Next,
) -> Response<Body> {
    if request.headers().contains_key(ORIGIN) {
        // Only browsers send it. Any page could otherwise change a cluster on its reader's machine.
        return answer::error(StatusCode::FORBIDDEN, ErrorCode::Forbidden, "changes from web pages are refused");
    }
    // Also logged if the client does not wait for the response.
    let audited = tokio::spawn(async move {
        let from = request.extensions().get::<Arc<Origin>>().map_or_else(String::new, ToString::to_string);
        let (mut parts, body) = request.into_parts();
        let names = parts.extract::<Path<Vec<(String, String)>>>().await.map_or_default(|Path(names)| names);
        let what = format!("{} {}", parts.method, parts.uri.path());
        let kind = parts.uri.path().split('/').nth(2).unwrap_or_default().to_owned();
        let state =
            || if kind == "accounts" || kind == "reset" { String::new() } else { state(&http_state, &names, &kind) };
        let before = state();
        let response = next.run(Request::from_parts(parts, body)).await;
        let after = response
            .extensions()
            .get()
            .map_or_else(state, |Audited(text)| text.chars().take(STATE_CHARACTERS_MAX).collect());
        tracing::info!(
            target: "audit",
            who = sender.name(),
            from,
            // With escapes, so that no character looks like a part of the line.
            what = ?what.chars().take(STATE_CHARACTERS_MAX).collect::<String>(),
            status = response.status().as_u16(),
            before = ?before,
            after = ?after,
            "a change through the admin API"
        );
        response
    });
    audited.await.unwrap_or_else(|error| {
        answer::error(
            StatusCode::INTERNAL_SERVER_ERROR,
            ErrorCode::Internal,
            format!("the change ended unexpectedly: {error}"),
        )
    })
}

/// What a change may change: the object that the path names, or a summary of the cluster. `kind` is the segment after `/v1`.
fn state(http_state: &HttpState, names: &[(String, String)], kind: &str) -> String {
    let rules = http_state.node.rules();
    let text = if let [(_, namespace), (_, name)] = names {
        let name = PolicyName { namespace: namespace.clone(), name: name.clone() };
        let spec = if kind == "overrides" {
            let stored = rules.overrides().find(&name);
            stored.map(|stored| serde_json::to_string(&OverrideDocument::from(&stored.definition).spec))
        } else if kind == "bindings" {
            let stored = rules.bindings().find(&name);
            stored.map(|stored| serde_json::to_string(&BindingDocument::from(&*stored.binding).spec))
        } else {
            rules.find(&name).map(|(.., policy)| serde_json::to_string(&PolicyDocument::from(policy).spec))
        };
        spec.and_then(Result::ok).unwrap_or_else(|| "none".to_owned())
    } else {
        let status = http_state.node.status();
        let members: Vec<_> = status.members.iter().map(|member| member.name.as_str()).collect();
        let leader = status.members.iter().find(|member| Some(member.id) == status.leader);
        format!(
            "{} policies at revision {}; members {}; leader {}; countersMax {}; {} overrides at revision {}; {} bindings",
            rules.policies().count(),
            rules.revision(),
            members.join(", "),
            leader.map_or("none", |leader| &leader.name),
            http_state.node.counters_max(),
            rules.overrides().len(),
            rules.overrides().revision(),
            rules.bindings().len()
        )
    };
    text.chars().take(STATE_CHARACTERS_MAX).collect()
}
