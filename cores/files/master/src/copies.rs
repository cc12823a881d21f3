//! Making replicas: finds out which chunks need one, the most endangered first, and has them copied
//! from node to node.
//!
//! ```text
//! records that say so · dead, leaving nodes · reports of damage ─┐
//! survey: replicas that stand too near ──────────────────────────┼─▶ queue ─▶ round ─▶ copy ─▶ record
//! load: nodes that serve more than others ───────────────────────┘              ▲
//! balance: disks that are fuller than others, when the queue is empty ──────────┘
//! ```
//!
//! The queue only remembers chunks and why they are there. What is copied is planned when it begins,
//! from the record and the nodes as they are then: see [`schedule`](super::schedule).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_chunkserver::{At, CopyRequest, Request};
use onefold_files_erasure::chunk_of;
use onefold_files_host::Host;
use onefold_files_namespace::{Command, Query, Reply};
use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, NodeId};

use super::Master;
use super::coding::plan::need_of;
use super::load;
use super::meter::Meter;
use super::plan::{self, Nodes, Repair};
use super::queue::Need;
use super::repair::{PAGE, next_cursor};
use super::schedule::Round;
use super::servers::DEAD_AFTER_MS;

/// No further node's chunks are looked at in a tick once so many of dead and leaving nodes were.
pub(super) const LOST_PER_TICK: usize = 8 * PAGE;

/// How long after the end of a copy the next round comes, for each node. Both the work of a round and
/// the copies that end in a second grow with the nodes, so larger clusters plan for more copies at once.
const ROUND_PAUSE_PER_NODE: Duration = Duration::from_micros(200);

/// Soft state of copying.
#[derive(Default)]
pub(super) struct State {
    pub(super) meter: Meter,
    /// A task waits to begin the next round.
    is_round_due: bool,
    /// When it is looked next for nodes that serve too much.
    relief_ms: u64,
    lost: LostScan,
    lost_files: LostScan,
    /// Where the next look at chunks with so many replicas starts.
    under_replicated: BTreeMap<usize, Option<ChunkId>>,
}

/// The look through the chunks of dead and leaving nodes, or through lost files. The nodes take turns.
#[derive(Default)]
pub(super) struct LostScan {
    last: Option<NodeId>,
    /// Where the next page of each starts.
    cursors: BTreeMap<NodeId, Option<ChunkId>>,
}

impl LostScan {
    /// The next page of as many of the nodes as one tick has time for.
    pub(super) fn next(
        &mut self,
        lost: &BTreeSet<NodeId>,
        files_after: impl Fn(NodeId, Option<ChunkId>, usize) -> Result<Vec<ChunkId>, FilesError>,
    ) -> Result<Vec<ChunkId>, FilesError> {
        let (had_turn, due): (Vec<_>, Vec<_>) = lost.iter().partition(|it| Some(**it) <= self.last);
        let mut found = Vec::new();
        for node in due.into_iter().chain(had_turn) {
            if found.len() >= LOST_PER_TICK {
                break;
            }
            let cursor = self.cursors.entry(node).or_default();
            let page = files_after(node, *cursor, PAGE)?;
            (*cursor, self.last) = (next_cursor(&page), Some(node));
            found.extend(page);
        }
        Ok(found)
    }
}

impl<H: Host> Master<H> {
    /// Enters the chunks that have too few replicas, and lets go of what leaving nodes hold.
    pub(super) async fn find_repairs(&self, term: u64) -> Result<(), FilesError> {
        // A new leader takes nobody for dead whom it has not given the time to report.
        if self.now().saturating_sub(self.state(term).since_ms) < DEAD_AFTER_MS {
            return Ok(());
        }
        let view = self.leader_view(term).await?;
        self.observe_absences(term, &Query(&view))?;
        let (nodes, time) = (self.nodes(term), self.host.wall_time());
        for chunk in self.suspects(term, &view, &nodes)? {
            let Some(layout) = Query(&view).layout(chunk)? else { continue };
            let record = &layout.record;
            let is_leaving = record.replicas.iter().any(|node| nodes.leaving.contains(node));
            if record.is_gone(time) && !is_leaving {
                continue;
            }
            if let Some(need) = need_of(&layout, &nodes) {
                self.state(term).scheduler.need(self.now(), chunk, need);
            } else if layout.coding.is_none()
                && let Some(node) = plan::surplus(chunk, record, &nodes)
            {
                self.drop_surplus(term, chunk, node).await?;
            }
        }
        self.start_copies(term)
    }

    /// Gives up a replica that was found to be spare; says whether it still was, and the others can be counted on.
    pub(super) async fn drop_surplus(
        &self,
        term: u64,
        chunk: ChunkId,
        node: NodeId,
    ) -> Result<bool, FilesError> {
        let Some(record) = Query(&self.host.view()).chunk(chunk)? else { return Ok(true) };
        // A copy under way was planned with this replica in its place.
        let is_copying = self.state(term).scheduler.is_copying(chunk);
        let is_spare = !is_copying
            && self.are_losses_known(term, &record.replicas)
            && plan::surplus(chunk, &record, &self.nodes(term)) == Some(node);
        if is_spare {
            self.decide(term, Command::DropReplica { chunk, version: record.version, node })
                .await?;
        }
        Ok(is_spare)
    }

    /// Chunks that may have too few replicas: a page of those whose records say so, of those with a lost file, and of those on
    /// nodes that are dead or leave; and those with a damaged replica, whose copy may have failed.
    fn suspects(
        &self,
        term: u64,
        view: &SpaceView,
        nodes: &Nodes,
    ) -> Result<BTreeSet<ChunkId>, FilesError> {
        let query = Query(view);
        let mut suspects: BTreeSet<_> = nodes.damaged.iter().map(|(chunk, _)| *chunk).collect();
        for replicas in 1..nodes.wanted() {
            let cursor = self.state(term).copies.under_replicated.get(&replicas).copied().flatten();
            let page = query.under_replicated_chunks(replicas, cursor, PAGE)?;
            self.state(term).copies.under_replicated.insert(replicas, next_cursor(&page));
            suspects.extend(page);
        }
        let mut state = self.state(term);
        let known = state.servers.members(&nodes.members);
        let lost = known.difference(&nodes.alive).chain(&nodes.leaving).copied().collect();
        let files_on = |node, after, limit| query.chunks_on(node, after, limit);
        suspects.extend(state.copies.lost.next(&lost, files_on)?);
        let lost_on = |node, after, limit| query.lost_on(node, after, limit);
        suspects.extend(state.copies.lost_files.next(&nodes.losses.nodes, lost_on)?);
        Ok(suspects.into_iter().map(chunk_of).collect())
    }

    /// Enters chunks that are read much on a node that serves far more than another one, when nothing
    /// else waits.
    fn find_load_moves(&self, term: u64) {
        let (nodes, now) = (self.nodes(term), self.now());
        let mut state = self.state(term);
        let is_idle = state.scheduler.is_idle();
        let is_due = is_idle && (1..=now).contains(&state.copies.relief_ms);
        if is_due || !is_idle || state.copies.relief_ms == 0 {
            // What a copy reads passes for load until then.
            state.copies.relief_ms = now + load::WINDOW_MS;
        }
        if is_due && !self.is_rebalancing_paused() {
            for chunk in load::hot_chunks(&state.servers.loads(now, &nodes.leaving)) {
                state.scheduler.need(now, chunk, Need::Relief);
            }
        }
    }

    /// Starts moves of replicas that are in the wrong place.
    pub(super) fn start_moves(&self, term: u64) -> Result<(), FilesError> {
        self.find_load_moves(term);
        {
            let now = self.now();
            let mut state = self.state(term);
            // Only with most nodes in sight is it known what would be even.
            let is_new = now.saturating_sub(state.since_ms) < DEAD_AFTER_MS;
            let is_outage = state.outages.nodes().next().is_some();
            state.scheduler.balance.uneven_bytes_min = self.host.uneven_bytes_min();
            state.scheduler.balance.tick(!is_new && !is_outage && !self.is_rebalancing_paused());
        }
        self.start_copies(term)
    }

    /// Starts the most urgent copies for which there is room. Comes here soon after one has ended.
    fn start_copies(&self, term: u64) -> Result<(), FilesError> {
        let (nodes, now, time) = (self.nodes(term), self.now(), self.host.wall_time());
        let leads = self.host.term() == Some(term);
        let (copies, seals, outcome) = {
            let state = &mut *self.state(term);
            if !leads || state.term != term {
                return Ok(());
            }
            // Taken with the state locked, it shows the outcome of all copies that have ended.
            let view = self.host.view();
            let mut round = Round {
                now,
                time,
                chunks: &Query(&view),
                nodes: &nodes,
                servers: &mut state.servers,
                removing: &state.repair.removing,
                copies: Vec::new(),
                seals: Vec::new(),
            };
            let outcome = state.scheduler.plan(&mut round);
            (round.copies, round.seals, outcome)
        };
        copies.into_iter().for_each(|(need, repair)| self.start_copy(term, need, repair));
        seals.into_iter().for_each(|chunk| self.seal_soon(chunk));
        outcome.and_then(|()| self.start_recodes(term))
    }

    fn start_copy(&self, term: u64, need: Need, repair: Repair) {
        let Repair { target, length, .. } = repair;
        let chunk = chunk_of(repair.chunk);
        let is_replica = chunk == repair.chunk;
        let (master, began) = (self.clone(), self.now());
        self.host.spawn(async move {
            let outcome = match is_replica {
                true => master.copy(term, &repair, need.is_urgent()).await,
                false => master.copy_fragment(term, &repair, need.is_urgent()).await,
            };
            let now = master.now();
            {
                let mut state = master.state(term);
                if state.term != term {
                    return;
                }
                state.scheduler.end(chunk);
                match outcome {
                    Ok(()) => {
                        state.servers.copied(target, length);
                        state.scheduler.retries.succeeded(chunk);
                        state.copies.meter.add(began, now, length);
                        // Its siblings may have to move too, and the survey comes seldom.
                        if !is_replica {
                            state.scheduler.need(now, chunk, Need::Spread);
                        }
                    }
                    Err(error) => {
                        master.host.warn(format_args!("a chunk was not copied; trying again chunk={chunk} target={target} error={error}"));
                        // A fragment more often fails for one of its many sources.
                        if is_replica {
                            state.servers.suspect(target);
                        }
                        state.scheduler.failed(now, chunk, need);
                    }
                }
            }
            master.start_round_soon(term);
        });
    }

    /// A copy has ended, so there is room for the next one.
    pub(super) fn start_round_soon(&self, term: u64) {
        if core::mem::replace(&mut self.state(term).copies.is_round_due, true) {
            return;
        }
        let master = self.clone();
        self.host.spawn(async move {
            let nodes = master.nodes(term).alive.len() as u32;
            master.host.sleep(ROUND_PAUSE_PER_NODE * nodes).await;
            master.state(term).copies.is_round_due = false;
            if let Err(error) = master.start_copies(term) {
                master.host.warn(format_args!("the next chunk is copied later error={error}"));
            }
        });
    }

    async fn copy(&self, term: u64, repair: &Repair, is_urgent: bool) -> Result<(), FilesError> {
        let Repair { chunk, version, length, target: node, .. } = *repair;
        let (at, sources) = (At { chunk, version }, repair.sources.clone());
        let request = CopyRequest { order: self.order(term), at, length, sources, is_urgent };
        let copied = self.host.ask(node, Request::Copy(request)).await;
        copied.map_err(|error| FilesError::Unavailable { reason: error.to_string() })?;
        self.state(term).repaired(chunk, node);
        let record = Query(&self.host.view()).chunk(chunk)?;
        let Some(record) = record else { return Ok(()) };
        if record.replicas.contains(&node) {
            self.host
                .info(format_args!("a damaged replica was made anew chunk={chunk} node={node}"));
            return self.clear_loss(term, node, chunk).await;
        }
        let nodes = self.nodes(term);
        let may_go = |old: &NodeId| plan::may_replace(chunk, &record, &nodes, (*old, node));
        let instead_of = repair.instead_of.filter(may_go);
        let add = Command::AddReplica { chunk, version, node, instead_of };
        let entered = self.decide(term, add).await?;
        self.host.info(format_args!("a chunk has a new replica chunk={chunk} node={node}"));
        if let Reply::Chunk { changed: true, .. } = entered {
            self.delete_replaced(term, instead_of.map(|old| (chunk, old)).as_slice(), length).await;
        }
        Ok(())
    }

    /// Removes files of this length that no record lists. Those that stay are found by the reports.
    pub(super) async fn delete_replaced(
        &self,
        term: u64,
        files: &[(ChunkId, NodeId)],
        length: u64,
    ) {
        let (nodes, mut files) = (self.nodes(term), files.to_vec());
        files.iter().for_each(|(file, node)| self.state(term).repaired(*file, *node));
        files.retain(|(_, node)| nodes.alive.contains(node));
        let delete = |(file, node)| async move {
            match self.delete_replica(term, node, file).await {
                Ok(()) => self.state(term).servers.removed(node, length),
                Err(error) => self.host.info(format_args!(
                    "an old replica is removed later chunk={file} node={node} error={error}"
                )),
            }
        };
        join_all(files.into_iter().map(delete)).await;
    }
}
