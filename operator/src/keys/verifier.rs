//! Checks certificates of nodes.

use std::sync::Arc;

use quorate_certificates::{Identity, Issued, NODE_HOST, crypto_provider};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use super::NodeCertificate;

/// Accepts only nodes of one cluster. Their authority may also issue certificates for others.
#[derive(Debug)]
pub struct NodeVerifier {
    chain: Arc<WebPkiServerVerifier>,
    roots: Arc<RootCertStore>,
    node: Identity,
}

impl NodeVerifier {
    /// `authorities` are in PEM. The error says what is wrong with them.
    pub fn new(node: Identity, authorities: &str) -> Result<Self, String> {
        let mut roots = RootCertStore::empty();
        for authority in CertificateDer::pem_slice_iter(authorities.as_bytes()) {
            let authority = authority.map_err(|_| "an authority is not valid PEM")?;
            roots.add(authority).map_err(|error| format!("an authority is invalid: {error}"))?;
        }
        let roots = Arc::new(roots);
        let chain = WebPkiServerVerifier::builder_with_provider(Arc::clone(&roots), crypto_provider()).build();
        Ok(Self { chain: chain.map_err(|error| error.to_string())?, roots, node })
    }
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified = self.chain.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)?;
        let identity = Issued::read(end_entity).ok().and_then(|issued| issued.identity);
        let is_node = identity.as_ref() == Some(&self.node);
        if is_node { Ok(verified) } else { Err(CertificateError::ApplicationVerificationFailure.into()) }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chain.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain.supported_verify_schemes()
    }
}

// Errors of the PEM parser quote the line, which may be a private key in the wrong file.
impl NodeCertificate {
    /// Checks whether the nodes of this cluster can use the certificate. The error says why not.
    pub fn check(&self, node: &Identity) -> Result<(), String> {
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(self.pair.certificate.as_bytes()).collect();
        let chain = chain.map_err(|_| "tls.crt is not valid PEM")?;
        let [leaf, intermediates @ ..] = &chain[..] else { return Err("tls.crt contains no certificate".to_owned()) };
        if Issued::read(leaf).ok().and_then(|issued| issued.identity).as_ref() != Some(node) {
            return Err(format!("the certificate must contain the URI {node}"));
        }
        let host = ServerName::try_from(NODE_HOST).map_err(|error| error.to_string())?;
        let verifier = NodeVerifier::new(node.clone(), &self.authorities)?;
        verifier
            .verify_server_cert(leaf, intermediates, &host, &[], UnixTime::now())
            .map_err(|error| format!("the certificate is not valid for {NODE_HOST} by ca.crt: {error}"))?;
        WebPkiClientVerifier::builder_with_provider(verifier.roots, crypto_provider())
            .build()
            .map_err(|error| error.to_string())?
            .verify_client_cert(leaf, intermediates, UnixTime::now())
            .map_err(|error| {
                format!("nodes are also clients of each other, so the certificate needs clientAuth: {error}")
            })?;
        let key = PrivateKeyDer::from_pem_slice(self.pair.key.as_bytes())
            .map_err(|_| "tls.key contains no private key in PEM")?;
        CertifiedKey::from_der(chain, key, &crypto_provider())
            .map(drop)
            .map_err(|error| format!("tls.crt and tls.key do not fit together: {error}"))
    }
}
