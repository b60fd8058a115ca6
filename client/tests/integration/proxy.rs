//! A TCP proxy in front of a node, for failures of the network.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, AtomicUsize, Ordering};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::Nodes;

/// What happens to the bytes of all connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Network {
    Works,
    /// Requests arrive, and the connection breaks before the response does.
    LosesAnswers,
    /// No byte passes, and no connection breaks.
    IsSilent,
}

pub struct Proxy {
    pub url: String,
    network: watch::Sender<Network>,
    /// Responses of the node, including those that were lost. A refusal for a nonce is neither counted nor lost.
    answers: Arc<AtomicUsize>,
}

impl Proxy {
    /// Starts a proxy for the first node.
    pub async fn new(nodes: &Nodes) -> Self {
        // A test may have several proxies at one address.
        static NEXT_PORT: AtomicU16 = AtomicU16::new(22_000);
        let address = (nodes.cluster.spare_address(100), NEXT_PORT.fetch_add(1, Ordering::Relaxed));
        let listener = TcpListener::bind(address).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (network, _) = watch::channel(Network::Works);
        let proxy = Self { url, network, answers: Arc::default() };
        let node = nodes.cluster.node(0).data();
        let (network, answers) = (proxy.network.clone(), Arc::clone(&proxy.answers));
        tokio::spawn(async move {
            loop {
                let (client, _) = listener.accept().await.unwrap();
                let server = TcpStream::connect(node).await.unwrap();
                tokio::spawn(relay(client, server, network.subscribe(), Arc::clone(&answers)));
            }
        });
        proxy
    }

    pub fn set(&self, network: Network) {
        self.network.send_replace(network);
    }

    pub fn answers(&self) -> usize {
        self.answers.load(Ordering::SeqCst)
    }
}

async fn relay(
    mut client: TcpStream,
    mut server: TcpStream,
    mut network: watch::Receiver<Network>,
    answers: Arc<AtomicUsize>,
) -> Option<()> {
    let (mut request, mut response) = ([0; 16 << 10], [0; 16 << 10]);
    loop {
        tokio::select! {
            length = client.read(&mut request) => {
                let length = length.ok().filter(|length| *length > 0)?;
                network.wait_for(|network| *network != Network::IsSilent).await.ok()?;
                server.write_all(&request[..length]).await.ok()?;
            }
            length = server.read(&mut response) => {
                let length = length.ok().filter(|length| *length > 0)?;
                // A client follows it with the request that the test is about.
                let gives_nonce = String::from_utf8_lossy(&response[..length]).contains("stale_nonce");
                answers.fetch_add(usize::from(!gives_nonce), Ordering::SeqCst);
                let state = *network.wait_for(|network| *network != Network::IsSilent).await.ok()?;
                if state == Network::LosesAnswers && !gives_nonce {
                    return None;
                }
                client.write_all(&response[..length]).await.ok()?;
            }
        }
    }
}
