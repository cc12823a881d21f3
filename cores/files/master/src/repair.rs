//! Keeping it whole: reports compared with records, what nothing needs removed, garbage collected.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_chunkserver::{
    At, ChunkError, DeleteRequest, ReplicaReport, ReportPage, Request,
};
use onefold_files_erasure::chunk_of;
use onefold_files_host::Host;
use onefold_files_layout::{ChunkState, Layout};
use onefold_files_namespace::{Command, Query};
use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, NodeId};

use super::coding::plan::need_of;
use super::plan::{self, Action};
use super::{Master, coding};

/// A chunk gets its record before its files. For this long, this leader or the last one may still be creating them.
const CREATION_MS: u64 = 2_000;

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
    /// Chunks of which a replica is being removed or taken up: none is made meanwhile.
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
        let mut orphans = Vec::new();
        for report in damaged.iter().chain(&reported) {
            let layout = Query(&view).layout(chunk_of(report.chunk))?;
            match layout {
                Some(layout) => self.examine(term, node, report, &layout).await?,
                None => orphans.push(*report),
            }
        }
        self.examine_orphans(term, node, &orphans).await
    }

    /// Compares a replica with the record of its chunk, and does what follows.
    pub(super) async fn examine(
        &self,
        term: u64,
        node: NodeId,
        report: &ReplicaReport,
        layout: &Layout,
    ) -> Result<(), FilesError> {
        if self.adopt_recoded(term, report, layout).await {
            return Ok(());
        }
        let chunk = report.chunk;
        let at = At { chunk, version: layout.record.version };
        // Asked first, so that the picture of the nodes has all losses that are known by then.
        let may_delete = self.are_losses_known(term, &layout.record.replicas);
        let action = if layout.coding.is_some() || layout.chunk != chunk {
            coding::plan::examine(node, report, layout, &self.nodes(term))
        } else {
            plan::examine(node, report, &layout.record, &self.nodes(term))
        };
        if action != Action::Delete {
            self.state(term).repair.unneeded.remove(&(node, chunk));
        }
        // Also where nothing can be done about it: the chunk then counts as unavailable.
        let is_faulty = plan::is_faulty(node, report, layout);
        if !is_faulty || !self.is_listed(chunk, node)? {
            self.state(term).repaired(chunk, node);
        } else if self.state(term).damaged(chunk, node) {
            let (what, chunk) =
                (if chunk == chunk_of(chunk) { "replica" } else { "fragment" }, chunk_of(chunk));
            self.host
                .warn(format_args!("a {what} is damaged or incomplete chunk={chunk} node={node}"));
        }

        // Only another history seals a file behind the end of its chunk, so the further bytes are kept as orphans are.
        let is_overlong = report.sealed
            && layout.record.state == ChunkState::Sealed
            && layout.files().iter().any(|(file, _)| *file == chunk)
            && report.length > layout.file_bytes();
        if is_overlong && !report.damaged && !self.are_orphans_due(term, node)? {
            return Ok(());
        }
        match action {
            Action::None => {}
            // Newer metadata may refer to the bytes that would go.
            Action::Delete if self.holds_deletions(term) => {}
            Action::Seal { length } | Action::Adopt { length }
                if length < report.length && self.holds_deletions(term) => {}
            Action::Close => self.seal_soon(chunk_of(chunk)),
            Action::StandIn => self.state(term).seals.note_stand_in(chunk, node),
            Action::Restore => {
                let layout = Query(&self.host.view()).layout(chunk_of(chunk))?;
                if let Some(need) = layout.and_then(|it| need_of(&it, &self.nodes(term))) {
                    self.state(term).scheduler.need(self.now(), chunk_of(chunk), need);
                }
            }
            // A copy enters itself, and knows which dead replica it replaces; and what is being
            // removed is gone soon.
            Action::Adopt { .. } if !self.state(term).lock_files(term, chunk_of(chunk)) => {}
            Action::Adopt { length } => {
                if let Err(error) = self.adopt_replica(term, at, node, length).await {
                    self.host.info(format_args!(
                        "a replica is taken up later chunk={chunk} node={node} error={error}"
                    ));
                }
                self.state(term).unlock_files(term, chunk_of(chunk));
            }
            Action::Seal { length } => {
                if let Err(error) = self.seal_replica(term, node, at, length).await {
                    self.host.info(format_args!(
                        "a replica is sealed later chunk={chunk} node={node} error={error}"
                    ));
                }
            }
            Action::Delete if may_delete => {
                self.delete_unneeded(term, node, chunk, report.damaged).await
            }
            // Its grace runs meanwhile.
            Action::Delete => drop(self.state(term).repair.is_unneeded(node, chunk, self.now())),
        }
        Ok(())
    }

    /// Enters a whole replica or fragment that the record lacks.
    async fn adopt_replica(
        &self,
        term: u64,
        at @ At { chunk, version }: At,
        node: NodeId,
        length: u64,
    ) -> Result<(), FilesError> {
        self.seal_replica(term, node, at, length).await?;
        if chunk != chunk_of(chunk) {
            return self.enter_fragment(term, (chunk, node), length).await;
        }
        let add = Command::AddReplica { chunk, version, node, instead_of: None };
        self.decide(term, add).await?;
        self.host
            .info(format_args!("a replica that came back is used again chunk={chunk} node={node}"));
        Ok(())
    }

    /// Removes a replica that nothing needs: at once when it is damaged, so that a good one can
    /// take its place; else when it was seen so for a while. No copy of the chunk is made meanwhile.
    pub(super) async fn delete_unneeded(
        &self,
        term: u64,
        node: NodeId,
        chunk: ChunkId,
        damaged: bool,
    ) {
        {
            let now = self.now();
            let mut state = self.state(term);
            let is_due = damaged || state.repair.is_unneeded(node, chunk, now);
            if !is_due || !state.lock_files(term, chunk_of(chunk)) {
                return;
            }
        }
        // It may have been entered since the report was looked at; from now on it can't be.
        let is_counted = self.is_listed(chunk, node).unwrap_or(true);
        if !is_counted && let Err(error) = self.delete_replica(term, node, chunk).await {
            self.host.info(format_args!("a replica that nothing needs is removed later chunk={chunk} node={node} error={error}"));
        }
        let mut state = self.state(term);
        state.unlock_files(term, chunk_of(chunk));
        state.repair.unneeded.remove(&(node, chunk));
    }

    /// Asks the node about a replica that it should have and did not report, which may be younger than
    /// the report or on another page. Says whether to go on, which is in vain if it does not answer.
    pub(super) async fn examine_unreported(
        &self,
        term: u64,
        view: &SpaceView,
        node: NodeId,
        chunk: ChunkId,
    ) -> Result<bool, FilesError> {
        let Some(layout) = Query(view).layout(chunk_of(chunk))? else { return Ok(true) };
        let (open_ms, _) = self.state(term).servers.open_and_idle_ms(layout.chunk, self.now());
        // The root does not see other groups' commits, so after an election their open chunks wait too.
        let may_be_new =
            layout.record.state == ChunkState::Open && layout.record.committed_end == 0;
        if may_be_new && open_ms < CREATION_MS {
            return Ok(true);
        }
        let Ok(answer) = self.host.ask(node, Request::Stat(chunk)).await else { return Ok(false) };
        let nothing = ReplicaReport {
            chunk,
            version: layout.record.version,
            length: 0,
            sealed: false,
            damaged: true,
        };
        let report = answer.found().unwrap_or(nothing);
        self.examine(term, node, &report, &layout).await?;
        Ok(true)
    }

    /// Forgets the damage of replicas that no record lists any more. No report does that for those
    /// that are missing.
    pub(super) fn forget_unlisted_damage(&self, term: u64) -> Result<(), FilesError> {
        let damaged = self.state(term).damaged.clone();
        for &(chunk, node) in damaged.iter() {
            if !self.is_listed(chunk, node)? {
                self.state(term).repaired(chunk, node);
            }
        }
        Ok(())
    }

    /// Forgets that replicas were unneeded which a record lists by now. Their digests agree, so no report does that.
    pub(super) fn forget_listed_spares(&self, term: u64) -> Result<(), FilesError> {
        let spares = Vec::from_iter(self.state(term).repair.unneeded.keys().copied());
        for (node, file) in spares {
            if self.is_listed(file, node)? {
                self.state(term).repair.unneeded.remove(&(node, file));
            }
        }
        Ok(())
    }

    /// Whether a chunk counts on this replica or fragment now.
    pub(super) fn is_listed(&self, file: ChunkId, node: NodeId) -> Result<bool, FilesError> {
        let layout = Query(&self.host.view()).layout(chunk_of(file))?;
        Ok(layout.is_some_and(|layout| layout.files().contains(&(file, node))))
    }

    pub(super) async fn delete_replica(
        &self,
        term: u64,
        node: NodeId,
        chunk: ChunkId,
    ) -> Result<(), ChunkError> {
        if self.holds_deletions(term) {
            let reason = "nothing is deleted while the metadata is older than the chunks".into();
            return Err(ChunkError::NotWritable { chunk, node, reason });
        }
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
