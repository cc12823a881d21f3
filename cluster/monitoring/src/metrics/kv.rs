//! `onefold_kv_*`: the keyspaces that have a replica on this node.

use std::collections::BTreeMap;

use onefold_admin::KeyspaceUsage;
use onefold_metrics::Scope;
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_types::GroupId;

/// The cluster's limit on keyspaces bounds the values of the label.
pub(super) fn collect(
    scope: &mut Scope,
    keyspaces: &[KeyspaceUsage],
    names: &BTreeMap<GroupId, String>,
) {
    let mut scope = scope.prefixed("kv");
    for usage in keyspaces {
        let name = match usage.group {
            GroupId::KV => Some(DEFAULT_NAME),
            GroupId::SYSTEM => Some("system"),
            group => names.get(&group).map(String::as_str),
        };
        // A keyspace that is being deleted has no name any more.
        let Some(name) = name else { continue };
        scope.labelled(&[("keyspace", &name)]).table(&[
            ("keys", "Keys that exist.", usage.keys),
            ("revision", "The newest revision that this replica has applied.", usage.revision),
            (
                "compacted_revision",
                "The oldest readable revision; 0 before the first compaction.",
                usage.compacted,
            ),
            ("live_bytes", "Bytes of current versions and leases.", usage.live_bytes),
            ("history_bytes", "Bytes of superseded versions and events.", usage.history_bytes),
            ("quota_bytes", "The quota on live and history bytes; 0 for none.", usage.quota_bytes),
            ("is_full", "1 while growth is refused at the quota.", usage.is_full.into()),
            ("watchers", "Watches that read from this replica.", usage.watchers),
            ("leases", "On the leader: live leases; 0 elsewhere.", usage.leases),
        ]);
    }
}
