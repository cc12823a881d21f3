//! The watermarks of groups and the rollbacks that were found, as JSON in the system keyspace.
//!
//! The keys name the cluster, since one that is forced inherits the keyspace and has accepted all losses.

use std::collections::BTreeSet;

use bytes::Bytes;
use onefold_admin::Rollback;
use onefold_kv::{DeleteRangeRequest, Kv, KvError, PutRequest, RangeRequest};
use onefold_membership::Membership;
use onefold_replica::Watermark;
use onefold_types::{GroupId, NodeId};
use serde::Serialize;
use serde::de::DeserializeOwned;

fn watermarks_prefix(member: &Membership) -> String {
    format!("rollback/{}/watermark/", member.cluster)
}

fn watermark_key(member: &Membership, group: GroupId) -> String {
    format!("{}{}", watermarks_prefix(member), group.get())
}

fn findings_prefix(member: &Membership) -> String {
    format!("rollback/{}/found/", member.cluster)
}

fn finding_key(member: &Membership, finding: Rollback) -> String {
    findings_prefix(member) + &finding.subject()
}

pub(super) fn encode(record: &impl Serialize) -> Bytes {
    serde_json::to_vec(record).expect("numbers and lists serialize").into()
}

async fn read<T: DeserializeOwned>(
    member: &Membership,
    request: RangeRequest,
) -> Result<Vec<T>, KvError> {
    let found = member.system.range(request).await?;
    Ok(found.kvs.iter().filter_map(|record| serde_json::from_slice(&record.value).ok()).collect())
}

pub(super) async fn watermark(
    member: &Membership,
    group: GroupId,
) -> Result<Option<Watermark>, KvError> {
    let request = RangeRequest::key(watermark_key(member, group));
    let found: Vec<(GroupId, Watermark)> = read(member, request).await?;
    Ok(found.first().map(|(_, watermark)| *watermark))
}

pub(super) async fn watermarks(member: &Membership) -> Result<Vec<(GroupId, Watermark)>, KvError> {
    read(member, RangeRequest::prefix(watermarks_prefix(member))).await
}

pub(super) async fn set_watermark(
    member: &Membership,
    group: GroupId,
    watermark: Watermark,
) -> Result<(), KvError> {
    let request = PutRequest::new(watermark_key(member, group), encode(&(group, watermark)));
    member.system.put(request).await.map(drop)
}

/// Removes the watermark of a group that is gone, or that loses entries with the operator's consent.
pub(crate) async fn forget_watermark(member: &Membership, group: GroupId) -> Result<(), KvError> {
    let request = DeleteRangeRequest::key(watermark_key(member, group));
    member.system.delete_range(request).await.map(drop)
}

/// The findings that the nearest replica has, which needs no majority.
pub(super) async fn findings(member: &Membership) -> Result<Vec<Rollback>, KvError> {
    let all = RangeRequest::prefix(findings_prefix(member));
    read(member, RangeRequest { serializable: true, ..all }).await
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
    let found = member.system.range(RangeRequest::key(finding_key(member, finding))).await?;
    Ok(!found.kvs.is_empty())
}

pub(super) async fn add_finding(member: &Membership, finding: Rollback) -> Result<(), KvError> {
    let request = PutRequest::new(finding_key(member, finding), encode(&finding));
    member.system.put(request).await.map(drop)
}

pub(super) async fn remove_finding(member: &Membership, finding: Rollback) -> Result<(), KvError> {
    let request = DeleteRangeRequest::key(finding_key(member, finding));
    member.system.delete_range(request).await.map(drop)
}

/// Answers whether there were any.
pub(super) async fn clear_findings(member: &Membership) -> Result<bool, KvError> {
    let request = DeleteRangeRequest::prefix(findings_prefix(member));
    Ok(member.system.delete_range(request).await?.deleted > 0)
}
