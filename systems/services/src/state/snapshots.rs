//! States of services in the cluster's files, for when all who ran one are gone.
//!
//! ```text
//! state/EPOCH.POSITION            a whole state
//! state/EPOCH.POSITION+POSITION   what changed since that one
//! ```
//!
//! The last key counts.

use std::sync::Arc;

use onefold_files::{FileSystem, FilesError};
use onefold_pair::limits::CHUNK_BYTES;
use onefold_pair::{Base, Epoch};

use super::format::{Decoder, Outline, encode_since};
use super::transfer::install;
use crate::bucket::{self, BUCKET};
use crate::context::Context;
use crate::store::Deployment;

/// Bytes that are read at once.
const READ_BYTES: u64 = 8 << 20;

fn prefix(deployment: &Deployment) -> String {
    format!("{}state/", bucket::folder(deployment))
}

/// The last whole snapshot that a primary wrote.
struct Whole {
    epoch: Epoch,
    key: String,
    outline: Outline,
}

/// Writes the snapshots of one service.
#[derive(Default)]
pub(crate) struct Writer {
    whole: Option<Whole>,
}

impl Writer {
    /// Writes a state that is released, restores it once, and only then removes the snapshots before it.
    /// Says how many bytes of memory were written. After a failure the next snapshot is whole.
    pub(crate) async fn write(
        &mut self,
        context: &Arc<Context>,
        deployment: &Deployment,
        epoch: Epoch,
        base: &Base,
    ) -> Result<u64, String> {
        let files = &context.own_files;
        let prefix = prefix(deployment);
        let (position, image) = (base.state.mark().position.0, &base.image);
        let changed_bytes = |since: &Outline| (since.changes(image).len() * CHUNK_BYTES) as u64;
        let is_near =
            |it: &Whole| it.epoch == epoch && changed_bytes(&it.outline) < image.bytes() / 2;
        let earlier = self.whole.take().filter(is_near);
        let (key, since) = match &earlier {
            Some(whole) => (format!("{}+{position:016x}", whole.key), &whole.outline),
            None => (format!("{prefix}{:016x}.{position:016x}", epoch.0), &Outline::default()),
        };
        let bytes = changed_bytes(since);
        let unwritten = |error: FilesError| error.to_string();
        bucket::write(files, &key, encode_since(base, since)).await.map_err(unwritten)?;
        let restored = async { install(context, deployment, read(context, &key).await?).await };
        if let Err(reason) = restored.await.map(drop) {
            bucket::remove(files, &prefix, |other| other == key).await.map_err(unwritten)?;
            return Err(format!("what was written cannot be restored: {reason}"));
        }
        let whole = earlier.unwrap_or_else(|| Whole {
            epoch,
            key: key.clone(),
            outline: Outline::of(image),
        });
        // A primary that was deposed may be late: it removes nothing that came after its own.
        let is_older = |other: &str| other < key.as_str() && other != whole.key;
        bucket::remove(files, &prefix, is_older).await.map_err(unwritten)?;
        self.whole = Some(whole);
        Ok(bytes)
    }
}

/// The last snapshot, if there is one.
pub(crate) async fn last(
    context: &Context,
    deployment: &Deployment,
) -> Result<Option<Base>, String> {
    let keys = bucket::keys(context.files.as_ref(), &prefix(deployment)).await;
    match keys.map_err(|error| format!("its snapshots cannot be listed: {error}"))?.last() {
        Some(key) => read(context, key).await.map(Some),
        None => Ok(None),
    }
}

async fn read(context: &Context, key: &str) -> Result<Base, String> {
    let decoder = match key.split_once('+') {
        Some((whole, _)) => Decoder::since(decode(context, whole, Decoder::default()).await?),
        None => Decoder::default(),
    };
    decode(context, key, decoder).await
}

async fn decode(context: &Context, key: &str, mut decoder: Decoder) -> Result<Base, String> {
    let unreadable = |error: FilesError| format!("its snapshot {key} cannot be read: {error}");
    let file = context.files.open(BUCKET, key).await.map_err(unreadable)?;
    let mut offset = 0;
    while offset < file.info().size {
        let piece = file.read_bytes(offset..offset + READ_BYTES).await.map_err(unreadable)?;
        decoder.push(&piece).map_err(|error| error.to_string())?;
        offset += READ_BYTES;
    }
    decoder.finish().map_err(|error| error.to_string())
}
