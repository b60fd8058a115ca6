//! What a client shows to nodes, and whom it trusts.

use std::sync::Arc;

use http::HeaderValue;
use parking_lot::RwLock;
use rustls::ClientConfig;
use tokio::time::{Instant, timeout_at};

/// A token and certificates that may change while a client lives; see
/// [`ClientBuilder::credentials`](crate::ClientBuilder::credentials).
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Credentials {
    /// Replaces the client's token.
    pub token: Option<String>,
    /// Replaces the client's authorities, and may contain a certificate of the client. Connections are reused for as
    /// long as this is the same `Arc`.
    pub tls: Option<Arc<ClientConfig>>,
}

impl std::fmt::Debug for Credentials {
    /// Without the token.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

pub(crate) type Source = Arc<dyn Fn() -> Credentials + Send + Sync>;

/// The credentials of one request.
#[derive(Clone)]
pub(crate) struct Identity {
    pub authorization: Option<HeaderValue>,
    pub tls: Arc<ClientConfig>,
}

/// Where the credentials of each request come from.
pub(crate) struct Identities {
    /// From the settings, and from files that are read again.
    pub base: Arc<RwLock<Identity>>,
    pub source: Option<Source>,
}

impl Identities {
    /// The credentials for a request that is sent now. The source has until `end`.
    pub async fn current(&self, end: Instant) -> Result<Identity, String> {
        let base = self.base.read().clone();
        let Some(source) = self.source.clone() else { return Ok(base) };
        // It may read files, and a slow disk must not stop the timers of locks.
        let read = timeout_at(end, tokio::task::spawn_blocking(move || source())).await;
        let read = read.map_err(|_| "the credentials were not read in time; check the function that returns them")?;
        // The message of a panic is left out, because it may have the token.
        let Credentials { token, tls } = read.map_err(|_| "the function that returns the credentials has panicked")?;
        let authorization = token.as_deref().map(authorization).transpose()?.or(base.authorization);
        Ok(Identity { authorization, tls: tls.unwrap_or(base.tls) })
    }
}

/// The header that carries a token.
pub(crate) fn authorization(token: &str) -> Result<HeaderValue, String> {
    let mut value = HeaderValue::try_from(format!("Bearer {token}"))
        .map_err(|_| "the token has characters that are not possible in a header; remove line breaks".to_owned())?;
    value.set_sensitive(true);
    Ok(value)
}
