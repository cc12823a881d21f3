//! Whether an address that does not answer as a peer port is another port of a node.

use std::time::Duration;

use anyhow::bail;
use onefold_tls::{Connector, Keys, Protocol};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const ANSWER_BYTES_MAX: u64 = 4 << 10;
/// Somebody who takes the wrong port takes it for all nodes.
const PROBED_MAX: usize = 3;

/// Fails with a hint if one of the addresses is a URL, or speaks HTTP.
pub async fn refuse_other_port(addresses: &[String], keys: Option<&Keys>) -> anyhow::Result<()> {
    for address in addresses.iter().take(PROBED_MAX) {
        let Some(what) = describe(address, keys).await else { continue };
        let message = format!(
            "no cluster answers: {address} {what}; --endpoint and ONEFOLD_ENDPOINT take a node's peer address, \
             which is its --listen (usually port 7000)"
        );
        ensure_usage!(!address.contains("://"), "{message}");
        bail!(message);
    }
    Ok(())
}

async fn describe(address: &str, keys: Option<&Keys>) -> Option<&'static str> {
    if address.contains("://") {
        return Some("is a URL, as clients of etcd and S3 take it");
    }
    let answer = timeout(PROBE_TIMEOUT, probe(address, keys)).await.ok()??;
    let answer = answer.to_ascii_lowercase();
    if answer.contains("etcdserver") {
        Some("is an etcd port")
    } else if answer.contains("x-amz-request-id") {
        Some("is an S3 port")
    } else {
        Some("speaks HTTP, like a node's ports for etcd, S3 and the console")
    }
}

/// The answer over TLS if the keys allow a handshake there, or else the one without.
async fn probe(address: &str, keys: Option<&Keys>) -> Option<String> {
    let encrypted = async {
        let connector = Connector::new(Protocol::Web, keys?).ok()?;
        let socket = TcpStream::connect(address).await.ok()?;
        ask_version(connector.connect(address, socket).await.ok()?, address).await
    };
    match encrypted.await {
        Some(answer) => Some(answer),
        None => ask_version(TcpStream::connect(address).await.ok()?, address).await,
    }
}

/// etcd answers this path, and S3 refuses it in its own way.
async fn ask_version(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    host: &str,
) -> Option<String> {
    let request = format!("GET /version HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await.ok()?;
    stream.flush().await.ok()?;
    let mut answer = Vec::new();
    // What came before a reset still tells.
    drop(stream.take(ANSWER_BYTES_MAX).read_to_end(&mut answer).await);
    answer.starts_with(b"HTTP/").then(|| String::from_utf8_lossy(&answer).into_owned())
}
