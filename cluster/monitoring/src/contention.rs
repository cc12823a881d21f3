//! Whether this node's S3 port holds back or refuses an account, for the report.

use std::time::Duration;

use onefold_admin::S3Contention;
use onefold_s3::Traffic;
use onefold_types::NodeId;

/// For so long a refusal is reported.
const REFUSAL_LIFETIME: Duration = Duration::from_secs(60);

/// `None` while the port serves all that accounts ask for.
pub(crate) fn of_s3_port(node: NodeId, traffic: &Traffic) -> Option<S3Contention> {
    let held_back = traffic.admission.held_back();
    let pools = traffic.admission.refusing_pools(REFUSAL_LIFETIME);
    if held_back.is_none() && pools.is_empty() {
        return None;
    }
    let mut contention = S3Contention::default();
    contention.node = node;
    contention.refusing_pools = pools.into_iter().map(str::to_owned).collect();
    if let Some(held_back) = held_back {
        contention.window = Some(held_back.window as u64);
        contention.is_for_accounts = held_back.is_for_accounts;
        contention.is_for_etcd = held_back.is_for_etcd;
        contention.is_for_other_nodes = held_back.is_for_other_nodes;
    }
    Some(contention)
}
