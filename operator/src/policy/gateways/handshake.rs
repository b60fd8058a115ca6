//! Predicts whether the proxies and the nodes accept each other's certificates. Pure.
//!
//! Envoy Gateway accepts a `BackendTLSPolicy` with any CA and host name, and no status shows that the handshakes fail.

use std::sync::Arc;

use quorate_certificates::{Identity, Issued, Part, crypto_provider};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, Error, RootCertStore};

use crate::policy::cache::foreign::kinds::{AlternativeName, Validation};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict<T> {
    Accepted(T),
    /// The cause and what to do.
    Refused(String),
    /// Why the operator cannot check it.
    Unknown(String),
}

impl<T: Default> Default for Verdict<T> {
    fn default() -> Self {
        Self::Accepted(T::default())
    }
}

/// The files of `spec.clients.tlsSecretName`, in PEM.
pub struct NodeFiles<'a> {
    pub certificate: &'a str,
    pub authorities: &'a str,
}

impl NodeFiles<'_> {
    /// The proxies trust the CAs in `trusted`; `None` if these are unknown. Envoy is more lenient than this library, so only
    /// what both refuse counts.
    pub fn verdict_of_proxies(&self, validation: &Validation, trusted: Option<&str>, now: UnixTime) -> Verdict<()> {
        let chain = certificates(self.certificate);
        let Some(Ok(own)) = chain.first().map(ParsedCertificate::try_from) else {
            return Verdict::Unknown("the operator cannot read the nodes' tls.crt".to_owned());
        };
        let has_host =
            |host: &str| ServerName::try_from(host).ok().is_none_or(|name| verify_server_name(&own, &name).is_ok());
        let has_name = |name: &AlternativeName| match (&name.hostname, &name.uri) {
            (Some(host), _) => has_host(host),
            // The operator reads no other kind of URI from a certificate.
            (None, uri) => uri.as_ref().and_then(|it| it.parse().ok()).is_none_or(|it| self.identity() == Some(it)),
        };
        let Validation { hostname, subject_alt_names: names, .. } = validation;
        if names.is_empty() && !has_host(hostname) {
            return Verdict::Refused(format!(
                "it is not for the hostname {hostname}; correct that, or the certificate"
            ));
        }
        if !names.is_empty() && !names.iter().any(has_name) {
            return Verdict::Refused("it has none of the subjectAltNames; correct them, or the certificate".to_owned());
        }
        let Some(trusted) = trusted.map(certificates) else {
            let why = "the BackendTLSPolicy has CAs that the operator cannot read; put them into a ConfigMap or Secret";
            return Verdict::Unknown(why.to_owned());
        };
        let algorithms = crypto_provider().signature_verification_algorithms.all;
        match verify_server_cert_signed_by_trust_anchor(&own, &roots(&trusted), &chain[1..], now, algorithms) {
            Ok(()) => Verdict::Accepted(()),
            Err(error) if is_outdated(&error) => Verdict::Refused(OUTDATED.to_owned()),
            // Envoy also trusts a certificate that is itself among the CAs.
            Err(_) if trusted.contains(&chain[0]) => Verdict::Accepted(()),
            Err(error) if is_of_other_issuer(&error) => {
                Verdict::Refused("no CA in caCertificateRefs has issued it; add its CA there".to_owned())
            }
            Err(error) => Verdict::Unknown(format!("the operator cannot verify the nodes' tls.crt ({error})")),
        }
    }

    /// With the name of the client, if the certificate has one. The nodes use the same verifier.
    pub fn verdict_of_nodes(&self, client: &str, now: UnixTime) -> Verdict<Option<String>> {
        let chain = certificates(client);
        let [own, intermediates @ ..] = &chain[..] else {
            return Verdict::Unknown("the Secret of the Gateway's client certificate has no tls.crt".to_owned());
        };
        let roots = Arc::new(roots(&certificates(self.authorities)));
        let Ok(verifier) = WebPkiClientVerifier::builder_with_provider(roots, crypto_provider()).build() else {
            // Nodes without a CA ask for no certificate.
            return Verdict::Accepted(None);
        };
        if let Err(error) = verifier.verify_client_cert(own, intermediates, now) {
            return Verdict::Refused(if is_outdated(&error) {
                OUTDATED.to_owned()
            } else if is_of_other_issuer(&error) {
                "no CA in the ca.crt of spec.clients.tlsSecretName has issued it; add its CA there".to_owned()
            } else {
                format!("{error}; issue it again, for the usage clientAuth")
            });
        }
        match Issued::read(own).ok().and_then(|issued| issued.identity) {
            Some(named) if !self.identity().is_some_and(|nodes| nodes.is_of_same_cluster(&named)) => {
                Verdict::Refused(format!(
                    "it is for {named}, and the nodes' certificate has no URI of that cluster; issue both for this one"
                ))
            }
            Some(Identity { part: Part::Client(name), .. }) => Verdict::Accepted(Some(name)),
            _ => Verdict::Accepted(None),
        }
    }

    fn identity(&self) -> Option<Identity> {
        Issued::read(certificates(self.certificate).first()?).ok()?.identity
    }
}

const OUTDATED: &str = "it has expired or is not valid yet; renew it";

fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok).collect()
}

fn roots(authorities: &[CertificateDer<'static>]) -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities.iter().cloned());
    roots
}

fn is_outdated(error: &Error) -> bool {
    use CertificateError::{Expired, ExpiredContext, NotValidYet, NotValidYetContext};
    matches!(
        error,
        Error::InvalidCertificate(Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. })
    )
}

fn is_of_other_issuer(error: &Error) -> bool {
    matches!(error, Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorate_certificates::{Authority, LEAF_VALID};
    use serde_json::{Value, json};

    use super::*;

    fn issue(authority: &Authority, uri: &str) -> String {
        authority.issue(&uri.parse().unwrap(), &["edge.shop.svc".to_owned()], LEAF_VALID).unwrap().certificate
    }

    fn after_expiry() -> UnixTime {
        UnixTime::since_unix_epoch(Duration::from_secs(UnixTime::now().as_secs()) + 2 * LEAF_VALID)
    }

    fn assert_has(verdict: &dyn std::fmt::Debug, text: &str) {
        assert!(format!("{verdict:?}").contains(text), "{verdict:?} lacks {text}");
    }

    #[test]
    fn proxies_refuse_another_name_another_ca_and_an_expired_certificate() {
        let [ours, other] = [(); 2].map(|()| Authority::new("edge").unwrap());
        let certificate = issue(&ours, "quorate://shop/edge/node");
        let files = NodeFiles { certificate: &certificate, authorities: "" };
        let verdict = |validation: Value, trusted, now| {
            files.verdict_of_proxies(&serde_json::from_value(validation).unwrap(), trusted, now)
        };
        let host = json!({ "hostname": "edge.shop.svc" });
        let both = [other.certificate(), ours.certificate()].concat();
        let named = |name: Value| json!({ "hostname": "edge", "subjectAltNames": [name] });
        let ca = Some(ours.certificate());
        for (validation, trusted, expected) in [
            (host.clone(), ca, "Accepted"),
            (host.clone(), Some(both.as_str()), "Accepted"),
            (host.clone(), Some(certificate.as_str()), "Accepted"),
            (host.clone(), Some(other.certificate()), "no CA in caCertificateRefs"),
            (host.clone(), None, "Unknown"),
            (json!({ "hostname": "edge" }), None, "not for the hostname edge"),
            (named(host.clone()), ca, "Accepted"),
            (named(json!({ "uri": "quorate://shop/edge/node" })), ca, "Accepted"),
            (named(json!({ "uri": "quorate://shop/next/node" })), ca, "none of the subjectAltNames"),
            (named(json!({ "hostname": "next" })), ca, "none of the subjectAltNames"),
        ] {
            assert_has(&verdict(validation, trusted, UnixTime::now()), expected);
        }
        assert_has(&verdict(host, ca, after_expiry()), "expired");
    }

    #[test]
    fn nodes_refuse_another_cluster_another_ca_and_an_expired_certificate() {
        let [ours, other] = [(); 2].map(|()| Authority::new("edge").unwrap());
        let certificate = issue(&ours, "quorate://shop/edge/node");
        let files = NodeFiles { certificate: &certificate, authorities: ours.certificate() };
        let now = UnixTime::now();
        let [client, stranger] = [&ours, &other].map(|it| issue(it, "quorate://shop/edge/client/envoy"));
        assert_eq!(files.verdict_of_nodes(&client, now), Verdict::Accepted(Some("envoy".to_owned())));
        assert_eq!(files.verdict_of_nodes(&certificate, now), Verdict::Accepted(None));
        assert_has(&files.verdict_of_nodes(&client, after_expiry()), "expired");
        assert_has(&files.verdict_of_nodes(&stranger, now), "no CA in the ca.crt");
        assert_has(&files.verdict_of_nodes(&issue(&ours, "quorate://shop/next/client/envoy"), now), "shop/next");
        assert_has(&files.verdict_of_nodes("", now), "Unknown");
        assert_eq!(NodeFiles { authorities: "", ..files }.verdict_of_nodes(&stranger, now), Verdict::Accepted(None));
    }
}
