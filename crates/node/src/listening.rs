//! Taking the node's ports, also on a machine whose network comes up later than the node.

use std::io::ErrorKind;
use std::time::{Duration, Instant};

use onefold_tls::Listener;
use tokio::net::TcpListener;

use crate::config::NodeError;

/// How long the machine may take to have the addresses that the node shall listen on.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between two attempts to listen there.
const NETWORK_PAUSE: Duration = Duration::from_millis(250);

/// The ports of the gateways.
pub(crate) struct Listeners {
    pub(crate) etcd: Listener,
    pub(crate) s3: Listener,
}

/// Takes a port. Port 0 in `address` becomes the one that the system chose, since others are told of it.
pub(crate) async fn listen(
    address: &mut String,
    purpose: &'static str,
    flag: &'static str,
) -> Result<TcpListener, NodeError> {
    let listener = bind(address, purpose, flag).await?;
    if let (Some((host, 0)), Ok(bound)) =
        (onefold_types::address::split(address), listener.local_addr())
    {
        *address = format!("{host}:{}", bound.port());
    }
    Ok(listener)
}

async fn bind(
    address: &str,
    purpose: &'static str,
    flag: &'static str,
) -> Result<TcpListener, NodeError> {
    let until = Instant::now() + NETWORK_TIMEOUT;
    let mut has_logged = false;
    loop {
        let source = match TcpListener::bind(address).await {
            Ok(listener) => return Ok(listener),
            Err(source) => source,
        };
        // A node may be started before its machine's network or name service.
        let may_come = source.kind() == ErrorKind::AddrNotAvailable || is_resolver_error(&source);
        if !may_come || Instant::now() >= until {
            return Err(NodeError::Listen { address: address.to_owned(), purpose, flag, source });
        }
        if !std::mem::replace(&mut has_logged, true) {
            tracing::warn!(
                "{address} is not an address of this machine yet ({source}); trying again"
            );
        }
        tokio::time::sleep(NETWORK_PAUSE).await;
    }
}

/// Whether a name could not be resolved: the system's calls have numbers, the resolver's has none.
fn is_resolver_error(error: &std::io::Error) -> bool {
    error.raw_os_error().is_none() && error.kind() != ErrorKind::InvalidInput
}
