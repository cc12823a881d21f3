//! The check before a commit: the chunks that a file is about to refer to still have a replica.
//!
//! The namespace cannot make this check. A record keeps its replicas until others have replaced them,
//! so it also lists those that are lost. The writer therefore asks the chunkservers.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::stream::{self, FuturesUnordered};
use futures_util::{StreamExt, TryStreamExt};
use onefold_files_api::FilesError;
use onefold_files_api::content::Extent;
use onefold_files_chunkserver::Request;
use onefold_files_host::Host;
use onefold_files_layout::{ChunkState, Layout};
use onefold_types::ChunkId;

/// Chunks that are asked about at once.
const CHUNKS_AT_ONCE: usize = 32;

/// Rounds over the replicas of a chunk: a node may be restarting, or a repair under way.
const ROUNDS_MAX: u32 = 6;

/// The pause before the second round, doubled for each further one.
const ROUND_PAUSE: Duration = Duration::from_millis(100);

/// Why stored bytes must not be committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unconfirmed {
    /// No node has the bytes in this chunk any more.
    Lost(ChunkId),
    /// The nodes that may have them, or the namespace, do not answer.
    Unreachable(FilesError),
}

impl From<FilesError> for Unconfirmed {
    fn from(error: FilesError) -> Self {
        Self::Unreachable(error)
    }
}

impl From<Unconfirmed> for FilesError {
    fn from(unconfirmed: Unconfirmed) -> Self {
        match unconfirmed {
            Unconfirmed::Lost(chunk) => Self::Unavailable {
                reason: format!(
                    "every replica of chunk {chunk} was lost before the write was finished, so the \
                     data has to be written again"
                ),
            },
            Unconfirmed::Unreachable(error) => error,
        }
    }
}

/// Makes sure that a running node has an undamaged replica of each of the extents.
///
/// # Errors
/// For the first chunk of which none was found.
pub async fn confirm(host: &impl Host, extents: &[Extent]) -> Result<(), Unconfirmed> {
    let mut ends = BTreeMap::new();
    for extent in extents.iter().filter(|extent| !extent.is_zeros()) {
        let end = ends.entry(extent.chunk).or_insert(0);
        *end = extent.end().max(*end);
    }
    let checks = stream::iter(ends).map(|(chunk, end)| confirm_chunk(host, chunk, end));
    checks.buffer_unordered(CHUNKS_AT_ONCE).try_collect::<Vec<()>>().await.map(drop)
}

async fn confirm_chunk(host: &impl Host, chunk: ChunkId, end: u64) -> Result<(), Unconfirmed> {
    // A record that lags nearly always names a good replica. Only a refusal needs the newest one.
    let known = host.chunk(chunk, false).await?;
    let mut outcome = find_replica(host, chunk, known, end).await;
    for round in 0..ROUNDS_MAX - 1 {
        if outcome.is_ok() {
            break;
        }
        host.sleep(ROUND_PAUSE * (1 << round)).await;
        let record = host.chunk(chunk, true).await?;
        outcome = find_replica(host, chunk, record, end).await;
    }
    outcome
}

/// Asks all holders at once, until a replica or K fragments have the chunk up to `end`.
async fn find_replica(
    host: &impl Host,
    chunk: ChunkId,
    layout: Option<Layout>,
    end: u64,
) -> Result<(), Unconfirmed> {
    let layout =
        layout.filter(|it| it.record.state != ChunkState::Sealed || it.record.length >= end);
    let layout = layout.ok_or(Unconfirmed::Lost(chunk))?;
    let mut answers: FuturesUnordered<_> = layout
        .files()
        .into_iter()
        .map(|(file, node)| host.ask(node, Request::Stat(file)))
        .collect();
    let mut needed = layout.files_needed();
    let mut problem = Unconfirmed::Lost(chunk);
    while let Some(answer) = answers.next().await {
        match answer.map(|answer| answer.found()) {
            Ok(Some(file)) if !file.damaged && layout.covered_by(file.length) >= end => {
                needed -= 1;
                if needed == 0 {
                    return Ok(());
                }
            }
            Ok(_) => {}
            Err(error) => problem = Unconfirmed::Unreachable(error.into()),
        }
    }
    Err(problem)
}
