//! Names for clients that are known by their IP address.

use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use http::request::Parts;

use crate::throttle::{Throttle, Warning};

/// A subscriber gets at least this network, and can choose any address in it.
const IPV6_PREFIX: u8 = 64;
const FORWARDING_HEADERS: [&str; 3] = ["x-forwarded-for", "forwarded", "x-real-ip"];

/// Turns the address of a visitor into the name that it is counted by. All addresses of an IPv6 /64 share one name.
///
/// ```
/// let key = quorate_client::AddressKey::new();
/// assert_eq!(key.of("2001:db8:1:2::7".parse()?), "2001:db8:1:2::");
/// assert_eq!(key.of("::ffff:192.0.2.7".parse()?), "192.0.2.7");
/// # Ok::<(), std::net::AddrParseError>(())
/// ```
#[derive(Clone, Debug)]
pub struct AddressKey {
    ipv6_prefix: u8,
    throttle: Arc<Throttle>,
}

impl Default for AddressKey {
    fn default() -> Self {
        Self { ipv6_prefix: IPV6_PREFIX, throttle: Arc::default() }
    }
}

impl AddressKey {
    /// Counts each IPv4 address, and each IPv6 /64.
    pub fn new() -> Self {
        Self::default()
    }

    /// Counts IPv6 networks with this many bits instead. 128, or more, counts each address.
    pub fn ipv6_prefix(mut self, bits: u8) -> Self {
        self.ipv6_prefix = bits.min(128);
        self
    }

    /// The IPv4 address, or the first address of the IPv6 network.
    pub fn of(&self, address: IpAddr) -> String {
        match address.to_canonical() {
            IpAddr::V4(address) => address.to_string(),
            IpAddr::V6(address) => {
                let mask = u128::MAX.checked_shl(u32::from(128 - self.ipv6_prefix)).unwrap_or(0);
                Ipv6Addr::from_bits(address.to_bits() & mask).to_string()
            }
        }
    }

    /// Like [`of`](Self::of), for the address that your framework has found for a request. It logs a warning if visitors
    /// share a quota by mistake: there is no address, which gives an empty name, or it seems to be that of a proxy.
    pub fn of_request(&self, request: &Parts, address: Option<IpAddr>) -> String {
        let Some(address) = address else {
            if self.throttle.is_due(Warning::MissingAddress) {
                tracing::warn!(
                    "a request has no address, and all such requests share one quota; let the server pass it on, in \
                     axum with into_make_service_with_connect_info"
                );
            }
            return String::new();
        };
        if is_of_proxy(request, address) && self.throttle.is_due(Warning::ProxyAddress) {
            tracing::warn!(
                "a forwarded request is counted by the address of its proxy, so all visitors of that share one quota; \
                 if the proxy is yours, take the address from the header that it writes, such as X-Forwarded-For"
            );
        }
        self.of(address)
    }
}

/// Whether the request was forwarded for other addresses than this one.
fn is_of_proxy(request: &Parts, address: IpAddr) -> bool {
    let lines = || FORWARDING_HEADERS.iter().flat_map(|name| request.headers.get_all(*name));
    // The headers wrap addresses in quotes, brackets and parameters, and may add a port.
    let words = lines().filter_map(|line| line.to_str().ok());
    let mut words = words.flat_map(|line| line.split([',', ';', '=', ' ', '"', '[', ']']));
    let parse = |word: &str| word.parse().or_else(|_| word.split(':').next().unwrap_or_default().parse()).ok();
    let is_address = |found: IpAddr| found.to_canonical() == address.to_canonical();
    lines().next().is_some() && !words.any(|word| parse(word).is_some_and(is_address))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_address_is_cut_to_its_prefix() {
        let key = |bits| AddressKey::new().ipv6_prefix(bits).of("2001:DB8:1:2ff:3::4".parse().unwrap());
        assert_eq!([key(0), key(56), key(64)], ["::", "2001:db8:1:200::", "2001:db8:1:2ff::"]);
        assert_eq!([key(128), key(255)], ["2001:db8:1:2ff:3::4"; 2]);
    }

    #[test]
    fn address_is_of_a_proxy_unless_a_forwarding_header_names_it() {
        for (name, value, address, expected) in [
            ("accept", "*/*", "10.0.0.1", false),
            ("x-forwarded-for", "192.0.2.7", "10.0.0.1", true),
            ("x-forwarded-for", "110.0.0.12", "10.0.0.1", true),
            ("x-forwarded-for", "198.51.100.1, 192.0.2.7:4711", "::ffff:192.0.2.7", false),
            ("forwarded", r#"for="[2001:DB8::7]:4711";proto=https"#, "2001:db8::7", false),
        ] {
            let (request, ()) = http::Request::get("/").header(name, value).body(()).unwrap().into_parts();
            assert_eq!(is_of_proxy(&request, address.parse().unwrap()), expected, "{value}");
        }
    }
}
