//! The client behind a reverse proxy: `X-Forwarded-For`, `X-Real-IP`, `X-Forwarded-Proto` and `Forwarded` (RFC 7239).

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use hyper::header::{FORWARDED, HeaderMap, HeaderName};
use onefold_authz::Network;
use onefold_types::address::without_brackets;

static FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
static FORWARDED_PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
static REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// Stands for a client whose address a proxy hides or garbles. It must not pass for the proxy.
const UNKNOWN: IpAddr = IpAddr::V4(Ipv4Addr::UNSPECIFIED);

/// The proxies whose headers are believed; by default those on loopback.
#[derive(Clone, Debug)]
pub struct TrustedProxies(Vec<Network>);

impl Default for TrustedProxies {
    fn default() -> Self {
        Self::parse("loopback").expect("it is a name")
    }
}

impl FromIterator<Self> for TrustedProxies {
    fn from_iter<I: IntoIterator<Item = Self>>(all: I) -> Self {
        Self(all.into_iter().flat_map(|it| it.0).collect())
    }
}

impl TrustedProxies {
    /// Reads an address, a network, `loopback` or `none`.
    ///
    /// # Errors
    /// What to write instead.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let networks: &[&str] = match text.trim() {
            "none" => &[],
            "loopback" => &["127.0.0.0/8", "::1"],
            network => &[network],
        };
        let networks: Option<_> = networks.iter().map(|it| Network::parse(it)).collect();
        networks.map(Self).ok_or("give an IP address, a network like 10.0.0.0/24, loopback or none")
    }

    /// The address of a request's client and whether it uses TLS, given the same of the connection.
    pub fn client(&self, peer: IpAddr, is_encrypted: bool, headers: &HeaderMap) -> (IpAddr, bool) {
        if !self.trusts(peer) {
            return (peer, is_encrypted);
        }
        let addresses =
            [list(headers, &FORWARDED_FOR), list(headers, &REAL_IP), forwarded(headers, "for")];
        // A proxy passes on the headers that it does not set, so one of them cannot make a client local.
        let named =
            addresses.iter().filter(|hops| !hops.is_empty()).map(|hops| self.origin(peer, hops));
        let address = named.min_by_key(|it| (self.trusts(*it), it.is_loopback())).unwrap_or(peer);
        let schemes = [list(headers, &FORWARDED_PROTO), forwarded(headers, "proto")].concat();
        let is_https = schemes.iter().all(|scheme| scheme.eq_ignore_ascii_case("https"));
        (address, if schemes.is_empty() { is_encrypted } else { is_https })
    }

    fn trusts(&self, address: IpAddr) -> bool {
        self.0.iter().any(|network| network.contains(address))
    }

    /// Each proxy appends its own peer, so the list is true from its end up to the first stranger.
    fn origin(&self, peer: IpAddr, hops: &[&str]) -> IpAddr {
        let mut origin = peer.to_canonical();
        for hop in hops.iter().rev() {
            let with_port = hop.parse().map(|it: SocketAddr| it.ip());
            let hop = with_port
                .or_else(|_| without_brackets(hop).parse())
                .unwrap_or(UNKNOWN)
                .to_canonical();
            // Another machine's loopback is that machine.
            if !self.trusts(origin) || hop.is_loopback() && !origin.is_loopback() {
                break;
            }
            origin = hop;
        }
        origin
    }
}

/// The items of all lines of a header. They are split first, so that a client's garbage hides no other item.
fn list<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Vec<&'a str> {
    let items =
        headers.get_all(name).iter().flat_map(|line| line.as_bytes().split(|it| *it == b','));
    items.map(|item| str::from_utf8(item).unwrap_or_default().trim()).collect()
}

fn forwarded<'a>(headers: &'a HeaderMap, parameter: &str) -> Vec<&'a str> {
    let pairs = list(headers, &FORWARDED).into_iter().flat_map(|hop| hop.split(';'));
    let pairs = pairs.filter_map(|pair| pair.trim().split_once('='));
    pairs
        .filter(|(name, _)| name.eq_ignore_ascii_case(parameter))
        .map(|(_, value)| value.trim_matches('"'))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_trusted_proxies_add_is_believed() {
        let proxies = ["loopback", "10.0.0.0/8"].map(|it| TrustedProxies::parse(it).unwrap());
        let proxies = TrustedProxies::from_iter(proxies);
        for (peer, lines, client, is_encrypted) in [
            ("127.0.0.1", "", "127.0.0.1", false),
            ("192.0.2.1", "x-forwarded-for 127.0.0.1|x-forwarded-proto https", "192.0.2.1", false),
            ("::ffff:127.0.0.1", "x-real-ip 192.0.2.1|x-forwarded-proto HTTPS", "192.0.2.1", true),
            ("::1", "x-forwarded-for 10.0.0.9, 192.0.2.1:80, 10.0.0.1", "192.0.2.1", false),
            ("::1", "x-forwarded-for 192.0.2.9|x-forwarded-for ü, 192.0.2.1", "192.0.2.1", false),
            ("::1", "x-forwarded-for 127.0.0.1|x-real-ip 192.0.2.1", "192.0.2.1", false),
            ("::1", "x-forwarded-for 127.0.0.1, unknown", "0.0.0.0", false),
            ("10.0.0.1", "x-forwarded-for ::ffff:127.0.0.1", "10.0.0.1", false),
            ("::1", "forwarded For=\"[2001:db8::1]:80\";proto=https", "2001:db8::1", true),
            ("::1", "forwarded proto=https|x-forwarded-proto http", "::1", false),
        ] {
            let headers = lines.split('|').filter_map(|line| line.split_once(' '));
            let headers = headers
                .map(|(name, value)| (name.parse().unwrap(), value.as_bytes().try_into().unwrap()));
            let found = proxies.client(peer.parse().unwrap(), false, &headers.collect());
            assert_eq!(found, (client.parse().unwrap(), is_encrypted), "{lines}");
        }
    }
}
