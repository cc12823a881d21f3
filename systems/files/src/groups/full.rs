//! A group whose nodes have full data directories: it refuses new data, and gives up removed files whose records
//! take the room.

use std::time::Duration;

use onefold_files_namespace::{COMMAND_CHUNKS_MAX, Command, GroupCommand, Query};
use onefold_types::{Feature, GroupId, NodeId};
use tokio::time::sleep;

use super::NamespaceGroups;
use crate::api::FilesError;

/// Time between two looks, and commands in one.
const PURGE_INTERVAL: Duration = Duration::from_secs(5);
const PURGE_STEPS: usize = 20;

/// Removed files are kept while they are at most so many, or one for so many live files: purging them would not
/// help, and the disks were filled by something else.
const KEPT_FILES: u64 = 1000;
const LIVE_FOR_ONE_KEPT: u64 = 8;

impl NamespaceGroups {
    fn blocked_by_full(&self, group: GroupId) -> Vec<NodeId> {
        self.routed.replica().blocked_by_full_among(|| self.holders(group))
    }

    /// Whether the group would refuse new data even if all its nodes ran. One that is down may be back in a moment.
    fn is_full_for_good(&self, group: GroupId) -> bool {
        let full = self.blocked_by_full(group).len();
        full > 0 && leaves_no_majority(full, self.holders(group).len())
    }

    /// What is proposed in place of a command for which its group has no room. An earlier attempt may have been
    /// carried out, and only the group knows.
    pub(super) fn refusal(
        &self,
        group: GroupId,
        command: &Command,
    ) -> Result<Option<Command>, FilesError> {
        if !command.describe().adds_data {
            return Ok(None);
        }
        let full: Vec<_> = self.blocked_by_full(group).iter().map(ToString::to_string).collect();
        let reason = match &full[..] {
            [] => return Ok(None),
            [node] => format!("the data directory of node {node} is full"),
            _ => format!("the data directories of nodes {} are full", full.join(", ")),
        };
        let error = FilesError::NoSpace { reason };
        if !self.has(Feature::LoggedRefusals) {
            return Err(error);
        }
        let bucket =
            command.bucket().filter(|_| command.describe().follows_bucket).map(str::to_owned);
        Ok(Some(GroupCommand::Refuse { bucket, error }.into()))
    }
}

fn leaves_no_majority(full: usize, holders: usize) -> bool {
    holders.saturating_sub(full) <= holders / 2
}

/// A small file lies in its record, so removing it frees nothing until it is purged. Never ends.
pub(super) async fn purge_records(groups: &NamespaceGroups) {
    loop {
        sleep(PURGE_INTERVAL).await;
        for (access, replica) in groups.led() {
            let has_many = || {
                Query(&replica.view()).counters().is_ok_and(|counters| {
                    counters.removed.files > KEPT_FILES.max(counters.used.files / LIVE_FOR_ONE_KEPT)
                })
            };
            let group = access.id();
            if !groups.is_full_for_good(group) || !has_many() {
                continue;
            }
            tracing::warn!(%group, "data directories are full: the oldest removed files are purged before their time");
            let purge = Command::Purge { grace_ms: 0, limit: COMMAND_CHUNKS_MAX as u32 };
            for _ in 0..PURGE_STEPS {
                if !has_many() || groups.router().run_in(group, &purge, None).await.is_err() {
                    break;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_minority_is_no_reason_to_purge() {
        assert!(!leaves_no_majority(1, 3) && !leaves_no_majority(2, 5));
        assert!(leaves_no_majority(1, 1) && leaves_no_majority(2, 3) && leaves_no_majority(3, 5));
    }
}
