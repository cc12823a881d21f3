//! Packing: each group's leader moves the bytes of cold small files from the table into chunks.
//!
//! In the table, a file survives what its group does. So it leaves only for a chunk that survives as much at that
//! moment, and only if its bucket's setting keeps it so. A setting that asks for less gets that, but never less than
//! three copies survive.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use onefold_files_api::Totals;
use onefold_files_erasure::CELL_BYTES;
use onefold_files_master::tolerance;
use onefold_files_namespace::{Lookup, PackBatch, Query, Reply};
use onefold_replica::{Consistency, Group};
use onefold_types::limits::CHUNK_REPLICAS;
use onefold_types::{Feature, GroupId};
use onefold_worker::{Worker, try_blocking};
use tokio::task::JoinError;
use tokio::time::sleep;

use super::LocalFiles;
use crate::api::FilesError;
use crate::content::Content;
use crate::groups::GroupAccess;
use crate::storage::{Storage, Tolerance};

/// Pause between two looks for buckets that are due.
const EVERY: Duration = Duration::from_secs(60);

/// Files or changes that are looked at in one view.
const PAGE_ROWS: usize = 4096;

/// Bytes of a batch, or as many whole stripes as fit. That is at least one of any code.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// Searching and committing are each followed by a rest of so many times their duration.
const REST_FACTOR: u32 = 4;

/// What a node has packed since it started.
#[derive(Debug, Default)]
pub(super) struct PackingCounts {
    files: AtomicU64,
    bytes: AtomicU64,
}

/// Where a bucket's files go.
#[derive(Clone, Copy)]
struct Destination {
    storage: Storage,
    /// What each chunk has to survive.
    needed: Tolerance,
    /// Bytes of a stripe, where copies would not survive that.
    stripe_bytes: Option<usize>,
}

/// What the master has said of each setting in one turn of the buckets.
type Destinations = BTreeMap<Storage, Option<Destination>>;

fn covers(given: Tolerance, needed: Tolerance) -> bool {
    given.disks >= needed.disks
        && given.nodes >= needed.nodes
        && given.racks >= needed.racks
        && given.zones >= needed.zones
}

/// The most that a packed file has to survive in a bucket with this setting, however large its group is.
fn ceiling(storage: Storage) -> Tolerance {
    let of_copies = CHUNK_REPLICAS as u32 - 1;
    let losses = match storage {
        Storage::Copies => of_copies,
        Storage::Code(code) => of_copies.max(code.parity() as u32),
        _ => u32::MAX,
    };
    Tolerance::new(losses, losses, losses, losses)
}

impl Destination {
    fn batch_bytes(self) -> usize {
        self.stripe_bytes.map_or(BATCH_BYTES_MAX, |stripe| BATCH_BYTES_MAX / stripe * stripe)
    }

    /// How many bytes are written for a batch. Nothing if they would be so empty that compaction copies them again.
    fn padded(self, bytes: usize) -> Option<usize> {
        let padded = self.stripe_bytes.map_or(bytes, |stripe| bytes.next_multiple_of(stripe));
        (bytes > padded / 2).then_some(padded)
    }
}

impl LocalFiles {
    /// The small files that this node has moved into chunks since it started.
    #[doc(hidden)]
    pub fn packed(&self) -> Totals {
        let PackingCounts { files, bytes } = &*self.packing_counts;
        Totals { files: files.load(Ordering::Relaxed), bytes: bytes.load(Ordering::Relaxed) }
    }

    /// Packs the files that are `age` old whenever this node leads their group. Never ends.
    pub(super) async fn pack_forever(self, age: Duration, worker: Worker) {
        loop {
            sleep(EVERY.min(age)).await;
            let mut outcome = Ok(());
            if self.groups().has(Feature::PackedFiles) {
                for (group, replica) in self.groups().led() {
                    outcome = outcome.and(self.pack_group(&group, &replica, age, &worker).await);
                }
            }
            worker.record(&outcome);
        }
    }

    /// The buckets take turns, a batch at a time, so that a large one holds no other up.
    async fn pack_group(
        &self,
        group: &GroupAccess,
        replica: &Group,
        age: Duration,
        worker: &Worker,
    ) -> Result<(), FilesError> {
        let summaries = Query(&replica.view()).summaries()?;
        let mut buckets = Vec::from_iter(summaries.into_iter().map(|summary| summary.name));
        let mut outcome = Ok(());
        while !buckets.is_empty() && group.led().is_some() {
            let mut destinations = Destinations::new();
            for bucket in std::mem::take(&mut buckets) {
                let now = replica.time_or_own_clock().latest();
                let due = Query(&replica.view()).due_batch(&bucket, now, age)?;
                let Some(batch) = due else { continue };
                let packing = async {
                    let destination =
                        self.destination_of(replica, &bucket, &mut destinations).await?;
                    let Some(destination) = destination else { return Ok(false) };
                    let _busy = worker.busy();
                    self.pack_batch(group.id(), replica, &bucket, destination, batch).await
                };
                match packing.await {
                    Ok(true) => buckets.push(bucket),
                    // A full cluster has its own warning, and the files are safe where they are.
                    Ok(false)
                    | Err(FilesError::NoSuchBucket { .. } | FilesError::NoSpace { .. }) => {}
                    Err(error) => outcome = Err(error),
                }
            }
        }
        outcome
    }

    /// Says whether the bucket's pass has more to do.
    async fn pack_batch(
        &self,
        group: GroupId,
        replica: &Group,
        bucket: &str,
        destination: Destination,
        batch: PackBatch,
    ) -> Result<bool, FilesError> {
        let mut batch = gather(replica, batch, destination.batch_bytes()).await?;
        let mut bytes = batch.take_bytes();
        if let Some(padded) = destination.padded(bytes.len()) {
            bytes.resize(padded, 0);
            // Holds the chunks until the files refer to them.
            let mut writer = self.pools.writer(bucket, destination.storage, &self.held);
            writer.submit_all(bytes.into()).await?;
            let stored = writer.settle().await?;
            if !self.survives(&stored, destination.needed).await? {
                tracing::info!(
                    bucket,
                    "small files stay in the table until more nodes take chunks"
                );
                return Ok(false);
            }
            for command in batch.commands(stored.clone()) {
                writer.confirm(&stored.extents).await?;
                let began = Instant::now();
                let reply = self.commands.router().run_in(group, &command, None).await;
                // A snapshot in a bucket with another setting may share the rows.
                self.groups().compacted.write().insert(group);
                if let Reply::Totals(packed) = reply? {
                    self.packing_counts.files.fetch_add(packed.files, Ordering::Relaxed);
                    self.packing_counts.bytes.fetch_add(packed.bytes, Ordering::Relaxed);
                }
                sleep(began.elapsed().min(EVERY) * REST_FACTOR).await;
            }
        }
        self.commands.router().run_in(group, &batch.progress(), None).await?;
        Ok(!batch.ends_pass())
    }

    async fn destination_of(
        &self,
        replica: &Group,
        bucket: &str,
        known: &mut Destinations,
    ) -> Result<Option<Destination>, FilesError> {
        let lookup = Lookup::WriteSettings(bucket.to_owned());
        let (_, storage): (bool, Storage) =
            self.commands.look_up(lookup, Consistency::Local).await?;
        if let Some(destination) = known.get(&storage) {
            return Ok(*destination);
        }
        let destination = self.destination(replica, storage).await?;
        known.insert(storage, destination);
        Ok(destination)
    }

    /// Nothing if the chunks of this setting survive too little.
    async fn destination(
        &self,
        replica: &Group,
        storage: Storage,
    ) -> Result<Option<Destination>, FilesError> {
        let voters = Vec::from_iter(replica.status().voters);
        let locations = self.host().0.locations.read().clone();
        let of_group = tolerance(&voters, voters.len() / 2 + 1, &locations);
        let mut needed = of_group.and(ceiling(storage));
        let disks = self.host().0.chunks.store().replicas().writable_disks();
        let is_alone_with_disks = voters.len() == 1 && disks > 1;
        if is_alone_with_disks {
            // The table outlasts every disk that has only chunks.
            needed.disks = 1;
        }
        let info = self.leader.describe(storage).await?;
        if !covers(info.tolerance, needed) {
            return Ok(None);
        }
        let needs_code = is_alone_with_disks || needed.disks as usize >= CHUNK_REPLICAS;
        let code = info.code.filter(|_| needs_code);
        let stripe_bytes = code.map(|code| code.data() * CELL_BYTES as usize);
        Ok(Some(Destination { storage, needed, stripe_bytes }))
    }

    /// A writer takes fewer copies, or copies in place of a code, while nodes are missing.
    async fn survives(&self, stored: &Content, needed: Tolerance) -> Result<bool, FilesError> {
        let locations = self.host().0.locations.read().clone();
        for chunk in BTreeSet::from_iter(stored.extents.iter().map(|extent| extent.chunk)) {
            let Some(layout) = self.commands.chunk(chunk, true).await? else { return Ok(false) };
            let holders = Vec::from_iter(layout.files().into_iter().map(|(_, node)| node));
            if !covers(tolerance(&holders, layout.files_needed(), &locations), needed) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

async fn gather(
    replica: &Group,
    mut batch: PackBatch,
    bytes_max: usize,
) -> Result<PackBatch, FilesError> {
    let unfinished = |error: JoinError| FilesError::Internal { reason: error.to_string() };
    loop {
        let view = replica.view();
        let began = Instant::now();
        let search = move || {
            let has_room = batch.gather(&Query(&view), PAGE_ROWS, bytes_max)?;
            Ok((batch, has_room))
        };
        let has_room;
        (batch, has_room) = try_blocking(unfinished, search).await?;
        sleep(began.elapsed().min(EVERY) * REST_FACTOR).await;
        if !has_room {
            return Ok(batch);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_stripes_are_written_where_copies_survive_too_little() {
        const MIB: usize = 1 << 20;
        let needed = Tolerance::default();
        let copies = Destination { storage: Storage::Auto, needed, stripe_bytes: None };
        assert_eq!([0, 600].map(|bytes| copies.padded(bytes)), [None, Some(600)]);

        let coded = Destination { stripe_bytes: Some(6 * MIB), ..copies };
        assert_eq!(coded.batch_bytes(), 12 * MIB);
        let padded = [0, 3, 4, 7].map(|mib| coded.padded(mib * MIB));
        assert_eq!(padded, [None, None, Some(6 * MIB), Some(12 * MIB)]);
    }
}
