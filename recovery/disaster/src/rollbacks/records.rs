//! The watermarks of groups and the rollbacks that were found, in the system keyspace.
//!
//! The keys name the cluster, since one that is forced inherits the keyspace and has accepted all losses.

use std::collections::BTreeSet;

use onefold_admin::Rollback;
use onefold_kv::KvError;
use onefold_membership::Membership;
use onefold_records::Consistency::{Linearizable, Serializable};
use onefold_records::{Table, schema};
use onefold_replica::Watermark;
use onefold_types::{GroupId, NodeId};

fn watermark_table(member: &Membership) -> Table<(GroupId, Watermark)> {
    schema::ROLLBACKS.of().within(member.cluster).within("watermark")
}

fn finding_table(member: &Membership) -> Table<Rollback> {
    schema::ROLLBACKS.of().within(member.cluster).within("found")
}

pub(super) async fn watermark(
    member: &Membership,
    group: GroupId,
) -> Result<Option<Watermark>, KvError> {
    let record = watermark_table(member).record(group.get());
    let found = record.value(&member.system, Linearizable).await?;
    Ok(found.map(|(_, watermark)| watermark))
}

pub(super) async fn watermarks(member: &Membership) -> Result<Vec<(GroupId, Watermark)>, KvError> {
    watermark_table(member).values(&member.system, Linearizable).await
}

pub(super) async fn set_watermark(
    member: &Membership,
    group: GroupId,
    watermark: Watermark,
) -> Result<(), KvError> {
    watermark_table(member).record(group.get()).set(&member.system, &(group, watermark)).await
}

/// Removes the watermark of a group that is gone, or that loses entries with the operator's consent.
pub(crate) async fn forget_watermark(member: &Membership, group: GroupId) -> Result<(), KvError> {
    watermark_table(member).record(group.get()).remove(&member.system).await.map(drop)
}

/// The findings that the nearest replica has, which needs no majority.
pub(super) async fn findings(member: &Membership) -> Result<Vec<Rollback>, KvError> {
    finding_table(member).values(&member.system, Serializable).await
}

/// The nodes that are on record with another history, by the nearest replica.
///
/// # Errors
/// When no replica of the system keyspace answers.
pub async fn forked_nodes(member: &Membership) -> Result<BTreeSet<NodeId>, KvError> {
    let mut nodes = BTreeSet::new();
    for finding in findings(member).await? {
        if let Rollback::ForkOf(node) = finding {
            nodes.insert(node);
        }
    }
    Ok(nodes)
}

pub(super) async fn has_finding(member: &Membership, finding: Rollback) -> Result<bool, KvError> {
    let record = finding_table(member).record(finding.subject());
    Ok(record.get(&member.system, Linearizable).await?.is_some())
}

pub(super) async fn add_finding(member: &Membership, finding: Rollback) -> Result<(), KvError> {
    finding_table(member).record(finding.subject()).set(&member.system, &finding).await
}

pub(super) async fn remove_finding(member: &Membership, finding: Rollback) -> Result<(), KvError> {
    finding_table(member).record(finding.subject()).remove(&member.system).await.map(drop)
}

/// Answers whether there were any.
pub(super) async fn clear_findings(member: &Membership) -> Result<bool, KvError> {
    finding_table(member).clear(&member.system).await
}
