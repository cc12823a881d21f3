//! Where the etcd clients of each node connect.
//!
//! A member's peer address is in the registry. Where its etcd clients connect is its own choice, so
//! each node writes it into the system keyspace when it starts, and watches what the others wrote:
//! the address and, if it is not 0, what the node adds to the ports of keyspaces.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use onefold_kv::{Event, EventKind, Kv, KvError, PutRequest, RangeRequest, WatchRequest};
use onefold_node_core::registry::Registry;
use onefold_records::{Applied, Follower, follow, schema};
use onefold_types::{NodeId, Revision, address};
use onefold_worker::Worker;
use parking_lot::RwLock;

use crate::member::Membership;

const PREFIX: &str = schema::CLIENT_ADDRESSES.prefix;

/// Where a node's etcd clients connect.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ClientAddress {
    /// The default keyspace's port.
    etcd: String,
    /// What the node adds to a keyspace's own port.
    port_offset: u16,
}

impl ClientAddress {
    fn parse(text: &str) -> Option<Self> {
        let (etcd, port_offset) = match text.split_once(' ') {
            Some((etcd, offset)) => (etcd, offset.parse().ok()?),
            None => (text, 0),
        };
        Some(Self { etcd: etcd.to_owned(), port_offset })
    }

    fn text(&self) -> String {
        match self.port_offset {
            0 => self.etcd.clone(),
            offset => format!("{} {offset}", self.etcd),
        }
    }

    /// Where a keyspace's clients connect that has this port.
    fn of_keyspace(&self, port: u16) -> Option<String> {
        let (host, _) = address::split(&self.etcd)?;
        Some(format!("{host}:{}", port.checked_add(self.port_offset)?))
    }
}

/// The client addresses of all nodes, as far as this one knows them.
#[derive(Default)]
pub struct ClientAddresses(RwLock<BTreeMap<NodeId, ClientAddress>>);

impl ClientAddresses {
    /// Publishes this node's address and port offset, and watches those of the others. Never ends.
    pub async fn watch(
        &self,
        member: &Membership,
        etcd: String,
        port_offset: u16,
        worker: &Worker,
    ) {
        let follower = AddressFollower {
            addresses: self,
            system: &member.system,
            own_key: format!("{PREFIX}{}", member.id),
            own_address: ClientAddress { etcd, port_offset }.text(),
        };
        follow(&member.system, follower, worker).await;
    }

    fn apply(&self, event: &Event) {
        let name = std::str::from_utf8(&event.kv.key[PREFIX.len()..]);
        let address = std::str::from_utf8(&event.kv.value);
        let (Ok(Ok(node)), Ok(address)) = (name.map(str::parse), address) else { return };
        let Some(address) = ClientAddress::parse(address) else { return };
        if event.kind == EventKind::Put {
            let mut etcd = self.0.write();
            etcd.insert(NodeId(node), address);
        }
    }

    /// Where a node's etcd clients connect, if that is known.
    pub fn of_default(&self, node: NodeId) -> Option<String> {
        self.0.read().get(&node).map(|address| address.etcd.clone())
    }

    /// Where a node's clients of a keyspace with this port connect, if that is known.
    pub fn of_keyspace(&self, node: NodeId, port: u16) -> Option<String> {
        self.0.read().get(&node)?.of_keyspace(port)
    }

    /// The most that a node adds to the ports of keyspaces.
    pub fn port_offset_max(&self, registry: &Registry) -> u16 {
        let members: BTreeSet<_> = registry.members().map(|record| record.id).collect();
        let addresses = self.0.read();
        let present = addresses.iter().filter(|(node, _)| members.contains(node));
        present.map(|(_, address)| address.port_offset).max().unwrap_or_default()
    }
}

struct AddressFollower<'a> {
    addresses: &'a ClientAddresses,
    system: &'a dyn Kv,
    own_key: String,
    own_address: String,
}

impl Follower for AddressFollower<'_> {
    type Error = KvError;

    fn watched(&self) -> WatchRequest {
        WatchRequest::prefix(PREFIX)
    }

    async fn load(&mut self) -> Result<Revision, KvError> {
        let known = self.system.range(RangeRequest::key(self.own_key.clone())).await?;
        if known.kvs.first().is_none_or(|record| record.value != self.own_address.as_bytes()) {
            self.system
                .put(PutRequest::new(self.own_key.clone(), self.own_address.clone()))
                .await?;
        }
        let found = self.system.range(RangeRequest::prefix(PREFIX)).await?;
        for kv in found.kvs {
            self.addresses.apply(&Event { kind: EventKind::Put, kv, prev_kv: None });
        }
        Ok(found.header.revision)
    }

    fn apply(&mut self, events: &[Event]) -> Result<Applied, KvError> {
        for event in events {
            self.addresses.apply(event);
        }
        Ok(Applied::Done)
    }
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

/// Whether a host is this machine, and reached by no other.
pub fn is_loopback(host: &str) -> bool {
    let bare = onefold_types::address::without_brackets(host);
    bare == "localhost"
        || bare.parse::<std::net::IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gateway_that_listens_everywhere_is_found_at_the_peers_host() {
        assert_eq!(client_address("10.0.0.1:7000", "0.0.0.0:2379"), "10.0.0.1:2379");
        assert_eq!(client_address("10.0.0.1:7000", "10.0.0.2:2379"), "10.0.0.2:2379");
    }

    #[test]
    fn a_client_address_is_the_same_after_it_was_stored() {
        for (etcd, port_offset) in [("h:2379", 0), ("h:2379", 8), ("[::1]:2379", 1)] {
            let address = ClientAddress { etcd: etcd.to_owned(), port_offset };
            assert_eq!(ClientAddress::parse(&address.text()), Some(address));
        }
        assert_eq!(ClientAddress::parse("h:1 x"), None);
    }

    #[test]
    fn a_keyspaces_port_is_its_own_and_the_nodes_offset() {
        let address = ClientAddress::parse("10.0.0.1:2379 2").unwrap();
        assert_eq!(address.of_keyspace(4000).as_deref(), Some("10.0.0.1:4002"));
        assert_eq!(address.of_keyspace(65_535), None);
    }
}
