//! `GET /v1/policies`: the policies that this node has applied.

use std::sync::{Arc, Weak};

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{Response, StatusCode};
use quorate_api::PolicyDocument;
use quorate_api::http::{PolicyList, PolicyView, policy_ref};
use quorate_limits::{Owner, Policy, PolicyName, Rules};
use serde::ser::Error as _;
use tokio::sync::Mutex;

use super::answer::PathParts;
use super::{SharedDoors, answer};

/// A longer list is kept only while it is being sent.
const KEPT_BYTES_MAX: usize = 4 << 20;

/// The last list as JSON. It has up to about 60 MB, so it is rendered once for all requests, and one at a time.
#[derive(Default)]
pub(super) struct RenderedList(Arc<Mutex<Last>>);

#[derive(Default)]
struct Last {
    revision: u64,
    list: Weak<Vec<u8>>,
    /// The same list, if it is short.
    _kept: Option<Arc<Vec<u8>>>,
}

struct SharedList(Arc<Vec<u8>>);

impl AsRef<[u8]> for SharedList {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// `GET /v1/policies`, ordered by name.
pub(super) async fn list(State(doors): SharedDoors) -> Response<Body> {
    let mut rendered = Arc::clone(&doors.policy_list.0).lock_owned().await;
    let rules = doors.node.rules();
    let known = rendered.list.upgrade().filter(|_| rendered.revision == rules.revision());
    let list = match known {
        Some(list) => Ok(list),
        // The thread keeps the lock even if the client gives up.
        None => tokio::task::spawn_blocking(move || {
            let list = Arc::new(render(&rules)?);
            let kept = Some(&list).filter(|list| list.len() <= KEPT_BYTES_MAX).cloned();
            *rendered = Last { revision: rules.revision(), list: Arc::downgrade(&list), _kept: kept };
            Ok(list)
        })
        .await
        .map_err(serde_json::Error::custom)
        .flatten(),
    };
    match list {
        Ok(list) => answer::raw(StatusCode::OK, Bytes::from_owner(SharedList(list))),
        Err(error) => answer::error(StatusCode::INTERNAL_SERVER_ERROR, format!("cannot list the policies: {error}")),
    }
}

fn render(rules: &Rules) -> serde_json::Result<Vec<u8>> {
    let mut policies: Vec<_> = rules.policies().collect();
    policies.sort_by(|(_, _, _, a), (_, _, _, b)| a.name.cmp(&b.name));
    let policies = policies.into_iter().map(|(_, owner, revision, policy)| view(owner, revision, policy)).collect();
    serde_json::to_vec(&PolicyList { revision: rules.revision(), policies })
}

pub(super) async fn get(
    State(doors): SharedDoors,
    PathParts((namespace, name)): PathParts<(String, String)>,
) -> Response<Body> {
    let name = PolicyName { namespace, name };
    if let Some((_, owner, revision, policy)) = doors.node.rules().find(&name) {
        return answer::json(StatusCode::OK, &view(owner, revision, policy));
    }
    unknown(&name)
}

/// The response when there is no such policy.
pub(super) fn unknown(name: &PolicyName) -> Response<Body> {
    let text = format!("there is no policy {}; GET /v1/policies lists all", policy_ref(name));
    answer::error(StatusCode::NOT_FOUND, text)
}

fn view(owner: Owner, revision: u64, policy: &Policy) -> PolicyView {
    PolicyView { policy: PolicyDocument::from(policy), revision, owner }
}
