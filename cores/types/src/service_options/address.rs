//! Networks, and which addresses are not those of public hosts.

use core::fmt;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The addresses that share their first bits with one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Network {
    address: IpAddr,
    bits: u32,
}

impl Network {
    /// Only this address. One of IPv4 that is mapped into IPv6 counts as IPv4.
    pub(crate) fn single(address: IpAddr) -> Self {
        let address = address.to_canonical();
        Self { address, bits: if address.is_ipv4() { 32 } else { 128 } }
    }

    /// Nothing if the address has bits behind the prefix: `10.1.2.3/8` is more likely a path than a network.
    pub(crate) fn new(address: IpAddr, bits: u32) -> Option<Self> {
        let zeros = match address {
            IpAddr::V4(address) => address.to_bits().trailing_zeros(),
            IpAddr::V6(address) => address.to_bits().trailing_zeros(),
        };
        let host_bits = Self::single(address).bits.checked_sub(bits)?;
        let is_valid = zeros >= host_bits && address == address.to_canonical();
        is_valid.then_some(Self { address, bits })
    }

    pub(crate) fn as_single(self) -> Option<IpAddr> {
        (self == Self::single(self.address)).then_some(self.address)
    }

    pub(crate) fn covers(self, other: Self) -> bool {
        let common_bits = match (self.address, other.address) {
            (IpAddr::V4(own), IpAddr::V4(its)) => (own.to_bits() ^ its.to_bits()).leading_zeros(),
            (IpAddr::V6(own), IpAddr::V6(its)) => (own.to_bits() ^ its.to_bits()).leading_zeros(),
            _ => return false,
        };
        self.bits <= other.bits.min(common_bits)
    }
}

/// As in a URL.
impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.address {
            IpAddr::V4(address) => write!(f, "{address}")?,
            IpAddr::V6(address) => write!(f, "[{address}]")?,
        }
        if self.as_single().is_none() {
            write!(f, "/{}", self.bits)?;
        }
        Ok(())
    }
}

/// Why it is not enough that the name of a host is allowed: its address has to be allowed too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Restriction {
    /// The node's own machine.
    Loopback,
    /// The node's own link, where clouds have their metadata services.
    LinkLocal,
    /// A private network.
    Private,
    /// Multicast, tunnels, and other special purposes.
    Reserved,
    /// A node of the cluster.
    Cluster,
}

impl Restriction {
    /// Nothing for the address of a public host outside the cluster.
    pub fn of(address: IpAddr, is_of_cluster: bool) -> Option<Self> {
        let by_range = match address.to_canonical() {
            IpAddr::V4(address) => Self::of_v4(address),
            IpAddr::V6(address) => Self::of_v6(address),
        };
        by_range.or(is_of_cluster.then_some(Self::Cluster))
    }

    fn of_v4(address: Ipv4Addr) -> Option<Self> {
        match address.octets() {
            [0 | 127, ..] => Some(Self::Loopback),
            // The second is Azure's platform address, which is in no special range.
            [169, 254, ..] | [168, 63, 129, 16] => Some(Self::LinkLocal),
            [10, ..] | [172, 16..=31, ..] | [192, 168, ..] | [100, 64..=127, ..] => {
                Some(Self::Private)
            }
            [192, 0, 0, _] | [192, 88, 99, _] | [198, 18 | 19, ..] | [224..=255, ..] => {
                Some(Self::Reserved)
            }
            _ => address.is_documentation().then_some(Self::Reserved),
        }
    }

    fn of_v6(address: Ipv6Addr) -> Option<Self> {
        match address.segments() {
            [0, 0, 0, 0, 0, 0, 0, 0 | 1] => Some(Self::Loopback),
            // NAT64 leads to the address of IPv4 in the last 32 bits.
            [0x64, 0xff9b, 0, 0, 0, 0, ..] => Self::of_v4((address.to_bits() as u32).into()),
            [0xfe80..=0xfebf, ..] => Some(Self::LinkLocal),
            [0xfc00..=0xfdff, ..] => Some(Self::Private),
            // Protocols such as Teredo, documentation, and 6to4.
            [0x2001, 0..=0x1ff | 0xdb8, ..] | [0x2002, ..] => Some(Self::Reserved),
            [0x2000..=0x3ffe, ..] => None,
            _ => Some(Self::Reserved),
        }
    }
}

impl fmt::Display for Restriction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Loopback => "loopback",
            Self::LinkLocal => "link-local",
            Self::Private => "private",
            Self::Reserved => "reserved",
            Self::Cluster => "the cluster's own",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Restriction::*;
    use super::*;

    #[test]
    fn only_public_addresses_outside_the_cluster_are_unrestricted() {
        for (expected, addresses) in [
            (Some(Loopback), "127.0.0.1 127.9.9.9 0.0.0.0 ::1 :: ::ffff:127.0.0.1"),
            (Some(LinkLocal), "169.254.1.1 fe80::1 ::ffff:169.254.1.1 64:ff9b::169.254.1.1"),
            (Some(Private), "10.0.0.1 172.16.0.1 172.31.255.255 192.168.1.1 100.64.0.1 fd00::1"),
            (Some(Reserved), "224.0.0.1 255.255.255.255 192.0.2.1 ff02::1 2002:a00:1:: ::10.0.0.1"),
            (None, "11.0.0.1 172.32.0.1 100.128.0.1 2a00::1 64:ff9b::11.0.0.1"),
        ] {
            for text in addresses.split(' ') {
                let address = text.parse().unwrap();
                assert_eq!(Restriction::of(address, false), expected, "{text}");
                assert_eq!(Restriction::of(address, true), expected.or(Some(Cluster)), "{text}");
            }
        }
    }
}
