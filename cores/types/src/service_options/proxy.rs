//! The proxies that a service believes when they name its clients.

use alloc::format;
use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;

use super::InvalidOption;
use super::address::Network;

/// The address of a proxy, or a network of them, such as `10.0.0.0/24`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TrustedProxy(Network);

impl TrustedProxy {
    /// Whether an address is one of the proxy's.
    pub fn covers(self, address: IpAddr) -> bool {
        self.0.covers(Network::single(address))
    }
}

impl FromStr for TrustedProxy {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        parse(text).map(Self).ok_or_else(|| {
            InvalidOption(format!(
                "{text:?} is no IP address or network; write it as 10.0.0.5 or 10.0.0.0/24"
            ))
        })
    }
}

fn parse(text: &str) -> Option<Network> {
    let address = |text: &str| text.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    match text.split_once('/') {
        Some((first, bits)) => Network::new(address(first)?, bits.parse().ok()?),
        None => address(text).map(Network::single),
    }
}

impl fmt::Display for TrustedProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

serde_as_text!(TrustedProxy);
