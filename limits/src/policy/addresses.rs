//! IP addresses as values of descriptors: the networks of conditions, and keys that are counted by network.

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// The bits of an IPv6 address in front of the IPv4 address that it maps.
const MAPPED_BITS: u8 = 96;

/// A CIDR block. An IPv4-mapped address counts as IPv4, here and in values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "(IpAddr, u8)", into = "(IpAddr, u8)")]
pub struct Network(IpNet);

/// The address in a value, if that is one and nothing else.
pub(crate) fn address_in(value: &str) -> Option<IpAddr> {
    value.parse::<IpAddr>().ok().as_ref().map(IpAddr::to_canonical)
}

impl Network {
    /// The network of an address with this many bits, or with all that it has.
    pub(crate) fn of(address: IpAddr, bits: u8) -> Self {
        Self(IpNet::new(address, bits).map_or_else(|_| address.into(), |network| network.trunc()))
    }

    pub fn contains(&self, address: IpAddr) -> bool {
        self.0.contains(&address.to_canonical())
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
    pub(crate) fn counted<'a>(&self, value: &'a str) -> Cow<'a, str> {
        let Some(address) = address_in(value) else { return value.into() };
        let network = Network::of(address, if address.is_ipv4() { self.ipv4_prefix } else { self.ipv6_prefix });
        if network.bits() == network.0.max_prefix_len() { address.to_string() } else { network.to_string() }.into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        for (value, counted) in [
            ("1.2.3.4", "1.2.3.4"),
            ("::ffff:1.2.3.4", "1.2.3.4"),
            ("2001:DB8:0:1:a::b", "2001:db8:0:1::/64"),
            ("1.2.3.4:80", "1.2.3.4:80"),
        ] {
            assert_eq!(key.counted(value), counted);
        }
        assert_eq!(AddressKey { ipv4_prefix: 24, ..key }.counted("1.2.3.4"), "1.2.3.0/24");
    }
}
