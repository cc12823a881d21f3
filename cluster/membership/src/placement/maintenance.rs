//! Announced maintenance: a node keeps its seats and its chunks until it ends, however long it is silent.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use onefold_admin::{Maintenance, NodeState, SetMaintenance};
use onefold_kv::KvError;
use onefold_node_core::registry::ChangeRefused;
use onefold_records::Consistency::Serializable;
use onefold_records::{Table, schema};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, NodeId, Timestamp};

use super::wall_time;
use crate::damaged::DamagedRecord;
use crate::error::MembershipError;
use crate::level::unavailable;
use crate::member::Membership;

const ENDS: Table<u64> = schema::MAINTENANCE.of();

/// Well below the 5 s for which a node has to be silent before its chunks are copied.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Tells `on_read` when the maintenance of each node ends, while this node leads the namespace. Never ends.
pub async fn watch(member: &Membership, on_read: &(dyn Fn(BTreeMap<NodeId, Timestamp>) + Sync)) {
    loop {
        let leads = member.group(GroupId::NAMESPACE).leadership().borrow().is_self;
        if leads {
            // The controller reports what is damaged.
            match read(member, &mut Vec::new()).await {
                Ok(until) => on_read(until),
                Err(error) => tracing::debug!("reading which nodes are under maintenance: {error}"),
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// When the last maintenance of each node ends or has ended, by this node's replica.
///
/// A member's record that cannot be read is added to `damaged`, and keeps nobody waiting: a maintenance without an
/// end would leave a dead node's data short of replicas.
pub(super) async fn read(
    member: &Membership,
    damaged: &mut Vec<DamagedRecord>,
) -> Result<BTreeMap<NodeId, Timestamp>, KvError> {
    let records = ENDS.list(&member.system, Serializable).await?;
    let registry = member.registry.get();
    let mut ends = BTreeMap::new();
    for record in &records {
        let Ok(node) = ENDS.name_of(record).parse().map(NodeId) else { continue };
        if let Some(until) = record.value {
            ends.insert(node, Timestamp(until));
        } else if registry.state(node).is_some_and(NodeState::is_member) {
            let remedy = "announce or end it anew with `onefold node maintenance`";
            damaged.push(DamagedRecord::new(&record.key, remedy));
        }
    }
    Ok(ends)
}

pub(super) fn register(member: &Arc<Membership>, router: &mut Router) {
    router.answer(SetMaintenance, member, async |member, Maintenance { node, seconds, .. }| {
        if seconds > Maintenance::SECONDS_MAX {
            let reason = "a maintenance lasts at most a week; drain a node that is away for longer";
            return Err(RemoteError::new(RemoteCode::Invalid, reason));
        }
        let registry = member.registry.read().await.map_err(MembershipError::from)?;
        if !registry.state(node).is_some_and(NodeState::is_member) {
            return Err(MembershipError::from(ChangeRefused::Unknown(node)).into());
        }
        let until = Timestamp(wall_time().get() + 1000 * seconds);
        // An end is stored as long past, since the controller's clock may be behind this one.
        let stored = if seconds == 0 { 0 } else { until.get() };
        ENDS.record(node).set(&member.system, &stored).await.map_err(unavailable)?;
        Ok(until)
    });
}
