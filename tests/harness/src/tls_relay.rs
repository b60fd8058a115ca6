//! Puts TLS in front of a server of a test.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// Accepts connections at `address` with `tls.crt` and `tls.key` of a folder, and passes them on to `target`. It ends with
/// the test's runtime.
pub async fn start_tls_relay(address: SocketAddr, certificates: &Path, target: SocketAddr) {
    let chain = CertificateDer::pem_file_iter(certificates.join("tls.crt")).expect("the file exists");
    let chain = chain.collect::<Result<_, _>>().expect("certificates in PEM");
    let key = PrivateKeyDer::from_pem_file(certificates.join("tls.key")).expect("a key in PEM");
    let config = crate::tls::server_config(chain, key);
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind(address).await.expect("the address is free");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let handshake = acceptor.accept(stream);
            tokio::spawn(async move {
                let mut client = handshake.await?;
                copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await
            });
        }
    });
}
