//! Orphans: replicas and fragments of which the root has no record (`docs/decisions/0107-orphans.md`).
//!
//! Most belong to chunks that were collected while their node was away. But a root that was revived or rolled back has
//! lost records too. So an orphan that another group refers to is adopted, and the others wait out the undelete period.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_chunkserver::{ReplicaReport, Request};
use onefold_files_erasure::{FragmentId, chunk_of};
use onefold_files_host::Host;
use onefold_files_layout::{ChunkState, Coding, Layout};
use onefold_files_namespace::{Adoption, Holders, Query, StorageCommand};
use onefold_types::{ChunkId, Feature, GroupId, NodeId};

use super::Master;

/// Most orphans of which it is remembered that no group refers to them. The groups are asked again about further ones.
const UNREFERENCED_MAX: usize = 100_000;

/// Soft state of one leadership.
#[derive(Default)]
pub(super) struct State {
    /// Since when each node's orphans wait. Those that appear later were collected by this leader, and need no time of their own.
    waiting_since: BTreeMap<NodeId, Duration>,
    /// The orphans that no group refers to. That lasts, since a reference needs a pin from the root.
    unreferenced: BTreeSet<ChunkId>,
}

impl State {
    /// A node has started or got a disk, which may have brought further orphans.
    pub(super) fn restart_wait(&mut self, node: NodeId) {
        self.waiting_since.remove(&node);
    }
}

/// The files of one chunk, as the nodes have reported them.
struct Found {
    holders: Holders,
    /// The chunk's length, if the files are sealed.
    length: Option<u64>,
}

impl<H: Host> Master<H> {
    /// Adopts, keeps or deletes files of a node whose chunks have no record.
    pub(super) async fn examine_orphans(
        &self,
        term: u64,
        node: NodeId,
        orphans: &[ReplicaReport],
    ) -> Result<(), FilesError> {
        if orphans.is_empty() {
            return Ok(());
        }
        let files = Vec::from_iter(orphans.iter().map(|report| report.chunk));
        self.detect_rollback(term, node, &files).await?;
        let is_due = self.are_orphans_due(term, node)?;
        // A silent group keeps the orphans, and must not keep the patrol from the node's other files.
        let Ok(references) = self.references_to(term, &files).await else { return Ok(()) };
        for report in orphans {
            match references.get(&chunk_of(report.chunk)) {
                Some(pins) => self.adopt(term, report.chunk, None, pins).await,
                None if is_due => {
                    self.delete_unneeded(term, node, report.chunk, report.damaged).await
                }
                None => {}
            }
        }
        Ok(())
    }

    pub(super) fn are_orphans_due(&self, term: u64, node: NodeId) -> Result<bool, FilesError> {
        if self.holds_deletions(term) || Query(&self.host.view()).group_state()?.is_recovering {
            self.state(term).orphans.restart_wait(node);
            return Ok(false);
        }
        let now = self.host.now();
        let since = *self.state(term).orphans.waiting_since.entry(node).or_insert(now);
        Ok(now >= since + self.config.undelete_grace || self.is_short_of_room(term, node))
    }

    async fn references_to(
        &self,
        term: u64,
        files: &[ChunkId],
    ) -> Result<BTreeMap<ChunkId, Vec<(GroupId, u64)>>, FilesError> {
        let mut chunks = Vec::from_iter(files.iter().copied().map(chunk_of));
        chunks.retain(|chunk| !self.state(term).orphans.unreferenced.contains(chunk));
        let mut references = BTreeMap::<ChunkId, Vec<_>>::new();
        if chunks.is_empty() {
            return Ok(references);
        }
        let groups = Query(&self.host.view()).groups()?;
        for group in groups.iter().map(|enrolled| enrolled.group) {
            for (chunk, end) in self.host.referenced_ends(group, &chunks).await? {
                references.entry(chunk).or_default().push((group, end));
            }
        }
        chunks.retain(|chunk| !references.contains_key(chunk));
        let unreferenced = &mut self.state(term).orphans.unreferenced;
        chunks.truncate(UNREFERENCED_MAX - unreferenced.len());
        unreferenced.extend(chunks);
        Ok(references)
    }

    /// Takes up a chunk in the form of this file, if the root has lost the command that recoded it: the files on
    /// record are then gone. Answers whether that was tried.
    pub(super) async fn adopt_recoded(
        &self,
        term: u64,
        report: &ReplicaReport,
        layout: &Layout,
    ) -> bool {
        let code = FragmentId::of_file(report.chunk).map(|fragment| fragment.code);
        if !report.sealed || code == layout.coding.as_ref().map(|coding| coding.code) {
            return false;
        }
        let nodes = self.nodes(term);
        // A silent member may still have its file.
        let may_exist = |&(file, node): &(ChunkId, NodeId)| {
            nodes.members.contains(&node) && !nodes.is_damaged(file, node)
        };
        if layout.files().into_iter().filter(may_exist).count() >= layout.files_needed() {
            return false;
        }
        self.adopt(term, report.chunk, Some(layout), &[]).await;
        true
    }

    /// Enters a file and its siblings on all nodes into the root, in place of `former`. The next round repeats what fails.
    async fn adopt(
        &self,
        term: u64,
        file: ChunkId,
        former: Option<&Layout>,
        pins: &[(GroupId, u64)],
    ) {
        let chunk = chunk_of(file);
        if !self.host.allows(Feature::ChunkAdoption) || !self.state(term).lock_files(term, chunk) {
            return;
        }
        if let Err(error) = self.try_adopt(term, file, former, pins).await {
            self.host.info(format_args!("a chunk is adopted later chunk={chunk} error={error}"));
        }
        self.state(term).unlock_files(term, chunk);
    }

    async fn try_adopt(
        &self,
        term: u64,
        file: ChunkId,
        former: Option<&Layout>,
        pins: &[(GroupId, u64)],
    ) -> Result<(), FilesError> {
        let chunk = chunk_of(file);
        if Query(&self.host.view()).layout(chunk)?.as_ref() != former {
            return Ok(());
        }
        let found = match FragmentId::of_file(file) {
            Some(fragment) => self.find_fragments(term, fragment, former.is_some()).await,
            None => self.find_replicas(term, chunk, former.is_some()).await,
        };
        let Some(Found { holders, length }) = found else { return Ok(()) };
        let command = if former.is_some_and(|layout| layout.record.state == ChunkState::Sealed) {
            StorageCommand::Switch { chunk, holders }
        } else {
            self.host.close_pins(chunk).await?;
            StorageCommand::Adopt(Adoption { chunk, holders, length, pins: pins.to_vec() })
        };
        self.decide(term, command.into()).await?;
        self.host.warn(format_args!("a chunk whose record was lost is used again chunk={chunk}"));
        if length.is_none() {
            self.seal_soon(chunk);
        }
        Ok(())
    }

    async fn find_replicas(&self, term: u64, chunk: ChunkId, intact_only: bool) -> Option<Found> {
        let mut replicas = self.locate(term, chunk, intact_only).await;
        let length = sealed_length(&replicas);
        replicas.retain(|(_, report)| length.is_none_or(|length| report.length >= length));
        let nodes = Vec::from_iter(replicas.iter().map(|(node, _)| *node));
        (!nodes.is_empty()).then_some(Found { holders: Holders::Replicas(nodes), length })
    }

    async fn find_fragments(&self, term: u64, one: FragmentId, intact_only: bool) -> Option<Found> {
        let code = one.code;
        let mut by_index = Vec::new();
        for index in 0..code.width() {
            let files = self.locate(term, FragmentId { index, ..one }.file(), intact_only).await;
            by_index
                .push(files.into_iter().max_by_key(|(_, report)| (report.sealed, report.length)));
        }
        let present = Vec::from_iter(by_index.iter().flatten().copied());
        // A missing fragment is listed on a node that has another one. The patrol finds it lost there, and repair rebuilds it.
        let (placeholder, _) = *present.get(code.data() - 1)?;
        let nodes =
            Vec::from_iter(by_index.iter().map(|file| file.map_or(placeholder, |(node, _)| node)));
        // This length includes the padding of the last stripe, which moves no byte.
        let length = sealed_length(&present).map(|bytes| bytes * code.data() as u64);
        Some(Found {
            holders: Holders::Fragments(Coding::new(code, H::CELL_BYTES, &nodes)),
            length,
        })
    }

    /// The nodes that answer and have a file, each with its report.
    async fn locate(
        &self,
        term: u64,
        file: ChunkId,
        intact_only: bool,
    ) -> Vec<(NodeId, ReplicaReport)> {
        let stat = |node| async move {
            let report = self.host.ask(node, Request::Stat(file)).await.ok()?.found()?;
            let is_intact = report.sealed && !report.damaged;
            (is_intact || !intact_only).then_some((node, report))
        };
        join_all(self.alive(term).into_iter().map(stat)).await.into_iter().flatten().collect()
    }
}

fn sealed_length(files: &[(NodeId, ReplicaReport)]) -> Option<u64> {
    files.iter().filter(|(_, report)| report.sealed).map(|(_, report)| report.length).max()
}
