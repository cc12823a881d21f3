//! What a caller says about a command, and about a read.

use std::time::Duration;

use bytes::Bytes;
use onefold_types::SessionTag;
use serde::{Deserialize, Serialize};

/// How large the answer to a command may be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AnswerSize {
    /// At most a few KiB, like an acknowledgement: on its way to the leader the command may share a
    /// call with others. A larger answer is lost ([`ProposeError::Unknown`](crate::ProposeError::Unknown)).
    Small,
    /// Up to a frame.
    #[default]
    Any,
}

/// A command on its way to the log.
#[derive(Clone, Debug)]
pub(crate) struct Command {
    pub(crate) bytes: Bytes,
    pub(crate) session: Option<SessionTag>,
    pub(crate) answer: AnswerSize,
}

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Consistency {
    /// Shows every write that was acknowledged anywhere before the read began (Raft dissertation,
    /// section 6.4).
    Linearizable,
    /// Shows every write that was acknowledged longer ago than this.
    BoundedStale(Duration),
    /// Whatever this replica has applied.
    Local,
}
