//! What a group replicates.

use bytes::Bytes;
use onefold_table_core::{Overlay, SpaceView, TableError};
use onefold_types::{ClusterTime, LogIndex, Term};

use super::sessions::SessionTable;

/// A deterministic state machine of one group.
///
/// All its state is in its key space of the table, so that it survives a restart and travels in a
/// snapshot. Anything in memory is a cache that [`restored`](Self::restored) rebuilds.
pub trait StateMachine: Send + 'static {
    /// Applies one command and answers its response, which travels to whoever proposed it.
    ///
    /// Deterministic in the state, the context and the command: every replica does the same. A bad
    /// command is answered in the response, not with an error.
    ///
    /// # Errors
    /// Only what the table answers. It stops the host: the replica's state is in doubt.
    fn apply(&mut self, context: &mut Apply<'_, '_>, command: &Bytes) -> Result<Bytes, TableError>;

    /// Whether a session keeps this answer for retries. An answer that says "not here" or "not now" is not kept:
    /// the command has changed nothing, and may be sent again under the same name.
    fn is_final(&self, answer: &[u8]) -> bool {
        let _ = answer;
        true
    }

    /// The writes of a round are in the table and visible to readers, up to and with `applied`:
    /// publish events, wake waiters. Called before the proposers get their answers; must be quick.
    fn committed(&mut self, applied: LogIndex) {
        let _ = applied;
    }

    /// Whether a replica on which nobody waits may gather committed commands for a few milliseconds and
    /// apply them together, which costs much less. Not if somebody hears of changes through
    /// [`committed`](Self::committed) and wants to at once.
    fn may_gather(&self) -> bool {
        false
    }

    /// Whether anybody can hear of changes on a follower. If not, a leader need not hurry to tell of commits,
    /// nor to send entries to more followers than its majority needs.
    fn is_watchable(&self) -> bool {
        true
    }

    /// The content of the table was read or replaced (start, snapshot): rebuild the caches. Mostly it
    /// is further than before; when a wrong state was replaced, it may be of an earlier index.
    ///
    /// # Errors
    /// What the table answers. It stops the host.
    fn restored(&mut self, view: &SpaceView) -> Result<(), TableError>;
}

/// Where and when a command is applied.
pub struct Apply<'a, 'v> {
    /// The command's place in the group's log.
    pub index: LogIndex,
    /// The term of the leader that put it there.
    pub term: Term,
    /// Replicated time: the only time that a state machine may look at. It can be before that of an earlier
    /// command, when wrong clocks were corrected.
    pub time: ClusterTime,
    /// The group's own key space, with the writes of earlier commands.
    pub table: &'a mut Overlay<'v>,
    /// The group's sessions, as earlier commands have left them.
    pub sessions: SessionTable<'a>,
}
