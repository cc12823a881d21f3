//! Keeping it whole: reports compared with records, what nothing needs removed, garbage collected.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, NodeId};

use super::Master;
use super::plan::{self, Action};
use super::queue::Need;
use crate::api::FilesError;
use crate::chunk::{At, ChunkError, DeleteRequest, ReplicaReport, ReportPage, Request};
use crate::host::Host;
use crate::namespace::{ChunkRecord, Command, Query};

/// Chunks of each kind that are looked at in one tick.
pub(super) const PAGE: usize = 1000;

/// A replica that nothing needs is removed when it was seen so for this long.
const UNNEEDED_AFTER_MS: u64 = 10_000;

/// Most replicas that nothing needs and that are remembered.
const UNNEEDED_MAX: usize = 10_000;

/// Soft state of repair.
#[derive(Default)]
pub(super) struct State {
    /// Nodes whose reports are being worked through.
    examining: BTreeSet<NodeId>,
    /// Chunks of which a replica is being removed: none is made meanwhile.
    pub(super) removing: BTreeSet<ChunkId>,
    /// Replicas that nothing needs, since when.
    unneeded: BTreeMap<(NodeId, ChunkId), u64>,
}

impl State {
    /// Whether the node's reports may be worked through now: one at a time.
    pub(super) fn begin_examination(&mut self, node: NodeId) -> bool {
        self.examining.insert(node)
    }

    pub(super) fn end_examination(&mut self, node: NodeId) {
        self.examining.remove(&node);
    }

    /// Whether a replica was not needed for long enough to be removed.
    fn is_unneeded(&mut self, node: NodeId, chunk: ChunkId, now: u64) -> bool {
        if self.unneeded.len() >= UNNEEDED_MAX {
            self.unneeded.pop_first();
        }
        let since = *self.unneeded.entry((node, chunk)).or_insert(now);
        now.saturating_sub(since) >= UNNEEDED_AFTER_MS
    }
}

impl<H: Host> Master<H> {
    /// Works through what a chunkserver reported, against a state of the namespace that is newer
    /// than the report.
    pub(super) async fn examine_report(
        &self,
        term: u64,
        node: NodeId,
        damaged: Vec<ReplicaReport>,
        page: Option<ReportPage>,
    ) -> Result<(), FilesError> {
        let left_out = self.state(term).scheduler.left_out.of(node);
        if damaged.is_empty() && page.is_none() && left_out.is_empty() {
            return Ok(());
        }
        let view = self.leader_view(term).await?;
        for chunk in left_out {
            if !self.examine_unreported(term, &view, node, chunk).await? {
                break;
            }
        }
        self.state(term).scheduler.left_out.forget(node);
        if let Some(page) = &page {
            for chunk in missing(&view, node, page)? {
                self.examine_unreported(term, &view, node, chunk).await?;
            }
        }
        let reported = page.map_or_else(Vec::new, |page| page.replicas);
        for report in damaged.iter().chain(&reported) {
            let record = Query(&view).chunk(report.chunk)?;
            self.examine(term, node, report, record.as_ref()).await?;
        }
        Ok(())
    }

    /// Compares a replica with the record of its chunk, and does what follows.
    async fn examine(
        &self,
        term: u64,
        node: NodeId,
        report: &ReplicaReport,
        record: Option<&ChunkRecord>,
    ) -> Result<(), FilesError> {
        let chunk = report.chunk;
        let at = At { chunk, version: record.map_or(report.version, |record| record.version) };
        let action = plan::examine(node, report, record, &self.nodes(term));
        if action != Action::Delete {
            self.state(term).repair.unneeded.remove(&(node, chunk));
        }
        // Also where nothing can be done about it: the chunk then counts as unavailable.
        if !record.is_some_and(|record| plan::is_faulty(node, report, record)) {
            self.state(term).repaired(chunk, node);
        } else if self.state(term).damaged(chunk, node) {
            self.host
                .warn(format_args!("a replica is damaged or incomplete chunk={chunk} node={node}"));
        }
        let is_busy = {
            let state = self.state(term);
            state.scheduler.is_copying(chunk) || state.repair.removing.contains(&chunk)
        };
        match action {
            Action::None => {}
            Action::Close => self.seal_soon(chunk),
            Action::Restore => {
                let record = Query(&self.host.view()).chunk(chunk)?;
                let nodes = self.nodes(term);
                let left = record.map_or(0, |record| plan::good(chunk, &record, &nodes));
                self.state(term).scheduler.need(self.now(), chunk, Need::Repair(left));
            }
            // A copy enters itself, and knows which dead replica it replaces; and what is being
            // removed is gone soon.
            Action::Adopt { .. } if is_busy => {}
            Action::Adopt { length } => match self.seal_replica(term, node, at, length).await {
                Ok(()) => self.adopt_replica(term, at, node).await?,
                Err(error) => {
                    self.host.info(format_args!(
                        "a replica is taken up later chunk={chunk} node={node} error={error}"
                    ));
                }
            },
            Action::Seal { length } => {
                if let Err(error) = self.seal_replica(term, node, at, length).await {
                    self.host.info(format_args!(
                        "a replica is sealed later chunk={chunk} node={node} error={error}"
                    ));
                }
            }
            Action::Delete => self.delete_unneeded(term, node, chunk, report.damaged).await,
        }
        Ok(())
    }

    /// Enters a whole replica that the record lacks.
    async fn adopt_replica(
        &self,
        term: u64,
        At { chunk, version }: At,
        node: NodeId,
    ) -> Result<(), FilesError> {
        let add = Command::AddReplica { chunk, version, node, instead_of: None };
        self.decide(term, add).await?;
        self.host
            .info(format_args!("a replica that came back is used again chunk={chunk} node={node}"));
        Ok(())
    }

    /// Removes a replica that nothing needs: at once when it is damaged, so that a good one can
    /// take its place; else when it was seen so for a while. No copy of the chunk is made meanwhile.
    async fn delete_unneeded(&self, term: u64, node: NodeId, chunk: ChunkId, damaged: bool) {
        {
            let now = self.now();
            let mut state = self.state(term);
            let is_due = damaged || state.repair.is_unneeded(node, chunk, now);
            let is_copying = state.scheduler.is_copying(chunk);
            if !is_due || is_copying || !state.repair.removing.insert(chunk) {
                return;
            }
        }
        // It may have been entered since the report was looked at; from now on it can't be.
        let record = Query(&self.host.view()).chunk(chunk);
        let is_counted =
            record.map_or(true, |record| record.is_some_and(|it| it.replicas.contains(&node)));
        if !is_counted && let Err(error) = self.delete_replica(term, node, chunk).await {
            self.host.info(format_args!("a replica that nothing needs is removed later chunk={chunk} node={node} error={error}"));
        }
        let mut state = self.state(term);
        state.repair.removing.remove(&chunk);
        state.repair.unneeded.remove(&(node, chunk));
    }

    /// Asks the node about a replica that it should have and did not report, which may be younger than
    /// the report or on another page. Says whether to go on, which is in vain if it does not answer.
    async fn examine_unreported(
        &self,
        term: u64,
        view: &SpaceView,
        node: NodeId,
        chunk: ChunkId,
    ) -> Result<bool, FilesError> {
        let Some(record) = Query(view).chunk(chunk)? else { return Ok(true) };
        let Ok(answer) = self.host.ask(node, Request::Stat(chunk)).await else { return Ok(false) };
        let nothing = ReplicaReport {
            chunk,
            version: record.version,
            length: 0,
            sealed: false,
            damaged: true,
        };
        let report = answer.found().unwrap_or(nothing);
        self.examine(term, node, &report, Some(&record)).await?;
        Ok(true)
    }

    /// Forgets the damage of replicas that no record lists any more. No report does that for those
    /// that are missing.
    pub(super) fn forget_unlisted_damage(&self, term: u64) -> Result<(), FilesError> {
        let (damaged, view) = (self.state(term).damaged.clone(), self.host.view());
        for &(chunk, node) in damaged.iter() {
            if !Query(&view).chunk(chunk)?.is_some_and(|record| record.replicas.contains(&node)) {
                self.state(term).repaired(chunk, node);
            }
        }
        Ok(())
    }

    pub(super) async fn delete_replica(
        &self,
        term: u64,
        node: NodeId,
        chunk: ChunkId,
    ) -> Result<(), ChunkError> {
        let request = DeleteRequest { order: self.order(term), chunk };
        self.host.ask(node, Request::Delete(request)).await.map(drop)
    }
}

/// Where the look after a page starts: behind it, or from the beginning when it was the last.
pub(super) fn next_cursor(page: &[ChunkId]) -> Option<ChunkId> {
    if page.len() < PAGE { None } else { page.last().copied() }
}

/// Chunks that should have a replica on the node, within the range of a report that lacks them.
fn missing(view: &SpaceView, node: NodeId, page: &ReportPage) -> Result<Vec<ChunkId>, FilesError> {
    let limit = page.replicas.len() + PAGE;
    let expected = Query(view).chunks_on(node, page.after, limit)?;
    let in_range = |chunk: &ChunkId| page.through.is_none_or(|through| *chunk <= through);
    let is_missing =
        |chunk: &ChunkId| page.replicas.binary_search_by_key(chunk, |report| report.chunk).is_err();
    Ok(expected.into_iter().filter(|chunk| in_range(chunk) && is_missing(chunk)).collect())
}
