//! Taking the node's ports, also on a machine whose network comes up later than the node.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use onefold_tls::Listener;
use onefold_transport::{Limits, ServeError, Server};
use onefold_types::address;
use tokio::net::TcpListener;

use crate::config::{NodeConfig, NodeError};
use crate::process::open_files::OpenFiles;

/// How long the machine may take to have the addresses that the node shall listen on.
const NETWORK_PATIENCE: Duration = Duration::from_secs(10);
/// Pause between two attempts to listen there.
const NETWORK_PAUSE: Duration = Duration::from_millis(250);

/// The ports of the gateways.
pub(crate) struct Listeners {
    pub(crate) etcd: Listener,
    pub(crate) s3: Listener,
}

pub(crate) async fn listen_for_peers(
    config: &NodeConfig,
    open_files: OpenFiles,
) -> Result<Server, ServeError> {
    let limits = Limits { connections_max: open_files.peers, ..Limits::default() };
    Server::bind_with(&config.listen, limits).await
}

pub(crate) async fn listen(address: &str, purpose: &'static str) -> Result<TcpListener, NodeError> {
    let until = Instant::now() + NETWORK_PATIENCE;
    let mut told = false;
    loop {
        let source = match TcpListener::bind(address).await {
            Ok(listener) => return Ok(listener),
            Err(source) => source,
        };
        // A node may be started before its machine's network or name service.
        let may_come = source.kind() == ErrorKind::AddrNotAvailable || is_of_names(&source);
        if !may_come || Instant::now() >= until {
            return Err(NodeError::Listen { address: address.to_owned(), purpose, source });
        }
        if !std::mem::replace(&mut told, true) {
            tracing::warn!("{address} is no address of this machine yet ({source}); trying again");
        }
        tokio::time::sleep(NETWORK_PAUSE).await;
    }
}

/// Whether a name could not be resolved: the system's calls have numbers, the resolver's has none.
fn is_of_names(error: &std::io::Error) -> bool {
    error.raw_os_error().is_none() && error.kind() != ErrorKind::InvalidInput
}

/// Where clients of another machine connect: a gateway that listens everywhere is found at the
/// host that the peers use.
pub fn client_address(advertise: &str, listen: &str) -> String {
    let everywhere = listen.parse::<SocketAddr>().is_ok_and(|a| a.ip().is_unspecified());
    match (address::split(advertise), address::split(listen)) {
        (Some((host, _)), Some((_, port))) if everywhere => format!("{host}:{port}"),
        _ => listen.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_that_listens_everywhere_is_found_at_the_peers_host() {
        assert_eq!(client_address("10.0.0.1:7000", "0.0.0.0:2379"), "10.0.0.1:2379");
        assert_eq!(client_address("10.0.0.1:7000", "10.0.0.2:2379"), "10.0.0.2:2379");
    }
}
