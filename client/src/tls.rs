//! Encrypted connections to nodes.

use std::sync::Arc;

use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};

use crate::Error;

/// Trusts the certificates in this PEM text, and no others.
pub(crate) fn config(authorities: &[u8]) -> Result<ClientConfig, Error> {
    let invalid = |error: &dyn std::fmt::Display| Error::Invalid(format!("the authorities are not valid: {error}"));
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(authorities) {
        roots.add(certificate.map_err(|error| invalid(&error))?).map_err(|error| invalid(&error))?;
    }
    // The provider is named, because a program that also builds another one has no default.
    #[expect(deprecated, reason = "ring has no post-quantum algorithms, but is small and quick to build")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    Ok(builder.map_err(|error| invalid(&error))?.with_root_certificates(roots).with_no_client_auth())
}

pub(crate) fn has_certificate(pem: &[u8]) -> bool {
    CertificateDer::pem_slice_iter(pem).next().is_some()
}

/// The name that a node's certificate must contain.
pub(crate) fn server_name(name: &str) -> Result<ServerName<'static>, Error> {
    ServerName::try_from(name.to_owned())
        .map_err(|_| Error::Invalid(format!("{name:?} is neither a DNS name nor an IP address")))
}
