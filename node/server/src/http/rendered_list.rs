//! The response to a request for all policies or all bindings.

use std::sync::{Arc, Weak};

use axum::body::{Body, Bytes};
use axum::http::{Response, StatusCode};
use quorate_api::http::ErrorCode;
use quorate_limits::Rules;
use serde::ser::Error as _;
use tokio::sync::Mutex;

use super::{HttpState, answer};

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

impl RenderedList {
    /// `render` must give the same list for the same revision.
    pub async fn respond(
        &self,
        http_state: &HttpState,
        what: &str,
        render: fn(&Rules) -> serde_json::Result<Vec<u8>>,
    ) -> Response<Body> {
        let mut rendered = Arc::clone(&self.0).lock_owned().await;
        let rules = http_state.node.rules();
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
            Err(error) => answer::error(
                StatusCode::INTERNAL_SERVER_ERROR,
                ErrorCode::Internal,
                format!("cannot list the {what}: {error}"),
            ),
        }
    }
}
