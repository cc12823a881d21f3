//! Which rare branches a run went through, and which faults it injected.

use super::counted::counted;

counted! {
    /// Something rare that the seeds must reach.
    Branch counted by
    /// How often each branch was taken.
    Coverage;

    /// A backup took over.
    TookOver,
    /// A backup took over that nobody had told that it is one.
    TookOverUntold,
    /// A primary dropped its backup.
    WentOnAlone,
    /// A node became the backup.
    Joined,
    /// A node was no backup any more, or did not become one.
    PartnerLost,
    /// A primary handed over as planned.
    HandedOver,
    /// A primary that wanted to hand over did not come to it.
    HandOverFailed,
    /// A deposed primary was beside a new one.
    TwoPrimaries,
    /// Answers waited because the store was not heard of.
    OutOfContact,
    /// A primary that could not reach the store asked its backup to take over.
    AskedForHelp,
    /// A service was begun anew, and lost what came after its snapshot.
    BegunAnew,
    /// A service was begun anew, and lost nothing.
    BegunFromLog,
    /// Answers waited for a former primary to fall silent.
    Silence,
    /// A new primary got entries from the durable log that it lacked.
    Recovered,
    /// A new primary had entries that the durable log lacked.
    AheadOfLog,
    /// A write into the durable log was refused to a deposed primary.
    Fenced,
    /// A snapshot of a deposed primary was refused.
    SnapshotRefused,
    /// An order was asked for once more.
    OrderRepeated,
    /// A fault was undone.
    FaultUndone,
    /// Another module took over the state.
    Upgraded,
    /// A message was taken before.
    RetryTaken,
    /// A channel was not known any more.
    ChannelBroken,
    /// A channel was closed that nobody asked for.
    ChannelSilent,
    /// A request with a key was answered elsewhere.
    KeyRepeated,
    /// A client did not learn what became of its request.
    OutcomeUnknown,
    /// A backup lacked entries before those that came.
    EntriesMissing,
    /// A slow backup slowed the primary.
    Slowed,
    /// An install came too late to do anything.
    InstalledTooLate,
    /// A replica that had come apart was found and replaced.
    ApartFound,
    /// A process got an input that had waited for room.
    Fed,
    /// An answer came in pieces.
    Streamed,
    /// A new primary repeated an outgoing call.
    CallRepeated,
}

counted! {
    /// A fault that the world injects.
    FaultKind counted by
    /// How often each fault was injected.
    Faults;

    /// Packet lost.
    PacketLost,
    /// Packet doubled.
    PacketDoubled,
    /// Question to the store lost.
    QuestionLost,
    /// Answer of the store lost.
    AnswerLost,
    /// Network split in two.
    Split,
    /// Node cut off.
    Isolated,
    /// Both members cut off from the others and from the store.
    PairIsolated,
    /// One direction cut.
    OneWay,
    /// Link clogged.
    Clogged,
    /// Store out of reach.
    StoreCut,
    /// Process killed.
    Killed,
    /// Both members killed.
    PairKilled,
    /// All processes killed.
    AllKilled,
    /// Process stood still.
    Paused,
    /// Node failed in the middle of a step.
    Ambushed,
    /// Node taken for down that lives.
    FalseDown,
}
