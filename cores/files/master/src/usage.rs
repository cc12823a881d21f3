//! What is stored, and how well: for people who look at the cluster.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_files_api::repairs::WaitingChunks;
use onefold_files_api::storage::{ClassUsage, Redundancy, Storage, Tolerance};
use onefold_files_api::{FilesError, Usage};
use onefold_files_erasure::chunk_of;
use onefold_files_host::Host;
use onefold_files_layout::{ChunkState, Layout};
use onefold_files_namespace::Query;
use onefold_table_core::SpaceView;
use onefold_types::limits::CHUNK_REPLICAS;
use onefold_types::{ChunkId, NodeId};
use serde::{Deserialize, Serialize};

use super::balance::bytes_to_move;
use super::coding::plan::need_of;
use super::coding::recode::is_evacuating;
use super::plan::Nodes;
use super::waiting::{Cause, Causes};
use super::{Master, State, coding};

/// Most chunks of each kind that are counted for one answer.
const COUNTED_MAX: usize = 100_000;

/// Ticks between two stock-takings.
const STOCK_EVERY: u64 = 15;

/// Chunks of each class that are asked what they survive, beside all that have lost something.
const SAMPLE: usize = 200;

/// What is stored, and how well.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Stock {
    /// The totals.
    pub usage: Usage,
    /// Codes, and what may fail.
    pub redundancy: Redundancy,
    /// The chunks that cannot be read.
    pub unavailable: BTreeSet<ChunkId>,
    /// What the other under-replicated chunks wait for. Nodes of 0.3.0 read this type, so it travels only in the status.
    #[serde(skip)]
    pub waiting: Vec<WaitingChunks>,
}

/// The node of each of a chunk's files that can be read.
fn readable(layout: &Layout, nodes: &Nodes) -> Vec<NodeId> {
    let files = layout.files().into_iter();
    files.filter(|(file, node)| nodes.is_readable(*file, *node)).map(|(_, node)| node).collect()
}

/// What a chunk still survives, if files refer to it.
pub(super) fn tolerance(layout: &Layout, nodes: &Nodes) -> Option<Tolerance> {
    (layout.record.references > 0).then(|| {
        coding::policy::tolerance(&readable(layout, nodes), layout.files_needed(), &nodes.locations)
    })
}

/// `examples` are chunks that may survive less than the others of their class.
fn redundancy(
    query: &Query<'_>,
    nodes: &Nodes,
    mut examples: Vec<ChunkId>,
) -> Result<Redundancy, FilesError> {
    let (counters, is_evacuating) = (query.counters()?, is_evacuating(query, nodes)?);
    let (mut all, mut settings) = (Redundancy::default(), BTreeSet::new());
    let mut rest = counters.live_bytes + counters.garbage_bytes;
    // Classes of shared chunks differ in settings that are not shown.
    let mut add = |storage, code, target, bytes| {
        let is_alike =
            |it: &&mut ClassUsage| (it.storage, it.code, it.target) == (storage, code, target);
        match all.classes.iter_mut().find(is_alike) {
            Some(class) => class.bytes += bytes,
            None => all.classes.push(ClassUsage::new(storage, code, target, bytes)),
        }
    };
    for (class @ (wanted, code), totals) in query.classes()? {
        let (storage, target) = nodes.resolve(class, is_evacuating);
        add(storage, code, target, totals.bytes);
        rest = rest.saturating_sub(totals.bytes);
        settings.extend(wanted.settings());
        examples.extend(query.chunks_of_class(class, None, SAMPLE)?);
    }
    add(Storage::Copies, None, None, rest);
    all.classes.retain(|class| class.bytes > 0);
    examples.extend(query.chunks(None, SAMPLE)?);
    examples.extend(query.open_chunks(None, SAMPLE)?);
    for chunk in examples {
        let Some(layout) = query.layout(chunk)? else { continue };
        let found = tolerance(&layout, nodes);
        settings.extend(layout.wanted.settings().filter(|_| found.is_some()));
        all.tolerance = all.tolerance.into_iter().chain(found).reduce(Tolerance::and);
    }
    all.problems = settings.into_iter().filter_map(|it| nodes.describe(it).problem).collect();
    Ok(all)
}

impl<H: Host> Master<H> {
    /// What is stored, and how well.
    ///
    /// # Errors
    /// When this node does not lead, or cannot read the namespace.
    pub async fn stock(&self) -> Result<Stock, FilesError> {
        let term = self.term()?;
        self.stock_in(term, &self.host.fresh_view().await?)
    }

    fn stock_in(&self, term: u64, view: &SpaceView) -> Result<Stock, FilesError> {
        let (query, time) = (Query(view), self.host.wall_time());
        let counters = query.users_counters()?;
        let (nodes, now) = (self.nodes(term), self.now());
        let (servers, (repairs_running, moves_running), uneven_bytes, copied_bytes_per_second) = {
            let State { servers, scheduler, copies, .. } = &mut *self.state(term);
            let disks = scheduler.balance.is_on().then(|| scheduler.disks(now, servers, &nodes));
            let uneven = disks.as_ref().map_or(0, bytes_to_move);
            let rate = copies.meter.per_second(now);
            (servers.usage(&nodes.members, now), scheduler.repairs_and_moves(), uneven, rate)
        };
        let wanted = servers.iter().filter(|server| !nodes.leaving.contains(&server.node)).count();
        let wanted = wanted.min(CHUNK_REPLICAS);
        let mut weak: BTreeSet<_> = nodes.damaged.iter().map(|(chunk, _)| *chunk).collect();
        for &node in &nodes.losses.nodes {
            weak.extend(query.lost_on(node, None, COUNTED_MAX.saturating_sub(weak.len()))?);
        }
        for replicas in 1..wanted {
            weak.extend(query.under_replicated_chunks(replicas, None, COUNTED_MAX)?);
        }
        let truncated = self.state(term).seals.truncated.clone();
        weak.extend(&truncated);
        // `nodes` may be a moment older, and would count the replicas of a node that is shown as dead.
        let dead: BTreeSet<_> = servers.iter().filter(|it| !it.alive).map(|it| it.node).collect();
        let mut leaving = BTreeMap::new();
        // One bound for all dead nodes, or a large outage would have every record read each time.
        let counted_max = weak.len() + COUNTED_MAX;
        for &node in dead.difference(&nodes.leaving) {
            weak.extend(query.chunks_on(node, None, counted_max - weak.len())?);
        }
        for &node in &nodes.leaving {
            let chunks = query.chunks_on(node, None, COUNTED_MAX)?;
            leaving.insert(node, chunks.len() as u64);
            weak.extend(chunks);
        }
        let nodes = Nodes { alive: &nodes.alive - &dead, ..Nodes::clone(&nodes) };
        let candidates = self.state(term).servers.candidates(now, &nodes.leaving);
        let is_evacuating = is_evacuating(&query, &nodes)?;
        let classes = query.classes()?.into_iter();
        let causes = Causes {
            nodes: &nodes,
            candidates: &candidates,
            targets: classes
                .map(|(class, _)| (class, nodes.target(class, is_evacuating)))
                .collect(),
            is_short_of_space: !is_evacuating && self.state(term).servers.are_short_of_space(now),
        };
        let mut waiting = BTreeMap::<Cause, u64>::new();
        let (mut under, mut missing_bytes) = (0, 0);
        let (mut unavailable, mut weakest) = (BTreeSet::new(), BTreeMap::new());
        for chunk in BTreeSet::from_iter(weak.into_iter().map(chunk_of)) {
            let layout = query.layout(chunk)?.filter(|it| !it.record.is_gone(time));
            let Some(layout) = layout else { continue };
            let good = if truncated.contains(&chunk) { 0 } else { readable(&layout, &nodes).len() };
            let width = layout.coding.as_ref().map(|it| it.code.width());
            let is_under_replicated = good < width.unwrap_or(wanted);
            under += u64::from(is_under_replicated);
            let is_empty = layout.record.state == ChunkState::Sealed && layout.record.length == 0;
            unavailable.extend((good < layout.files_needed() && !is_empty).then_some(chunk));
            weakest.extend(tolerance(&layout, &nodes).map(|it| (it, chunk)));
            // Only what there is a node for can be copied, and what waits for its node is not.
            let need = need_of(&layout, &nodes);
            let is_awaited =
                need.is_some_and(|need| self.state(term).scheduler.may_wait(chunk, need));
            if is_under_replicated && good >= layout.files_needed() {
                let cause = if is_awaited { Cause::Awaited } else { causes.of(&layout) };
                *waiting.entry(cause).or_default() += 1;
            }
            if need.is_some() && !is_awaited {
                let possible =
                    layout.coding.as_ref().map_or(nodes.wanted(), |it| nodes.places(it.code));
                missing_bytes += possible.saturating_sub(good) as u64 * layout.file_bytes();
            }
        }
        let usage = Usage {
            buckets: counters.buckets,
            files: counters.used.files,
            file_bytes: counters.used.bytes,
            removed: counters.removed,
            chunks: counters.chunks,
            live_bytes: counters.live_bytes,
            garbage_bytes: counters.garbage_bytes,
            chunks_under_replicated: under,
            chunks_unavailable: unavailable.len() as u64,
            repairs_running,
            moves_running,
            missing_bytes,
            uneven_bytes,
            copied_bytes_per_second,
            leaving,
            servers,
        };
        let mut examples = Vec::from_iter(weakest.into_values());
        examples.extend(self.state(term).survey.examples.values());
        let mut redundancy = redundancy(&query, &nodes, examples)?;
        redundancy.unavailable_chunks = usage.chunks_unavailable;
        let grace_s = |node| self.grace_left(&self.state(term), node, now).as_secs() + 1;
        let describe = |(cause, chunks)| causes.describe(cause, chunks, grace_s);
        let waiting = waiting.into_iter().map(describe).collect();
        Ok(Stock { usage, redundancy, unavailable, waiting })
    }

    /// Takes stock for the metrics page.
    pub(super) async fn refresh_usage(&self, term: u64) -> Result<(), FilesError> {
        let is_due = {
            let mut state = self.state(term);
            state.stock_ticks += 1;
            state.stock_ticks % STOCK_EVERY == 1
        };
        if is_due {
            self.forget_unlisted_damage(term)?;
            self.forget_listed_spares(term)?;
            let stock = self.stock_in(term, &self.leader_view(term).await?)?;
            self.state(term).stock = Some(stock);
        }
        Ok(())
    }

    /// What there was when stock was taken last, if this node leads.
    pub fn cached_stock(&self) -> Option<Stock> {
        self.state(self.host.term()?).stock.clone()
    }
}
