//! Logs the notices of consensus.

use std::time::Instant;

use onefold_raft::{Role, RoleChange, StepError};
use onefold_replica_core::consensus::{Dropped, Notice};
use onefold_transport::LogThrottle;
use onefold_types::{GroupId, NodeId};

use crate::divergence::Finding;
use crate::shared::{Shared, lock};

/// Remembers what was logged of what others send, so that they cannot fill the log.
pub(super) struct Notices {
    throttle: LogThrottle,
    started: Instant,
}

impl Notices {
    pub(super) fn new() -> Self {
        Self { throttle: LogThrottle::default(), started: Instant::now() }
    }

    pub(super) fn log(&mut self, shared: &Shared, notice: Notice<'_>) {
        match notice {
            Notice::Role(group, change) => role_changed(shared, group, change),
            Notice::Compacted(group, through) => {
                tracing::debug!(%group, %through, "compacted the log");
            }
            Notice::SnapshotOvertaken(group, node) => tracing::warn!(
                %group, %node,
                "a replica that is being rebuilt needs another snapshot, since it has stalled or this node has no room \
                 for the entries that it lacks; if this repeats, check the disks of both nodes"
            ),
            Notice::Found(group, finding) => log_finding(group, finding),
            Notice::Forked(group, node) => tracing::error!(
                %group, %node,
                "a replica has another history than this one, and is ignored: some machines were started from older \
                 disks or snapshots; keep all data directories, and run `onefold doctor`"
            ),
            Notice::Uncompared(node) => {
                if self.is_news(node, "history") {
                    tracing::error!(
                        %node,
                        "a node does not tell its history, and is ignored. If it runs release 0.4.0 or an earlier one, it was \
                         rolled back to before the upgrade: keep this node's data directory, which has the later writes, and \
                         start that node with this release"
                    );
                }
            }
            Notice::Undecodable(from, reason) => {
                if self.is_news(from, "frame") {
                    tracing::warn!(%from, reason, "dropped a frame that does not decode");
                }
            }
            Notice::Dropped(from, group, why) => self.dropped(shared, from, group, why),
        }
    }

    fn dropped(&mut self, shared: &Shared, from: NodeId, group: GroupId, why: Dropped) {
        let counters = &shared.counters;
        match why {
            Dropped::NotHosted if shared.groups.is_destroyed(group) => {
                counters.messages_destroyed_group_total.increment();
            }
            Dropped::NotHosted => {
                counters.messages_unknown_group_total.increment();
                if self.is_news(from, "unknown_group") {
                    // As it may be where a group was just created elsewhere.
                    tracing::info!(%from, %group, "dropped a message: the group is not here");
                }
            }
            Dropped::NotMember => {
                counters.messages_not_member_total.increment();
                if self.is_news(from, "not_member") {
                    tracing::info!(%from, %group, "dropped an answer: its node is not a member");
                }
            }
            Dropped::Malformed(error) => {
                counters.messages_malformed_total.increment();
                let what = error.to_string();
                if matches!(error, StepError::TwoLeaders { .. }) {
                    if self.is_news(from, "two_leaders") {
                        tracing::error!(%from, %group, what, "refused a second leader");
                    }
                } else if self.is_news(from, "message") {
                    tracing::warn!(%from, %group, what, "refused a message");
                }
            }
        }
    }

    /// Whether it should be logged that something of this kind came from a node; it is counted always.
    fn is_news(&mut self, from: NodeId, kind: &'static str) -> bool {
        self.throttle.should_log(&from.to_string(), kind, self.started.elapsed())
    }
}

/// What a group is called in the log. A node starts its keyspaces before it can read their names.
fn name_of(shared: &Shared, group: GroupId) -> String {
    if group == GroupId::KV {
        return "the keyspace default".to_owned();
    }
    if !group.is_keyspace() {
        return format!("the group {group}");
    }
    let name = shared.groups.get(group).and_then(|cell| lock(&cell.keyspace_name).clone());
    name.map_or_else(|| "a keyspace".to_owned(), |name| format!("the keyspace {name}"))
}

fn role_changed(shared: &Shared, id: GroupId, RoleChange { role, term, leader }: RoleChange) {
    let name = name_of(shared, id);
    // The number beside the name is for programs that read logs.
    let group = id.get();
    match (role, leader) {
        (Role::Leader, _) => tracing::info!(group, %term, "leads {name}"),
        (Role::Follower, Some(leader)) => {
            tracing::info!(group, %term, "follows node {leader} in {name}");
        }
        (Role::Follower, None) => {
            tracing::info!(group, %term, "knows no leader of {name}");
        }
        (Role::PreCandidate | Role::Candidate, _) => {
            tracing::debug!(group, %term, "stands for election in {name}");
        }
    }
}

fn log_finding(group: GroupId, finding: &Finding) {
    match finding {
        Finding::Diverged { index, own, majority } => {
            tracing::error!(
                %group, %index, %own, %majority,
                "this replica's state differs from that of the majority: it is served no \
                 longer, and is rebuilt from another node; if this happens again, suspect \
                 this machine's memory, or a program of another version"
            );
        }
        Finding::Disagreement { index, hashes } => {
            tracing::error!(
                %group, %index, ?hashes,
                "replicas differ in their states, and no majority says which one is right"
            );
        }
        Finding::OtherDiverged { index, node } => {
            tracing::warn!(%group, %index, %node, "another replica's state is wrong");
        }
    }
}
