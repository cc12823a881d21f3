//! Reading the blobs of a running cluster, and telling a blob that is lost from a cluster that does not answer.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_transport::RemoteCode;
use onefold_types::Feature;
use parking_lot::Mutex;

use crate::methods::{GetStamps, Taken};
use crate::{Blob, Cluster, ImageError};

/// After so many failures in a row, the rest of an unavailable chunk is not tried. Each attempt takes seconds.
const FAILURES_MAX: u32 = 16;

/// The most unavailable chunks that are remembered.
const CHUNKS_MAX: usize = 100_000;

/// Reads the blobs of one image.
#[derive(Default)]
pub(crate) struct BlobReader {
    /// How often each chunk was unavailable since it was last read.
    failures: Mutex<BTreeMap<u64, u32>>,
}

impl BlobReader {
    pub(crate) async fn read(
        &self,
        cluster: &Cluster,
        image: &Taken,
        blob: Blob,
    ) -> Result<Bytes, ImageError> {
        let chunk = blob.extent().chunk;
        if self.failures.lock().get(&blob.chunk) >= Some(&FAILURES_MAX) {
            return Err(ImageError::Unreadable(format!("chunk {chunk} is unavailable")));
        }
        // Nodes that only restart are waited for once, and not for each of their chunks.
        let is_patient = self.failures.lock().is_empty();
        let error = match cluster.read_blob(blob, is_patient).await {
            Ok(bytes) => {
                self.failures.lock().remove(&blob.chunk);
                return Ok(bytes);
            }
            Err(error) => error,
        };
        let is_unavailable = error.remote_code() == Some(RemoteCode::Unavailable);
        let is_corrupt = error.remote_code() == Some(RemoteCode::Conflict);
        if !(is_unavailable || is_corrupt) || !cluster.has(Feature::PartialImages).await? {
            return Err(error.into());
        }
        if is_unavailable {
            // This call fails if the nodes have let go of the image, and so of the chunks of removed files.
            cluster.ask::<GetStamps>(&(image.id, image.files)).await?;
            let mut failures = self.failures.lock();
            if failures.len() >= CHUNKS_MAX {
                failures.pop_first();
            }
            *failures.entry(blob.chunk).or_default() += 1;
        }
        Err(ImageError::Unreadable(error.to_string()))
    }
}
