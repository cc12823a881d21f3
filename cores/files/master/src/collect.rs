//! Giving space back: what was removed long ago, rows that nobody owns, chunks without references.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_chunkserver::ChunkError;
use onefold_files_host::Host;
use onefold_files_namespace::{COMMAND_CHUNKS_MAX, Chore, Command, Query, Reply};
use onefold_types::{ChunkId, NodeId};

use super::Master;

/// Ticks between two looks for garbage.
const COLLECT_EVERY: u64 = 5;

/// How long each kind of work may take in one look.
const WORK: Duration = Duration::from_secs(2);

/// How long a new leader waits at most for the patrol's first rounds, which would show a rollback.
const FIRST_ROUNDS_WAIT_MS: u64 = 300_000;

impl<H: Host> Master<H> {
    /// Does what is due of all this.
    pub(super) async fn collect(&self, term: u64) -> Result<(), FilesError> {
        let tick = {
            let mut state = self.state(term);
            state.ticks += 1;
            state.ticks
        };
        if !tick.is_multiple_of(COLLECT_EVERY) {
            return Ok(());
        }
        let may_delete = !self.holds_deletions(term) && !self.awaits_first_rounds(term);
        if may_delete {
            self.purge_early(term).await?;
        }
        for chore in Chore::on_rows(self.config.undelete_grace) {
            if let Some(command) = self.step_of(chore)? {
                self.repeat(&command).await?;
            }
        }
        if !may_delete {
            return Ok(());
        }
        let grace = self.config.garbage_grace;
        self.collect_chunks(term, Chore::Collect(grace)).await?;
        if self.lacks_room(term) {
            // If the clocks are wrong, this fails a reader of a removed file. Waiting fails every writer.
            self.collect_chunks(term, Chore::CollectEarly(grace)).await?;
        }
        Ok(())
    }

    fn awaits_first_rounds(&self, term: u64) -> bool {
        let alive = self.alive(term);
        let now = self.now();
        let state = self.state(term);
        now < state.since_ms + FIRST_ROUNDS_WAIT_MS && state.patrol.doubts_any(alive.iter())
    }

    fn step_of(&self, chore: Chore) -> Result<Option<Command>, FilesError> {
        chore.step(&Query(&self.host.view()), self.host.cluster_time())
    }

    /// Runs a command until it has nothing more to do, or has done enough for now.
    async fn repeat(&self, command: &Command) -> Result<(), FilesError> {
        let until = self.host.now() + WORK;
        while self.host.run(command).await? == (Reply::Progress { more: true })
            && self.host.now() < until
        {}
        Ok(())
    }

    /// Forgets chunks that nothing has referred to for the time of grace, and removes their
    /// replicas. What is not removed now is found by the reports.
    async fn collect_chunks(&self, term: u64, chore: Chore) -> Result<(), FilesError> {
        let until = self.host.now() + WORK;
        while self.host.now() < until
            && let Some(collect) = self.step_of(chore)?
        {
            let Reply::Collected(chunks) = self.host.run(&collect).await? else { break };
            let mut replicas: BTreeMap<NodeId, Vec<ChunkId>> = BTreeMap::new();
            for (chunk, nodes) in &chunks {
                nodes.iter().for_each(|node| replicas.entry(*node).or_default().push(*chunk));
            }
            // Repair waits for this, so it does not wait for silent nodes.
            let nodes = self.nodes(term);
            replicas.retain(|node, _| nodes.alive.contains(node));
            join_all(replicas.into_iter().map(|(node, all)| self.delete_all(term, node, all)))
                .await;
            if chunks.len() < COMMAND_CHUNKS_MAX {
                break;
            }
        }
        Ok(())
    }

    async fn delete_all(&self, term: u64, node: NodeId, chunks: Vec<ChunkId>) {
        for chunk in chunks {
            let Err(error) = self.delete_replica(term, node, chunk).await else { continue };
            self.host.debug(format_args!(
                "a dead replica stays for now chunk={chunk} node={node} error={error}"
            ));
            if matches!(error, ChunkError::Unreachable { .. }) {
                return;
            }
        }
    }
}
