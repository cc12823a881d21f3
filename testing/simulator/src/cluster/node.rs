//! One node: what lasts (its disk, its table, its clock) and what lives in its process.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, atomic::AtomicBool},
};

use onefold_raft::{Entry, Membership, Raft, SnapshotMark};
use onefold_replica_core::{
    Published,
    consensus::{Arrived, Consensus, Report, Waiter},
    metrics::NodeCounters,
    replicated_time::{Clocks, ReplicatedTime},
    state::{Export, GroupState, Position, Staging},
};
use onefold_types::{LogIndex, NodeId, Term};

use super::{
    checker::Durable,
    clock::{Clock, Micros},
    disk::Disk,
    event::{Freshness, Incarnation, Query},
    history::OpId,
    plan::TICK,
    sabotage::Sabotage,
    store_leader::{Own, PAUSE_UNNOTICED_MAX, StoreDriver},
    table::CrashTable,
    world::{World, group_id},
};

/// Whether a node is part of the cluster, and what became of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// Its operator wants it to run.
    Serving,
    /// It was removed, and does not run any more.
    Removed,
    /// Its disk is lost. It never comes back under this identity.
    Lost,
}

/// One node; without a process while it is down.
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) standing: Standing,
    pub(super) life: Incarnation,
    pub(super) clock: Clock,
    /// Time between two of its ticks, by that clock.
    pub(super) tick: Micros,
    pub(super) disk: Disk,
    pub(super) table: Arc<CrashTable>,
    /// With which members its groups are formed if its table knows none: nobody, if it joins.
    pub(super) formed: Membership,
    /// The index of the last snapshot that was installed in each group; durable.
    pub(super) installed: Vec<LogIndex>,
    /// For each group, whether a bit of its state will flip with the next command, and whether its
    /// state is another than that of the others.
    pub(super) flips: Vec<Arc<AtomicBool>>,
    pub(super) is_changed: Vec<bool>,
    /// For each group, whether its state was given up and is not rebuilt.
    pub(super) is_discarded: Vec<bool>,
    /// For each group, whether its replica has retired and had no snapshot since; a crash may have undone that.
    pub(super) has_retired: Vec<bool>,
    /// Nodes of which its groups were told wrongly, until a time.
    pub(super) misled: Vec<(NodeId, Micros)>,
    /// It does nothing before this time.
    pub(super) paused_until: Micros,
    /// What it proposes by itself waits until this time, while its consensus thread runs on.
    pub(super) proposals_stalled_until: Micros,
    /// For how long it stood still so far, in pauses that it must have noticed.
    paused: Micros,
    /// What its clock showed when the present pause began.
    paused_since: Option<Micros>,
    pub(super) process: Option<Process>,
}

/// What a node's process has in memory.
#[derive(Default)]
pub(super) struct Process {
    /// Lent out during a round.
    pub(super) consensus: Option<Box<Consensus<World>>>,
    pub(super) counters: Arc<NodeCounters>,
    /// What waits for the next round.
    pub(super) reports: Vec<Report>,
    pub(super) arrived: Arrived<Reply, Question>,
    /// What the others' clocks show.
    pub(super) clocks: Clocks,
    /// In truth: the time between ticks, when the next is due, and when the process wakes for ticks.
    pub(super) period: Micros,
    pub(super) next_tick: Micros,
    pub(super) wakes_at: Micros,
    /// How often it was planned to wake.
    pub(super) turn: u64,
    pub(super) groups: Vec<Hosted>,
    /// The disk had no room for an append.
    pub(super) is_out_of_room: bool,
    /// Commands that were sent on to a leader, and who waits for them.
    pub(super) forwarded: BTreeMap<OpId, Reply>,
    /// Commands of this node's own that were sent on.
    pub(super) own_sent: u64,
    pub(super) transfers: u64,
}

/// Who waits for the answer of a command.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reply {
    /// A client that asked here.
    Client(OpId),
    /// A node that sent a client's command on.
    Node(NodeId, OpId),
    /// This node itself, of a group.
    Own(usize, Own),
    /// Only the log is looked at.
    Nobody,
}

/// Who waits to know what is committed.
#[derive(Clone, Debug)]
pub(super) enum Asker {
    /// A client's read here, and when it began by this node's clock.
    Read(Reading, Micros),
    /// A node that asks for the reads that wait there.
    Node(NodeId, u64),
    /// Only the index is looked at.
    Nobody,
}

/// The question what is committed.
pub(super) struct Question {
    pub(super) group: usize,
    pub(super) asker: Asker,
    /// What was committed anywhere when it was asked.
    pub(super) floor: LogIndex,
}

/// A client's read.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub(super) op: OpId,
    pub(super) query: Query,
    pub(super) freshness: Freshness,
}

/// One group on a node.
pub(super) struct Hosted {
    pub(super) published: Arc<Published>,
    /// As consensus said last: who leads, and in which term if it is this node.
    pub(super) leader: Option<NodeId>,
    pub(super) leads: Option<Term>,
    pub(super) state: GroupState,
    pub(super) time: ReplicatedTime,
    /// Proposals that are committed and not yet applied.
    pub(super) answers: VecDeque<Waiter<Reply>>,
    pub(super) applying: VecDeque<Entry>,
    /// A turn of the apply thread is scheduled.
    pub(super) is_applying: bool,
    pub(super) installing: Option<SnapshotMark>,
    pub(super) is_discarding: bool,
    /// Questions that consensus has not answered.
    pub(super) reads: usize,
    pub(super) reads_asked: u64,
    /// Reads that wait for an answer of the leader.
    pub(super) questions: BTreeMap<u64, (Reading, Micros)>,
    /// Reads that wait until an index is applied.
    pub(super) behind: Vec<(LogIndex, Reading, Micros)>,
    /// By this node's clock: what was committed at a time.
    pub(super) confirmed: Option<(Micros, LogIndex)>,
    pub(super) staging: Option<Staging>,
    /// The staging was found by this start.
    pub(super) is_staging_inherited: bool,
    /// By what names the export; one for each follower.
    pub(super) sending: BTreeMap<u64, Sending>,
    /// What is kept beside the state, where the state is a whole store.
    pub(super) driver: Option<StoreDriver>,
    /// The streams of watchers, by the watcher and the stream's number.
    pub(super) watches: BTreeMap<(usize, u64), super::store::observer::WatchCursor>,
    /// The watchers will be told the news soon.
    pub(super) is_telling: bool,
    /// A bug put in on purpose: the next committed entry is dropped.
    pub(super) skips_next: bool,
}

/// One state on its way to one follower.
pub(super) struct Sending {
    pub(super) to: NodeId,
    pub(super) export: Export,
    pub(super) position: Position,
    /// Calls that were begun; the answer of an earlier one does not count as progress.
    pub(super) attempt: u64,
    /// Calls in a row that were not answered.
    pub(super) failures: u32,
    /// It was delivered or given up: the core is told when this pause ends.
    pub(super) is_given_up: bool,
}

impl Node {
    pub(super) fn new(
        id: NodeId,
        groups: usize,
        clock: Clock,
        formed: Membership,
        sabotage: Option<Sabotage>,
    ) -> Self {
        Self {
            id,
            standing: Standing::Serving,
            life: 0,
            clock,
            disk: Disk::new(groups, sabotage),
            table: Arc::new(CrashTable::default()),
            formed,
            installed: vec![LogIndex::ZERO; groups],
            flips: (0..groups).map(|_| Arc::default()).collect(),
            is_changed: vec![false; groups],
            tick: TICK,
            is_discarded: vec![false; groups],
            has_retired: vec![false; groups],
            misled: Vec::new(),
            paused_until: 0,
            proposals_stalled_until: 0,
            paused: 0,
            paused_since: None,
            process: None,
        }
    }

    /// It stands still until a time.
    pub(super) fn pause(&mut self, now: Micros, until: Micros) {
        if now >= self.paused_until {
            self.note_pause(self.paused_until);
            self.paused_since = Some(self.clock.monotonic(now));
        }
        self.paused_until = until.max(self.paused_until);
    }

    /// It goes on at once.
    pub(super) fn end_pause(&mut self, now: Micros) {
        self.note_pause(now.min(self.paused_until));
        self.paused_until = now;
    }

    /// For how long its process ran, by its clock and without the pauses that it must notice.
    pub(super) fn ran(&mut self, now: Micros) -> Micros {
        if now >= self.paused_until {
            self.note_pause(self.paused_until);
        }
        self.clock.monotonic(now).saturating_sub(self.paused)
    }

    fn note_pause(&mut self, until: Micros) {
        let Some(since) = self.paused_since.take() else { return };
        let lasted = self.clock.shown_at(until).saturating_sub(since);
        if lasted > PAUSE_UNNOTICED_MAX {
            self.paused += lasted;
        }
    }

    /// Whether something done in this life of the node still matters.
    pub(super) fn lives(&self, life: Incarnation) -> bool {
        self.life == life && self.process.is_some()
    }

    pub(super) fn raft(&self, group: usize) -> Option<&Raft> {
        self.process.as_ref()?.consensus.as_ref()?.raft(group_id(group))
    }

    /// Whether it runs, and its replica of a group is retired.
    pub(super) fn is_retired(&self, group: usize) -> bool {
        self.process.as_ref().is_some_and(|process| process.groups[group].published.is_retired())
    }

    /// What is durable here of a group.
    pub(super) fn durable(&self, group: usize) -> Durable<'_> {
        Durable { id: self.id, stored: &self.disk.groups[group], installed: self.installed[group] }
    }
}

impl Hosted {
    pub(super) fn new(
        state: GroupState,
        time: ReplicatedTime,
        driver: Option<StoreDriver>,
        staging: Option<Staging>,
    ) -> Self {
        Self {
            published: Arc::default(),
            leader: None,
            leads: None,
            state,
            time,
            answers: VecDeque::new(),
            applying: VecDeque::new(),
            is_applying: false,
            installing: None,
            is_discarding: false,
            reads: 0,
            reads_asked: 0,
            questions: BTreeMap::new(),
            behind: Vec::new(),
            confirmed: None,
            is_staging_inherited: staging.is_some(),
            staging,
            sending: BTreeMap::new(),
            driver,
            watches: BTreeMap::new(),
            is_telling: false,
            skips_next: false,
        }
    }

    /// What is kept beside a whole store.
    pub(super) fn driver(&mut self) -> &mut StoreDriver {
        self.driver.as_mut().expect("the group is a whole store")
    }
}
