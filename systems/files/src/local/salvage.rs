//! Moves intact files out of chunks that no repair can make whole.
//!
//! A chunk that has lost a block on all its replicas cannot be copied. Once the file of that block is deleted or
//! restored, its neighbours move to new chunks, and the damaged one becomes garbage.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use onefold_files_chunkserver::Filling;
use onefold_files_namespace::Query;
use onefold_types::GroupId;
use tokio::time::Instant;

use super::LocalFiles;
use crate::api::FilesError;

/// The least time between two passes over a group that stays clean. Each asks the master.
const PASS_INTERVAL: Duration = Duration::from_secs(600);

/// The most chunks that one pass empties.
const CHUNKS_MAX: usize = 64;

impl LocalFiles {
    /// Salvages in each group that this node leads, when its check has become clean. Never ends.
    pub(super) async fn salvage_forever(self) {
        let mut passes = BTreeMap::<GroupId, Instant>::new();
        let mut rounds = self.check_rounds.last.subscribe();
        while rounds.changed().await.is_ok() {
            let mut clean = rounds.borrow().clone();
            clean.retain(|_, round| round.summary.is_clean() && round.summary.files > 0);
            passes.retain(|group, at| clean.contains_key(group) && at.elapsed() < PASS_INTERVAL);
            clean.retain(|group, _| !passes.contains_key(group));
            for group in clean.into_keys() {
                if let Err(error) = self.salvage(group).await {
                    tracing::info!(%error, "files stay in damaged chunks for now");
                }
                passes.insert(group, Instant::now());
            }
        }
    }

    async fn salvage(&self, group: GroupId) -> Result<(), FilesError> {
        let stock = self.leader.stock().await?;
        // A node that is down may have an intact replica.
        let is_awaited = |node| !stock.usage.leaving.contains_key(node);
        if stock.usage.servers.iter().any(|server| !server.alive && is_awaited(&server.node)) {
            return Ok(());
        }
        let group = self.groups().access(group);
        let view = group.own_view().await?;
        let mut chunks = BTreeSet::new();
        for &chunk in &stock.unavailable {
            if Query(&view).chunk(chunk)?.is_some_and(|record| record.referenced_bytes > 0) {
                chunks.insert(chunk);
            }
            if chunks.len() == CHUNKS_MAX {
                break;
            }
        }
        drop(view);
        if !chunks.is_empty() {
            let bytes = self.empty(&group, &chunks, Filling::Data).await?;
            tracing::info!(bytes, "moved intact files out of damaged chunks");
        }
        Ok(())
    }
}
