//! A token and authorities in files that are replaced while a client lives.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use http::HeaderValue;
use parking_lot::RwLock;
use rustls::ClientConfig;

use crate::credentials::{Identity, authorization};
use crate::throttle::{Throttle, Warning};
use crate::{Error, tls};

const READ_EVERY: Duration = Duration::from_secs(1);
/// More than a bundle of all public authorities has.
const FILE_BYTES_MAX: u64 = 4 << 20;

#[derive(Clone, Default)]
pub(crate) struct CredentialFiles {
    pub token: Option<PathBuf>,
    pub authorities: Option<PathBuf>,
}

impl CredentialFiles {
    /// Replaces the parts of `identity` that have a file, now and whenever the file changes.
    ///
    /// A thread reads the files until the result is dropped. So no call waits for a disk, and the first call after an
    /// idle hour does not send a token that was revoked meanwhile.
    pub fn watch(self, mut identity: Identity) -> Result<Arc<RwLock<Identity>>, Error> {
        let mut pem = None;
        if let Some(path) = &self.token {
            identity.authorization = Some(read_token(path)?);
        }
        if let Some(path) = &self.authorities {
            identity.tls = read_authorities(path, &mut pem)?.unwrap_or(identity.tls);
        }
        let identity = Arc::new(RwLock::new(identity));
        if self.token.is_some() || self.authorities.is_some() {
            let watched = Arc::downgrade(&identity);
            let thread = std::thread::Builder::new().name("quorate-files".to_owned());
            thread.spawn(move || self.read_again(&watched, pem)).map_err(|error| {
                Error::Invalid(format!("the thread that reads the token and the authorities did not start: {error}"))
            })?;
        }
        Ok(identity)
    }

    fn read_again(&self, identity: &Weak<RwLock<Identity>>, mut pem: Option<Vec<u8>>) {
        let throttle = Throttle::default();
        let warn = |warning, error: Error| {
            if throttle.is_due(warning) {
                tracing::warn!(%error, "a file is not valid, so the client keeps using its earlier content");
            }
        };
        loop {
            std::thread::sleep(READ_EVERY);
            let Some(identity) = identity.upgrade() else { return };
            match self.token.as_deref().map(read_token) {
                Some(Ok(token)) => identity.write().authorization = Some(token),
                Some(Err(error)) => warn(Warning::TokenFile, error),
                None => {}
            }
            match self.authorities.as_deref().map(|path| read_authorities(path, &mut pem)) {
                Some(Ok(Some(tls))) => identity.write().tls = tls,
                Some(Err(error)) => warn(Warning::AuthoritiesFile, error),
                Some(Ok(None)) | None => {}
            }
        }
    }
}

fn read_token(path: &Path) -> Result<HeaderValue, Error> {
    let text = String::from_utf8(read(path)?).map_err(|_| invalid(path, "it is not UTF-8; write a token into it"))?;
    // Editors add a byte order mark and a line break.
    match text.trim_start_matches('\u{feff}').trim() {
        "" => Err(invalid(path, "it is empty; write a token into it")),
        token => authorization(token).map_err(|reason| invalid(path, reason)),
    }
}

/// `None` if the file still contains `pem`, because new settings would close all connections.
fn read_authorities(path: &Path, pem: &mut Option<Vec<u8>>) -> Result<Option<Arc<ClientConfig>>, Error> {
    let content = read(path)?;
    if pem.as_ref() == Some(&content) {
        return Ok(None);
    }
    if !tls::has_certificate(&content) {
        return Err(invalid(path, "it has no certificate; write the content of ca.crt into it"));
    }
    let tls = tls::config(&content).map_err(|error| invalid(path, error))?;
    *pem = Some(content);
    Ok(Some(Arc::new(tls)))
}

fn read(path: &Path) -> Result<Vec<u8>, Error> {
    let mut content = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut content));
    read.map_err(|error| invalid(path, error))?;
    Ok(content)
}

fn invalid(path: &Path, reason: impl std::fmt::Display) -> Error {
    Error::Invalid(format!("{}: {reason}", path.display()))
}
