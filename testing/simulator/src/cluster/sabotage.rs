//! Bugs put in on purpose, to see that the world finds them.
//!
//! Each is a mistake that systems of this kind have made. They are made by the simulated drivers,
//! disks and networks, which change what goes into the real cores and comes out of them; the cores
//! stay as they are.

crate::counted::listed! {
    /// One deliberate bug.
    pub enum Sabotage {
        /// Writes are reported durable when they are only appended.
        AckBeforeSync,
        /// A restart has forgotten whom the node voted for.
        ForgetVote,
        /// A restart finds the hard state of one write earlier.
        ForgetHardState,
        /// Log compaction removes the only copy of the hard state.
        HardStateLostWithCompaction,
        /// A restart cuts the last durable entry off, as if its write were torn.
        CutDurableTail,
        /// Writes become durable out of order: a crash may keep a later one and lose an earlier one.
        ReorderWrites,
        /// A crash wipes a node, and it comes back under its old identity.
        WipeMember,
        /// A snapshot is announced one entry further than the state in it.
        MislabelSnapshot,
        /// The leader counts replicas of an earlier term's entry as a commit (figure 8 of the paper).
        CommitEarlierTerm,
        /// Acknowledgements claim one entry more than the follower has.
        InflateAcknowledgement,
        /// A leader answers reads without asking whether it still leads.
        StaleRead,
        /// A follower answers linearizable reads before it has applied what they must see.
        ReadBeforeApply,
        /// Commands go into the log without their session.
        NoDedupe,
        /// Sessions expire by replicated time with its jumps, and the time of a new group jumps from 1970.
        JumpsEndSessions,
        /// A snapshot does not bring the sessions along.
        SnapshotWithoutSessions,
        /// A snapshot pretends to cover one entry more than it does.
        SnapshotSkipsEntry,
        /// A restart has the data of entries, but not that they were applied.
        ApplyTwice,
        /// The log is compacted before the table is synced.
        CompactBeforeSync,
        /// Voters are changed in one step: the joint configuration is written as the new one.
        SingleStepMembership,
        /// Learners are counted as voters.
        LearnersVote,
        /// Nobody tells quiet groups that their leader's node is down.
        QuietIgnoresDown,
        /// Nobody compares the hashes of replicas.
        IgnoreDivergence,
        /// A transaction does half of what it should.
        TxnHalfDone,
        /// A compaction takes one revision more than was asked for.
        CompactionTakesMore,
        /// A new leader does not know the leases of before.
        OldLeasesForgotten,
        /// What was committed just before a change of leaders is not told.
        WatchForgetsAtElection,
        /// A watch that goes on tells again what was told.
        WatchResumesTooEarly,
        /// What one revision changed is told in two messages.
        WatchSplitsRevision,
        /// Messages to a watcher overtake each other.
        WatchOvertakes,
        /// A watcher is told to have heard everything while it has not.
        BookmarkAhead,
        /// A leader renews leases without asking whether it still leads.
        RenewedUnasked,
        /// A leader's lease is measured with a clock that stands still.
        FrozenLeaseClock,
        /// What a deposed leader finds to be over ends.
        DeposedEndsLeases,
        /// A lease that was renewed keeps a note of less time, which a later leader has read already.
        NoteClearedElsewhere,
        /// The keys of a lease go one after the other.
        LeaseEndsInPieces,
        /// Conflicting entries are not cut off on disk, only written over.
        IgnoreTruncation,
        /// A snapshot is reported as installed, but a crash brings the old state back.
        ForgetInstalled,
        /// A retired replica starts without its vote, as if its number had never been used.
        RetiredForgetsVote,
        /// A retired replica starts without the end of its log, as if its number had never been used.
        RetiredForgetsLog,
        /// A retired replica without a leader never stands for election.
        RetiredNeverStands,
        /// A node with a retired replica answers no beats of nodes that it does not watch.
        RetiredIgnoresBeats,
        /// A replica obeys an order to retire although it has been added again since.
        LateOrderObeyed,
        /// The time of a stall counts against leases.
        StallEndsLeases,
        /// A replica that was removed accepts a stale route: it answers reads from the data that it still has.
        RemovedServesReads,
        /// A retired replica accepts a stale route: it answers reads from its empty state.
        RetiredServesReads,
    }
}

impl Sabotage {
    /// The bugs that random faults find.
    pub(super) const OF_CLUSTERS: &[Self] = Self::between(0, Self::RenewedUnasked as usize);

    /// Those that need an order of events which a [scenario](super::scenarios) brings about.
    pub(super) const OF_SCENARIOS: &[Self] =
        Self::between(Self::RenewedUnasked as usize, Self::RemovedServesReads as usize);

    /// Those that random faults find while replicas [move](super::moves).
    pub(super) const OF_MOVES: &[Self] =
        Self::between(Self::RemovedServesReads as usize, Self::ALL.len());

    const fn between(first: usize, end: usize) -> &'static [Self] {
        let all: &[Self] = &Self::ALL;
        all.split_at(end).0.split_at(first).1
    }
}
