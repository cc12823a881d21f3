//! The headers that tell a handler who its client is.

use std::net::{IpAddr, SocketAddr};

use hyper::HeaderMap;
use hyper::header::HeaderName;

use crate::front::Peer;

/// Room for them in a request's head.
pub(super) const FORWARDED_BYTES_MAX: usize = 192;

/// Whether programs take a header for a proxy's word. CGI and WSGI do not tell `_` from `-`.
pub(super) fn is_about_client(name: &HeaderName) -> bool {
    let mut words = name.as_str().split(['-', '_']);
    matches!(
        [words.next(), words.next(), words.next()],
        [Some("forwarded"), None, _]
            | [Some("x"), Some("forwarded"), _]
            | [Some("x"), Some("real"), Some("ip")]
    )
}

/// Whether a header tells the URL at which a proxy was asked. That of a trusted proxy is passed on.
pub(super) fn is_about_url(name: &HeaderName) -> bool {
    matches!(name.as_str(), "x-forwarded-host" | "x-forwarded-port" | "x-forwarded-prefix")
}

/// The client of a request. Each proxy appends its own peer to `X-Forwarded-For`, so the list is believed from its end
/// for as long as it names trusted proxies. Other headers count for nothing, since proxies pass on those of clients.
pub(super) fn client_of(
    headers: &HeaderMap,
    mut peer: Peer,
    is_trusted: impl Fn(IpAddr) -> bool,
) -> Peer {
    if !is_trusted(peer.address.ip()) {
        return peer;
    }
    if let Some(scheme) = from_the_end(headers, "x-forwarded-proto").next() {
        peer.is_encrypted = scheme.eq_ignore_ascii_case(b"https");
    }
    for address in from_the_end(headers, "x-forwarded-for").map_while(parse_address) {
        peer.address = address;
        if !is_trusted(address.ip()) {
            break;
        }
    }
    peer
}

fn from_the_end<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = &'a [u8]> {
    let lines = headers.get_all(name).into_iter().rev();
    lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b',')).map(<[u8]>::trim_ascii)
}

/// Some proxies add the port, and most do not.
fn parse_address(text: &[u8]) -> Option<SocketAddr> {
    let text = str::from_utf8(text).ok()?;
    let address = text.parse().or_else(|_| text.parse().map(|ip| SocketAddr::new(ip, 0))).ok()?;
    Some(SocketAddr::new(address.ip().to_canonical(), address.port()))
}

/// The header of RFC 7239, and the two older ones that more frameworks read.
pub(super) fn headers_for(client: Peer) -> String {
    let address = client.address.to_string();
    let address = address.strip_suffix(":0").unwrap_or(&address);
    let ip = client.address.ip();
    let scheme = if client.is_encrypted { "https" } else { "http" };
    format!(
        "forwarded: for=\"{address}\";proto={scheme}\r\nx-forwarded-for: {ip}\r\nx-forwarded-proto: {scheme}\r\n"
    )
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn told(peer: &str, chain: &str) -> String {
        let mut headers = HeaderMap::new();
        headers.insert("x-forwarded-for", chain.parse().unwrap());
        headers.insert("x-forwarded-proto", "http, https".parse().unwrap());
        let peer = Peer { address: peer.parse().unwrap(), is_encrypted: false };
        let client = client_of(&headers, peer, |ip| ip.to_string().starts_with("10."));
        headers_for(client).lines().next().unwrap().replace("forwarded: ", "").replace('"', "")
    }

    #[test]
    fn only_trusted_proxies_are_believed() {
        let chain = "198.51.100.1, 192.0.2.7, 10.0.0.2";
        assert_eq!(told("10.0.0.1:9", chain), "for=192.0.2.7;proto=https");
        assert_eq!(told("192.0.2.9:9", chain), "for=192.0.2.9:9;proto=http");
        assert_eq!(told("10.0.0.1:9", "2001:db8::1"), "for=[2001:db8::1];proto=https");
        assert_eq!(told("10.0.0.1:9", "192.0.2.7, unknown"), "for=10.0.0.1:9;proto=https");
    }
}
