//! Whether this node's replicas of the namespace have the same history as their leaders. If they do not, they refer
//! to bytes on this node that the master knows nothing of (`docs/decisions/0106-forks.md`).

use std::time::Duration;

use onefold_replica::Group;
use tokio::time::{sleep, timeout};

use super::NamespaceGroups;

/// A node that has run so long has opened its replicas of the groups beside the root.
const OPENING_TIME: Duration = Duration::from_secs(2);

/// A node that has run so long has compared those with all that answer. One that has no leader then lacks a majority.
const COMPARISON_TIME: Duration = Duration::from_secs(10);

/// Long enough for an election, and shorter than the master waits for the answer to an order.
const WAIT_MAX: Duration = Duration::from_secs(3);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl NamespaceGroups {
    /// Waits a little until no replica here can have another history, and says whether that is so.
    pub(crate) async fn confirm_history(&self) -> bool {
        let confirmed = async {
            while !self.is_history_confirmed() {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(WAIT_MAX, confirmed).await.is_ok()
    }

    fn is_history_confirmed(&self) -> bool {
        let root = self.routed.replica();
        let uptime = self.began.elapsed();
        if root.has_host_failed() || is_leaderless_voter(root) || uptime < OPENING_TIME {
            return false;
        }
        let others = self.others.read();
        let mut replicas = others.values().filter_map(|(access, _)| access.replica.get());
        uptime >= COMPARISON_TIME || !replicas.any(is_leaderless_voter)
    }
}

/// A replica follows a leader only after they have compared their histories.
fn is_leaderless_voter(replica: &Group) -> bool {
    let status = replica.status();
    status.leader.is_none() && status.voters.contains(&status.node) && !replica.is_retired()
}
