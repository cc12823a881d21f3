//! One comparison of a node with the root.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_chunkserver::{Inventory, InventoryRequest, ReplicaReport};
use onefold_files_erasure::chunk_of;
use onefold_files_host::Host;
use onefold_files_layout::{ChunkState, Digest, FileRange};
use onefold_files_namespace::Query;
use onefold_table_core::SpaceView;
use onefold_types::NodeId;

use super::{Progress, REST_MS};
use crate::coding::plan::need_of;
use crate::{Master, plan};

/// Leaves are asked for together until they have so many files.
const BATCH_FILES: u64 = 4_000;

/// A round under way.
pub(super) struct Round<H: Host> {
    pub(super) master: Master<H>,
    pub(super) term: u64,
    pub(super) node: NodeId,
    pub(super) epoch: u64,
}

/// What one page of digests shows.
#[derive(Debug, PartialEq, Eq)]
struct Differences {
    /// The ranges that differ, each with the greater of its two numbers of files.
    ranges: Vec<(FileRange, u64)>,
    /// The last range that was compared, if more may follow.
    through: Option<FileRange>,
}

impl Differences {
    fn between(expected: &[(FileRange, Digest)], held: &Inventory) -> Self {
        let pages = [expected, &held.digests];
        // A full page says nothing about the ranges behind it.
        let ends = pages.iter().filter_map(|page| page.get(FileRange::PARTS_MAX - 1));
        let through = ends.map(|(range, _)| *range).min();
        let mut pairs = BTreeMap::<FileRange, [Digest; 2]>::new();
        for (side, page) in pages.into_iter().enumerate() {
            for &(range, digest) in page {
                pairs.entry(range).or_default()[side] = digest;
            }
        }
        let mut ranges = Vec::new();
        for (range, [at_root, at_node]) in pairs {
            let is_compared = through.is_none_or(|through| range <= through);
            if is_compared && !at_root.agrees_with(at_node, held.has_unread) {
                ranges.push((range, at_root.files.max(at_node.files)));
            }
        }
        Self { ranges, through }
    }
}

fn interrupted(reason: &str) -> FilesError {
    FilesError::Unavailable { reason: reason.into() }
}

impl<H: Host> Round<H> {
    /// `held` is the digest of all the node's files.
    pub(super) async fn run(self, held: Digest, has_unread: bool) {
        let Self { term, node, .. } = self;
        if let Err(error) = self.compare(held, has_unread).await {
            self.master.host.debug(format_args!(
                "a node's chunks are compared later node={node} error={error}"
            ));
        }
        let now = self.master.now();
        let mut state = self.master.state(term);
        if state.term == term {
            let progress = state.patrol.progress(node);
            progress.is_running = false;
            progress.next_ms = now + REST_MS;
        }
    }

    /// Uses the node's progress, unless the round is out of date.
    fn with_progress<T>(&self, work: impl FnOnce(&mut Progress) -> T) -> Result<T, FilesError> {
        let mut state = self.master.state(self.term);
        if state.term != self.term {
            return Err(interrupted("another term has begun"));
        }
        let progress = state.patrol.progress(self.node);
        if progress.epoch != self.epoch {
            return Err(interrupted("its disks have changed"));
        }
        Ok(work(progress))
    }

    async fn compare(&self, held: Digest, has_unread: bool) -> Result<(), FilesError> {
        let Self { ref master, term, node, .. } = *self;
        let expected = Query(&master.leader_view(term).await?).digest(node, FileRange::ALL)?;
        self.with_progress(|progress| {
            // In later rounds the counts differ by the files that are being created.
            if !progress.is_compared {
                progress.unidentified = expected.files.saturating_sub(held.files);
            }
        })?;
        if !expected.agrees_with(held, has_unread) {
            self.compare_branches().await?;
        }
        self.with_progress(|progress| {
            progress.is_compared = true;
            progress.unidentified = 0;
        })?;
        self.confirm_damage().await
    }

    async fn compare_branches(&self) -> Result<(), FilesError> {
        let mut after = None;
        loop {
            let branches = self.differences(FileRange::ALL, after).await?;
            for (branch, _) in branches.ranges {
                self.compare_leaves(branch).await?;
            }
            after = branches.through;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn compare_leaves(&self, branch: FileRange) -> Result<(), FilesError> {
        let mut leaves = self.differences(branch, None).await?.ranges.into_iter().peekable();
        let mut lost = 0;
        while leaves.peek().is_some() {
            let mut batch = Vec::new();
            let mut batch_files = 0;
            while let Some((leaf, files)) = leaves.next_if(|_| batch_files < BATCH_FILES) {
                batch.push(leaf);
                batch_files += files.min(BATCH_FILES);
            }
            self.pace(batch_files as usize).await;
            lost += self.compare_files(batch).await?;
        }
        if lost > 0 {
            let node = self.node;
            self.master.host.warn(format_args!(
                "a node has lost replicas or fragments node={node} count={lost}"
            ));
        }
        Ok(())
    }

    async fn differences(
        &self,
        parent: FileRange,
        after: Option<FileRange>,
    ) -> Result<Differences, FilesError> {
        let held = self.ask(InventoryRequest::Digests { parent, after }).await?;
        let expected =
            Query(&self.master.host.view()).digests_of_parts(self.node, parent, after)?;
        self.pace(expected.len().max(held.digests.len())).await;
        Ok(Differences::between(&expected, &held))
    }

    async fn ask(&self, request: InventoryRequest) -> Result<Inventory, FilesError> {
        let inventory = self.master.host.inventory(self.node, request).await?;
        self.with_progress(|_| ())?;
        // An older leader that does not know of its end could still have the node's files removed.
        let inventory = inventory.filter(|inventory| inventory.term == self.term);
        inventory.ok_or_else(|| interrupted("it is listing a disk, or obeys another leader"))
    }

    async fn pace(&self, items: usize) {
        let now = self.master.host.now();
        let wait = self.master.state(self.term).patrol.charge(self.node, now, items);
        self.master.host.sleep(wait).await;
    }

    /// A file is missing only if it was listed before the report was made, and unneeded only if it is not listed
    /// afterwards. So the two are judged by different views. Answers how many files it has logged as lost.
    async fn compare_files(&self, leaves: Vec<FileRange>) -> Result<u64, FilesError> {
        let before = self.master.host.view();
        let held = self.ask(InventoryRequest::Files(leaves.clone())).await?;
        let reported = held.replicas.len() + held.unread.len();
        self.master.state(self.term).patrol.reported_files += reported as u64;
        self.master.detect_rollback(self.term, self.node, &held.unread).await?;
        let lost = self.log_missing(before, &leaves, &held).await?;
        self.with_progress(|progress| {
            progress.unidentified = progress.unidentified.saturating_sub(lost);
        })?;
        for &(leaf, digest) in &held.digests {
            // After the loss of a disk this spares looking up the files of all the other disks.
            let expected = Query(&self.master.host.view()).digest(self.node, leaf)?;
            if !expected.agrees_with(digest, held.has_unread) {
                self.examine(held.replicas_in(leaf)).await?;
            }
        }
        Ok(lost)
    }

    async fn log_missing(
        &self,
        before: SpaceView,
        leaves: &[FileRange],
        held: &Inventory,
    ) -> Result<u64, FilesError> {
        let Self { ref master, term, node, .. } = *self;
        let mut lost = Vec::new();
        let mut layouts = Vec::new();
        for &leaf in leaves {
            for file in Query(&before).files_on(node, leaf)? {
                if held.has(file) || Query(&before).is_lost(node, file)? {
                    continue;
                }
                let Some(layout) = Query(&before).layout(chunk_of(file))? else { continue };
                // The file of an open chunk may be younger than the report, and so may one that is under repair.
                let is_known = master.state(term).damaged.contains(&(file, node));
                let is_under_repair =
                    is_known && master.state(term).scheduler.is_copying(layout.chunk);
                if layout.record.state == ChunkState::Sealed && !is_under_repair {
                    lost.push(file);
                    layouts.push(layout);
                } else if !master.examine_unreported(term, &before, node, file).await? {
                    return Err(interrupted("it does not answer"));
                }
            }
        }
        drop(before);
        master.set_lost(term, node, &lost, true).await?;
        // The queue keeps the most endangered chunks, which the scan of all lost files would reach only in their turn.
        let nodes = master.nodes(term);
        for layout in layouts {
            if let Some(need) = need_of(&layout, &nodes) {
                master.state(term).scheduler.need(master.now(), layout.chunk, need);
            }
        }
        Ok(lost.len() as u64)
    }

    async fn examine(&self, reports: &[ReplicaReport]) -> Result<(), FilesError> {
        let Self { ref master, term, node, .. } = *self;
        let mut found = Vec::new();
        let mut lost = Vec::new();
        let mut orphans = Vec::new();
        for report in reports {
            let file = report.chunk;
            let Some(layout) = Query(&master.host.view()).layout(chunk_of(file))? else {
                orphans.push(*report);
                continue;
            };
            master.examine(term, node, report, &layout).await?;
            let is_faulty = plan::is_faulty(node, report, &layout);
            let is_lost = master.nodes(term).losses.contains(file, node);
            if is_lost && !is_faulty {
                found.push(file);
            } else if is_faulty && !is_lost && !master.state(term).has_room_for_damage() {
                lost.push(file);
            }
        }
        self.with_progress(|_| ())?;
        master.set_lost(term, node, &found, false).await?;
        master.set_lost(term, node, &lost, true).await?;
        master.examine_orphans(term, node, &orphans).await
    }

    /// A file that is whole again agrees with the root, so no report takes its damage back.
    async fn confirm_damage(&self) -> Result<(), FilesError> {
        let Self { ref master, term, node, .. } = *self;
        let damaged = master.state(term).damaged.clone();
        for &(file, holder) in damaged.iter() {
            if holder == node
                && !master.examine_unreported(term, &master.host.view(), node, file).await?
            {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use onefold_files_layout::RangeLevel;
    use onefold_types::ChunkId;

    use super::*;

    fn branch(number: usize, bytes: u64) -> (FileRange, Digest) {
        let file = ChunkId((number as u64) << 18);
        (FileRange::of(RangeLevel::Branch, file), Digest::of_sealed(file, bytes))
    }

    #[test]
    fn pages_are_compared_as_far_as_both_reach_and_lengths_once_they_are_read() {
        let last = FileRange::PARTS_MAX - 1;
        let expected = Vec::from_iter((0..=last).map(|number| branch(number, 5)));
        let digests = Vec::from_iter((1..=last + 1).map(|number| branch(number, 5)));
        let mut held = Inventory { digests, has_unread: true, ..Inventory::default() };
        held.digests[0] = branch(1, 0);
        let through = Some(expected[last].0);
        let ranges = vec![(expected[0].0, 1)];
        assert_eq!(Differences::between(&expected, &held), Differences { ranges, through });

        held.has_unread = false;
        held.digests.truncate(2);
        let ranges = Vec::from_iter(expected[..3].iter().map(|(range, _)| (*range, 1)));
        assert_eq!(
            Differences::between(&expected[..2], &held),
            Differences { ranges, through: None }
        );
    }
}
