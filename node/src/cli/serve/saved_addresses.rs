//! Keeps the last addresses of DNS names in the data directory, for a start while DNS fails.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_node_network::name_cache::NameCache;
use quorate_node_storage::{Volume, read_addresses, write_addresses};

/// The shortest time between two writes.
const WRITE_PAUSE: Duration = Duration::from_secs(1);
/// The pause after a write has failed.
const RETRY_PAUSE: Duration = Duration::from_mins(1);

pub(super) fn load(data_dir: &Path) -> Arc<NameCache> {
    // Opening the data directory reports it if that is what cannot be read.
    let saved = if data_dir.is_dir() { read_addresses(data_dir) } else { Ok([].into()) };
    NameCache::new(saved.unwrap_or_else(|error| {
        tracing::warn!("cannot read the saved addresses in {}, so only DNS is used: {error}", data_dir.display());
        [].into()
    }))
}

/// Saves the addresses now and after each change, until it is aborted. The data directory must be locked.
pub(super) async fn keep_saved(names: Arc<NameCache>, data_dir: PathBuf, volume: Arc<dyn Volume>) {
    if names.addresses().is_empty() {
        names.changed().await;
    }
    loop {
        let addresses = names.addresses();
        let folder = data_dir.clone();
        let volume = Arc::clone(&volume);
        // A directory that has replaced this node's is not ours to write.
        let write = move || if volume.loss().is_some() { Ok(()) } else { write_addresses(&folder, addresses) };
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            tracing::warn!("cannot save the addresses of other nodes in {}: {error}", data_dir.display());
            tokio::time::sleep(RETRY_PAUSE).await;
        } else {
            tokio::time::sleep(WRITE_PAUSE).await;
            names.changed().await;
        }
    }
}
