//! Which rare branches a run went through, and which faults it injected.

use crate::counted::counted;

counted! {
    /// Something rare that the seeds must reach.
    Branch counted by
    /// How often each branch was taken.
    Coverage;

    /// Two attempts at a task ran at once.
    ConcurrentAttempts,
    /// An attempt was stopped.
    Stopped,
    /// A coordinator recorded an attempt that an earlier one had started.
    Adopted,
    /// A task that was on record was done again.
    Redone,
    /// A commit was repeated.
    CommitRepeated,
    /// A reducer did not find a map's output.
    OutputMissing,
    /// A job failed by its own code.
    JobFailed,
    /// A job ended as cancelled.
    JobCancelled,
}

counted! {
    /// Something that goes wrong on purpose.
    FaultKind counted by
    /// How often each did.
    Faults;

    /// The coordinator died.
    CoordinatorCrash,
    /// A worker died.
    WorkerCrash,
    /// A worker was not heard for a while.
    Stall,
    /// A heartbeat was lost.
    LostHeartbeat,
    /// A heartbeat came twice.
    DoubledHeartbeat,
    /// An answer was lost.
    LostAnswer,
    /// An answer came late.
    LateAnswer,
    /// An attempt was slow.
    Straggler,
    /// An attempt failed by its node.
    NodeFault,
    /// A map's output was damaged.
    DamagedOutput,
    /// An attempt's file was removed before its commit.
    RemovedFile,
    /// A job was cancelled.
    Cancel,
}
