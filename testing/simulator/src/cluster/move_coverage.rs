//! What the seeds of [`moves`](super::moves) must reach.

use super::counted::counted;

counted! {
    /// Something about moves that the seeds must reach.
    Branch counted by
    /// How often each branch was taken.
    Coverage;

    /// A replica was moved.
    Moved,
    /// A move was given up.
    GivenUp,
    /// A leader handed over because its replica moves away.
    LeaderMoved,
    /// The replica of a node whose disk is lost was replaced.
    LostReplaced,
    /// All nodes lost power right after a step of a move.
    PowerLost,
    /// A node started as a voter, by its own log, of a group that had replaced it.
    ReturnedReplaced,
    /// A node was added again before it had retired.
    AddedUnretired,
    /// A replica retired.
    Retired,
    /// A replica retired without knowing of its removal.
    RetiredUninformed,
    /// A late order retired a replica that did not know yet that it is wanted again.
    RetiredLate,
    /// A replica that is a voter again refused a late order.
    RefusedAsVoter,
    /// Another replica refused to retire.
    Refused,
    /// A node started with a retired replica.
    StartedRetired,
    /// A crash came before a retirement was durable.
    RetirementUndone,
    /// A retired replica answered a request for its vote.
    RetiredAskedForVote,
    /// A snapshot ended a retirement.
    CameBack,
    /// A request came to a replica that was removed and still had its data.
    AskedRemoved,
    /// A request came to a retired replica.
    AskedRetired,
    /// A write was retried across a change of its group's members, and answered.
    RetriedAcrossMove,
}
