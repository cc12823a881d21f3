//! A node's process: how it starts, what reaches it, and the rounds in which its consensus is stepped.

use std::{
    collections::BTreeMap,
    mem::{replace, take},
    sync::Arc,
};

use bytes::Bytes;
use onefold_raft::Raft;
use onefold_replica_core::{
    ReplicaError, checkpoints,
    consensus::{Arrived, Consensus, GroupSetup, Report},
    frames::{self, FrameKind},
    liveness::LivenessChange,
    state::{Checkpoint, Generations, GroupState},
};
use onefold_table_core::{Space, Table};
use onefold_types::{GroupId, LogIndex, NodeId};

use super::{
    coverage::{Branch, FaultKind},
    divergence::Flipping,
    event::{Event, Packet},
    node::{Asker, Hosted, Process, Reply, Standing},
    plan::TICK,
    raft_clients::EmptyMachine,
    sabotage::Sabotage,
    store_leader::StoreDriver,
    world::{World, group_id},
};
use crate::violation::{Checked, Violation, ensure};

impl World {
    /// Switches a node on with what its disk and its table have.
    pub(super) fn start(&mut self, id: NodeId) -> Checked {
        let node = self.node(id);
        if node.process.is_some() || node.standing != Standing::Serving {
            return Ok(());
        }
        if node.disk.is_damaged {
            self.explain(|| format!("n{id} finds its log damaged and does not start"));
            return self.lose_node(id);
        }
        let (process_number, first_tick) = (self.random.any(), self.random.within(1..=TICK));
        let (mut groups, mut seats) = (Vec::new(), Vec::new());
        for group in 0..self.plan.groups {
            let (hosted, seat) = self.open(id, group)?;
            groups.push(hosted);
            seats.push(seat);
        }
        let (now, counters) = (self.now, Arc::default());
        let mut config = self.plan.host(id);
        // Nodes with and without comparisons meet during an upgrade. A planted bug is left to its own invariant.
        config.compares_histories = self.sabotage.is_none() && process_number.is_multiple_of(2);
        let consensus = Consensus::new(config, Arc::clone(&counters), process_number);
        let node = self.node_mut(id);
        node.process = Some(Process {
            consensus: Some(Box::new(consensus)),
            counters,
            period: TICK,
            next_tick: now + first_tick,
            groups,
            transfers: process_number,
            ..Process::default()
        });
        node.end_pause(now);
        self.order(id, |consensus, world| {
            seats.into_iter().try_for_each(|seat| consensus.add_group(world, seat))
        })
    }

    fn open(&mut self, id: NodeId, group: usize) -> Result<(Hosted, GroupSetup<usize>), Violation> {
        let failed = |what: String| Violation {
            invariant: "what is durable can be restored",
            detail: format!("g{group} n{id}: {what}"),
        };
        let seed = self.random.any();
        let node = self.node(id);
        let table: Arc<dyn Table> = node.table.clone();
        let space = Space::new(table.clone(), group_id(group));
        let generations = Generations::open(group_id(group), space, &node.formed);
        let generations = Arc::new(generations.map_err(|error| failed(error.to_string()))?);
        let driver =
            self.plan.is_store(group).then(|| StoreDriver::new(self.plan.store.ring_revisions_max));
        let machine = self.store(id, group, driver.as_ref());
        let state = GroupState::open_bounded(generations.clone(), machine, self.session_bounds());
        let state = state.map_err(|error| failed(error.to_string()))?;
        let logged = node.disk.recovered(group);
        let log_mark = logged.as_ref().and_then(|logged| logged.snapshot.clone());
        let mut restored = state.restored(logged).map_err(|error| failed(error.to_string()))?;
        table.sync().map_err(|error| failed(error.to_string()))?;
        let stored = node.disk.groups[group].hard_state;
        self.count_entries_applied_again(&restored, log_mark.map(|mark| mark.index));
        let is_retired = generations.is_retired().map_err(|error| failed(error.to_string()))?;
        self.sabotage_restored(&mut restored, is_retired);
        // What a bug has a retired replica forget is found by what follows from that.
        let hard_state = if is_retired { restored.hard_state } else { stored };
        let logged = restored.entries.iter().map(|entry| (entry.index, entry.bytes())).collect();
        let config = self.plan.config(id, group_id(group), seed);
        let raft = Raft::new(config, restored).map_err(|error| failed(error.to_string()))?;
        self.checkers[group].started(id, &raft, hard_state);
        let staging = self.interrupted_staging(&generations, state.applied());
        let staging = staging.map_err(|error| failed(error.to_string()))?;
        let time = self.time_read(id, state.time());
        let last_checkpoint = Checkpoint { index: state.applied(), hash: state.hash() };
        let history = state.history();
        let hosted = Hosted::new(state, time, driver, staging);
        let published = hosted.published.clone();
        self.count_start(id, group, &raft, is_retired);
        let is_lost = is_retired || raft.is_state_lost();
        let was_discarded = replace(&mut self.node_mut(id).is_discarded[group], is_lost);
        if is_retired {
            published.set_retired();
        } else if is_lost {
            ensure(was_discarded, "the log goes on where the state ends", || {
                format!("g{group} n{id}: {:?}", raft.status())
            })?;
            published.set_state_lost();
        }
        Ok((
            hosted,
            GroupSetup {
                id: group_id(group),
                handle: group,
                published,
                raft,
                logged,
                last_checkpoint,
                history,
            },
        ))
    }

    fn store(
        &self,
        id: NodeId,
        group: usize,
        driver: Option<&StoreDriver>,
    ) -> Box<dyn onefold_replica_core::StateMachine> {
        if self.plan.raft_workload.is_some() {
            return Box::new(EmptyMachine);
        }
        let store = driver.map_or_else(
            || onefold_kv_core::store::KvStore::new(()),
            |driver| driver.observer.store(),
        );
        Box::new(Flipping::new(store, self.node(id).flips[group].clone()))
    }

    /// A packet of another node.
    pub(super) fn receive(&mut self, id: NodeId, from: NodeId, packet: Packet) -> Checked {
        match packet {
            Packet::Frame(kind, frame) => {
                self.receive_frame(id, from, kind, frame);
                Ok(())
            }
            Packet::Propose { group, op, tag, command } => {
                self.propose(id, group, tag, &command, Reply::Node(from, op))
            }
            Packet::Proposed { op, outcome } => {
                let Some(process) = self.node_mut(id).process.as_mut() else { return Ok(()) };
                if let Some(reply) = process.forwarded.remove(&op) {
                    self.reply(id, reply, outcome);
                }
                Ok(())
            }
            Packet::AskIndex { group, question } => {
                self.ask_core(id, group, Asker::Node(from, question))
            }
            Packet::Index { group, question, index } => {
                self.index_answered(id, group, question, index)
            }
            packet => self.receive_transfer(id, from, packet),
        }?;
        self.settle(id)
    }

    fn receive_frame(&mut self, id: NodeId, from: NodeId, kind: FrameKind, frame: Bytes) {
        match kind {
            FrameKind::Messages => self.process(id).arrived.frames.push((from, frame)),
            FrameKind::Beat if self.ignores_beat(id) => {}
            FrameKind::Beat => {
                let (beat, wall) = frames::beat(&frame).expect("frames arrive whole");
                if self.now >= self.plan.clocks_heard_after {
                    let monotonic = self.node(id).clock.monotonic(self.now);
                    self.process(id).clocks.heard(from, wall, monotonic);
                }
                self.process(id).arrived.beats.insert(from, beat);
            }
            FrameKind::Checkpoints if self.sabotage == Some(Sabotage::IgnoreDivergence) => {}
            FrameKind::Checkpoints => {
                let made = checkpoints::read(&frame).expect("frames arrive whole");
                self.process(id).arrived.checkpoints.push((from, made));
            }
        }
    }

    /// Something that consensus asked for is done; it learns that in its next round.
    pub(super) fn report(&mut self, id: NodeId, report: Report) {
        self.process(id).reports.push(report);
    }

    /// What waits for a node begins a round, now or together with what comes later. Beats and
    /// checkpoints wake nobody.
    pub(super) fn settle(&mut self, id: NodeId) -> Checked {
        let Some(process) = &self.node(id).process else { return Ok(()) };
        let Arrived { frames, proposals, reads, .. } = &process.arrived;
        if process.reports.len() + frames.len() + proposals.len() + reads.len() == 0 {
            return Ok(());
        }
        if self.plan.deferred > 0 && self.random.chance(self.plan.deferred) {
            self.coverage.hit(Branch::Batched);
            return Ok(());
        }
        self.run_rounds(id)
    }

    /// A round, and further ones for what is done at once.
    pub(super) fn run_rounds(&mut self, id: NodeId) -> Checked {
        self.order(id, |_, _| Ok(()))
    }

    /// Runs a node's rounds, with something more to do in the first. Nothing happens unless the node runs.
    pub(super) fn order(
        &mut self,
        id: NodeId,
        order: impl FnOnce(&mut Consensus<Self>, &mut Self) -> Result<(), ReplicaError>,
    ) -> Checked {
        if self.node(id).process.is_none() || self.node(id).paused_until > self.now {
            return Ok(());
        }
        let mut order = Some(order);
        while order.is_some() || !self.process(id).reports.is_empty() {
            let mut consensus = self.process(id).consensus.take().expect("one round at a time");
            self.stepping = id;
            let outcome = self
                .begin_round(id, &mut consensus)
                .and_then(|()| order.take().map_or(Ok(()), |order| order(&mut consensus, self)))
                .and_then(|()| self.end_round(id, &mut consensus));
            self.process(id).consensus = Some(consensus);
            self.violated.take().map_or(Ok(()), Err)?;
            outcome.map_err(|error| Violation {
                invariant: "inputs are well-formed",
                detail: format!("n{id}: {error}"),
            })?;
            if self.process(id).is_out_of_room {
                self.explain(|| format!("n{id} cannot append to its log and stops"));
                return self.stop_on_full_disk(id);
            }
            self.sync_log(id);
            (0..self.plan.groups).try_for_each(|group| self.plan_apply(id, group))?;
        }
        self.plan_tick(id);
        Ok(())
    }

    fn begin_round(
        &mut self,
        id: NodeId,
        consensus: &mut Consensus<Self>,
    ) -> Result<(), ReplicaError> {
        let now = self.now;
        if self.plan.lease.is_some() {
            consensus.set_clock(self.node(id).clock.monotonic(now));
        }
        for report in take(&mut self.process(id).reports) {
            consensus.report(self, report)?;
        }
        // Who was told wrongly for long enough learns the truth.
        while let Some(place) = self.node(id).misled.iter().position(|(_, until)| *until <= now) {
            let (other, _) = self.node_mut(id).misled.swap_remove(place);
            let truth = match consensus.liveness().is_down(other) {
                true => LivenessChange::Down(other),
                false => LivenessChange::Up(other),
            };
            consensus.step_liveness(self, truth)?;
        }
        Ok(())
    }

    fn end_round(
        &mut self,
        id: NodeId,
        consensus: &mut Consensus<Self>,
    ) -> Result<(), ReplicaError> {
        let arrived = take(&mut self.process(id).arrived);
        if !arrived.proposals.is_empty() {
            self.count_unsynced(id);
        }
        consensus.take_in(self, arrived)?;
        let now = self.now;
        let node = self.node_mut(id);
        let process = node.process.as_mut().expect("it is its round");
        // After a pause, all that arrived meanwhile comes first.
        if now >= process.next_tick && now > node.paused_until {
            let due = 1 + (now - process.next_tick) / process.period;
            process.next_tick += due * process.period;
            process.period = node.clock.truly(node.tick);
            let wall = node.clock.wall(now);
            consensus.pass_ticks(self, due as u32, wall)?;
        }
        consensus.end_round(self)?;
        // That they may wait a little is among the delays of the network.
        consensus.send_commits(self);
        Ok(())
    }

    fn count_unsynced(&self, id: NodeId) {
        let node = self.node(id);
        let Some(process) = &node.process else { return };
        process.counters.unsynced_bytes.set(0);
        for (group, hosted) in process.groups.iter().enumerate() {
            let bytes = node.disk.unsynced_bytes(group);
            hosted.published.unsynced.set(bytes);
            process.counters.unsynced_bytes.add(bytes);
        }
    }

    /// The process sleeps until its next tick; until its next beat if all groups are quiet.
    fn plan_tick(&mut self, id: NodeId) {
        let (now, life) = (self.now, self.node(id).life);
        let process = self.process(id);
        let idle = process.consensus.as_ref().map_or(0, |consensus| consensus.idle_ticks());
        let at = (process.next_tick + u64::from(idle) * process.period).max(now + 1);
        if replace(&mut process.wakes_at, at) != at {
            process.turn += 1;
            let turn = process.turn;
            self.schedule_at(at, Event::Tick { node: id, life, turn });
        }
    }

    /// Starts a sync of all appends that wait, unless one is under way.
    fn sync_log(&mut self, id: NodeId) {
        let now = self.now;
        let node = self.node_mut(id);
        let appends = node.disk.unsynced();
        if appends == 0 || node.disk.is_syncing || node.process.is_none() {
            return;
        }
        node.disk.is_syncing = true;
        let (life, at) = (node.life, node.disk.stalled_until.max(now));
        let delay = self.random.within(1..=self.plan.disk_delay_max)
            + self.plan.slowness.write(id, &mut self.random);
        self.schedule_at(at + delay, Event::Synced { node: id, life, appends });
    }

    /// The log has synced its first appends.
    pub(super) fn synced(&mut self, id: NodeId, appends: usize) -> Checked {
        if self.node(id).disk.is_failing {
            self.explain(|| format!("a sync of the log of n{id} fails, and it stops"));
            self.faults.hit(FaultKind::SyncFailed);
            return self.crash(id);
        }
        let disk = &mut self.node_mut(id).disk;
        disk.is_syncing = false;
        let synced = disk.synced(appends);
        if self.sabotage != Some(Sabotage::AckBeforeSync) {
            let last = synced
                .into_iter()
                .enumerate()
                .filter_map(|(group, last)| Some((group_id(group), last?)));
            self.report(id, Report::Persisted(last.collect()));
        }
        self.sync_log(id);
        Ok(())
    }

    /// What was applied then is durable in the table.
    pub(super) fn table_synced(&mut self, id: NodeId, applied: BTreeMap<GroupId, LogIndex>) {
        if self.sabotage != Some(Sabotage::CompactBeforeSync) {
            self.node(id).table.sync().expect("memory does not fail");
        }
        self.report(id, Report::TableSynced(applied));
    }
}
