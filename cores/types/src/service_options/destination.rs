//! Where calls go: one origin, and the patterns of origins that allow-lists and grants are made of.

use alloc::format;
use alloc::string::{String, ToString};
use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;

use super::address::Network;
use super::{HostPattern, InvalidOption, invalid};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Hosts {
    Names(HostPattern),
    Addresses(Network),
}

/// Some origins, written as `SCHEME://HOST[:PORT]`.
///
/// The scheme is `http` or `https`. The host is a name, `*.DOMAIN`, `*`, an address, or a network such as
/// `10.0.0.0/8`; the port may be `*`. No pattern of names covers an address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Destination {
    hosts: Hosts,
    is_https: bool,
    /// None for every port.
    port: Option<u16>,
}

serde_as_text!(Destination);

impl Destination {
    /// Whether it has every origin that the other has.
    pub fn covers(&self, other: &Self) -> bool {
        let covers_hosts = match (&self.hosts, &other.hosts) {
            (Hosts::Names(own), Hosts::Names(its)) => own.covers(its),
            (Hosts::Addresses(own), Hosts::Addresses(its)) => own.covers(*its),
            _ => false,
        };
        let covers_port = self.port.is_none() || self.port == other.port;
        covers_hosts && covers_port && self.is_https == other.is_https
    }

    fn authority(&self) -> String {
        let hosts = match &self.hosts {
            Hosts::Names(pattern) => pattern.to_string(),
            Hosts::Addresses(network) => network.to_string(),
        };
        match self.port {
            Some(port) if port == default_port(self.is_https) => hosts,
            Some(port) => format!("{hosts}:{port}"),
            None => format!("{hosts}:*"),
        }
    }
}

fn default_port(is_https: bool) -> u16 {
    if is_https { 443 } else { 80 }
}

fn parse_address(text: &str) -> Option<IpAddr> {
    match text.strip_prefix('[') {
        Some(rest) => rest.strip_suffix(']')?.parse().ok().map(IpAddr::V6),
        None => text.parse().ok().map(IpAddr::V4),
    }
}

const NO_PATH: &str = "a host is allowed as a whole, so leave the path out; a network is written \
                       like http://10.0.0.0/8:8080";

fn parse_hosts(text: &str) -> Result<Hosts, InvalidOption> {
    if let Some((address, bits)) = text.split_once('/') {
        let parts = parse_address(address).zip(bits.parse().ok());
        return match parts.and_then(|(address, bits)| Network::new(address, bits)) {
            Some(network) => Ok(Hosts::Addresses(network)),
            None => invalid(NO_PATH),
        };
    }
    match parse_address(text) {
        Some(address) => Ok(Hosts::Addresses(Network::single(address))),
        None => text.parse().map(Hosts::Names),
    }
}

fn parse_port(text: &str) -> Result<Option<u16>, InvalidOption> {
    match text.parse() {
        Ok(port @ 1..) => Ok(Some(port)),
        _ if text == "*" => Ok(None),
        _ if text.contains('/') => invalid(NO_PATH),
        _ => invalid("a port is a number from 1 to 65535"),
    }
}

impl FromStr for Destination {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        let text = text.to_ascii_lowercase();
        let Some((scheme @ ("http" | "https"), authority)) = text.split_once("://") else {
            return invalid("begin with https:// or http://, as in https://api.example.com");
        };
        if authority.contains('@') {
            return invalid("a URL may hold no user or password; send those in a header");
        }
        let is_https = scheme == "https";
        let authority = authority.strip_suffix('/').unwrap_or(authority);
        let (hosts, port) = match authority.rsplit_once(':') {
            Some((hosts, port)) if !port.contains(']') => (hosts, parse_port(port)?),
            _ => (authority, Some(default_port(is_https))),
        };
        Ok(Self { hosts: parse_hosts(hosts)?, is_https, port })
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.is_https { "https" } else { "http" };
        write!(f, "{scheme}://{}", self.authority())
    }
}

/// One scheme, host and port, such as `https://api.example.com`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    destination: Destination,
    host: String,
    port: u16,
}

impl Origin {
    /// Whether calls to it are encrypted.
    pub fn is_https(&self) -> bool {
        self.destination.is_https
    }

    /// Its name, or its address without brackets.
    pub fn host(&self) -> &str {
        &self.host
    }

    /// Its port.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Whether its port is that of its scheme.
    pub fn has_default_port(&self) -> bool {
        self.port == default_port(self.is_https())
    }

    /// The value of the `Host` header.
    pub fn authority(&self) -> String {
        self.destination.authority()
    }

    /// The destination that has only this origin.
    pub fn destination(&self) -> Destination {
        self.destination.clone()
    }

    /// The same scheme and port at an address.
    #[must_use]
    pub fn at(&self, address: IpAddr) -> Self {
        let hosts = Hosts::Addresses(Network::single(address));
        let destination = Destination { hosts, ..self.destination };
        Self { destination, host: address.to_canonical().to_string(), port: self.port }
    }
}

impl FromStr for Origin {
    type Err = InvalidOption;

    fn from_str(text: &str) -> Result<Self, InvalidOption> {
        let destination: Destination = text.parse()?;
        let host = match &destination.hosts {
            Hosts::Names(HostPattern::Exact(name)) => Some(name.to_string()),
            Hosts::Names(_) => None,
            Hosts::Addresses(network) => network.as_single().map(|address| address.to_string()),
        };
        match host.zip(destination.port) {
            Some((host, port)) => Ok(Self { destination, host, port }),
            None => invalid("name one host and one port, as in https://api.example.com"),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.destination.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Destination {
        text.parse().unwrap()
    }

    #[test]
    fn a_destination_has_one_spelling() {
        for (written, canonical) in [
            ("HTTPS://Api.Example.:443/", "https://api.example"),
            ("http://[::ffff:10.0.0.1]:81", "http://10.0.0.1:81"),
            ("http://[FD00::]/8:*", "http://[fd00::]/8:*"),
            ("http://[fd00::]/8", "http://[fd00::]/8"),
            ("http://10.0.0.1/32", "http://10.0.0.1"),
        ] {
            assert_eq!(parsed(written).to_string(), canonical);
            assert_eq!(parsed(written), parsed(canonical));
        }
    }

    #[test]
    fn what_could_be_misread_is_refused() {
        let hosts = "a.example/v1 a.example:81/v1 a.example?x u@a.example a.example:0 a.example: *a.example \
                     a.*.example a..example 127.1 0x7f000001 010.0.0.1 10.1.2.3/8 10.0.0.0/33 ::1 [::1 ü.example";
        for host in hosts.split(' ') {
            assert!(format!("http://{host}").parse::<Destination>().is_err(), "{host}");
        }
        assert!("a.example".parse::<Destination>().is_err());
    }

    #[test]
    fn a_destination_covers_no_more_than_it_says() {
        for (wide, narrow, expected) in [
            ("https://*", "https://*.a.example", true),
            ("https://*", "https://11.0.0.1", false),
            ("https://*", "http://a.example:443", false),
            ("https://*", "https://a.example:8443", false),
            ("https://*.a.example", "https://x.y.a.example", true),
            ("https://*.a.example", "https://*.a.example", true),
            ("https://*.a.example", "https://a.example", false),
            ("https://*.a.example", "https://xa.example", false),
            ("https://a.example", "https://*.a.example", false),
            ("https://a.example", "https://a.example:*", false),
            ("http://10.0.0.0/8:*", "http://[::ffff:10.1.2.3]:81", true),
            ("http://10.0.0.0/8", "http://11.0.0.1", false),
            ("http://10.0.0.0/16", "http://10.0.0.0/8", false),
        ] {
            assert_eq!(parsed(wide).covers(&parsed(narrow)), expected, "{wide} {narrow}");
        }
    }
}
