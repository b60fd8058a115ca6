//! IP addresses as values of descriptors: the networks of conditions, and keys that are counted by network.

mod forms;

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

pub use self::forms::ClientAddress;
use self::forms::last_four;
use crate::base::level::Level;

/// The bits of an IPv6 address in front of the IPv4 address that it maps.
const MAPPED_BITS: u8 = 96;

/// A CIDR block. An IPv4-mapped address counts as IPv4, here and in values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "(IpAddr, u8)", into = "(IpAddr, u8)")]
pub struct Network(IpNet);

impl Network {
    /// The network of an address with this many bits, or with all that it has.
    pub(crate) fn of(address: IpAddr, bits: u8) -> Self {
        Self(IpNet::new(address, bits).map_or_else(|_| address.into(), |network| network.trunc()))
    }

    pub(crate) fn first(&self) -> IpAddr {
        self.0.addr()
    }

    pub fn covers(&self, other: &Self) -> bool {
        self.0.contains(&other.0)
    }

    pub fn bits(&self) -> u8 {
        self.0.prefix_len()
    }

    pub fn is_ipv6(&self) -> bool {
        self.0.addr().is_ipv6()
    }
}

impl From<(IpAddr, u8)> for Network {
    fn from((address, bits): (IpAddr, u8)) -> Self {
        Self::of(address, bits)
    }
}

impl From<Network> for (IpAddr, u8) {
    fn from(network: Network) -> Self {
        (network.0.addr(), network.bits())
    }
}

impl FromStr for Network {
    /// What is wrong and what to do, to follow the quoted text.
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (address, bits) = text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
        let address: IpAddr =
            address.parse().map_err(|_| "is not a valid CIDR block; write it like 10.0.0.0/8 or fd00::/8")?;
        let whole = IpNet::from(address).prefix_len();
        let parse = |bits: &str| bits.parse().ok().filter(|number| *number <= whole && !bits.starts_with('+'));
        let bits = bits
            .map_or(Some(whole), parse)
            .ok_or("has an invalid prefix length; give 0 to 32 for IPv4, and 0 to 128 for IPv6")?;
        if Self::of(address, bits).0.addr() != address {
            return Err("has bits set behind its prefix; write the first address of the block, like 10.0.0.0/8");
        }
        let canonical = address.to_canonical();
        Ok(Self::of(canonical, if canonical == address { bits } else { bits - MAPPED_BITS }))
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A key of `count_by` whose addresses are counted by their network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddressKey {
    pub key: String,
    pub ipv4_prefix: u8,
    pub ipv6_prefix: u8,
}

impl AddressKey {
    /// The network of an address, or any other value unchanged. A single address has no prefix length, so that its counter
    /// stays when a policy gets this key.
    pub(crate) fn counted<'a>(&self, value: &'a str, level: Level) -> Cow<'a, str> {
        let Some(address) = ClientAddress::parse(value, level) else { return value.into() };
        let given = address.translated.unwrap_or(address.network);
        let network = match given.first() {
            IpAddr::V6(first) if level.reads_address_forms() && given.bits() == 128 => match first.segments() {
                // Teredo (RFC 4380): the first half names the server, and the client's address is inverted.
                [0x2001, 0, ..] => Network::of((!last_four(first)).into(), self.ipv4_prefix),
                // NAT64 for local use (RFC 8215): each network chooses where the client's address is.
                [0x64, 0xff9b, 1, ..] => given,
                _ => self.widened(given),
            },
            _ => self.widened(given),
        };
        if network.bits() == network.0.max_prefix_len() { network.first().to_string() } else { network.to_string() }
            .into()
    }

    fn widened(&self, given: Network) -> Network {
        let prefix = if given.is_ipv6() { self.ipv6_prefix } else { self.ipv4_prefix };
        Network::of(given.first(), prefix.min(given.bits()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::level::ISOLATION;

    #[test]
    fn networks_have_one_spelling() {
        let spelled = |text: &str| text.parse::<Network>().map(|it| it.to_string()).ok();
        for (text, spelling) in [
            ("10.0.0.0/8", "10.0.0.0/8"),
            ("10.1.2.3", "10.1.2.3/32"),
            ("FD00:0::/8", "fd00::/8"),
            ("::ffff:10.0.0.0/104", "10.0.0.0/8"),
            ("::/0", "::/0"),
        ] {
            assert_eq!(spelled(text).as_deref(), Some(spelling));
        }
        for text in
            ["10.0.0.1/8", "10.0.0.0/33", "10.0.0.0/+8", "10.0.0.0/", "10/8", "::ffff:0.0.0.0/95", "010.0.0.0/8"]
        {
            assert_eq!(spelled(text), None, "{text}");
        }
    }

    #[test]
    fn addresses_are_counted_by_network_and_other_values_as_text() {
        let key = AddressKey { key: "ip".to_owned(), ipv4_prefix: 32, ipv6_prefix: 64 };
        for (value, at_level_3, counted) in [
            ("1.2.3.4", "1.2.3.4", "1.2.3.4"),
            ("::ffff:1.2.3.4", "1.2.3.4", "1.2.3.4"),
            ("2001:DB8:0:1:a::b", "2001:db8:0:1::/64", "2001:db8:0:1::/64"),
            ("1.2.3.4:80", "1.2.3.4:80", "1.2.3.4"),
            ("1.2.3.0/24", "1.2.3.0/24", "1.2.3.0/24"),
            ("2001:db8:0:1:1::/80", "2001:db8:0:1:1::/80", "2001:db8:0:1::/64"),
            ("64:ff9b::102:304", "64:ff9b::/64", "1.2.3.4"),
            ("64:ff9b:1::102:304", "64:ff9b:1::/64", "64:ff9b:1::102:304"),
            ("2001:0:4136:e378:8000:63bf:3fff:fdd2", "2001:0:4136:e378::/64", "192.0.2.45"),
            ("unknown", "unknown", "unknown"),
        ] {
            assert_eq!([ISOLATION - 1, ISOLATION].map(|level| key.counted(value, Level(level))), [at_level_3, counted]);
        }
        let wide = AddressKey { ipv4_prefix: 24, ..key };
        for value in ["1.2.3.4", "1.2.3.0/24", "1.2.3.128/25", "64:ff9b::1.2.3.4"] {
            assert_eq!(wide.counted(value, Level(ISOLATION)), "1.2.3.0/24");
        }
    }
}
