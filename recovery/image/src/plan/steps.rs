//! Gathering the steps of a bucket into commands, while the bytes of several files are being copied.

use futures::future::{BoxFuture, ready};
use futures::stream::FuturesOrdered;
use futures::{FutureExt, StreamExt};
use onefold_files::image::{BucketEntry, LoadStep, Slot};
use onefold_files::limits::FILE_BYTES_MAX;

use super::omissions::{Omissions, Planned};
use crate::loader::{STEP_BYTES, STEP_ITEMS};
use crate::pages::Entries;
use crate::{ImageError, Sink, Source, Step};

/// Files that are copied at once.
const FILES_AT_ONCE: usize = 16;

pub(super) type Later<'a> = BoxFuture<'a, Result<Planned, ImageError>>;

/// Steps in their order: those whose bytes are on their way, and a command's worth of those that are ready.
pub(super) struct Steps<'a> {
    sink: &'a mut dyn Sink,
    coming: FuturesOrdered<Later<'a>>,
    ready: Vec<LoadStep>,
    omissions: Omissions,
    bytes: usize,
    file_bytes: u64,
}

impl<'a> Steps<'a> {
    pub(super) fn new(sink: &'a mut dyn Sink, source: &dyn Source) -> Self {
        let omissions = Omissions::new(source.manifest().last_number, source.manifest().taken);
        Self {
            sink,
            omissions,
            coming: FuturesOrdered::new(),
            ready: Vec::new(),
            bytes: 0,
            file_bytes: 0,
        }
    }

    pub(super) async fn push(&mut self, step: LoadStep) -> Result<(), ImageError> {
        self.push_later(ready(Ok(Planned::Step(step.into()))).boxed()).await
    }

    pub(super) async fn push_later(&mut self, step: Later<'a>) -> Result<(), ImageError> {
        self.coming.push_back(step);
        self.settle(FILES_AT_ONCE - 1).await
    }

    /// Notes that the latest version of a key was in a page that is lost.
    pub(super) async fn omit_latest(&mut self, key: &str) -> Result<(), ImageError> {
        let slot = Slot { key: key.to_owned(), sequence: None };
        self.push_later(ready(Ok(Planned::Omitted { slot, is_occupied: false })).boxed()).await
    }

    /// Takes the records of a slot from a listing, as far as they follow each other without a gap.
    pub(super) async fn push_records(
        &mut self,
        bucket: &str,
        slot: &Slot,
        listing: &mut Entries<'_, BucketEntry>,
    ) -> Result<(), ImageError> {
        let mut next = 0;
        loop {
            let follows = move |entry: &BucketEntry| match entry {
                BucketEntry::Records(records) => records.slot == *slot && records.first == next,
                _ => false,
            };
            let Some(BucketEntry::Records(records)) = listing.take_if(follows).await? else {
                return Ok(());
            };
            next += records.lengths.len() as u64;
            self.push(LoadStep::Records(bucket.to_owned(), records)).await?;
        }
    }

    async fn settle(&mut self, left: usize) -> Result<(), ImageError> {
        while self.coming.len() > left
            && let Some(planned) = self.coming.next().await
        {
            for step in self.omissions.admit(planned?) {
                self.gather(step).await?;
            }
        }
        Ok(())
    }

    async fn gather(&mut self, step: LoadStep) -> Result<(), ImageError> {
        let bytes = postcard::to_allocvec(&step).map_or(0, |bytes| bytes.len());
        let file_bytes = if let LoadStep::Put(_, it) = &step { it.content.size() } else { 0 };
        // A standby has one file refer to all bytes of a command.
        if self.bytes + bytes > STEP_BYTES
            || self.ready.len() >= STEP_ITEMS
            || self.file_bytes + file_bytes > FILE_BYTES_MAX
        {
            self.flush().await?;
        }
        (self.bytes, self.file_bytes) = (self.bytes + bytes, self.file_bytes + file_bytes);
        self.ready.push(step);
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), ImageError> {
        (self.bytes, self.file_bytes) = (0, 0);
        match std::mem::take(&mut self.ready) {
            none if none.is_empty() => Ok(()),
            steps => self.sink.push(Step::Files(steps)).await,
        }
    }

    pub(super) async fn finish(mut self) -> Result<(), ImageError> {
        self.settle(0).await?;
        self.flush().await
    }
}
