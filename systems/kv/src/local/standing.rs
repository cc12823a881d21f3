//! How a replica stands, for the nodes that have none.

use onefold_replica::has_caught_up;
use onefold_types::tagged::Record;
use onefold_types::{LogIndex, NodeId, Revision, Term};
use serde::{Deserialize, Serialize};

use super::LocalKv;
use crate::StatusResponse;

/// What a holder says of its replica. A node without one chooses by it whom to ask, and shows it to its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Standing {
    /// Whether the replica leads, or follows a leader.
    pub has_leader: bool,
    /// That leader. A holder of release 0.3.0 does not name it.
    pub leader: Option<NodeId>,
    /// The replica's term.
    pub term: Term,
    /// The last entry that it knows to be committed.
    pub commit: LogIndex,
    /// The last entry that it has applied.
    pub applied: LogIndex,
    /// Whether it is so little behind that reads hardly wait for it.
    pub has_caught_up: bool,
    /// Whether it has lost its state, and waits for a snapshot.
    pub is_state_lost: bool,
    /// Whether the quota or full disks keep the store from growing.
    pub is_full: bool,
    /// The newest revision that it has applied.
    pub revision: Revision,
    /// The oldest readable revision; zero when nothing was compacted yet.
    pub compacted: Revision,
    /// Keys that exist.
    pub keys: u64,
    /// Bytes that the quota counts.
    pub bytes: u64,
    /// The bound on those; 0 when there is none.
    pub quota_bytes: u64,
    /// Puts that it has applied since its node started.
    pub puts: u64,
    /// Keys whose deletion it has applied since then.
    pub deletions: u64,
}

impl Record for Standing {
    const NAME: &'static str = "the standing of a replica";
}

impl Standing {
    /// The part that the store knows, without its group.
    pub(crate) fn of_store(store: &StatusResponse) -> Self {
        Self {
            term: store.header.raft_term,
            is_full: store.is_full,
            revision: store.header.revision,
            compacted: store.compacted,
            keys: store.keys,
            bytes: store.bytes(),
            quota_bytes: store.quota_bytes,
            ..Self::default()
        }
    }
}

impl LocalKv {
    /// How this replica stands. It waits for nothing, so that only a node in trouble answers late.
    pub fn standing(&self) -> Standing {
        let group = self.inner.group.status();
        let leadership = *self.inner.leadership.borrow();
        // During an import the store answers nothing, and its group works all the same.
        let store = self.status_here().unwrap_or_default();
        let (puts, deletions) = self.written_here();
        Standing {
            puts,
            deletions,
            has_leader: leadership.leader.is_some(),
            leader: leadership.leader,
            term: leadership.term,
            commit: group.commit,
            applied: group.applied,
            has_caught_up: has_caught_up(&group),
            is_state_lost: group.is_state_lost,
            is_full: store.is_full || self.are_disks_full(),
            ..Standing::of_store(&store)
        }
    }

    /// The newest revision that this replica may have told a client.
    pub(crate) fn newest_told(&self) -> Revision {
        self.inner.shared.newest_seen().max(self.inner.shared.applied())
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::tagged::{decode, encode};

    use super::*;

    #[test]
    fn a_standing_is_read_by_the_names_of_its_fields() {
        let stored = b"\xd9\xd9\xf7\x80\xaf\
            \x6ahas_leader\xf5\x66leader\x01\x64term\x02\x66commit\x04\x67applied\x03\
            \x6dhas_caught_up\xf5\x6dis_state_lost\xf5\x67is_full\xf5\
            \x68revision\x06\x69compacted\x05\x64keys\x07\x65bytes\x08\x6bquota_bytes\x09\
            \x64puts\x0a\x69deletions\x0b";
        let standing = Standing {
            has_leader: true,
            leader: Some(NodeId(1)),
            term: Term(2),
            commit: LogIndex(4),
            applied: LogIndex(3),
            has_caught_up: true,
            is_state_lost: true,
            is_full: true,
            revision: Revision(6),
            compacted: Revision(5),
            keys: 7,
            bytes: 8,
            quota_bytes: 9,
            puts: 10,
            deletions: 11,
        };
        assert_eq!(decode::<Standing>(stored), Ok(standing));
        assert_eq!(decode::<Standing>(&encode(&standing)), Ok(standing));
    }
}
