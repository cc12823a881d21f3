//! Which service a client of a port reaches.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use onefold_pair::process::ProcessKind;
use onefold_types::service_options::TrustedProxy;
use onefold_types::share::Share;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{Front, Limits, Protocol};
use crate::{Upstream, UpstreamError};

/// The services behind one port.
#[derive(Clone)]
pub enum Routes {
    /// One service gets all clients.
    Only(Arc<Route>),
    /// Clients name their service by one of these hosts, which are in lower case and have no port.
    ByHost(BTreeMap<String, Arc<Route>>),
}

impl Routes {
    /// The routes of a port on which they never change.
    pub fn fixed(self) -> watch::Receiver<Self> {
        watch::channel(self).1
    }

    /// The service for the value of a `Host` header, or for a TLS server name.
    pub(super) fn find(&self, authority: Option<&[u8]>) -> Option<Arc<Route>> {
        match self {
            Self::Only(route) => Some(Arc::clone(route)),
            Self::ByHost(hosts) => hosts.get(&host_of(authority?)?).cloned(),
        }
    }

    /// The host that tells two requests for a service apart. A name of a node does not, since a client repeats a
    /// request at whichever node it reaches.
    pub(super) fn host_name(&self, authority: Option<&[u8]>) -> Option<String> {
        let host = host_of(authority?)?;
        match self {
            Self::Only(route) if names_a_node(&host, &route.upstream.node_addresses()) => None,
            Self::Only(_) | Self::ByHost(_) => Some(host),
        }
    }
}

/// Whether a host is an IP address, a name without a domain, or begins as the name that a node advertises.
fn names_a_node(host: &str, addresses: &[String]) -> bool {
    let Some((label, _)) = host.split_once('.') else { return true };
    if host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok() {
        return true;
    }
    let mut names = addresses.iter().filter_map(|address| host_of(address.as_bytes()));
    names.any(|name| name.parse::<IpAddr>().is_err() && name.split('.').next() == Some(label))
}

fn host_of(authority: &[u8]) -> Option<String> {
    let authority = str::from_utf8(authority).ok()?;
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => authority,
    };
    Some(host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase())
}

/// The way to one service, and what its connections on this node share.
pub struct Route {
    pub(super) front: Front,
    pub(super) upstream: Arc<dyn Upstream>,
    protocol: Protocol,
    kind: Mutex<Option<ProcessKind>>,
    trusted_proxies: Mutex<Vec<TrustedProxy>>,
    pub(super) connections: Share,
    pub(super) bytes: Share,
    pub(super) closed: CancellationToken,
}

impl Front {
    /// A route to a service. `kind` is `None` for a module that is written for events.
    pub fn route(
        &self,
        upstream: Arc<dyn Upstream>,
        protocol: Protocol,
        kind: Option<ProcessKind>,
    ) -> Arc<Route> {
        Arc::new(Route {
            front: self.clone(),
            upstream,
            protocol,
            kind: Mutex::new(kind),
            trusted_proxies: Mutex::default(),
            connections: self.shared.connections.share(),
            bytes: self.shared.bytes.share(),
            closed: CancellationToken::new(),
        })
    }
}

impl Route {
    /// Notes that a program of another kind has taken the service over.
    pub fn set_kind(&self, kind: Option<ProcessKind>) {
        *self.kind.lock() = kind;
    }

    /// Sets the proxies whose word on clients counts.
    pub fn trust(&self, proxies: Vec<TrustedProxy>) {
        *self.trusted_proxies.lock() = proxies;
    }

    pub(super) fn trusts(&self, address: IpAddr) -> bool {
        self.trusted_proxies.lock().iter().any(|proxy| proxy.covers(address))
    }

    /// Whether more of a large body may wait here for a slow client. That leaves room for small ones.
    pub(super) fn may_buffer(&self) -> bool {
        self.bytes.taken() < self.limits().buffered_bytes_max() && self.bytes.has_room()
    }

    /// Ends the plain connections of a service that is removed, and tells it nothing more.
    pub fn close(&self) {
        self.closed.cancel();
    }

    pub(super) fn kind(&self) -> Option<ProcessKind> {
        *self.kind.lock()
    }

    /// What the front speaks with the service's clients.
    pub(super) fn protocol(&self) -> Protocol {
        match self.kind() {
            Some(ProcessKind::Handler) => Protocol::Http,
            Some(ProcessKind::Command) => Protocol::Tcp,
            None => self.protocol,
        }
    }

    /// The catalog can name another kind than runs: it lags, or the service went back to a snapshot from
    /// before an upgrade. The primary knows better.
    pub(super) fn learn_from(&self, error: &UpstreamError) {
        if let UpstreamError::OtherKind(kind) = error {
            self.set_kind(*kind);
        }
    }

    /// Whether a buffer of a connection may grow.
    pub(super) fn has_room_for(&self, held: usize, held_max: usize) -> bool {
        held < Limits::UNCOUNTED_BYTES || (held < held_max && self.bytes.has_room())
    }

    pub(super) fn limits(&self) -> &Limits {
        self.front.limits()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_names_of_machines_are_nodes_and_other_hosts_are_not() {
        let addresses = ["db-1:7400", "db-2.corp.example:7400", "10.0.0.3:7400"].map(str::to_owned);
        for host in ["localhost", "10.0.0.9", "[::1]", "db-1.corp.example", "db-2.corp.example"] {
            assert!(names_a_node(host, &addresses), "{host}");
        }
        for host in ["ann.shop.example", "ann.localhost", "10.shop.example"] {
            assert!(!names_a_node(host, &addresses), "{host}");
        }
    }
}
