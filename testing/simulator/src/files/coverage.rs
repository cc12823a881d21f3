//! Which rare branches a run went through, and which faults it injected.

use super::counted::counted;

counted! {
    /// Something rare that the seeds must reach.
    Branch counted by
    /// How often each branch was taken.
    Coverage;

    /// An append was acknowledged.
    Appended,
    /// An append failed, and its piece went into another chunk.
    AppendedElsewhere,
    /// A primary without a lease refused an append.
    LeaseOver,
    /// A fence came while appends were under way.
    FencedInTheMiddle,
    /// A replica was fenced after one of its writes had failed.
    FencedAfterFailure,
    /// A chunk was sealed.
    Sealed,
    /// A chunk was sealed shorter than one of its replicas.
    SealedShorter,
    /// A chunk was sealed on fewer replicas than it had.
    SealedOnFewer,
    /// A chunk was sealed on a single replica of several.
    SealedOnOne,
    /// A file was refused because its chunk had ended before its bytes.
    FileRefused,
    /// A damaged replica was found.
    DamageFound,
    /// A damaged or incomplete replica was made anew in its place.
    ReplicaRestored,
    /// A replica that came back, or that the seal had left out, was taken up.
    ReplicaAdopted,
    /// A replica was copied.
    ReplicaCopied,
    /// A copy was made of a source that turned out to be damaged, and then of another.
    CopiedFromNext,
    /// A replica that nothing needs was removed.
    ReplicaRemoved,
    /// A removed replica came back with the power.
    RemovalUndone,
    /// A chunk was collected.
    Collected,
    /// A writer's chunks were touched.
    Touched,
    /// An order of a deposed leader was refused.
    DeposedRefused,
    /// Two nodes took themselves for the leader.
    TwoLeaders,
    /// A retried command was answered from its session.
    RetryAnswered,
    /// A late retry was refused because its answer was acknowledged.
    RetryTrimmed,
    /// The outcome of a command stayed unknown.
    OutcomeUnknown,
    /// A file was read from another replica because one failed.
    ReadElsewhere,
    /// A file was read after it had been removed or replaced.
    ReadAfterRemoval,
    /// A file had bytes in several chunks.
    SeveralChunks,
    /// The last replica of an open chunk was copied while the others' nodes were dead.
    LastReplicaCopied,
    /// A write was refused because all replicas of its chunk were lost.
    LostWriteRefused,
    /// All holders acknowledged a stripe.
    StripeWritten,
    /// A coded chunk was sealed beyond the end of a silent fragment.
    SealedBeyondFragment,
    /// A sealed chunk got a code, or another one.
    Recoded,
    /// A coded chunk got copies.
    Decoded,
    /// A fragment was rebuilt, moved or taken up.
    FragmentEntered,
    /// A piece was decoded for a reader.
    ReadDegraded,
    /// The scrub found damage that nobody knew of.
    ScrubFoundDamage,
    /// Compaction moved bytes of a file.
    Compacted,
    /// A file was removed or replaced while compaction copied its bytes.
    CompactedInVain,
    /// A chunk that compaction had emptied was collected.
    CompactedCollected,
    /// A replica or fragment moved out of a zone, rack or node that had too many.
    MovedApart,
    /// A replica or fragment moved to even out the disks.
    MovedForBalance,
    /// Such a move went to a node that had joined.
    MovedToNewNode,
    /// A replica or fragment moved off a node that leaves.
    Evacuated,
    /// A chunk got another code because a node leaves.
    RecodedToEvacuate,
    /// A node was switched off because the leader counted nothing on it any more.
    NodeLeft,
    /// Digests showed that a node had lost files.
    LossLogged,
    /// A lost file came back, or was made anew in its place.
    LossCleared,
}

counted! {
    /// A fault that the world injects.
    FaultKind counted by
    /// How often each fault was injected.
    Faults;

    /// Request lost.
    RequestLost,
    /// Answer lost.
    AnswerLost,
    /// Command doubled.
    CommandDoubled,
    /// Network split in two.
    Split,
    /// Node cut off.
    Isolated,
    /// One direction cut.
    OneWay,
    /// Link clogged.
    Clogged,
    /// Process killed.
    Killed,
    /// Power lost.
    PowerLost,
    /// Power of all nodes lost.
    AllPowerLost,
    /// Unsynced writes lost or torn.
    WritesLost,
    /// Disk stalled.
    DiskStalled,
    /// Disk full.
    DiskFull,
    /// Sync failed.
    SyncFailed,
    /// Bit flipped.
    BitFlipped,
    /// Disk wiped.
    DiskWiped,
    /// One disk of a running node replaced.
    DiskReplaced,
    /// Process paused.
    Paused,
    /// Leader replaced although it lived.
    Usurped,
    /// Empty node added.
    NodeAdded,
    /// Node drained.
    NodeDrained,
    /// Drain called off.
    NodeUndrained,
    /// Node removed.
    NodeRemoved,
    /// Node removed by force, with its data.
    NodeForcedOut,
}
