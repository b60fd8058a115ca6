//! Datagrams that only nodes with a key can write and read.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt as _};
use parking_lot::Mutex;
use quorate_node_platform::{Instant, Platform as _, Tokio};
use tokio::sync::watch;

use super::Datagrams;
use super::shared::GossipState;
use crate::security::{GossipKeys, Seal, SealError};

/// The shortest time between two warnings.
const WARN_PERIOD: Duration = Duration::from_mins(1);

pub(super) struct SealedDatagrams {
    pub(super) inner: Arc<dyn Datagrams>,
    pub(super) keys: watch::Receiver<Arc<GossipKeys>>,
    pub(super) seal: Mutex<Seal>,
    pub(super) shared: Arc<GossipState>,
    pub(super) warned: Mutex<Option<Instant<Tokio>>>,
}

impl Datagrams for SealedDatagrams {
    fn send(&self, to: SocketAddr, packet: Bytes) {
        let sealed = self.seal.lock().seal(&self.keys.borrow(), &packet);
        self.inner.send(to, sealed);
    }

    fn receive(&self) -> BoxFuture<'_, io::Result<(SocketAddr, Bytes)>> {
        async move {
            loop {
                let (from, packet) = self.inner.receive().await?;
                let opened = self.seal.lock().open(&self.keys.borrow(), packet);
                let refused = match opened {
                    Ok(packet) => return Ok((from, packet)),
                    Err(refused) => refused,
                };
                if refused == SealError::Unsealed && Tokio::is_due(&mut self.warned.lock(), WARN_PERIOD) {
                    tracing::warn!(%from, "a gossip packet is not encrypted with a key of this node; compare GOSSIP_KEYS_FILE");
                }
                let mut counts = self.shared.counts.lock();
                counts.received += 1;
                match refused {
                    SealError::Unsealed => counts.unsealed += 1,
                    SealError::Repeated => counts.repeated += 1,
                }
            }
        }
        .boxed()
    }
}
