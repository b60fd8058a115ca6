//! Checks a node's own certificate as the other side of a connection will. Open connections hide a bad certificate, often
//! until the next election needs new ones.

use std::sync::Arc;

use quorate_certificates::{NODE_HOST, crypto_provider};
use rustls::client::danger::ServerCertVerifier as _;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, Error, RootCertStore};

/// Other nodes check it as that of a server and of a client, by the same `ca.crt`.
pub(super) fn check_for_peers(chain: &[CertificateDer<'_>], roots: Arc<RootCertStore>) -> Result<(), String> {
    let [own, intermediates @ ..] = chain else { return Ok(()) };
    as_server(own, intermediates, Arc::clone(&roots)).map_err(|error| cause(&error, "serverAuth"))?;
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, crypto_provider()).build();
    let result = verifier.map_err(|error| error.to_string())?.verify_client_cert(own, intermediates, UnixTime::now());
    result.map(drop).map_err(|error| cause(&error, "clientAuth"))
}

/// Clients may trust other authorities than `ca.crt`, and use any name. So only what all of them refuse is an error.
pub(super) fn check_for_clients(chain: &[CertificateDer<'_>], roots: &RootCertStore) -> Result<(), String> {
    let [own, intermediates @ ..] = chain else { return Ok(()) };
    let mut roots = roots.clone();
    // A verifier needs at least one.
    roots.add_parsable_certificates([own.clone()]);
    match as_server(own, intermediates, Arc::new(roots)) {
        Err(error) if known_cause(&error, "serverAuth").is_some() => Err(cause(&error, "serverAuth")),
        _ if has_no_name(own) => {
            Err("tls.crt has no subjectAltName; issue it with the names that clients use".to_owned())
        }
        _ => Ok(()),
    }
}

fn has_no_name(own: &CertificateDer<'_>) -> bool {
    let (Ok(parsed), Ok(name)) = (ParsedCertificate::try_from(own), ServerName::try_from(NODE_HOST)) else {
        return false;
    };
    matches!(verify_server_name(&parsed, &name),
        Err(Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. })) if presented.is_empty())
}

fn as_server(
    own: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    roots: Arc<RootCertStore>,
) -> Result<(), Error> {
    let general = |error: &dyn ToString| Error::General(error.to_string());
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, crypto_provider()).build();
    let name = ServerName::try_from(NODE_HOST).map_err(|error| general(&error))?;
    verifier
        .map_err(|error| general(&error))?
        .verify_server_cert(own, intermediates, &name, &[], UnixTime::now())
        .map(drop)
}

fn known_cause(error: &Error, purpose: &str) -> Option<String> {
    use CertificateError::{
        Expired, ExpiredContext, InvalidPurpose, InvalidPurposeContext, NotValidYet, NotValidYetContext,
    };
    let Error::InvalidCertificate(error) = error else { return None };
    Some(match error {
        Expired | ExpiredContext { .. } => "has expired, or a certificate of its chain has; renew it".to_owned(),
        NotValidYet | NotValidYetContext { .. } => "is not valid yet by this machine's clock".to_owned(),
        InvalidPurpose | InvalidPurposeContext { .. } => {
            format!("lacks the extended key usage {purpose}; issue it with that")
        }
        _ => return None,
    })
}

fn cause(error: &Error, purpose: &str) -> String {
    let cause = known_cause(error, purpose).unwrap_or_else(|| match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "is not issued by an authority in ca.crt; add that authority, or the intermediate certificates to tls.crt"
                .to_owned()
        }
        other => format!("would be refused: {other}"),
    });
    format!("tls.crt {cause}")
}
