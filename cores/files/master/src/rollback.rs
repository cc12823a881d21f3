//! A root that is older than the chunks on the disks: new chunks get ids that no other history has, and nothing is
//! deleted until an operator accepts the loss (`docs/decisions/0107-orphans.md`).

use onefold_files_api::FilesError;
use onefold_files_erasure::chunk_of;
use onefold_files_host::Host;
use onefold_files_layout::scramble;
use onefold_files_namespace::{Query, StorageCommand};
use onefold_types::{ChunkId, Feature, NodeId};

use super::Master;

/// A machine that resumes from a snapshot of its memory goes on in the same term. Only its wall clock jumps, by more than this.
const CLOCK_JUMP_MS: u64 = 30_000;

/// Soft state of one leadership.
#[derive(Default)]
pub(super) struct State {
    /// How far the wall clock was ahead of the monotonic one when this leader last skipped numbers.
    clock_offset_ms: Option<u64>,
    /// The newest chunk that has proved a rollback. It holds deletions until the root has logged that, which needs level 5.
    evidence: Option<ChunkId>,
}

impl<H: Host> Master<H> {
    /// Has the root pass the ids that another history may have used, unless this leader has done so.
    pub(super) async fn skip_numbers(&self, term: u64) -> Result<(), FilesError> {
        let numbering = Query(&self.leader_view(term).await?).numbering()?;
        // After a start, the root shows the level sooner than the node hears of it.
        if numbering.is_none() && !self.host.allows(Feature::UniqueChunkIds) {
            return Ok(());
        }
        let wall_ms = self.host.own_time().0;
        let offset_ms = wall_ms.saturating_sub(self.now());
        let former_offset_ms = self.state(term).rollback.clock_offset_ms;
        let has_skipped =
            former_offset_ms.is_some_and(|former| former.abs_diff(offset_ms) < CLOCK_JUMP_MS);
        if has_skipped && !numbering.unwrap_or_default().has_lost_commands {
            return Ok(());
        }
        let random = scramble(scramble(wall_ms) ^ u64::from(self.host.now().subsec_nanos()));
        self.host.run(&StorageCommand::SkipNumbers { random }.into()).await?;
        let mut state = self.state(term);
        if state.term == term {
            state.rollback.clock_offset_ms = Some(offset_ms);
        }
        Ok(())
    }

    /// Looks for ids among a node's files that the root has never given out.
    pub(super) async fn detect_rollback(
        &self,
        term: u64,
        node: NodeId,
        files: &[ChunkId],
    ) -> Result<(), FilesError> {
        let view = self.host.view();
        let mut newest = None;
        for chunk in files.iter().copied().map(chunk_of) {
            if Query(&view).proves_rollback(chunk)? {
                newest = newest.max(Some(chunk));
            }
        }
        let Some(chunk) = newest else { return Ok(()) };
        if !self.holds_deletions(term) {
            self.host.warn(format_args!(
                "a chunk is newer than the metadata of files, which comes from older data directories; no chunk is \
                 deleted from now on, and `onefold doctor` says what to do chunk={chunk} node={node}"
            ));
        }
        {
            let state = &mut self.state(term).rollback;
            state.evidence = state.evidence.max(newest);
        }
        let Some(numbering) = Query(&view).numbering()? else { return Ok(()) };
        if !numbering.is_rolled_back || chunk.0 > Query(&view).counters()?.last_id {
            self.host.run(&StorageCommand::NoteRollback { chunk }.into()).await?;
        }
        Ok(())
    }

    /// Whether the root is older than the chunks, as far as this node knows.
    ///
    /// # Errors
    /// When the root cannot be read.
    pub fn is_rolled_back(&self) -> Result<bool, FilesError> {
        self.host.term().map_or(Ok(false), |term| self.knows_rollback(term))
    }

    /// Whether every file has to stay as it is, since newer metadata may refer to it. In doubt it has.
    pub(super) fn holds_deletions(&self, term: u64) -> bool {
        self.knows_rollback(term).unwrap_or(true)
    }

    fn knows_rollback(&self, term: u64) -> Result<bool, FilesError> {
        let view = self.host.view();
        if Query(&view).numbering()?.is_some_and(|numbering| numbering.is_rolled_back) {
            return Ok(true);
        }
        let evidence = self.state(term).rollback.evidence;
        evidence.map_or(Ok(false), |chunk| Query(&view).proves_rollback(chunk))
    }
}
