//! Reads an address in the forms in which gateways and servers write it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::{MAPPED_BITS, Network};
use crate::base::level::Level;

/// `64:ff9b::/96`, in front of the address of an IPv4 client behind NAT64 (RFC 6052).
const NAT64_PREFIX: u128 = 0x64_ff9b << 96;

/// Where a request comes from: one address, or the network that a gateway has masked it to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientAddress {
    pub(crate) network: Network,
    /// The IPv4 client, if `network` is its address behind NAT64. Conditions on either hold.
    pub(crate) translated: Option<Network>,
}

impl ClientAddress {
    /// `None` unless the value names exactly one address or network.
    pub fn parse(value: &str, level: Level) -> Option<Self> {
        if !level.reads_address_forms() {
            let address = value.parse::<IpAddr>().ok()?.to_canonical();
            return Some(Self { network: Network(address.into()), translated: None });
        }
        let network = value.parse::<IpAddr>().ok().map(single).or_else(|| decorated(value))?;
        let translated = match network.first() {
            IpAddr::V6(address) if address.to_bits() >> 32 << 32 == NAT64_PREFIX => {
                network.bits().checked_sub(MAPPED_BITS).map(|bits| Network::of(last_four(address).into(), bits))
            }
            _ => None,
        };
        Some(Self { network, translated })
    }

    /// The form that networks of this family can contain.
    pub(crate) fn in_family(self, is_ipv6: bool) -> Option<Network> {
        if self.network.is_ipv6() == is_ipv6 { Some(self.network) } else { self.translated }
    }

    /// If a network contains all of it: how many of its bits that determines.
    pub(crate) fn bits_in(self, network: &Network) -> Option<u8> {
        if network.covers(&self.network) {
            return Some(network.bits());
        }
        network.covers(&self.translated?).then(|| MAPPED_BITS + network.bits())
    }
}

pub(super) fn last_four(address: Ipv6Addr) -> Ipv4Addr {
    let [.., a, b, c, d] = address.octets();
    Ipv4Addr::new(a, b, c, d)
}

fn single(address: IpAddr) -> Network {
    Network(address.to_canonical().into())
}

/// An address with more around it.
fn decorated(value: &str) -> Option<Network> {
    let text = value.trim_ascii();
    // The header `Forwarded` quotes addresses. Java and gRPC write these prefixes before that of a peer.
    let text = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(text);
    let text = ["/", "ipv4:", "ipv6:"].into_iter().find_map(|prefix| text.strip_prefix(prefix)).unwrap_or(text);
    if let Some((address, bits)) = text.split_once('/') {
        // Java writes `NAME/ADDRESS:PORT` if it knows the name.
        if bits.contains(['.', ':']) {
            let is_name = address.parse::<IpAddr>().is_err() && address.bytes().all(is_in_name);
            return with_port(bits).filter(|_| is_name);
        }
        // With bits behind the prefix it is the address of an interface, as `ip addr` and PostgreSQL write it.
        let host = || address.parse().ok().filter(|ip: &IpAddr| is_number(bits, if ip.is_ipv4() { 32 } else { 128 }));
        return text.parse().ok().or_else(|| host().map(single));
    }
    with_port(text)
}

/// An address that may have a port. RFC 7239 allows a name that begins with `_` in place of its number.
fn with_port(text: &str) -> Option<Network> {
    let is_port = |port: &str| is_number(port, u16::MAX) || (port.starts_with('_') && port.bytes().all(is_in_name));
    let without_port = || text.rsplit_once(':').filter(|(_, port)| is_port(port));
    host(text).or_else(|| host(without_port()?.0)).map(single)
}

/// An address, perhaps in brackets, or with the zone of a link-local one.
fn host(text: &str) -> Option<IpAddr> {
    // gRPC percent-encodes the brackets.
    let within = |(open, close)| text.strip_prefix(open)?.strip_suffix(close);
    let text = [("[", "]"), ("%5B", "%5D")].into_iter().find_map(within).unwrap_or(text);
    let is_zone = |zone: &str| !zone.is_empty() && zone.bytes().all(is_in_name);
    match text.split_once('%') {
        Some((address, zone)) => address.parse().ok().filter(|_| is_zone(zone)).map(IpAddr::V6),
        None => text.parse().ok(),
    }
}

fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"._-".contains(&byte)
}

fn is_number(text: &str, max: u16) -> bool {
    !text.starts_with('+') && text.parse::<u16>().is_ok_and(|number| number <= max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::level::ISOLATION;

    fn read(value: &str, level: u32) -> Option<String> {
        ClientAddress::parse(value, Level(level)).map(|it| it.translated.unwrap_or(it.network).to_string())
    }

    #[test]
    fn every_form_with_one_meaning_is_that_address_from_level_4() {
        let ipv4 = [
            "203.0.113.7:50000",
            " 203.0.113.7\r\n",
            "\"203.0.113.7:1\"",
            "/203.0.113.7:65535",
            "host.example/203.0.113.7:4",
            "\"203.0.113.7:_hidden\"",
            "ipv4:203.0.113.7:80",
            "::ffff:203.0.113.7:80",
            "[::ffff:203.0.113.7]:80",
            "[64:ff9b::203.0.113.7]:80",
            "203.0.113.7/32",
            "203.0.113.7/24",
        ];
        let ipv6 = [
            "[2001:db8::1]",
            "[2001:db8::1]:443",
            "\"[2001:DB8::1]:443\"",
            "2001:db8:0:0:0:0:0:1:443",
            "2001:db8::1:50000",
            "2001:db8::1%eth0",
            "[2001:db8::1%25eth0]:443",
            "ipv6:[2001:db8::1]:443",
            "ipv6:%5B2001:db8::1%5D:443",
        ];
        let masked = ["10.1.2.0/24", "::ffff:10.1.2.0/120", "64:ff9b::10.1.2.0/120"];
        for (forms, meaning) in [(&ipv4[..], "203.0.113.7/32"), (&ipv6, "2001:db8::1/128"), (&masked, "10.1.2.0/24")] {
            for form in forms {
                assert_eq!(read(form, ISOLATION).as_deref(), Some(meaning), "{form}");
                assert_eq!(read(form, ISOLATION - 1), None, "{form}");
            }
        }
    }

    #[test]
    fn value_without_exactly_one_meaning_is_no_address() {
        for value in [
            "",
            "unknown",
            "example.org:80",
            "198.51.100.4, 10.0.0.1",
            "fe80::1%eth0, 10.0.0.1",
            "010.0.0.1",
            "167772161",
            "10.0.0.1:",
            "10.0.0.1:+80",
            "10.0.0.1:65536",
            "10.0.0.1:80:80",
            "10.0.0.1%eth0",
            "10.0.0.1/33",
            "10.0.0.0/255.255.255.0",
            "[::1",
        ] {
            assert_eq!(read(value, ISOLATION), None, "{value}");
        }
    }
}
