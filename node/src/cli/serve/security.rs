//! Certificates, keys and tokens of a node, from the files in its settings.

use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use prometheus::{IntCounterVec, IntGaugeVec};
use quorate_node_network::security::{
    self, Contents, GossipKeys, InvalidCredentials, TLS_FILES, Tls, TlsSource, Tokens,
};
use quorate_node_server::access::Access;
use quorate_node_server::http::LoadedKeys;
use quorate_node_server::metrics::Metrics;
use tokio::sync::watch;

use crate::config::SecurityFiles;

pub(super) struct Security {
    pub peers: TlsSource,
    /// Connections of other nodes that were refused, by reason.
    pub refused: IntCounterVec,
    pub gossip_keys: Option<watch::Receiver<Arc<GossipKeys>>>,
    pub server: TlsSource,
    pub admin: TlsSource,
    pub clients: Access,
    pub administrators: Access,
}

impl Security {
    /// Reads all files, and keeps watching them.
    ///
    /// # Errors
    /// Which file is missing or invalid.
    pub(super) fn load(files: &SecurityFiles, metrics: &Metrics) -> Result<Self, InvalidCredentials> {
        let tls = |folder: &Option<_>, port, parse| {
            folder.as_deref().map(|folder| tls(folder, port, parse, metrics)).transpose()
        };
        let peers = tls(&files.peer_tls, "peer", Tls::for_peers)?;
        let mode = peers.as_ref().map_or("plain", |tls| tls.borrow().mode.name());
        let tokens = files.tokens.as_deref().map(|path| file(path, Tokens::parse)).transpose()?;
        let has_tokens = tokens.is_some();
        tracing::info!(
            between_nodes = mode,
            gossip = files.gossip_keys.is_some(),
            clients = files.server_tls.is_some(),
            admin = files.admin_tls.is_some(),
            tokens = has_tokens,
            "which connections are encrypted, and whether clients need tokens"
        );
        Ok(Self {
            peers,
            refused: metrics.refused_peers.clone(),
            gossip_keys: files.gossip_keys.as_deref().map(|path| file(path, GossipKeys::parse)).transpose()?,
            server: tls(&files.server_tls, "server", Tls::for_clients)?,
            admin: tls(&files.admin_tls, "admin", Tls::for_clients)?,
            clients: Access::new(tokens.clone(), has_tokens).counted(&metrics.refused_clients),
            administrators: Access::new(tokens, has_tokens || files.admin_tls.is_some())
                .counted(&metrics.refused_clients),
        })
    }

    pub(super) fn loaded_keys(&self) -> LoadedKeys {
        LoadedKeys { peers: self.peers.clone(), admin: self.admin.clone(), gossip: self.gossip_keys.clone() }
    }
}

fn tls(
    folder: &Path,
    port: &'static str,
    parse: fn(&Contents) -> Result<Tls, InvalidCredentials>,
    metrics: &Metrics,
) -> Result<watch::Receiver<Arc<Tls>>, InvalidCredentials> {
    let names = TLS_FILES.map(str::to_owned).into();
    let [expires, lifetime] = [&metrics.certificate_expires, &metrics.certificate_lifetime].map(IntGaugeVec::clone);
    security::watch(folder.to_owned(), names, move |contents, in_use| {
        let tls = parse(contents)?;
        match (in_use, &tls.refusal) {
            (Some(in_use), _) => tls.may_replace(in_use)?,
            // There is nothing better to use, and the clock may be wrong.
            (None, Some(refusal)) => tracing::error!("connections to the {port} port will fail: {refusal}"),
            (None, None) => {}
        }
        for (gauge, since) in [(&expires, UNIX_EPOCH), (&lifetime, tls.own.not_before)] {
            let seconds = tls.own.not_after.duration_since(since).map_or(0, |time| time.as_secs());
            gauge.with_label_values(&[port]).set(i64::try_from(seconds).unwrap_or(i64::MAX));
        }
        Ok(tls)
    })
}

/// Watches a single text file.
fn file<T: Send + Sync + 'static>(
    path: &Path,
    parse: fn(&str) -> Result<T, InvalidCredentials>,
) -> Result<watch::Receiver<Arc<T>>, InvalidCredentials> {
    let name = path.file_name().ok_or_else(|| format!("{} is not a file", path.display()))?;
    let name = name.to_string_lossy().into_owned();
    let folder = path.parent().unwrap_or(Path::new(""));
    let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
    security::watch(folder.to_owned(), vec![name.clone()], move |contents, _| {
        let content =
            contents.first().and_then(Option::as_ref).ok_or_else(|| format!("{name} does not exist in this folder"))?;
        let text = quorate_api::text::decode(content).map_err(|error| format!("{name} {error}"))?;
        parse(&text).map_err(|error| format!("{name}: {error}").into())
    })
}
