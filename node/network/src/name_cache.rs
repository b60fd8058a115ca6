//! Keeps the last addresses of each DNS name, and uses them while the name does not resolve (as in RFC 8767).
//!
//! Every use of a name still starts a lookup, so a working DNS server always has the last word. The program saves the
//! addresses in the data directory, so that nodes which restart during a DNS outage find each other.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _, Shared};
use parking_lot::Mutex;
use quorate_node_platform::{Platform as _, Tokio};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// With more names, the least recently used one is dropped.
const NAMES_MAX: usize = 1024;
/// How long a caller waits for a lookup if there are earlier addresses. Opening a connection may take a second in all.
const PATIENCE: Duration = Duration::from_millis(300);
/// The shortest time between two warnings about one name.
const WARN_PERIOD: Duration = Duration::from_mins(1);

#[derive(Default)]
pub struct NameCache {
    /// By `name:port`.
    names: Mutex<BTreeMap<String, CachedName>>,
    changed: Notify,
}

#[derive(Default)]
struct CachedName {
    /// From the last lookup that succeeded.
    addresses: Vec<SocketAddr>,
    /// There is at most one, because a lookup that hangs may occupy a thread.
    running: Option<RunningLookup>,
    failing_since: Option<Instant>,
    used: Option<Instant>,
    warned: Option<quorate_node_platform::Instant<Tokio>>,
}

/// A task that ends with its lookup, whether callers still wait or not.
#[derive(Clone)]
struct RunningLookup {
    result: Shared<BoxFuture<'static, Result<Vec<SocketAddr>, String>>>,
    overdue: Instant,
}

impl NameCache {
    /// A cache that begins with the [addresses](Self::addresses) of an earlier one.
    pub fn new(addresses: BTreeMap<String, Vec<SocketAddr>>) -> Arc<Self> {
        let cached = |(name, addresses)| (name, CachedName { addresses, ..CachedName::default() });
        let names = addresses.into_iter().take(NAMES_MAX).map(cached).collect();
        Arc::new(Self { names: Mutex::new(names), changed: Notify::new() })
    }

    /// The last addresses of each `name:port` that has ever resolved.
    pub fn addresses(&self) -> BTreeMap<String, Vec<SocketAddr>> {
        let names = self.names.lock();
        let resolved = names.iter().filter(|(_, cached)| !cached.addresses.is_empty());
        resolved.map(|(name, cached)| (name.clone(), cached.addresses.clone())).collect()
    }

    /// Waits until the [addresses](Self::addresses) have changed since this last returned. One caller at a time.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Resolves `host:port` as other programs on this host do. An IP address is returned as it is.
    ///
    /// # Errors
    /// The name does not resolve, and never has.
    pub async fn resolve_host(self: &Arc<Self>, address: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = address.parse() {
            return Ok(vec![address]);
        }
        let name = address.to_owned();
        let lookup = async move { Ok(tokio::net::lookup_host(name).await?.collect()) };
        self.resolve(address, Duration::MAX, lookup.boxed()).await
    }

    /// The result of `lookup`. If that fails or is slow, the last addresses of `name`, unless its lookups have been
    /// failing for `stale_max`.
    pub(crate) async fn resolve(
        self: &Arc<Self>,
        name: &str,
        stale_max: Duration,
        lookup: BoxFuture<'static, io::Result<Vec<SocketAddr>>>,
    ) -> io::Result<Vec<SocketAddr>> {
        let (running, last) = {
            let mut names = self.names.lock();
            if names.len() >= NAMES_MAX
                && !names.contains_key(name)
                && let Some(oldest) = names.iter().min_by_key(|(_, cached)| cached.used).map(|(name, _)| name.clone())
            {
                names.remove(&oldest);
            }
            let cached = names.entry(name.to_owned()).or_default();
            cached.used = Some(Instant::now());
            let is_usable =
                !cached.addresses.is_empty() && cached.failing_since.is_none_or(|since| since.elapsed() < stale_max);
            let running = cached.running.get_or_insert_with(|| self.start(name.to_owned(), lookup)).clone();
            (running, is_usable.then(|| cached.addresses.clone()))
        };
        let Some(last) = last else { return running.result.await.map_err(io::Error::other) };
        Ok(timeout_at(running.overdue, running.result).await.ok().and_then(Result::ok).unwrap_or(last))
    }

    fn start(self: &Arc<Self>, name: String, lookup: BoxFuture<'static, io::Result<Vec<SocketAddr>>>) -> RunningLookup {
        let cache = Arc::clone(self);
        let task = tokio::spawn(async move {
            let result = lookup.await.map_err(|error| error.to_string());
            cache.record(&name, &result);
            result
        });
        let result = task.map(|ended| ended.unwrap_or_else(|error| Err(error.to_string()))).boxed().shared();
        RunningLookup { result, overdue: Instant::now() + PATIENCE }
    }

    fn record(&self, name: &str, result: &Result<Vec<SocketAddr>, String>) {
        let mut names = self.names.lock();
        let Some(cached) = names.get_mut(name) else { return };
        cached.running = None;
        match result {
            Ok(addresses) => {
                // Servers rotate their answers, which is not worth a write to the disk.
                if BTreeSet::from_iter(addresses) != BTreeSet::from_iter(&cached.addresses) {
                    self.changed.notify_one();
                }
                cached.addresses.clone_from(addresses);
                cached.failing_since = None;
            }
            Err(error) => {
                let has_begun = cached.failing_since.is_none();
                cached.failing_since.get_or_insert_with(Instant::now);
                if has_begun && !cached.addresses.is_empty() && Tokio::is_due(&mut cached.warned, WARN_PERIOD) {
                    tracing::warn!(name, error, "a name no longer resolves; using its last addresses. Check DNS");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    const NAME: &str = "nodes.test:1";
    const HOUR: Duration = Duration::from_hours(1);

    fn addresses(hosts: &[u8]) -> Vec<SocketAddr> {
        hosts.iter().map(|host| ([10, 0, 0, *host], 1).into()).collect()
    }

    async fn answered(cache: &Arc<NameCache>, name: &str, hosts: &[u8]) -> Vec<SocketAddr> {
        cache.resolve(name, HOUR, ready(Ok(addresses(hosts))).boxed()).await.unwrap()
    }

    async fn failed(cache: &Arc<NameCache>) -> Option<Vec<SocketAddr>> {
        cache.resolve(NAME, HOUR, ready(Err(io::Error::other("no such name"))).boxed()).await.ok()
    }

    #[tokio::test(start_paused = true)]
    async fn failing_name_has_its_last_addresses_for_a_limited_time() {
        let cache = Arc::default();
        assert_eq!(failed(&cache).await, None);
        answered(&cache, NAME, &[1]).await;
        assert_eq!(answered(&cache, NAME, &[2]).await, addresses(&[2]));
        assert_eq!(failed(&cache).await, Some(addresses(&[2])));
        tokio::time::advance(HOUR).await;
        assert_eq!(failed(&cache).await, None);
        assert_eq!(failed(&NameCache::new(cache.addresses())).await, Some(addresses(&[2])), "after a restart");
    }

    #[tokio::test(start_paused = true)]
    async fn hanging_lookup_is_neither_awaited_nor_repeated() {
        let cache = NameCache::new([(NAME.to_owned(), addresses(&[1]))].into());
        let began = Instant::now();
        assert_eq!(cache.resolve(NAME, HOUR, pending().boxed()).await.unwrap(), addresses(&[1]));
        assert_eq!(answered(&cache, NAME, &[2]).await, addresses(&[1]));
        assert_eq!(began.elapsed(), PATIENCE);
    }

    #[tokio::test]
    async fn only_other_addresses_are_a_change() {
        let cache = NameCache::new([(NAME.to_owned(), addresses(&[1, 2]))].into());
        answered(&cache, NAME, &[2, 1]).await;
        assert_eq!(cache.changed().now_or_never(), None);
        answered(&cache, NAME, &[2]).await;
        assert_eq!(cache.changed().now_or_never(), Some(()));
    }

    #[tokio::test]
    async fn unused_names_make_room_for_new_ones() {
        let cache = NameCache::new((0..NAMES_MAX).map(|number| (format!("{number}:1"), addresses(&[1]))).collect());
        answered(&cache, "0:1", &[1]).await;
        answered(&cache, NAME, &[1]).await;
        let kept = cache.addresses();
        assert_eq!((kept.len(), kept.contains_key("0:1"), kept.contains_key(NAME)), (NAMES_MAX, true, true));
    }
}
