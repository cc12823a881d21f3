//! What a caller says about a command, and about a read.

use bytes::Bytes;
pub use onefold_replica_core::Consistency;
use onefold_types::SessionTag;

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
