//! How a command is executed once, however often it is sent.

use serde::{Deserialize, Serialize};

use crate::SessionId;

/// Makes a command exactly-once: within a session, each sequence number is executed at most once,
/// and a retry gets the first answer.
///
/// A client draws its session at random, numbers its commands from 1, and retries a command with
/// the number that it had. A group forgets sessions that were idle for long
/// (`SESSION_IDLE_MS_MIN` of `onefold-replica`): a retry must not come later than that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SessionTag {
    /// The session.
    pub session: SessionId,
    /// The number of the command within its session.
    pub sequence: u64,
    /// The client has the answers of all numbers below, or gave them up: the group forgets them.
    pub acknowledged_below: u64,
}
