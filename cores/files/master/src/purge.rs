//! Giving up removed files before their time, when the cluster needs their room.
//!
//! That cannot be undone, so one node is no witness: its disk may be lost, or filled by another program. It takes
//! a cluster that is about to refuse writes, and a purge that can help. Then the oldest go, and only as many as
//! bring the disks back to a comfortable level.

use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::{FilesError, ServerUsage, Totals};
use onefold_files_host::Host;
use onefold_files_namespace::{COMMAND_CHUNKS_MAX, Command, Query};
use onefold_types::NodeId;
use onefold_types::limits::CHUNK_REPLICAS;

use super::Master;
use super::servers::{FULLNESS_EASY, RESERVED_BYTES};

/// What a purge aims to have free on each node: so many thousandths of its room, and at least so many bytes.
/// Writers go on for the minutes until that is off the disks.
const FREE_THOUSANDTHS_WANTED: u64 = 150;
const FREE_BYTES_WANTED: u64 = 2 * RESERVED_BYTES;

/// Nodes with room that a write needs, unless the cluster has fewer.
const NODES_NEEDED: usize = 2;

/// One command gives up about one part in so many of what is still wanted, in each group.
const STEP_DIVISOR: u64 = 8;

/// How long one look may purge.
const WORK: Duration = Duration::from_secs(2);

/// Graces of garbage until what was purged is off the disks: a chunk waits one, perhaps after a compaction.
const GRACES_UNTIL_FREE: u32 = 2;

/// What was given up lately, and may still lie on the disks.
#[derive(Default)]
pub(super) struct State {
    bytes: u64,
    until: Duration,
}

fn room_bytes(server: &ServerUsage) -> u64 {
    server.used_bytes.saturating_add(server.free_bytes)
}

/// A node that is silent, or has no disk in service, says nothing about room.
fn is_tight(server: &ServerUsage) -> bool {
    let is_nearly_full = server.used_bytes > room_bytes(server) / 1000 * FULLNESS_EASY;
    server.alive && room_bytes(server) > 0 && (server.is_full || is_nearly_full)
}

/// How many bytes of files should go; zero while writes find room, or would find none even without the
/// `removable_bytes`.
fn wanted_bytes(servers: &[ServerUsage], removable_bytes: u64) -> u64 {
    let tight = || servers.iter().filter(|server| is_tight(server));
    let needed = NODES_NEEDED.min(servers.len());
    let others = servers.len() - tight().count();
    let curable = || {
        tight().filter(|server| server.free_bytes.saturating_add(removable_bytes) > RESERVED_BYTES)
    };
    if others >= needed || others + curable().count() < needed {
        return 0;
    }
    let lacking_bytes = curable().map(|server| {
        let free_bytes = FREE_BYTES_WANTED.max(room_bytes(server) / 1000 * FREE_THOUSANDTHS_WANTED);
        free_bytes.saturating_sub(server.free_bytes)
    });
    let replicas = curable().count().clamp(1, CHUNK_REPLICAS) as u64;
    lacking_bytes.sum::<u64>() / replicas
}

/// How many of these things one command gives up.
fn step(removed: Totals, wanted_bytes: u64) -> u32 {
    let mean_bytes = (removed.bytes / removed.files.max(1)).max(1);
    (wanted_bytes / mean_bytes / STEP_DIVISOR).clamp(1, COMMAND_CHUNKS_MAX as u64) as u32
}

impl<H: Host> Master<H> {
    /// Whether the cluster refuses writes for lack of room, or is about to.
    pub(super) fn lacks_room(&self, term: u64) -> bool {
        wanted_bytes(&self.staying_servers(term), u64::MAX) > 0
    }

    /// Whether a node's disks are full, or nearly so.
    pub(super) fn is_short_of_room(&self, term: u64, node: NodeId) -> bool {
        self.staying_servers(term).iter().any(|server| server.node == node && is_tight(server))
    }

    fn staying_servers(&self, term: u64) -> Vec<ServerUsage> {
        let nodes = self.nodes(term);
        let mut servers = self.state(term).servers.usage(&nodes.members, self.now());
        servers.retain(|server| !nodes.leaving.contains(&server.node));
        servers
    }

    /// Gives up the oldest removed files, if the cluster needs their room.
    pub(super) async fn purge_early(&self, term: u64) -> Result<(), FilesError> {
        if !self.lacks_room(term) {
            return Ok(());
        }
        let servers = self.staying_servers(term);
        let garbage_bytes = Query(&self.host.view()).counters()?.garbage_bytes;
        let coming_bytes = garbage_bytes.max(self.lately_purged_bytes(term));
        let mut removed = self.host.removed().await?;
        let wanted = wanted_bytes(&servers, removed.bytes.saturating_add(coming_bytes));
        let mut left_bytes = wanted.saturating_sub(coming_bytes);
        let until = self.host.now() + WORK;
        while left_bytes > 0 && removed.bytes > 0 && self.host.now() < until {
            let purge = Command::Purge { grace_ms: 0, limit: step(removed, left_bytes) };
            self.host.run(&purge).await?;
            self.host.run_in_other_groups(&purge).await;
            let after = self.host.removed().await?;
            if after == removed {
                // A group purges nothing while a bucket moves.
                break;
            }
            // Files that were removed meanwhile hide those that went.
            let expected_bytes = left_bytes / STEP_DIVISOR;
            let bytes = removed.bytes.checked_sub(after.bytes).unwrap_or(expected_bytes);
            self.note_purged(term, bytes);
            left_bytes = left_bytes.saturating_sub(bytes);
            removed = after;
        }
        Ok(())
    }

    fn lately_purged_bytes(&self, term: u64) -> u64 {
        let state = &mut self.state(term).purge;
        if self.host.now() >= state.until {
            state.bytes = 0;
        }
        state.bytes
    }

    fn note_purged(&self, term: u64, bytes: u64) {
        let now = self.host.now();
        let is_first = {
            let state = &mut self.state(term).purge;
            let is_first = now >= state.until;
            if is_first {
                state.until = now + self.config.garbage_grace * GRACES_UNTIL_FREE;
            }
            state.bytes += bytes;
            is_first
        };
        if is_first {
            self.host.warn(format_args!(
                "the cluster is nearly full: the oldest removed files are purged before their time"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::room::tests::servers;

    const EMPTY: (u64, u64) = (10, 100_000);
    const FULL: (u64, u64) = (2_000, 424);
    const WITHOUT_DISK: (u64, u64) = (0, 0);

    fn wanted_mib(disks: &[(u64, u64)], removable_mib: u64) -> u64 {
        wanted_bytes(&servers(disks), removable_mib << 20) >> 20
    }

    #[test]
    fn one_node_is_no_reason_to_purge() {
        assert_eq!(wanted_mib(&[EMPTY, EMPTY, EMPTY, WITHOUT_DISK], 5_000), 0);
        assert_eq!(wanted_mib(&[EMPTY, EMPTY, FULL], 5_000), 0);
        assert_eq!(wanted_mib(&[WITHOUT_DISK, WITHOUT_DISK, FULL], 5_000), 0);
        assert_eq!(wanted_mib(&[WITHOUT_DISK], 5_000), 0);
        let mut two_silent = servers(&[FULL; 3]);
        two_silent[1..].iter_mut().for_each(|server| server.alive = false);
        assert_eq!(wanted_bytes(&two_silent, u64::MAX), 0);
    }

    #[test]
    fn a_full_cluster_purges_what_it_lacks_unless_that_would_not_help() {
        assert_eq!(wanted_mib(&[FULL], 5_000), 600);
        assert_eq!(wanted_mib(&[FULL; 3], 5_000), 600);
        assert_eq!(wanted_mib(&[FULL; 6], 5_000), 1_200);
        assert_eq!(wanted_mib(&[FULL, FULL, EMPTY], 5_000), 600);
        assert_eq!(wanted_mib(&[FULL; 3], 50), 0);
        assert!((6_999..=7_000).contains(&wanted_mib(&[(92_000, 8_000); 3], 50_000)));
    }
}
