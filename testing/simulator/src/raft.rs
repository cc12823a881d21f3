//! One bare Raft group in the [world of clusters](crate::cluster): one to five founders, and up to three
//! nodes that may join, in a short and heavy storm.
//!
//! There is no store and no careful operator. Beside the faults of any cluster:
//!
//! | part | what it may do |
//! | --- | --- |
//! | clients | propose, read, transfer leadership, call elections, ask for any members, or pause until the group is silent; on any node |
//! | node | lose its state; tick faster or slower than others; run on after it was removed, and come back |
//! | slowness | make links, processes or disks, all or one, take up to several election timeouts, for good |
//! | clocks | run at rates up to the whole drift that leases allow for |
//!
//! At the end everything is healed, and the group must elect a leader that stays, and commit on every
//! member within a bounded time.

use std::fmt;

pub use crate::cluster::{Branch, Election, Sabotage, Settled, Settling, Slow};
use crate::{Report, Simulation, Summary, Trace, Violation, cluster};

/// The world of a bare group.
pub const SIMULATION: Simulation<Totals, Sabotage> = Simulation {
    name: "raft",
    bugs: &[
        Sabotage::AckBeforeSync,
        Sabotage::ForgetHardState,
        Sabotage::ForgetVote,
        Sabotage::CutDurableTail,
        Sabotage::IgnoreTruncation,
        Sabotage::ReorderWrites,
        Sabotage::StaleRead,
        Sabotage::MislabelSnapshot,
        Sabotage::ForgetInstalled,
        Sabotage::InflateAcknowledgement,
        Sabotage::WipeMember,
    ],
    unguarded: run_unguarded,
};

/// What the seeds must reach.
const BRANCHES: &[(Branch, &str)] = &[
    (Branch::Elected, "leader elected"),
    (Branch::PreVoteRejected, "pre-vote rejected"),
    (Branch::VoteRejected, "vote rejected"),
    (Branch::SplitVote, "election without a winner"),
    (Branch::TwoLeaders, "stale leader beside a new one"),
    (Branch::SteppedDown, "leader stepped down by check-quorum"),
    (Branch::TermOver, "older term refused"),
    (Branch::FastBacktrack, "fast backtrack over a term"),
    (Branch::LogTruncated, "log truncated"),
    (Branch::Compacted, "log compacted"),
    (Branch::SnapshotRequested, "snapshot requested"),
    (Branch::SnapshotInstalled, "snapshot installed"),
    (Branch::SnapshotFailed, "snapshot delivery failed"),
    (Branch::SnapshotMissing, "staged snapshot missing"),
    (Branch::StateAheadOfLog, "restart with a snapshot ahead of the log"),
    (Branch::CrashLostWrites, "crash lost unpersisted writes"),
    (Branch::CrashKeptPrefix, "crash kept a prefix of unpersisted writes"),
    (Branch::AppliedAgain, "entries applied again after a restart"),
    (Branch::AllDown, "whole group down"),
    (Branch::ReadConfirmed, "read confirmed"),
    (Branch::ReadFailed, "read failed with its leader"),
    (Branch::Overloaded, "proposal refused as overloaded"),
    (Branch::Transferring, "proposal refused during a transfer"),
    (Branch::TimeoutNow, "leadership handed over"),
    (Branch::ProposalLost, "uncommitted proposal overwritten"),
    (Branch::ChangeBegun, "membership change begun"),
    (Branch::ChangeRefused, "membership change refused during another"),
    (Branch::JointEntered, "joint configuration committed"),
    (Branch::VotersAdded, "learners promoted"),
    (Branch::RemovedLeader, "leader left the voters"),
    (Branch::MembershipReverted, "uncommitted membership reverted"),
    (Branch::StrangerCampaigned, "removed server asked for votes"),
    (Branch::FellQuiet, "leader fell silent"),
    (Branch::FollowerQuiet, "follower fell silent"),
    (Branch::Awake, "silence refused or questioned"),
    (Branch::WokeByDown, "woken by a hint"),
    (Branch::LeaseRead, "lease read"),
    (Branch::StateLost, "state lost"),
    (Branch::SnapshotWanted, "snapshot wanted for a lost state"),
    (Branch::LedWithoutState, "led without a state"),
    (Branch::DivergenceRebuilt, "lost state rebuilt"),
    (Branch::Paused, "process paused"),
    (Branch::Batched, "inputs batched"),
];

/// How often each branch was taken.
#[derive(Clone, Debug, Default)]
pub struct Coverage(cluster::Coverage);

impl Coverage {
    /// Adds what another run did.
    pub fn merge(&mut self, other: &Self) {
        self.0.merge(&other.0);
    }

    /// How often the branch was taken.
    pub fn count(&self, branch: Branch) -> u64 {
        self.0.count(branch)
    }

    /// The branches of a bare group that were never taken.
    pub fn missed(&self) -> Vec<Branch> {
        BRANCHES
            .iter()
            .map(|(branch, _)| *branch)
            .filter(|&branch| self.count(branch) == 0)
            .collect()
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        BRANCHES
            .iter()
            .try_for_each(|&(branch, name)| writeln!(f, "{:>12}  {name}", self.count(branch)))
    }
}

/// What seeds did, one or many.
#[derive(Clone, Debug, Default)]
pub struct Totals {
    /// Virtual time that passed.
    pub simulated_seconds: u64,
    /// How many events there were.
    pub events: u64,
    /// How many entries were committed.
    pub committed: u64,
    /// Rare branches taken.
    pub coverage: Coverage,
    /// How the elections ended.
    pub settling: Settling,
}

impl Summary for Totals {
    fn add(&mut self, other: &Self) {
        self.simulated_seconds += other.simulated_seconds;
        self.events += other.events;
        self.committed += other.committed;
        self.coverage.merge(&other.coverage);
        self.settling.merge(&other.settling);
    }

    fn simulated_seconds(&self) -> u64 {
        self.simulated_seconds
    }

    fn missed(&self) -> Vec<&'static str> {
        self.coverage.missed().into_iter().map(Branch::name).collect()
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:>12}  simulated seconds", self.simulated_seconds)?;
        writeln!(f, "{:>12}  events", self.events)?;
        writeln!(f, "{:>12}  entries committed", self.committed)?;
        write!(f, "\nrare branches\n{}\n{}", self.coverage, self.settling)
    }
}

fn run_unguarded(
    seed: u64,
    sabotage: Option<Sabotage>,
    trace: Trace,
) -> Result<Report<Totals>, Violation> {
    let run = cluster::run_raft(seed, sabotage, trace)?;
    let mut settling = Settling::default();
    settling.add(run.settled);
    let totals = Totals {
        simulated_seconds: run.simulated_seconds,
        events: run.events,
        committed: run.committed,
        coverage: Coverage(run.coverage),
        settling,
    };
    Ok(Report { trace_hash: run.trace_hash, totals })
}
