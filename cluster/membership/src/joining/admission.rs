//! A member's side of joining: it admits a node that answers at the address that it names.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::GetLevel;
use onefold_node_core::registry::admission::{self, Arrival};
use onefold_node_core::registry::{Formed, NodeRecord};
use onefold_records::Consistency;
use onefold_transport::{Class, Router};
use onefold_types::NodeId;

use super::formation::{Join, JoinRepaired, JoinRequest};
use super::probe::probe;
use crate::error::MembershipError;
use crate::level::level_of_build;
use crate::member::Membership;

/// How long a node that wants to join may take to answer at the address that it names.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Answers nodes that want to join, or have moved.
pub fn register(member: &Arc<Membership>, router: &mut Router) {
    router.answer(Join, member, async |member, request| Ok(admit(&member, request, false).await?));
    router.answer(JoinRepaired, member, async |member, request| {
        Ok(admit(&member, request, true).await?)
    });
}

/// Lets a node in, once it is certain that it is the one that answers at its address.
async fn admit(
    member: &Membership,
    request: JoinRequest,
    is_repaired: bool,
) -> Result<Formed, MembershipError> {
    let JoinRequest { incarnation, address } = request;
    check_address(member, incarnation, &address).await?;
    check_move(member, incarnation, &address).await?;
    check_level(member, &address).await?;
    let arrival = Arrival { incarnation, address: &address, is_repaired };
    let answering = witnesses(member, &arrival).await;
    let id =
        member.registry.change(|registry| admission::admit(registry, &arrival, &answering)).await?;
    let registry = member.registry.read().await?;
    tracing::info!("node {id} at {address} belongs to the cluster");
    Ok(Formed::joined(member.cluster, registry.as_members(), member.formed.founders()))
}

/// The members that answer, if the newcomer has the address of another one. Nobody is asked otherwise.
async fn witnesses(member: &Membership, arrival: &Arrival<'_>) -> BTreeSet<NodeId> {
    let is_replaced = |record: &NodeRecord| {
        record.address == arrival.address && record.incarnation != Some(arrival.incarnation)
    };
    if !member.registry.get().members().any(is_replaced) {
        return BTreeSet::new();
    }
    member.answering().await
}

/// A wrong address would cut off the newcomer, or the node whose address it is.
pub(crate) async fn check_address(
    member: &Membership,
    incarnation: u64,
    address: &str,
) -> Result<(), MembershipError> {
    match probe(&member.peers, address, PROBE_TIMEOUT).await {
        Ok(found) if found.incarnation == incarnation => Ok(()),
        Ok(_) => Err(MembershipError::AnotherProcess(address.to_owned())),
        Err(error) => Err(MembershipError::Unreachable { address: address.to_owned(), error }),
    }
}

/// A node that is found at its former address too runs on a directory that was copied.
async fn check_move(
    member: &Membership,
    incarnation: u64,
    address: &str,
) -> Result<(), MembershipError> {
    let registry = member.registry.read().await?;
    let known = registry.members().find(|record| record.incarnation == Some(incarnation));
    let Some(known) = known.filter(|known| known.address != address) else { return Ok(()) };
    let (id, former) = (known.id, known.address.clone());
    match probe(&member.peers, &former, PROBE_TIMEOUT).await {
        // One process may well be reached at both.
        Ok(found) if found.incarnation == incarnation && found.address != address => {
            Err(MembershipError::Copied { node: id, former })
        }
        _ => Ok(()),
    }
}

/// An older build would stop at the first command that it does not know.
async fn check_level(member: &Membership, address: &str) -> Result<(), MembershipError> {
    let used = member
        .level
        .current(Consistency::Linearizable)
        .await
        .map_err(MembershipError::Undecided)?;
    let asked = member.peers.call_address::<GetLevel>(
        address,
        Class::Call,
        &(),
        Default::default(),
        PROBE_TIMEOUT,
    );
    let known = level_of_build(asked.await.map(|(level, _)| level))
        .map_err(|error| MembershipError::Unreachable { address: address.to_owned(), error })?;
    if known < used { Err(MembershipError::Older { known, used }) } else { Ok(()) }
}
