//! A member's side of joining: it lets in who is found at the address that it names.

use std::sync::Arc;
use std::time::Duration;

use onefold_admin::GetLevel;
use onefold_node_core::registry::{Formed, change};
use onefold_transport::{Class, Router};

use crate::joining::formation::{Join, JoinRequest, probe};
use crate::node::Node;
use crate::registry::Denial;
use crate::upgrade;

/// How long a node that wants to join may take to answer at the address that it names.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Answers nodes that want to join, or have moved.
pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(Join, node, async |node, request| Ok(admit(&node, request).await?));
}

/// Lets a node in, once it is certain that it is the one that answers at its address.
async fn admit(node: &Node, request: JoinRequest) -> Result<Formed, Denial> {
    let JoinRequest { incarnation, address } = request;
    check_address(node, incarnation, &address).await?;
    check_move(node, incarnation, &address).await?;
    check_level(node, &address).await?;
    let id =
        node.registry.change(|registry| change::admit(registry, incarnation, &address)).await?;
    let registry = node.registry.read().await?;
    tracing::info!("node {id} at {address} belongs to the cluster");
    Ok(Formed::joined(node.cluster, registry.as_members(), node.formed.founders()))
}

/// A wrong address would cut off the newcomer, or the node whose address it is.
pub(crate) async fn check_address(
    node: &Node,
    incarnation: u64,
    address: &str,
) -> Result<(), Denial> {
    match probe(&node.peers, address, PROBE_TIMEOUT).await {
        Ok(found) if found.incarnation == incarnation => Ok(()),
        Ok(_) => Err(Denial::AnotherProcess(address.to_owned())),
        Err(error) => Err(Denial::Unreachable { address: address.to_owned(), error }),
    }
}

/// A node that is found at its former address too runs on a folder that was copied.
async fn check_move(node: &Node, incarnation: u64, address: &str) -> Result<(), Denial> {
    let registry = node.registry.read().await?;
    let known = registry.members().find(|record| record.incarnation == Some(incarnation));
    let Some(known) = known.filter(|known| known.address != address) else { return Ok(()) };
    let (id, former) = (known.id, known.address.clone());
    match probe(&node.peers, &former, PROBE_TIMEOUT).await {
        // One process may well be reached at both.
        Ok(found) if found.incarnation == incarnation && found.address != address => {
            Err(Denial::Copied { node: id, former })
        }
        _ => Ok(()),
    }
}

/// An older build would stop at the first command that it does not know.
async fn check_level(node: &Node, address: &str) -> Result<(), Denial> {
    let used = upgrade::level(node, false).await.map_err(Denial::Undecided)?;
    let asked = node.peers.call_address::<GetLevel>(
        address,
        Class::Call,
        &(),
        Default::default(),
        PROBE_TIMEOUT,
    );
    let known = upgrade::told(asked.await.map(|(level, _)| level))
        .map_err(|error| Denial::Unreachable { address: address.to_owned(), error })?;
    if known < used { Err(Denial::Older { known, used }) } else { Ok(()) }
}
