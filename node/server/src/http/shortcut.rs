//! Answers the most frequent requests without the router.
//!
//! Routing costs as much as the decision: several boxed futures and bodies, and a map of extensions. A request whose sender may
//! not ask is left to the router, which refuses it.

use std::sync::Arc;

use axum::BoxError;
use axum::body::{Body, Bytes, HttpBody};
use axum::http::{Method, Request, Response, Version};
use futures::future::BoxFuture;
use quorate_node_network::security::Role;

use super::answer::{BoundedBody, read};
use super::check_headers::CheckHeaders;
use super::guard::Callers;
use super::{CHECK_BODY_BYTES_MAX, HttpState, authorize, check, rate};
use crate::access::{Access, Origin, Sender};
use crate::half_close::SharedStream;

/// The data port's shortcut. Empty for other ports.
#[derive(Clone, Default)]
pub struct Shortcut(Option<Arc<(Arc<HttpState>, Access)>>);

impl Shortcut {
    pub fn new(http_state: &Arc<HttpState>, access: &Access) -> Self {
        Self(Some(Arc::new((Arc::clone(http_state), access.clone()))))
    }

    /// The response to `POST /rate/increment` or `/v1/authorize` over HTTP/1.1. It needs no bound on its memory, because it
    /// is small, and a connection has one at a time.
    ///
    /// Boxed, or every request would copy the largest of these futures several times, also over gRPC.
    pub fn answer<'a, B: HttpBody>(
        &'a self,
        request: &'a Request<B>,
        origin: &Origin,
    ) -> Option<BoxFuture<'a, Response<Body>>> {
        let uri = request.uri();
        let headers = request.headers();
        match uri.path() {
            _ if request.version() != Version::HTTP_11 => None,
            "/rate/increment" if request.method() == Method::POST => {
                let (http_state, sender) = self.admit(Callers::Clients, request, origin)?;
                Some(Box::pin(rate::decide(http_state, sender, uri)))
            }
            path if authorize::has_shortcut(path) && request.body().is_end_stream() => {
                let (http_state, sender) = self.admit(Callers::Gateways, request, origin)?;
                Some(Box::pin(async move { authorize::decide(http_state, &sender, uri, headers).await }))
            }
            _ => None,
        }
    }

    /// What answers `POST /v1/check` and who sends it, if this is such a request.
    pub(crate) fn for_check<B>(&self, request: &Request<B>, origin: &Origin) -> Option<(&Arc<HttpState>, Sender)> {
        let is_check = request.method() == Method::POST && request.uri().path() == "/v1/check";
        is_check.then(|| self.admit(Callers::Clients, request, origin))?
    }

    fn admit<B>(&self, callers: Callers, request: &Request<B>, origin: &Origin) -> Option<(&Arc<HttpState>, Sender)> {
        let (http_state, access) = self.0.as_deref()?;
        let token = access.is_required.then(|| request.headers().get(callers.header())).flatten();
        let sender = access.sender(token, Some(origin), Role::Decide).and_then(|sender| callers.check(sender));
        Some((http_state, sender.ok()?))
    }
}

/// The response to `POST /v1/check`.
pub(crate) async fn answer_check<B>(
    http_state: &HttpState,
    sender: Sender,
    stream: Option<&SharedStream>,
    request: Request<B>,
) -> Response<Body>
where
    B: HttpBody<Data = Bytes> + Send,
    B::Error: Into<BoxError>,
{
    let headers = CheckHeaders::of(request.headers());
    match read::<_, CHECK_BODY_BYTES_MAX>(request.into_body()).await {
        Ok(BoundedBody(body)) => {
            http_state.with_role(check::check_any(http_state, &sender, stream, headers, &body).await)
        }
        Err(refusal) => refusal,
    }
}

#[cfg(test)]
mod tests;
