//! Which rare branches a run went through, and which faults it injected.

use crate::counted::counted;

counted! {
    /// Something rare that the seeds must reach.
    Branch counted by
    /// How often each branch was taken.
    Coverage;

    /// A bucket arrived in another group.
    BucketMoved,
    /// Files arrived in another group.
    FilesTransferred,
    /// A transfer was aborted.
    Aborted,
    /// An export took several pages.
    SeveralPages,
    /// A move copied changes from its journal.
    CaughtUp,
    /// A request followed a stale route.
    StaleRoute,
    /// A request waited for a transfer.
    Waited,
    /// A retry was answered by the group that its bucket had left.
    AnsweredByFormer,
    /// A pin was closed for a seal.
    PinClosed,
    /// A pin that its group never entered was given up.
    PinDisowned,
    /// An image met a transfer that was committed and not finished.
    CutFinished,
}

counted! {
    /// Something that goes wrong on purpose.
    FaultKind counted by
    /// How often each did.
    Faults;

    /// A node died.
    Crash,
    /// A group was unavailable.
    Outage,
    /// A command was delivered twice.
    Duplicate,
    /// The answer to a command was lost.
    LostAnswer,
}
