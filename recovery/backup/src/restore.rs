//! A backup as an image that a cluster can load.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::{BoxFuture, Shared};
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, stream};
use onefold_image::{Blob, ImageError, Manifest, Missing, Part, Source};
use parking_lot::Mutex;

use crate::index::{Index, Number, cover};
use crate::listing::{Listings, for_loader};
use crate::lock::Lock;
use crate::{Backup, Choice, Error, Meter, Repository};

/// Pieces of gathered blobs that are kept. Files in their order come from as many pieces in turn as
/// backups added to them.
const CACHED_PIECES: usize = 128;

/// Why a backup lists a file and lacks its data.
pub(crate) const NEVER_STORED: &str = "it could not be read when the backup was made";

type Reading = Shared<BoxFuture<'static, Result<Bytes, ImageError>>>;

/// An opened backup. No prune takes its packs while it is open, if the target can be written.
pub struct Stored {
    repository: Repository,
    backup: Backup,
    index: Index,
    meter: Arc<Meter>,
    /// What was used last comes first.
    cache: Mutex<VecDeque<(Number, Reading)>>,
    _lock: Option<Lock>,
}

impl Repository {
    /// Opens a backup, to be passed to [`onefold_image::load`].
    ///
    /// # Errors
    /// When there is no such backup, or both copies of its head or index are damaged.
    pub async fn stored(&self, choice: Choice, meter: Arc<Meter>) -> Result<Stored, Error> {
        let _lock = Lock::for_reading(self).await;
        let backup = self.choose(choice).await?;
        let repository = self.recovering();
        let index = Index::of(&repository, &backup).await?;
        meter.begin(backup.bytes);
        Ok(Stored { repository, backup, index, meter, cache: Mutex::default(), _lock })
    }
}

impl Stored {
    /// Its head.
    pub fn backup(&self) -> &Backup {
        &self.backup
    }

    /// Whether a blob was stored. Only reading it shows whether it is still intact.
    pub fn has(&self, blob: Blob) -> bool {
        cover(&self.index.blobs, blob).is_some()
    }

    /// Looks whether any of its packs is archived, so that a restore does not stop half way for that.
    ///
    /// # Errors
    /// When one is, or the target fails.
    pub async fn check_archived(&self) -> Result<(), Error> {
        let packs = self.repository.readable_packs().await?;
        self.index.pieces.all().iter().try_for_each(|piece| packs.check_archived(piece.pack))
    }

    fn read(&self, number: Number) -> BoxFuture<'static, Result<Bytes, ImageError>> {
        let (repository, piece) = (self.repository.clone(), self.index.pieces.get(number));
        async move { repository.read(piece).await.map_err(for_loader) }.boxed()
    }

    fn read_cached(&self, number: Number) -> Reading {
        let mut cache = self.cache.lock();
        let found = cache.iter().position(|(cached, _)| *cached == number);
        let reading = match found.and_then(|at| cache.remove(at)) {
            Some((_, reading)) => reading,
            None => self.read(number).shared(),
        };
        cache.push_front((number, reading.clone()));
        cache.truncate(CACHED_PIECES);
        reading
    }

    fn lacks(&self, what: impl std::fmt::Display) -> ImageError {
        ImageError::Damaged(format!("backup {} lacks {what}", self.backup.name))
    }
}

#[async_trait]
impl Source for Stored {
    fn manifest(&self) -> &Manifest {
        &self.backup.image
    }

    fn pages(&self, part: &Part) -> BoxStream<'_, Result<Bytes, ImageError>> {
        let listings =
            Listings { repository: &self.repository, index: &self.index, meter: &self.meter };
        listings.pages(part).unwrap_or_else(|| stream::iter([Err(self.lacks(part))]).boxed())
    }

    async fn uncopied(&self) -> Result<Missing, ImageError> {
        Ok(self.backup.uncopied.clone())
    }

    async fn blob(&self, blob: Blob) -> Result<Bytes, ImageError> {
        let spans = cover(&self.index.blobs, blob)
            .ok_or_else(|| ImageError::Unreadable(NEVER_STORED.to_owned()))?;
        self.meter.pass(blob.length.into()).await;
        let mut parts = Vec::new();
        for (span, place) in spans {
            let piece = match self.index.pieces.get(place.piece).plain_bytes == span.length {
                true => self.read(place.piece).await,
                false => self.read_cached(place.piece).await,
            };
            let start = place.offset as usize;
            parts.push(piece?.slice(start..start + span.length as usize));
        }
        Ok(if parts.len() == 1 { parts.remove(0) } else { parts.concat().into() })
    }
}
