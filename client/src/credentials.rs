//! What a client shows to nodes, and whom it trusts.

use std::sync::Arc;

use http::HeaderValue;
use rustls::ClientConfig;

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

impl Identity {
    /// This identity, with what the source replaces now.
    pub async fn updated(&self, source: &Source) -> Result<Self, String> {
        let source = Arc::clone(source);
        // It may read files, and a slow disk must not stop the timers of locks.
        let read = tokio::task::spawn_blocking(move || source()).await;
        let Credentials { token, tls } = read.map_err(|error| format!("the credentials were not read: {error}"))?;
        let authorization = token.as_deref().map(authorization).transpose()?.or_else(|| self.authorization.clone());
        Ok(Self { authorization, tls: tls.unwrap_or_else(|| Arc::clone(&self.tls)) })
    }
}

/// The header that carries a token.
pub(crate) fn authorization(token: &str) -> Result<HeaderValue, String> {
    let mut value = HeaderValue::try_from(format!("Bearer {token}"))
        .map_err(|_| "the token has characters that are not possible in a header".to_owned())?;
    value.set_sensitive(true);
    Ok(value)
}
