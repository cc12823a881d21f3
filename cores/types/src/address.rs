//! Addresses as people write them: `HOST:PORT`, where the host may be a name or stand in brackets.

/// Host and port, if it has both.
pub fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':').filter(|(host, _)| !host.is_empty())?;
    Some((host, port.parse().ok()?))
}

/// What stands before the port; all of it where there is none.
pub fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// The host of an address without brackets, as a certificate names it.
pub fn bare_host(address: &str) -> &str {
    without_brackets(host(address))
}

/// A host as it is written where no port follows: `::1` for `[::1]`.
pub fn without_brackets(host: &str) -> &str {
    host.trim_matches(['[', ']'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_colon_divides() {
        assert_eq!(split("[::1]:80"), Some(("[::1]", 80)));
        assert_eq!((host("[::1]:80"), bare_host("[::1]:80"), host("h")), ("[::1]", "::1", "h"));
        for address in ["h", ":1", "h:", "h:65536", "[::1]"] {
            assert_eq!(split(address), None, "{address}");
        }
    }
}
