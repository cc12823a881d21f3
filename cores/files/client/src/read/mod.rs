//! Reading pieces of files: each from the nearest replica that has it, or from its fragment.

mod fragments;
mod hedge;
mod holders;
mod latencies;
mod open_files;
mod race;
mod replicas;
mod shared;

use alloc::format;
use alloc::sync::Arc;
use alloc::vec;
use core::time::Duration;

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_files_api::content::Extent;
use onefold_files_chunkserver::read::request;
use onefold_files_host::{Host, Shared};
use onefold_types::retry::RetryPolicy;

pub use self::open_files::{OpenFiles, keep_chunks};
pub use self::replicas::Counts;
use self::replicas::State;

/// Rounds over all replicas before a read fails.
const ROUNDS_MAX: u32 = 6;

/// The pauses between two rounds.
const ROUND_RETRIES: RetryPolicy =
    RetryPolicy::doubling(Duration::from_millis(100), Duration::from_secs(2));

/// Reads chunks on behalf of a node. Cheap to clone.
#[derive(Clone)]
pub struct ChunkReader<H: Host> {
    host: H,
    state: Shared<H, State>,
}

impl<H: Host> ChunkReader<H> {
    /// A reader that knows nothing yet of how fast nodes are.
    pub fn new(host: H) -> Self {
        Self { host, state: Arc::default() }
    }

    /// The bytes of a piece, verified, from whichever replica gives them.
    ///
    /// # Errors
    /// When its chunk is gone, or no replica gave it in several rounds.
    pub async fn read(&self, piece: Extent) -> Result<Bytes, FilesError> {
        if piece.is_zeros() {
            return Ok(vec![0; piece.length as usize].into());
        }
        let mut problem = None;
        for round in 0..ROUNDS_MAX {
            // A record that lags is nearly always enough: where bytes are changes rarely, and no replica
            // serves wrong ones.
            let Some(layout) = self.host.chunk(piece.chunk, round > 0).await? else {
                if round == 0 {
                    continue;
                }
                let chunk = piece.chunk;
                let reason = format!("chunk {chunk} is gone: its file was removed or replaced");
                return Err(FilesError::Unavailable { reason });
            };
            let read = match layout.coded() {
                Some(coded) => self.read_coded(coded, piece).await,
                None => {
                    let request = request(piece, &layout.record);
                    self.read_any(&layout.record.replicas, request).await.map_err(FilesError::from)
                }
            };
            match read {
                Ok(bytes) => return Ok(bytes),
                Err(error) => problem = Some(error),
            }
            if round + 1 < ROUNDS_MAX {
                self.host.sleep(ROUND_RETRIES.pause(round)).await;
            }
        }
        Err(problem.expect("the last round found a record"))
    }
}
