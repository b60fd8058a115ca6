//! Who sends a request, and whether they may use the route.

use std::convert::Infallible;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Request};
use futures::stream::{Stream, unfold};
use prometheus::IntCounterVec;
use quorate_certificates::{Identity, Part};
use quorate_node_network::security::{Client, Role, Tokens};
use tokio::sync::watch;

/// Where a connection comes from.
#[derive(Clone, Debug)]
pub struct Origin {
    pub place: PeerAddress,
    /// The identity in the client's certificate.
    pub certificate: Option<Identity>,
}

impl Origin {
    /// The origin of a request that has passed a router.
    pub(super) fn of<B>(request: &Request<B>) -> Option<&Self> {
        request.extensions().get::<Arc<Self>>().map(Arc::as_ref)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.place, &self.certificate) {
            (PeerAddress::Socket, _) => write!(f, "the Unix socket"),
            (PeerAddress::Remote(address), None) => write!(f, "{address}"),
            (PeerAddress::Remote(address), Some(certificate)) => {
                write!(f, "{address} with the certificate of {certificate}")
            }
        }
    }
}

/// Where a client is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerAddress {
    /// Only the user of this process can open the socket.
    Socket,
    Remote(SocketAddr),
}

/// How the clients of a port are recognized.
#[derive(Clone, Default)]
pub struct Access {
    tokens: Option<watch::Receiver<Arc<Tokens>>>,
    /// Whether clients must show a token or a certificate.
    pub(super) is_required: bool,
    /// Counts refused requests by reason.
    refused: Option<IntCounterVec>,
}

/// Why a client may not do something.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// It did not show who it is.
    #[error("{0}")]
    Unknown(&'static str),
    /// It lacks the role, or its roles are for other domains.
    #[error("{0}")]
    Forbidden(String),
}

impl Denied {
    pub(super) const UNKNOWN_TOKEN: Self = Self::Unknown("the token is unknown");

    pub(super) fn unless_role(client: &Client, role: Role) -> Result<(), Self> {
        if client.roles.contains(role) {
            return Ok(());
        }
        Err(Self::Forbidden(format!("{} lacks the role {role}", client.name)))
    }
}

impl Access {
    /// With `is_required`, clients must show a token or a certificate.
    pub fn new(tokens: Option<watch::Receiver<Arc<Tokens>>>, is_required: bool) -> Self {
        Self { tokens, is_required, refused: None }
    }

    /// Counts refused requests by `reason`, the only label.
    pub fn counted(self, refused: &IntCounterVec) -> Self {
        Self { refused: Some(refused.clone()), ..self }
    }

    /// Finds out who sends a request, and checks the role.
    ///
    /// # Errors
    /// Why the client may not use a route with this role.
    pub(super) fn check(
        &self,
        token: Option<&HeaderValue>,
        origin: Option<&Origin>,
        role: Role,
    ) -> Result<Sender, Denied> {
        self.sender(token, origin, role).inspect_err(|denied| self.count_refusal(denied))
    }

    /// The same without counting a refusal.
    pub(super) fn sender(
        &self,
        token: Option<&HeaderValue>,
        origin: Option<&Origin>,
        role: Role,
    ) -> Result<Sender, Denied> {
        if !self.is_required || origin.is_some_and(|origin| origin.place == PeerAddress::Socket) {
            return Ok(Sender(None));
        }
        let client = self.client(token, origin.and_then(|origin| origin.certificate.as_ref()))?;
        Denied::unless_role(&client, role).map(|()| Sender(Some(client)))
    }

    pub(super) fn count_refusal(&self, denied: &Denied) {
        if let Some(refused) = &self.refused {
            let reason = if matches!(denied, Denied::Unknown(_)) { "token" } else { "role" };
            refused.with_label_values(&[reason]).inc();
        }
    }

    /// Has an item whenever `TOKENS_FILE` has been loaded again.
    pub(super) fn token_changes(&self) -> impl Stream<Item = ()> + use<> {
        let mut tokens = self.tokens.clone();
        if let Some(tokens) = &mut tokens {
            tokens.mark_unchanged();
        }
        unfold(tokens, async |mut tokens| tokens.as_mut()?.changed().await.ok().map(|()| ((), tokens)))
    }

    /// Whether `TOKENS_FILE` has been loaded again since the last call.
    pub(super) fn take_token_change(&mut self) -> bool {
        let changed = self.tokens.as_mut().filter(|tokens| tokens.has_changed().unwrap_or(false));
        changed.map(watch::Receiver::mark_unchanged).is_some()
    }

    fn client(&self, token: Option<&HeaderValue>, certificate: Option<&Identity>) -> Result<Arc<Client>, Denied> {
        let Some(token) = token else { return self.of_certificate(certificate) };
        let text = token.to_str().map_err(|_| Denied::UNKNOWN_TOKEN)?;
        // The scheme may be left out in a header that contains nothing but a token.
        self.of_token(match text.split_once(' ') {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => token.trim_start(),
            _ => text,
        })
    }

    pub(super) fn of_token(&self, token: &str) -> Result<Arc<Client>, Denied> {
        self.tokens.as_ref().and_then(|tokens| tokens.borrow().of_token(token).cloned()).ok_or(Denied::UNKNOWN_TOKEN)
    }

    pub(super) fn of_certificate(&self, certificate: Option<&Identity>) -> Result<Arc<Client>, Denied> {
        match certificate.map(|certificate| &certificate.part) {
            Some(Part::Operator) => Ok(Arc::new(Client {
                name: "operator".to_owned(),
                roles: [Role::Read, Role::Policy, Role::Member, Role::Adjust].into_iter().collect(),
                domains: Vec::new(),
            })),
            Some(Part::Client(name)) => self
                .tokens()
                .and_then(|tokens| tokens.of_certificate(name).cloned())
                .ok_or(Denied::Unknown("the client of this certificate is not in TOKENS_FILE")),
            Some(Part::Node) | None => {
                Err(Denied::Unknown("send a token, or connect with a certificate that this port accepts"))
            }
        }
    }

    fn tokens(&self) -> Option<Arc<Tokens>> {
        self.tokens.as_ref().map(|tokens| Arc::clone(&tokens.borrow()))
    }
}

/// Who sent a request. Everybody may use every domain on an open port.
#[derive(Clone, Debug, Default)]
pub(super) struct Sender(Option<Arc<Client>>);

impl Sender {
    /// Checks whether the sender may ask for decisions of this domain.
    pub fn check_domain(&self, domain: &str) -> Result<(), Denied> {
        match &self.0 {
            Some(client) if !client.may_use(domain) => {
                // Its length is not checked yet, and gRPC returns this text as a header.
                let domain = &domain[..domain.floor_char_boundary(super::request_bounds::DOMAIN_BYTES_MAX)];
                Err(Denied::Forbidden(format!("{} may not use domain {domain:?}", client.name)))
            }
            _ => Ok(()),
        }
    }

    /// Checks whether the sender may read what belongs to all domains.
    pub fn check_all_domains(&self) -> Result<(), Denied> {
        match self.0.as_ref().filter(|client| !client.domains.is_empty()) {
            Some(client) => Err(Denied::Forbidden(format!(
                "{} has domains, so it reads only their accounts, events and explanations; use a token without domains",
                client.name
            ))),
            None => Ok(()),
        }
    }

    /// Whether the sender may ask for decisions of the domain that `is_it` recognizes.
    pub fn may_use(&self, is_it: impl Fn(&str) -> bool) -> bool {
        self.0.as_ref().is_none_or(|client| client.may_use_one(is_it))
    }

    /// The name for logs, and in the ids of requests.
    pub fn name(&self) -> &str {
        self.0.as_ref().map_or("anyone", |client| &client.name)
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Sender {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get().cloned().unwrap_or_default())
    }
}
