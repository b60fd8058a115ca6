//! Requests about accounts and events, and their refusals in the terms of the command line.

use std::fmt::{Display, Write as _};
use std::time::Duration;

use axum::body::Bytes;
use axum::http::{Method, StatusCode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_api::http::{Entry, ReceivedError};
use quorate_limits::PolicyName;
use serde::de::DeserializeOwned;

use crate::cli::admin_client::{CallError, Server, parse};
use crate::cli::output::escaped;
use crate::cli::{Failure, parse_name};

/// How long a node may search its accounts without sending anything.
pub(super) const SCAN_TIMEOUT: Duration = Duration::from_mins(1);
/// The time between two attempts while no node answers.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(500);

const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

/// Parses the argument POLICY.
pub(super) fn policy(text: &str) -> Result<PolicyName, String> {
    parse_name(text, "policy")
}

/// A path with its query. All that it is given is percent-encoded.
#[derive(Clone, Debug)]
pub(in crate::cli) struct ApiPath(String);

impl ApiPath {
    /// `suffix` is empty, or begins with a colon or a slash.
    pub fn of_accounts(policy: &PolicyName, suffix: &str) -> Self {
        let [namespace, name] = [&policy.namespace, &policy.name].map(|part| utf8_percent_encode(part, ENCODED));
        Self(format!("/v1/accounts/{namespace}/{name}{suffix}"))
    }

    pub fn of_policy(policy: &PolicyName) -> Self {
        Self::of_object("policies", policy)
    }

    pub fn of_object(collection: &str, object: &PolicyName) -> Self {
        let [namespace, name] = [&object.namespace, &object.name].map(|part| utf8_percent_encode(part, ENCODED));
        Self(format!("/v1/{collection}/{namespace}/{name}"))
    }

    pub fn of_events(namespace: &str) -> Self {
        Self(format!("/v1/events/{}", utf8_percent_encode(namespace, ENCODED)))
    }

    pub fn with(mut self, parameter: &str, value: impl Display) -> Self {
        let sign = if self.0.contains('?') { '&' } else { '?' };
        let value = value.to_string();
        let [parameter, value] = [parameter, &value].map(|text| utf8_percent_encode(text, ENCODED));
        let _ = write!(self.0, "{sign}{parameter}={value}");
        self
    }

    pub fn with_some(self, parameter: &str, value: Option<impl Display>) -> Self {
        value.into_iter().fold(self, |path, value| path.with(parameter, value))
    }

    pub fn with_client(self, client: &[Entry]) -> Self {
        client.iter().fold(self, |path, Entry { key, value }| path.with(&format!("key.{key}"), value))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A response that is not a server error, or else why there is none. Only then may another attempt succeed.
pub(super) fn answered(response: Result<(StatusCode, Bytes), CallError>) -> Result<(StatusCode, Bytes), CallError> {
    match response? {
        // A full share is a decision.
        (status, body) if status.is_server_error() && status != StatusCode::INSUFFICIENT_STORAGE => {
            Err(CallError::of_response(status, &body))
        }
        answer => Ok(answer),
    }
}

/// See [`answered`].
pub(super) async fn get(server: &Server, path: &ApiPath, timeout: Duration) -> Result<(StatusCode, Bytes), CallError> {
    answered(server.call(Method::GET, path.as_str(), Bytes::new(), timeout).await)
}

pub(super) async fn list<T: DeserializeOwned>(server: &Server, path: &ApiPath) -> Result<T, Failure> {
    accepted(server, get(server, path, SCAN_TIMEOUT).await?)
}

/// The value in a response, or the node's refusal.
pub(super) fn accepted<T: DeserializeOwned>(
    server: &Server,
    (status, body): (StatusCode, Bytes),
) -> Result<T, Failure> {
    if status.is_success() {
        return Ok(parse(server, &body)?);
    }
    Err(match ReceivedError::parse(&body) {
        Some(received) => refusal(status.as_u16(), &received),
        None => CallError::of_response(status, &body).into(),
    })
}

pub(super) fn refusal(status: u16, received: &ReceivedError) -> Failure {
    let reason = escaped(&received.error);
    if status != StatusCode::BAD_REQUEST {
        return Failure::Refused(reason, received.code());
    }
    // The parameter `key.team` is the argument `team=VALUE`.
    let argument = |word: &str| word.strip_prefix("key.").map_or_else(|| word.to_owned(), |key| format!("{key}=VALUE"));
    Failure::Invalid(vec![reason.split(' ').map(argument).collect::<Vec<_>>().join(" ")])
}
