//! Who uses a connection, and with which keys. `TOKENS_FILE` may change while the connection is open.

use std::sync::Arc;

use quorate_certificates::Identity;
use quorate_node_network::security::{Client, Role};

use super::reply::ErrorText;
use crate::access::{Access, Denied};

/// The domain of clients whose token names none.
const DEFAULT_DOMAIN: &str = "redis";
/// The user name that clients send if they were given only a password.
const DEFAULT_USER: &[u8] = b"default";

pub(super) struct Login {
    access: Access,
    certificate: Option<Identity>,
    /// The token of the last successful `AUTH`. It takes precedence over the certificate.
    token: Option<String>,
    client: Option<Arc<Client>>,
}

impl Login {
    pub fn new(access: Access, certificate: Option<Identity>) -> Self {
        let mut login = Self { access, certificate, token: None, client: None };
        login.refresh();
        login
    }

    pub fn is_authenticated(&self) -> bool {
        !self.access.is_required || self.client.is_some()
    }

    pub fn domain(&self) -> &str {
        self.client.as_ref().and_then(|client| client.domains.first()).map_or(DEFAULT_DOMAIN, String::as_str)
    }

    /// A failed attempt changes nothing. Without `TOKENS_FILE` the token is ignored, as on the other ports, so that
    /// clients can get their tokens before the nodes require them.
    pub fn authenticate(&mut self, user: Option<&[u8]>, token: &[u8]) -> Result<(), ErrorText> {
        if !self.access.is_required {
            return Ok(());
        }
        let is_meant = |client: &Arc<Client>| user.is_none_or(|it| it == DEFAULT_USER || it == client.name.as_bytes());
        let token = std::str::from_utf8(token).ok();
        let Some(client) = token.and_then(|token| self.access.of_token(token).ok()).filter(is_meant) else {
            self.access.count_refusal(&Denied::UNKNOWN_TOKEN);
            return Err("WRONGPASS invalid username-password pair or user is disabled.".into());
        };
        (self.token, self.client) = (token.map(str::to_owned), Some(client));
        Ok(())
    }

    pub fn forget_token(&mut self) {
        self.token = None;
        self.refresh();
    }

    /// Looks the client up again if `TOKENS_FILE` has been loaded again. Returns whether its line has changed.
    pub fn follow_tokens(&mut self) -> bool {
        self.access.take_token_change() && self.refresh()
    }

    pub(super) fn refresh(&mut self) -> bool {
        let client = match &self.token {
            _ if !self.access.is_required => None,
            Some(token) => self.access.of_token(token).ok(),
            None => self.access.of_certificate(self.certificate.as_ref()).ok(),
        };
        std::mem::replace(&mut self.client, client) != self.client
    }

    pub fn check_authenticated(&self) -> Result<(), ErrorText> {
        if self.is_authenticated() {
            return Ok(());
        }
        self.access.count_refusal(&Denied::UNKNOWN_TOKEN);
        Err("NOAUTH Authentication required.".into())
    }

    pub fn check_role(&self, role: Role) -> Result<(), ErrorText> {
        let Some(Err(denied)) = self.client.as_deref().map(|client| Denied::unless_role(client, role)) else {
            return Ok(());
        };
        self.access.count_refusal(&denied);
        Err(format!("NOPERM {denied}").into())
    }
}
