//! What hosts say to each other: one frame of Raft messages a round and destination, and calls.

use bytes::Bytes;
use onefold_raft::{MembershipChange, SnapshotMark};
use onefold_transport::{Action, Method, MethodId, RemoteCode, RemoteError, ResourceKind};
use onefold_types::{GroupId, LogIndex};
use serde::{Deserialize, Serialize};

use crate::state::{Position, SnapshotTotal};
use crate::{ChangeError, ProposeError, ReadError, SessionTag};

/// The one-way message that carries Raft messages of any groups.
pub(crate) const MESSAGES: MethodId = MethodId(16);

/// The one-way message that says that the process is alive.
pub(crate) const BEATS: MethodId = MethodId(23);

/// The one-way message that carries checkpoints of any groups.
pub(crate) const CHECKPOINTS: MethodId = MethodId(22);

/// Proposes commands to the leader. The body is the commands, the response's body their answers.
pub(crate) struct ProposeMany;

#[derive(Serialize, Deserialize)]
pub(crate) struct ProposeManyRequest {
    pub(crate) group: GroupId,
    /// How long the leader may take.
    pub(crate) deadline_ms: u64,
    pub(crate) items: Vec<ProposeItem>,
}

/// One command of several.
#[derive(Serialize, Deserialize)]
pub(crate) struct ProposeItem {
    pub(crate) session: Option<SessionTag>,
    /// Its part of the body.
    pub(crate) bytes: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ProposeManyResponse {
    /// What became of each command, in their order: the bytes of its answer in the body.
    pub(crate) answers: Vec<Result<u64, ProposeError>>,
}

impl Method for ProposeMany {
    const ID: MethodId = MethodId(24);
    const NAME: &'static str = "replica.propose";
    const ACTION: Action = Action::Peer;
    const RESOURCE: ResourceKind = ResourceKind::Cluster;
    type Request = ProposeManyRequest;
    type Response = ProposeManyResponse;
}

/// The parts of a body, if these lengths are exactly its bytes.
pub(crate) fn split_body(
    mut body: Bytes,
    lengths: impl Iterator<Item = u64>,
) -> Option<Vec<Bytes>> {
    let mut parts = Vec::with_capacity(lengths.size_hint().0);
    for length in lengths {
        let length = usize::try_from(length).ok().filter(|length| *length <= body.len())?;
        parts.push(body.split_to(length));
    }
    body.is_empty().then_some(parts)
}

/// Asks the leader what is committed.
pub(crate) struct ReadIndex;

#[derive(Serialize, Deserialize)]
pub(crate) struct ReadIndexRequest {
    pub(crate) group: GroupId,
    /// How long the leader may take.
    pub(crate) deadline_ms: u64,
}

impl Method for ReadIndex {
    const ID: MethodId = MethodId(18);
    const NAME: &'static str = "replica.read_index";
    const ACTION: Action = Action::Peer;
    const RESOURCE: ResourceKind = ResourceKind::Cluster;
    type Request = ReadIndexRequest;
    type Response = LogIndex;
}

/// Announces a snapshot that will be sent in pieces.
pub(crate) struct SnapshotBegin;

#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotBeginRequest {
    pub(crate) group: GroupId,
    /// What it covers.
    pub(crate) mark: SnapshotMark,
    /// Names the export that the pieces come from.
    pub(crate) transfer: u64,
}

/// Whether pieces are wanted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum SnapshotBegun {
    /// Send them from here on.
    Send(Position),
    /// A snapshot with this mark is staged already.
    Staged,
}

impl Method for SnapshotBegin {
    const ID: MethodId = MethodId(19);
    const NAME: &'static str = "replica.snapshot_begin";
    const ACTION: Action = Action::Peer;
    const RESOURCE: ResourceKind = ResourceKind::Cluster;
    type Request = SnapshotBeginRequest;
    type Response = SnapshotBegun;
}

/// One piece of a snapshot; the body holds its pairs.
pub(crate) struct SnapshotPiece;

#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotPieceRequest {
    pub(crate) group: GroupId,
    pub(crate) transfer: u64,
    /// Pieces are numbered from 0.
    pub(crate) number: u64,
    /// CRC-32C of the body, computed when it was read from the table.
    pub(crate) crc32c: u32,
    /// Set on the last one: what all pieces together hold.
    pub(crate) end: Option<SnapshotTotal>,
}

impl Method for SnapshotPiece {
    const ID: MethodId = MethodId(20);
    const NAME: &'static str = "replica.snapshot_piece";
    const ACTION: Action = Action::Peer;
    const RESOURCE: ResourceKind = ResourceKind::Cluster;
    type Request = SnapshotPieceRequest;
    type Response = ();
}

/// Asks the leader to change the members.
pub(crate) struct ChangeMembership;

#[derive(Serialize, Deserialize)]
pub(crate) struct ChangeMembershipRequest {
    pub(crate) group: GroupId,
    pub(crate) change: MembershipChange,
    /// How long the leader may take.
    pub(crate) deadline_ms: u64,
}

impl Method for ChangeMembership {
    const ID: MethodId = MethodId(21);
    const NAME: &'static str = "replica.change_membership";
    const ACTION: Action = Action::Peer;
    const RESOURCE: ResourceKind = ResourceKind::Cluster;
    type Request = ChangeMembershipRequest;
    type Response = ();
}

/// An error that travels to the node that asked.
pub(crate) trait Refusal: Serialize + ToString + Sized {
    fn code(&self) -> RemoteCode;

    fn remote(self) -> RemoteError {
        RemoteError::new(self.code(), self.to_string()).with_detail(&self)
    }
}

impl Refusal for ProposeError {
    fn code(&self) -> RemoteCode {
        match self {
            Self::NoLeader { .. } | Self::Stopped { .. } => RemoteCode::Unavailable,
            Self::NotLeader { .. } => RemoteCode::NotLeader,
            Self::Overloaded { .. } | Self::SessionsFull { .. } => RemoteCode::Overloaded,
            Self::Unknown { .. } => RemoteCode::DeadlineExceeded,
            Self::TooLarge { .. } => RemoteCode::Invalid,
            Self::SequenceTrimmed { .. } => RemoteCode::Stale,
            Self::NotHosted { .. } => RemoteCode::NotFound,
        }
    }
}

impl Refusal for ReadError {
    fn code(&self) -> RemoteCode {
        match self {
            Self::NoLeader { .. }
            | Self::Behind { .. }
            | Self::StateLost { .. }
            | Self::Stopped { .. } => RemoteCode::Unavailable,
            Self::NotLeader { .. } => RemoteCode::NotLeader,
            Self::Overloaded { .. } => RemoteCode::Overloaded,
            Self::NotHosted { .. } => RemoteCode::NotFound,
        }
    }
}

impl Refusal for ChangeError {
    fn code(&self) -> RemoteCode {
        match self {
            Self::NoLeader { .. } | Self::Stopped { .. } => RemoteCode::Unavailable,
            Self::NotLeader { .. } => RemoteCode::NotLeader,
            Self::Busy { .. } => RemoteCode::Conflict,
            Self::Unfinished { .. } => RemoteCode::DeadlineExceeded,
            Self::Refused { .. } => RemoteCode::Invalid,
            Self::NotHosted { .. } => RemoteCode::NotFound,
        }
    }
}

/// Milliseconds of a duration, for the wire.
pub(crate) fn milliseconds(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_is_split_where_the_lengths_say_or_not_at_all() {
        let body = Bytes::from_static(b"onetwo");
        let split = |lengths: &[u64]| split_body(body.clone(), lengths.iter().copied());
        assert_eq!(split(&[3, 0, 3]), Some(vec!["one".into(), "".into(), "two".into()]));
        for wrong in [&[3][..], &[3, 4], &[7], &[u64::MAX, 7], &[]] {
            assert_eq!(split(wrong), None, "{wrong:?}");
        }
    }
}
