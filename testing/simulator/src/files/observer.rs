//! Tells from what passes through a node's exits which rare branches its cores took.

use std::collections::{BTreeMap, BTreeSet};

use onefold_files_chunkserver::{Answer, At, ChunkError, ReadRequest, Request};
use onefold_files_erasure::chunk_of;
use onefold_files_layout::ChunkState;
use onefold_files_namespace::{Command, StorageCommand};
use onefold_types::{ChunkId, ChunkVersion, NodeId};

use super::{
    coverage::Branch,
    world::{Micros, Process, SECOND, World},
};

/// Silence after which a master may take a node for dead: a little less than its 5 s, since clocks drift.
const SILENCE_MAX: Micros = 4 * SECOND;

/// What a process was answered.
#[derive(Default)]
pub(super) struct Seen {
    /// The lengths of the replicas that accepted a fence.
    pub(super) fenced: BTreeMap<(ChunkId, ChunkVersion), BTreeMap<NodeId, u64>>,
    /// When it last touched the chunks of its writers, and which. One that they have taken since is open, and then safe
    /// for the grace period, or it was sealed already, and then their writes fail.
    pub(super) last_touch: (Micros, Vec<ChunkId>),
    /// Copies that are not entered yet.
    copied: BTreeSet<(ChunkId, NodeId)>,
    /// The last read that failed: of what, at which offset, from whom.
    failed_read: Option<(At, u64, NodeId)>,
    /// The last heartbeat of each node: in which term, and when.
    heard: BTreeMap<NodeId, (u64, Micros)>,
}

impl World {
    pub(super) fn seen(&mut self, process: &Process) -> &mut Seen {
        &mut self.running(process).expect("its task goes on").seen
    }

    pub(super) fn hit_if(&mut self, is_so: bool, branch: Branch) {
        if is_so {
            self.coverage.hit(branch);
        }
    }

    /// A leader gets the heartbeat of a node.
    pub(super) fn observe_heartbeat(&mut self, leader: &Process, node: NodeId) {
        let now = self.now;
        let running = self.running(leader).expect("its task goes on");
        running.seen.heard.insert(node, (running.leader.0, now));
    }

    /// Notes the nodes that a leader may take for dead now.
    pub(super) fn observe_silence(&mut self, leader: &Process) {
        let now = self.now;
        let mut silent = self.ids();
        let Some(running) = self.running(leader) else { return };
        let is_recent = |(term, heard_at): &(u64, Micros)| {
            *term == running.leader.0 && now - heard_at < SILENCE_MAX
        };
        silent.retain(|node| !running.seen.heard.get(node).is_some_and(is_recent));
        for node in silent {
            self.node_mut(node).unheard_at = now;
        }
    }

    /// A process is about to ask a chunkserver.
    pub(super) fn observe_request(&mut self, node: NodeId, request: &Request) {
        if matches!(request, Request::Copy(_) | Request::Build(_)) {
            let known = self.checker.chunks.entry(request.chunk()).or_default();
            known.ordered_at.entry(node).or_insert(self.now);
        }
        let chunk = chunk_of(request.chunk());
        if matches!(request, Request::Append(..) | Request::Write(..))
            && self.record(chunk).is_some_and(|it| it.state == ChunkState::Sealed)
        {
            self.checker.chunks.entry(chunk).or_default().taken_in_vain_at = self.now;
        }
    }

    /// A process has asked a chunkserver.
    pub(super) fn observe_answer(
        &mut self,
        process: &Process,
        node: NodeId,
        request: &Request,
        answer: &Result<Answer, ChunkError>,
    ) {
        let chunk = request.chunk();
        match (request, answer) {
            (Request::Append(..), Ok(_)) => self.coverage.hit(Branch::Appended),
            (Request::Append(..), Err(error)) => {
                let reason = error.to_string();
                self.explain(|| format!("n{} appended in vain: {reason}", process.id));
                self.coverage.hit(Branch::AppendedElsewhere);
                self.hit_if(reason.contains("fenced"), Branch::FencedInTheMiddle);
                self.hit_if(reason.contains("has not heard"), Branch::LeaseOver);
            }
            (Request::Fence(fence), Ok(Answer::Fenced(report))) => {
                let fenced = self.seen(process).fenced.entry((chunk, fence.at.version));
                fenced.or_default().insert(node, report.length);
            }
            (Request::Write(write, bytes), Ok(_)) => self.cell_written(write, bytes),
            (Request::Copy(_), Ok(_)) => {
                self.coverage.hit(Branch::ReplicaCopied);
                let counts = self.record(chunk).is_some_and(|it| it.replicas.contains(&node));
                self.hit_if(counts, Branch::ReplicaRestored);
                self.seen(process).copied.insert((chunk, node));
            }
            // Without a record it is garbage.
            (Request::Delete(_), Ok(_)) => {
                self.hit_if(self.record(chunk).is_some(), Branch::ReplicaRemoved)
            }
            _ => {}
        }
    }

    /// A process proposes a command.
    pub(super) fn observe_command(&mut self, process: &Process, command: &Command) {
        match command {
            Command::Decision { command, .. } => self.observe_command(process, command),
            Command::Touch { .. } => self.coverage.hit(Branch::Touched),
            Command::Storage(StorageCommand::SetLost { is_lost, .. }) => {
                self.coverage.hit(if *is_lost { Branch::LossLogged } else { Branch::LossCleared });
            }
            Command::AddReplica { chunk, node, .. } => {
                let is_copy = self.seen(process).copied.remove(&(*chunk, *node));
                self.hit_if(!is_copy, Branch::ReplicaAdopted);
            }
            Command::FinishSeal { chunk, version, length, survivors } => {
                let fenced =
                    self.seen(process).fenced.remove(&(*chunk, *version)).unwrap_or_default();
                self.hit_if(fenced.values().any(|found| found > length), Branch::SealedShorter);
                let are_fewer =
                    self.record(*chunk).is_some_and(|it| survivors.len() < it.replicas.len());
                self.hit_if(are_fewer, Branch::SealedOnFewer);
                self.hit_if(are_fewer && survivors.len() == 1, Branch::SealedOnOne);
            }
            _ => {}
        }
    }

    /// A process has asked a replica for a piece of a file.
    pub(super) fn observe_read(
        &mut self,
        process: &Process,
        node: NodeId,
        request: ReadRequest,
        is_read: bool,
    ) {
        let failed = &mut self.seen(process).failed_read;
        let before =
            failed.take_if(|(at, offset, _)| (*at, *offset) == (request.at, request.offset));
        if is_read {
            self.hit_if(before.is_some_and(|(.., other)| other != node), Branch::ReadElsewhere);
        } else {
            *failed = Some((request.at, request.offset, node));
        }
    }
}
