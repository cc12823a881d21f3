//! Where the outputs of consensus go: to peers, log, apply threads and those who wait.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use onefold_log::{Log, Write};
use onefold_raft::{Entry, Persist, PersistSequence, SnapshotMark};
use onefold_replica_core::consensus::{GroupChange, Notice, Outputs, Report};
use onefold_replica_core::frames::FrameKind;
use onefold_replica_core::spool::Stretch;
use onefold_types::{GroupId, LogIndex, NodeId};
use onefold_worker::boxed;
use tokio::sync::Semaphore;

use super::notices::Notices;
use crate::apply::Appliers;
use crate::liveness::LivenessChange;
use crate::shared::cell::GroupCell;
use crate::shared::inbox::{Proposal, Proposer, Reader};
use crate::shared::maintenance::Job;
use crate::shared::rounds::submit_inline;
use crate::shared::work::{Waiter, Work};
use crate::shared::{Shared, lock};
use crate::state::GroupState;
use crate::wire::{BEATS, CHECKPOINTS, MESSAGES};
use crate::{HostError, ProposeError, ReadError, persist, snapshot};

/// The consensus thread's ways to the rest of the node.
pub(crate) struct Wiring {
    shared: Arc<Shared>,
    log: Log,
    appliers: Appliers,
    /// Which apply thread has each group.
    pinned: BTreeMap<GroupId, usize>,
    /// The groups that are not [watchable](GroupState::is_watchable).
    unwatched: BTreeSet<GroupId>,
    /// Whether a command that was proposed here has been committed in any other, since the driver looked.
    pub(super) has_watched_commit: bool,
    /// Whether the unwatched groups may defer appends in this round.
    pub(super) is_deferring: bool,
    notices: Notices,
    /// The next append.
    writes: Vec<Write>,
    persists: Vec<(GroupId, PersistSequence)>,
    /// Whose writes those are, and their bytes.
    unsynced: Vec<(Arc<GroupCell>, usize)>,
    /// What other nodes and apply threads get at the end of the round.
    frames: Vec<(NodeId, FrameKind, Bytes)>,
    work: Vec<(Arc<GroupCell>, Work)>,
    sending: Arc<Semaphore>,
}

impl Wiring {
    pub(crate) fn new(shared: Arc<Shared>, log: Log, appliers: Appliers) -> Self {
        Self {
            sending: Arc::new(Semaphore::new(shared.config.limits.snapshots_sent_max)),
            shared,
            log,
            appliers,
            pinned: BTreeMap::new(),
            unwatched: BTreeSet::new(),
            has_watched_commit: false,
            is_deferring: false,
            notices: Notices::new(),
            writes: Vec::new(),
            persists: Vec::new(),
            unsynced: Vec::new(),
            frames: Vec::new(),
            work: Vec::new(),
        }
    }

    /// Gives a group's state to the apply thread that has the fewest.
    pub(super) fn pin(&mut self, cell: &Arc<GroupCell>, state: GroupState) {
        let mut groups = vec![0_usize; self.appliers.0.len()];
        for &applier in self.pinned.values() {
            groups[applier] += 1;
        }
        let freest = (0..groups.len()).min_by_key(|&applier| groups[applier]).unwrap_or(0);
        self.pinned.insert(cell.id, freest);
        self.unwatched.extend((!state.is_watchable()).then_some(cell.id));
        cell.set_applier(self.appliers.0[freest].clone());
        cell.send_to_applier(Work::Host { cell: cell.clone(), state: Box::new(state) });
    }

    /// Log and apply thread forget a group.
    pub(super) fn forget(&mut self, group: GroupId) {
        let Some(applier) = self.pinned.remove(&group) else { return };
        self.unwatched.remove(&group);
        self.writes.push(Write::RemoveGroup { group });
        self.hand_out();
        self.appliers.0[applier].push(Work::Abandon { group });
    }

    /// Whether a round would not wait for the log.
    pub(super) fn has_room(&self) -> bool {
        self.log.has_room()
    }

    /// Sends, and gives the apply threads their work: after the append, so that the disk works meanwhile.
    pub(super) fn hand_out(&mut self) {
        for (to, kind, frame) in self.frames.drain(..) {
            let method = match kind {
                FrameKind::Messages => MESSAGES,
                FrameKind::Beat => BEATS,
                FrameKind::Checkpoints => CHECKPOINTS,
            };
            self.shared.peers.send(to, method, frame);
        }
        for (cell, work) in self.work.drain(..) {
            cell.send_to_applier(work);
        }
    }

    /// Writes what all groups have to persist, as one append.
    pub(super) fn append(&mut self) -> Result<(), HostError> {
        if self.writes.is_empty() && self.persists.is_empty() {
            return Ok(());
        }
        let unsynced = std::mem::take(&mut self.unsynced);
        let writes = std::mem::take(&mut self.writes);
        let persists = std::mem::take(&mut self.persists);
        let bytes = persist::bytes(&writes);
        let counters = &self.shared.counters;
        counters.log_appends_total.increment();
        counters.log_records_total.add(writes.len());
        counters.unsynced_bytes.add(bytes);
        let shared = self.shared.clone();
        let done = move |outcome| {
            shared.counters.unsynced_bytes.subtract(bytes);
            for (cell, bytes) in unsynced {
                cell.published.unsynced.subtract(bytes);
            }
            match outcome {
                Ok(()) => {
                    submit_inline(&shared, bytes, |inbox| inbox.report(Report::Persisted(persists)))
                }
                // Whatever the log can still do: the cores count on this write.
                Err(error) => shared.fail(HostError::Log(error)),
            }
        };
        Ok(self.log.append(writes, Box::new(done))?)
    }
}

impl Outputs for Wiring {
    type Handle = Arc<GroupCell>;
    type Proposer = Proposer;
    type Reader = Reader;

    fn send(&mut self, to: NodeId, kind: FrameKind, frame: Bytes) {
        self.frames.push((to, kind, frame));
    }

    fn persist(&mut self, cell: &Arc<GroupCell>, persist: Persist) {
        self.persists.push((cell.id, persist.sequence));
        let before = self.writes.len();
        persist::writes(cell.id, persist, &mut self.writes);
        let bytes = persist::bytes(&self.writes[before..]);
        cell.published.unsynced.add(bytes);
        self.unsynced.push((cell.clone(), bytes));
    }

    fn apply(&mut self, cell: &Arc<GroupCell>, entries: Vec<Entry>, waiters: Vec<Waiter>) {
        self.has_watched_commit |= !waiters.is_empty() && !self.unwatched.contains(&cell.id);
        self.work.push((cell.clone(), Work::Apply { group: cell.id, entries, waiters }));
    }

    fn install(&mut self, cell: &Arc<GroupCell>, mark: SnapshotMark) {
        self.work.push((cell.clone(), Work::Install { group: cell.id, mark }));
    }

    fn discard(&mut self, cell: &Arc<GroupCell>) {
        self.work.push((cell.clone(), Work::Discard { group: cell.id }));
    }

    fn send_snapshot(&mut self, cell: &Arc<GroupCell>, to: NodeId) {
        let sent = snapshot::send(self.shared.clone(), cell.clone(), to, self.sending.clone());
        self.shared.runtime.spawn(boxed(sent));
    }

    fn write_spool(&mut self, cell: &Arc<GroupCell>, stretch: Stretch) {
        self.shared.maintenance.use_spool(Job::WriteSpool(cell.id, stretch));
    }

    fn read_spool(&mut self, cell: &Arc<GroupCell>, to: NodeId, after: LogIndex) {
        self.shared.maintenance.use_spool(Job::ReadSpool(cell.id, to, after));
    }

    fn trim_spool(&mut self, cell: &Arc<GroupCell>, through: LogIndex) {
        self.shared.maintenance.trim_spool(cell.id, through);
    }

    fn sync_table(&mut self) {
        self.shared.maintenance.sync();
    }

    fn refuse(&mut self, proposer: Proposer, error: ProposeError) {
        // Who asked may have given up.
        let _ = proposer.send(Err(error));
    }

    fn put_back(&mut self, proposals: Vec<Proposal>) {
        self.shared.inbox.put_back(proposals);
    }

    fn answer_read(&mut self, reader: Reader, index: Result<LogIndex, ReadError>) {
        let _ = reader.send(index);
    }

    fn publish(&mut self, cell: &Arc<GroupCell>, news: GroupChange<'_>) {
        match news {
            GroupChange::Leadership(change) => cell.set_leadership(change),
            GroupChange::Members(membership) => cell.set_membership(membership),
            GroupChange::Progress(progress) => cell.set_progress(progress),
            GroupChange::Forks(nodes) => *lock(&cell.forks) = nodes,
        }
    }

    fn neighbour_changed(&mut self, change: LivenessChange) {
        let (LivenessChange::Down(node) | LivenessChange::Up(node)) = change;
        tracing::debug!(%node, ?change, "a neighbour changed");
        self.shared.lives.send_modify(|lives| {
            let life = lives.entry(node).or_default();
            life.is_down = matches!(change, LivenessChange::Down(_));
            life.deaths += u64::from(life.is_down);
        });
    }

    fn log(&mut self, notice: Notice<'_>) {
        self.notices.log(&self.shared, notice);
    }

    fn may_defer(&self, cell: &Arc<GroupCell>) -> bool {
        self.is_deferring && self.unwatched.contains(&cell.id)
    }

    fn has_given_up(proposer: &Proposer) -> bool {
        proposer.is_closed()
    }
}
