//! Contacts: parses `CLUSTERS`, and resolves its names repeatedly.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt as _, join_all};
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{LookupIpStrategy, NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::Name;
use parking_lot::Mutex;
use quorate_node_platform::{Instant, Platform as _, Tokio};

use super::Contacts;
use crate::name_cache::NameCache;

const ENTRIES_MAX: usize = 256;
/// The maximum number of addresses that are used of one name.
const ADDRESSES_MAX: usize = 256;
/// The timeout of one DNS query. There are two attempts.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The shortest time between two log messages about a name that does not resolve.
const WARN_PERIOD: Duration = Duration::from_mins(1);
/// How long the last addresses of a name that does not resolve are used. Other machines may have them later, and by
/// then gossip knows the nodes.
const STALE_MAX: Duration = Duration::from_hours(1);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Host {
    Ip(IpAddr),
    Name(String),
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Contact {
    host: Host,
    port: u16,
}

impl fmt::Display for Contact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Host::Ip(ip) => SocketAddr::new(*ip, self.port).fmt(f),
            Host::Name(name) => write!(f, "{name}:{}", self.port),
        }
    }
}

/// The value of `CLUSTERS`: `host:port,…`, where a host is an IPv4 address, an IPv6 address in brackets or a DNS name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContactList {
    entries: Vec<Contact>,
}

impl ContactList {
    /// A name counts once, however many addresses it has.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether an entry is a DNS name, which may have the addresses of many nodes.
    pub fn has_names(&self) -> bool {
        self.entries.iter().any(|contact| matches!(contact.host, Host::Name(_)))
    }
}

impl fmt::Display for ContactList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.entries.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "entry {position}, {entry:?}, {why}; use HOST:DISCOVERY_PORT, separated by commas, as in \
     CLUSTERS=10.0.0.1:50011,[fd00::1]:50011"
)]
pub struct ContactError {
    /// The number of the entry, from 1.
    pub position: usize,
    /// As it was written.
    pub entry: String,
    pub why: &'static str,
}

impl FromStr for ContactList {
    type Err = ContactError;

    fn from_str(list: &str) -> Result<Self, ContactError> {
        let mut entries = Vec::new();
        if list.trim().is_empty() {
            return Ok(Self { entries });
        }
        for (i, entry) in list.trim_end().split_terminator(',').map(str::trim).enumerate() {
            let error = |why| ContactError { position: i + 1, entry: entry.to_owned(), why };
            let contact = parse_contact(entry).map_err(error)?;
            if entries.contains(&contact) {
                return Err(error("is a duplicate"));
            }
            if i == ENTRIES_MAX {
                return Err(error("exceeds the maximum of 256 entries"));
            }
            entries.push(contact);
        }
        Ok(Self { entries })
    }
}

fn parse_contact(entry: &str) -> Result<Contact, &'static str> {
    if entry.is_empty() {
        return Err("is empty");
    }
    if entry.contains("://") {
        return Err("is a URL");
    }
    let (host, port) = match entry.strip_prefix('[') {
        Some(rest) => {
            let (ip, port) = rest.split_once(']').ok_or("has no closing bracket")?;
            let ip = ip.parse::<Ipv6Addr>().map_err(|_| "has no valid IPv6 address in its brackets")?;
            (Host::Ip(ip.to_canonical()), port.strip_prefix(':').ok_or("has no port")?)
        }
        None if entry.parse::<Ipv6Addr>().is_ok() || entry.matches(':').count() > 1 => {
            return Err("has an IPv6 address without brackets");
        }
        None => {
            let (host, port) = entry.split_once(':').ok_or("has no port")?;
            (parse_host(host)?, port)
        }
    };
    if !port.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err("has a port that is not a number");
    }
    match port.parse::<u16>() {
        Ok(0) | Err(_) => Err("has a port outside 1 to 65535"),
        Ok(port) => Ok(Contact { host, port }),
    }
}

fn parse_host(host: &str) -> Result<Host, &'static str> {
    if let Ok(ip) = host.parse::<Ipv4Addr>() {
        return Ok(Host::Ip(ip.into()));
    }
    if host.is_empty() {
        return Err("has no host");
    }
    if host.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        return Err("has no valid IPv4 address");
    }
    if !is_dns_name(host) {
        return Err("has a host that is neither an IP address nor a DNS name");
    }
    Ok(Host::Name(host.to_ascii_lowercase()))
}

/// Whether DNS may have such a name. Underscores are allowed, as in the names of services.
pub fn is_dns_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_');
    let is_label = |label: &str| (1..=63).contains(&label.len()) && label.bytes().all(is_allowed);
    let name = name.strip_suffix('.').unwrap_or(name);
    name.len() <= 253 && name.split('.').all(is_label)
}

/// The name byte for byte. From text, the resolver would apply the rules of IDNA, which refuse `shop_limiter`.
fn query_name(name: &str) -> io::Result<Name> {
    let mut query = Name::from_labels(name.split_terminator('.').map(str::as_bytes)).map_err(io::Error::other)?;
    query.set_fqdn(name.ends_with('.'));
    Ok(query)
}

async fn look_up(resolver: TokioResolver, name: String, port: u16) -> io::Result<Vec<SocketAddr>> {
    let found = resolver.lookup_ip(query_name(&name)?).await.map_err(io::Error::other)?;
    Ok(found.iter().take(ADDRESSES_MAX).map(|ip| SocketAddr::new(ip, port)).collect())
}

/// Contacts whose names are resolved by DNS each time.
#[derive(Clone)]
pub struct DnsContacts {
    list: ContactList,
    resolver: Option<TokioResolver>,
    cache: Option<Arc<NameCache>>,
    warned: Arc<Mutex<BTreeMap<String, Option<Instant<Tokio>>>>>,
}

impl DnsContacts {
    /// Contacts of `list`. Names are resolved by `server`, or as the system is configured; `/etc/hosts` has priority.
    ///
    /// # Errors
    /// When there are names, no `server` is given, and the system's configuration cannot be read.
    pub fn new(list: ContactList, server: Option<SocketAddr>) -> io::Result<Self> {
        let resolver = if list.has_names() { Some(resolver(server)?) } else { None };
        Ok(Self { list, resolver, cache: None, warned: Arc::default() })
    }

    /// Uses the last addresses of a name while DNS fails or hangs.
    pub fn with_cache(self, cache: Arc<NameCache>) -> Self {
        Self { cache: Some(cache), ..self }
    }

    async fn addresses_of(&self, contact: &Contact) -> Vec<SocketAddr> {
        let name = match &contact.host {
            Host::Ip(ip) => return vec![SocketAddr::new(*ip, contact.port)],
            Host::Name(name) => name,
        };
        let Some(resolver) = &self.resolver else { return Vec::new() };
        let lookup = look_up(resolver.clone(), name.clone(), contact.port).boxed();
        let found = match &self.cache {
            Some(cache) => cache.resolve(&contact.to_string(), STALE_MAX, lookup).await,
            None => lookup.await,
        };
        match found {
            Ok(addresses) => addresses,
            Err(error) => {
                if Tokio::is_due(self.warned.lock().entry(name.clone()).or_default(), WARN_PERIOD) {
                    tracing::warn!(name, %error, "a name in CLUSTERS does not resolve; it is ignored until it does");
                }
                Vec::new()
            }
        }
    }
}

impl Contacts for DnsContacts {
    fn resolve(&self) -> BoxFuture<'static, Vec<SocketAddr>> {
        let contacts = self.clone();
        async move {
            let lookups = contacts.list.entries.iter().map(|contact| contacts.addresses_of(contact));
            let mut addresses: Vec<_> = join_all(lookups).await.into_iter().flatten().collect();
            addresses.sort_unstable();
            addresses.dedup();
            addresses
        }
        .boxed()
    }
}

fn resolver(server: Option<SocketAddr>) -> io::Result<TokioResolver> {
    let mut builder = match server {
        None => TokioResolver::builder_tokio().map_err(|error| {
            io::Error::other(format!("cannot read the system's DNS configuration ({error}); set DNS_SERVER"))
        })?,
        Some(server) => {
            let mut name_server = NameServerConfig::udp_and_tcp(server.ip());
            for connection in &mut name_server.connections {
                connection.port = server.port();
            }
            let config = ResolverConfig::from_parts(None, Vec::new(), vec![name_server]);
            TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
        }
    };
    let options = builder.options_mut();
    options.cache_size = 0;
    options.timeout = LOOKUP_TIMEOUT;
    options.attempts = 2;
    options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
    options.use_hosts_file = ResolveHosts::Always;
    builder.build().map_err(|error| io::Error::other(format!("cannot start the DNS resolver: {error}")))
}

/// Addresses for documentation, which no host has (RFC 5737, RFC 3849). The route to them is the default route.
const ANYWHERE: [SocketAddr; 2] = [
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 9),
    SocketAddr::new(IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)), 9),
];

/// The address at which other nodes reach this one: `bind`, if that is a specific address.
///
/// For 0.0.0.0 or `::` it is the address from which this host sends to its contacts. `resolved` are their addresses;
/// the first one with a route counts. While no contact resolves, it is the address from which this host would send to
/// anywhere else. (A headless service has no address before its first pod has one.) It is never loopback then, because
/// other nodes would reach themselves there.
///
/// Without contacts it is 127.0.0.1, which every host has.
///
/// # Errors
/// When there are contacts but no route.
pub fn advertise_host(bind: IpAddr, contacts: &ContactList, resolved: &[SocketAddr]) -> io::Result<IpAddr> {
    if !bind.is_unspecified() {
        return Ok(bind);
    }
    if contacts.is_empty() {
        return Ok(Ipv4Addr::LOCALHOST.into());
    }
    for contact in resolved.iter().chain(&ANYWHERE).filter(|contact| bind.is_ipv6() || contact.is_ipv4()) {
        // Connecting a UDP socket sends nothing. It only queries the routing table.
        let any: IpAddr = if contact.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        if let Ok(socket) = UdpSocket::bind((any, 0))
            && socket.connect(contact).is_ok()
        {
            return socket.local_addr().map(|address| address.ip());
        }
    }
    Err(io::Error::other("no name in CLUSTERS resolves, and this machine has no default route; set ADVERTISE_HOST"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contact_list_is_parsed_and_printed_in_the_same_form() {
        for list in
            ["10.0.0.1:50011", "[fd00::1]:50011,node-1:50012", "node-0.nodes.shop.svc.cluster.local.:1", "a_b:65535"]
        {
            let read: ContactList = list.parse().unwrap();
            assert_eq!(read.to_string(), list);
        }
        assert!("  ".parse::<ContactList>().unwrap().is_empty());
        let read: ContactList = " 10.0.0.1:1 , Node-1:2".parse().unwrap();
        assert_eq!((read.to_string().as_str(), read.len(), read.has_names()), ("10.0.0.1:1,node-1:2", 2, true));
        assert!(!"10.0.0.1:1,[::1]:2".parse::<ContactList>().unwrap().has_names());
        assert_eq!("[::ffff:10.0.0.1]:1".parse::<ContactList>().unwrap().to_string(), "10.0.0.1:1");
    }

    #[test]
    fn invalid_contact_is_reported_with_its_position_and_reason() {
        for (list, position, why) in [
            ("10.0.0.1", 1, "has no port"),
            ("a:1,b", 2, "has no port"),
            ("a:1,,", 2, "is empty"),
            ("a:1,,b:2", 2, "is empty"),
            (":1", 1, "has no host"),
            ("a:", 1, "outside 1 to 65535"),
            ("a:x", 1, "not a number"),
            ("a:+1", 1, "not a number"),
            ("a:0", 1, "outside 1 to 65535"),
            ("a:65536", 1, "outside 1 to 65535"),
            ("fd00::1", 1, "without brackets"),
            ("fd00::1:50011", 1, "without brackets"),
            ("[fd00::1", 1, "no closing bracket"),
            ("[fd00::1]", 1, "has no port"),
            ("[fd00::x]:1", 1, "no valid IPv6 address"),
            ("[10.0.0.1]:1", 1, "no valid IPv6 address"),
            ("10.0.0.256:1", 1, "no valid IPv4"),
            ("10.0.1:1", 1, "no valid IPv4"),
            ("http://a:1", 1, "is a URL"),
            ("a..b:1", 1, "neither an IP address nor a DNS name"),
            ("a b:1", 1, "neither an IP address nor a DNS name"),
            ("a:1,A:1", 2, "is a duplicate"),
        ] {
            let error = list.parse::<ContactList>().unwrap_err();
            assert_eq!(error.position, position, "{list}: {error}");
            assert!(error.why.contains(why), "{list}: {error}");
            assert!(error.to_string().contains("use HOST:DISCOVERY_PORT"), "{error}");
        }
    }

    #[test]
    fn every_accepted_name_is_queried_as_it_is_written() {
        let longest = format!("{0}.{0}.{0}.{1}.", "a".repeat(63), "a".repeat(61));
        for name in ["tasks.shop_limiter.", "shop_limiter_1", "_a.b_", "-a.b-", "xn--a.b--c", "1a.2.b", &longest] {
            assert!(is_dns_name(name), "{name}");
            let query = query_name(name).unwrap();
            assert!(query.iter().eq(name.split_terminator('.').map(str::as_bytes)), "{name}");
            assert_eq!(query.is_fqdn(), name.ends_with('.'), "{name}");
        }
    }

    #[tokio::test]
    async fn ip_addresses_are_resolved_without_a_dns_server() {
        let list: ContactList = "10.0.0.2:2,10.0.0.1:1,[::1]:3".parse().unwrap();
        let found = DnsContacts::new(list, None).unwrap().resolve().await;
        let expected: Vec<SocketAddr> =
            vec!["10.0.0.1:1".parse().unwrap(), "10.0.0.2:2".parse().unwrap(), "[::1]:3".parse().unwrap()];
        assert_eq!(found, expected);
    }

    #[tokio::test]
    async fn localhost_is_resolved_although_the_dns_server_is_silent() {
        // A name server that never responds.
        let silent = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let contacts = DnsContacts::new("localhost:7".parse().unwrap(), silent.local_addr().ok()).unwrap();
        let found = contacts.resolve().await;
        assert!(found.contains(&"127.0.0.1:7".parse().unwrap()), "{found:?}");
    }

    #[test]
    fn advertised_host_is_the_bound_address_or_that_of_the_route() {
        let any = Ipv4Addr::UNSPECIFIED.into();
        let loopback: IpAddr = Ipv4Addr::LOCALHOST.into();
        let bound: IpAddr = "10.1.2.3".parse().unwrap();
        let alone = ContactList::default();
        let contacts = "localhost:9".parse().unwrap();
        assert_eq!(advertise_host(bound, &alone, &[]).unwrap(), bound);
        assert_eq!(advertise_host(any, &alone, &[]).unwrap(), loopback);
        assert_eq!(advertise_host(any, &contacts, &["127.0.0.1:9".parse().unwrap()]).unwrap(), loopback);
    }

    #[test]
    fn node_on_all_addresses_advertises_the_ip_family_of_its_contacts() {
        let every = Ipv6Addr::UNSPECIFIED.into();
        let contacts = "limiter.test:9".parse().unwrap();
        for loopback in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
            assert_eq!(advertise_host(every, &contacts, &[(loopback, 9).into()]).unwrap(), loopback);
        }
        assert_eq!(advertise_host(every, &ContactList::default(), &[]).unwrap(), Ipv4Addr::LOCALHOST);
    }

    #[test]
    fn unresolved_contacts_never_make_a_node_advertise_loopback() {
        let contacts = "limiter-peers.default.svc:50011".parse().unwrap();
        let loopback: IpAddr = Ipv4Addr::LOCALHOST.into();
        // On a host without any route this returns an error instead.
        assert_ne!(advertise_host(Ipv4Addr::UNSPECIFIED.into(), &contacts, &[]).ok(), Some(loopback));
    }
}
