//! Finds the host that a client names in its first bytes: that of an HTTP request, or the server name of TLS.

use bytes::BytesMut;
use hyper::Uri;
use onefold_tls::Stream as Connection;
use tokio::io::AsyncReadExt;

use super::Limits;

/// The first byte of a TLS record with a handshake message (RFC 8446, section 5.1).
const TLS_HANDSHAKE: u8 = 22;

/// What the first bytes of a connection say.
#[derive(Debug, PartialEq, Eq)]
enum Named {
    Host(Vec<u8>),
    Nothing,
    NotYet,
}

/// Reads into `first` until the client has named a host, or will not.
pub(super) async fn read_host(client: &mut Connection, first: &mut BytesMut) -> Option<Vec<u8>> {
    loop {
        match named_in(first) {
            Named::Host(host) => return Some(host),
            Named::NotYet if first.len() < Limits::HEAD_BYTES_MAX => {}
            Named::NotYet | Named::Nothing => return None,
        }
        first.reserve(4 << 10);
        client.read_buf(first).await.ok().filter(|count| *count > 0)?;
    }
}

/// Whether a connection begins with a handshake of TLS.
pub(super) fn is_tls(first: &[u8]) -> bool {
    first.first() == Some(&TLS_HANDSHAKE)
}

/// The host and port of an absolute target.
pub(super) fn host_of_target(target: &Uri) -> Option<&str> {
    target.scheme()?;
    target.authority()?.as_str().rsplit('@').next()
}

/// The host that a request is for. One with two `Host` headers is for none.
pub(super) fn host_of_request(request: &httparse::Request<'_, '_>) -> Option<Vec<u8>> {
    let mut headers =
        request.headers.iter().filter(|header| header.name.eq_ignore_ascii_case("host"));
    let header = headers.next();
    if headers.next().is_some() {
        return None;
    }
    let target = request.path?.parse::<Uri>().ok();
    let of_target = target.as_ref().and_then(host_of_target).map(str::as_bytes);
    of_target.or(header.map(|header| header.value)).map(<[u8]>::to_vec)
}

fn named_in(first: &[u8]) -> Named {
    if is_tls(first) { server_name(first) } else { host_header(first) }
}

fn host_header(first: &[u8]) -> Named {
    let mut headers = [httparse::EMPTY_HEADER; Limits::HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    match request.parse(first) {
        Ok(httparse::Status::Complete(_)) => {
            host_of_request(&request).map_or(Named::Nothing, Named::Host)
        }
        Ok(httparse::Status::Partial) => Named::NotYet,
        Err(_) => Named::Nothing,
    }
}

/// For a program that speaks TLS itself. The front only reads along.
fn server_name(mut first: &[u8]) -> Named {
    let mut acceptor = rustls::server::Acceptor::default();
    while !first.is_empty() {
        if !acceptor.read_tls(&mut first).is_ok_and(|count| count > 0) {
            return Named::Nothing;
        }
        match acceptor.accept() {
            Ok(Some(accepted)) => {
                let hello = accepted.client_hello();
                return hello.server_name().map_or(Named::Nothing, |name| Named::Host(name.into()));
            }
            Ok(None) => {}
            Err(_) => return Named::Nothing,
        }
    }
    Named::NotYet
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::{ClientConfig, ClientConnection, RootCertStore};

    use super::*;

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nx-a: 1\r\nHOST: chat.test\r\n\r\n";

    fn client_hello(server: &'static str) -> Vec<u8> {
        #[expect(deprecated, reason = "it is the provider that Onefold has")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();
        let mut client = ClientConnection::new(config.into(), server.try_into().unwrap()).unwrap();
        let mut hello = Vec::new();
        client.write_tls(&mut hello).unwrap();
        hello
    }

    #[test]
    fn a_host_is_known_once_the_head_or_the_hello_is_whole() {
        for first in [REQUEST, &client_hello("chat.test")] {
            assert_eq!(named_in(first), Named::Host(b"chat.test".to_vec()));
            for length in 1..first.len() {
                assert_eq!(named_in(&first[..length]), Named::NotYet, "after {length} bytes");
            }
        }
    }

    #[test]
    fn fuzz_host() {
        let seeds = [REQUEST.to_vec(), client_hello("chat.test")];
        onefold_fuzz::Target::new("host", seeds).run(|bytes| match named_in(bytes) {
            Named::Host(host) => Ok(host),
            _ => Err("it names no host"),
        });
    }

    #[test]
    fn other_clients_are_not_waited_for() {
        for first in [&b"GET / HTTP/1.0\r\n\r\n"[..], b"PING\r\n", &client_hello("127.0.0.1")] {
            assert_eq!(named_in(first), Named::Nothing);
        }
    }
}
