//! TLS from a folder with `tls.crt`, `tls.key`, `ca.crt` and `mode`.

use std::collections::BTreeSet;
use std::io;
use std::str::FromStr;
use std::sync::Arc;

use quorate_api::text::{self, decode_lossy};
use quorate_certificates::{Identity, Issued, NODE_HOST, Part, crypto_provider, fingerprint};
use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::InvalidCredentials;
use super::own_certificate::{check_for_clients, check_for_peers};
use super::reload::Contents;

/// The names of the files.
pub const TLS_FILES: [&str; 4] = ["tls.crt", "tls.key", "ca.crt", "mode"];

/// How TLS is introduced into a running cluster, step by step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Opens plain connections, accepts both.
    Accept,
    /// Opens TLS connections, accepts both.
    Send,
    /// Opens and accepts only TLS connections.
    Require,
}

impl Mode {
    /// As in the file `mode`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Accept => "accept",
            Self::Send => "send",
            Self::Require => "require",
        }
    }
}

impl FromStr for Mode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let words: Vec<_> = text::lines(text).map(|(_, line)| line.to_ascii_lowercase()).collect();
        match words.join(" ").as_str() {
            "accept" => Ok(Self::Accept),
            "send" => Ok(Self::Send),
            "require" => Ok(Self::Require),
            _ => Err("mode must be accept, send or require".to_owned()),
        }
    }
}

/// The parsed files.
struct Files {
    mode: Mode,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    authorities: Vec<CertificateDer<'static>>,
    own: Issued,
    fingerprint: String,
}

impl Files {
    fn parse(contents: &Contents) -> Result<Self, String> {
        let [chain, key, authorities, mode] = &contents[..] else { return Err("expected four files".to_owned()) };
        let certificates = |pem: &Option<Vec<u8>>, name: &str| {
            let pem = pem.as_ref().ok_or_else(|| format!("{name} is missing"))?;
            let parsed = CertificateDer::pem_slice_iter(decode_lossy(pem).as_bytes()).collect::<Result<Vec<_>, _>>();
            // The error would quote the line, which may be a private key in the wrong file.
            let parsed = parsed.map_err(|_| format!("{name} is not valid PEM"))?;
            if parsed.is_empty() {
                Err(format!("{name} contains no certificate in PEM, which begins with -----BEGIN CERTIFICATE-----"))
            } else {
                Ok(parsed)
            }
        };
        let chain = certificates(chain, "tls.crt")?;
        let own = Issued::read(chain.first().map_or(&[][..], |certificate| certificate))
            .map_err(|error| format!("tls.crt is {error}"))?;
        let key = key.as_ref().map(|key| decode_lossy(key)).ok_or("tls.key is missing")?;
        if key.contains("BEGIN ENCRYPTED") || key.contains(",ENCRYPTED") {
            return Err("tls.key is encrypted; store it without a passphrase, as `openssl pkey` does".to_owned());
        }
        // Issuers that do not know their CA write an empty file.
        let has_authorities = authorities.as_ref().is_some_and(|pem| !decode_lossy(pem).trim().is_empty());
        Ok(Self {
            mode: mode.as_ref().map_or(Ok(Mode::Require), |mode| decode_lossy(mode).parse())?,
            key: PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|_| "tls.key contains no private key in PEM")?,
            authorities: if has_authorities { certificates(authorities, "ca.crt")? } else { Vec::new() },
            chain,
            own,
            fingerprint: fingerprint(contents.iter().map(Option::as_deref)),
        })
    }

    fn into_tls(self, server: ServerConfig, peers: Option<Peers>, refusal: Option<String>) -> Tls {
        let trusted = self.authorities.iter().map(|authority| authority.to_vec()).collect();
        Tls {
            mode: self.mode,
            own: self.own,
            fingerprint: self.fingerprint,
            trusted,
            server: Arc::new(server),
            peers,
            refusal,
        }
    }

    fn roots(&self) -> Result<Arc<RootCertStore>, String> {
        let mut roots = RootCertStore::empty();
        for authority in &self.authorities {
            roots.add(authority.clone()).map_err(|error| format!("ca.crt is not valid: {error}"))?;
        }
        Ok(Arc::new(roots))
    }
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn message(error: impl ToString) -> String {
    error.to_string()
}

#[expect(clippy::needless_pass_by_value, reason = "for map_err")]
fn unusable(error: rustls::Error) -> String {
    format!("tls.crt and tls.key cannot be used: {error}")
}

/// The configuration of a command that calls a node. All arguments are PEM; `pair` is a certificate and its key.
///
/// # Errors
/// Which of them is invalid.
pub fn client_config(ca: &str, pair: Option<(String, String)>) -> Result<Arc<ClientConfig>, InvalidCredentials> {
    let mut roots = RootCertStore::empty();
    for authority in CertificateDer::pem_slice_iter(ca.as_bytes()) {
        roots
            .add(authority.map_err(|_| "--ca is not valid PEM")?)
            .map_err(|error| format!("--ca is not valid: {error}"))?;
    }
    let builder = ClientConfig::builder_with_provider(crypto_provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(message)?.with_root_certificates(roots);
    Ok(Arc::new(match pair {
        None => builder.with_no_client_auth(),
        Some((certificate, key)) => {
            let chain = CertificateDer::pem_slice_iter(certificate.as_bytes()).collect::<Result<_, _>>();
            let key = PrivateKeyDer::from_pem_slice(key.as_bytes());
            let invalid = |what| format!("{what} is not valid PEM");
            builder
                .with_client_auth_cert(chain.map_err(|_| invalid("--cert"))?, key.map_err(|_| invalid("--key"))?)
                .map_err(|error| format!("--cert and --key cannot be used: {error}"))?
        }
    }))
}

/// TLS for one port, from one state of the files.
pub struct Tls {
    pub mode: Mode,
    /// The certificate that this node shows.
    pub own: Issued,
    /// The [`fingerprint`] of the files.
    pub fingerprint: String,
    /// Why the other side would have refused the certificate when it was read.
    pub refusal: Option<String>,
    /// The certificates of the authorities.
    trusted: BTreeSet<Vec<u8>>,
    server: Arc<ServerConfig>,
    /// Only for connections between nodes.
    peers: Option<Peers>,
}

/// Both sides of a connection between nodes show a certificate for a node of the same cluster.
struct Peers {
    identity: Identity,
    client: Arc<ClientConfig>,
}

impl Tls {
    /// For connections between nodes, from the contents of [`TLS_FILES`].
    ///
    /// # Errors
    /// Which file is invalid, and why.
    pub fn for_peers(contents: &Contents) -> Result<Self, InvalidCredentials> {
        let files = Files::parse(contents)?;
        let identity = files.own.identity.clone().filter(|identity| identity.part == Part::Node);
        let identity = identity.ok_or("tls.crt must contain a URI like quorate://NAMESPACE/CLUSTER/node")?;
        let roots = files.roots()?;
        if roots.is_empty() {
            return Err("ca.crt is missing or empty: nodes need it to check each other".into());
        }
        let refusal = check_for_peers(&files.chain, Arc::clone(&roots)).err();
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), crypto_provider()).build();
        let mut server = ServerConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(message)?
            .with_client_cert_verifier(clients.map_err(message)?)
            .with_single_cert(files.chain.clone(), files.key.clone_key())
            .map_err(unusable)?;
        // Nodes connect rarely, and a resumed session would not show a renewed certificate.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(crypto_provider())
            .with_protocol_versions(&[&TLS13])
            .map_err(message)?
            .with_root_certificates(roots)
            .with_client_auth_cert(files.chain.clone(), files.key.clone_key())
            .map_err(unusable)?;
        client.resumption = Resumption::disabled();
        Ok(files.into_tls(server, Some(Peers { identity, client: Arc::new(client) }), refusal))
    }

    /// For connections of clients, who may show a certificate. From the contents of [`TLS_FILES`].
    ///
    /// # Errors
    /// Which file is invalid, and why.
    pub fn for_clients(contents: &Contents) -> Result<Self, InvalidCredentials> {
        let files = Files::parse(contents)?;
        let roots = files.roots()?;
        let refusal = check_for_clients(&files.chain, &roots).err();
        let builder = ServerConfig::builder_with_provider(crypto_provider());
        let builder = builder.with_safe_default_protocol_versions().map_err(message)?;
        let builder = if roots.is_empty() {
            builder.with_no_client_auth()
        } else {
            let clients = WebPkiClientVerifier::builder_with_provider(roots, crypto_provider()).allow_unauthenticated();
            builder.with_client_cert_verifier(clients.build().map_err(message)?)
        };
        let mut server = builder.with_single_cert(files.chain.clone(), files.key.clone_key()).map_err(unusable)?;
        // A resumed session would not check the client's certificate again.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(files.into_tls(server, None, refusal))
    }

    /// Checks whether these files may replace `older` ones.
    ///
    /// # Errors
    /// Why new connections would fail.
    pub fn may_replace(&self, older: &Self) -> Result<(), InvalidCredentials> {
        match (&self.peers, &older.peers) {
            (Some(Peers { identity: new, .. }), Some(Peers { identity: old, .. })) if new != old => Err(format!(
                "tls.crt is for {new}, but this node is {old}; issue it for this cluster, or restart the node"
            )
            .into()),
            // They are no worse, and clients may be lenient.
            _ if self.refusal == older.refusal => Ok(()),
            _ => self.refusal.clone().map_or(Ok(()), |refusal| Err(refusal.into())),
        }
    }

    /// Whether a connection that was opened under `older` files may stay open: whoever was trusted still is.
    pub fn keeps(&self, older: &Self, is_tls: bool) -> bool {
        if is_tls { older.trusted.is_subset(&self.trusted) } else { self.mode != Mode::Require }
    }

    /// Accepts a connection, and returns whom the other side's certificate names.
    ///
    /// # Errors
    /// The other side has no valid certificate, or closed the connection.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<(TlsStream<TcpStream>, Option<Issued>)> {
        let stream = TlsAcceptor::from(Arc::clone(&self.server)).accept(stream).await?;
        let other = self.check(stream.get_ref().1.peer_certificates())?;
        Ok((stream.into(), other))
    }

    /// Opens a connection to another node.
    ///
    /// # Errors
    /// The other side is not a node of this cluster, refused this one, or closed the connection.
    pub async fn connect(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let client = self.peers.as_ref().map(|peers| Arc::clone(&peers.client)).ok_or(io::ErrorKind::Unsupported)?;
        let name = ServerName::try_from(NODE_HOST).map_err(io::Error::other)?;
        let stream = TlsConnector::from(client).connect(name, stream).await?;
        self.check(stream.get_ref().1.peer_certificates())?;
        Ok(stream.into())
    }

    /// Returns what the certificate of the other side says, if it names a part of a cluster. That must be this cluster,
    /// because one authority may serve many, and between nodes a node of it.
    pub(super) fn check(&self, certificates: Option<&[CertificateDer<'_>]>) -> io::Result<Option<Issued>> {
        let other = certificates.and_then(<[_]>::first).and_then(|certificate| Issued::read(certificate).ok());
        let other = other.filter(|other| other.identity.is_some());
        let named = other.as_ref().and_then(|other| other.identity.as_ref());
        let is_expected = match (&self.peers, named, &self.own.identity) {
            (Some(peers), named, _) => named == Some(&peers.identity),
            // Without a cluster in its own certificate, a port cannot tell whose client this is.
            (None, Some(named), own) => own.as_ref().is_some_and(|own| named.is_of_same_cluster(own)),
            (None, None, _) => true,
        };
        if is_expected {
            return Ok(other);
        }
        let named = named.map_or_else(|| "no part of a cluster".to_owned(), ToString::to_string);
        let own = self.own.identity.as_ref().map_or_else(|| "no cluster".to_owned(), ToString::to_string);
        let why = format!("the certificate is for {named}, but that of this port is for {own}");
        Err(io::Error::new(io::ErrorKind::PermissionDenied, why))
    }
}
