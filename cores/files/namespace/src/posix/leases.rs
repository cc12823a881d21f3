//! The leases of mounts, and their locks.
//!
//! A lease that has run out is ended by the first mount that meets one of its locks, in the command that takes the
//! lock. So no clock decides between a late write and the next holder: the order of the log does. Until then it can be
//! renewed. The first mount that speaks after an outage renews the others, so that costs no mount its locks.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::FilesError;
use onefold_files_api::limits::KEY_BYTES_MAX;
use onefold_files_api::mount::{
    FILE_LOCKS_MAX, Ino, LEASE_MS_MAX, Lock, MountId, MountInfo, Mounted, Outcome, Refusal, Target,
    Token,
};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{ClusterTime, Feature, Timestamp};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::Inodes;
use super::exclusive::exclusive_mount;
use super::require;
use crate::files::invalid;
use crate::groups::Access;
use crate::keys;
use crate::query::Query;
use crate::records::{BucketId, SharedId, decode, encode};
use crate::state::Applied;
use crate::tree::get_bucket;

/// Most leases and locks of a bucket, and bytes in which a mount describes itself. A move puts all into one command.
const MOUNTS_MAX: usize = 1024;
const LOCKS_MAX: u64 = 32 << 10;
const DESCRIPTION_BYTES_MAX: usize = KEY_BYTES_MAX + 512;

/// Most mounts that one group lists.
const LISTED_MAX: usize = 4096;

/// A lease that ran out so long ago is forgotten, and with it that it was evicted.
const FORGOTTEN_AFTER_MS: u64 = 24 * 3_600_000;

#[derive(Serialize, Deserialize)]
pub(super) struct Lease {
    pub(super) info: MountInfo,
    pub(super) is_evicted: bool,
}

impl Lease {
    pub(super) fn user(&self) -> &str {
        &self.info.mounted.user
    }
}

/// What one mount has of a file.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
struct Holder {
    mount: MountId,
    locks: Vec<Lock>,
    /// It may have any lock.
    is_delegated: bool,
    /// Another mount waits for the delegation to end.
    is_recalled: bool,
}

impl Holder {
    fn has(&self, locks: &[Lock]) -> bool {
        let is_covered = |lock| self.locks.iter().any(|own| own.covers(lock));
        self.is_delegated || locks.iter().all(is_covered)
    }
}

fn weight(holders: &[Holder]) -> u64 {
    holders.iter().map(|it| 1 + it.locks.len() as u64).sum()
}

fn rows<'a, T: DeserializeOwned>(
    view: &'a dyn View,
    prefix: &[u8],
) -> impl Iterator<Item = Result<(Bytes, T), TableError>> + use<'a, T> {
    view.scan(KeyRange::prefix(prefix), Order::Ascending).map(|pair| {
        let (row, value) = pair?;
        Ok((row, decode("lease", &value)?))
    })
}

impl Query<'_> {
    /// The mounts of this group's buckets whose leases had not run out at that time.
    pub fn mounts(&self, now: Timestamp) -> Result<Vec<MountInfo>, FilesError> {
        let mut mounts = Vec::new();
        for pair in rows::<Lease>(self.0, &[keys::LEASE_TAG]) {
            let (row, Lease { info, is_evicted }) = pair?;
            // The copies that a move makes and leaves have other numbers.
            let is_here = get_bucket(self.0, &info.bucket)?
                .is_some_and(|it| row == keys::lease(it.id, info.id));
            if is_here && !is_evicted && info.until >= now && mounts.len() < LISTED_MAX {
                mounts.push(info);
            }
        }
        Ok(mounts)
    }

    /// A mount whose lease had run out at that time, and which has files open.
    pub(crate) fn abandoned_mount(&self, now: Timestamp) -> Result<Option<MountInfo>, TableError> {
        for pair in rows::<Lease>(self.0, &[keys::LEASE_TAG]) {
            let (row, Lease { info, .. }) = pair?;
            if info.until < now
                && let Some(bucket) = get_bucket(self.0, &info.bucket)?
                && row == keys::lease(bucket.id, info.id)
                && self.0.get(&keys::open_files(bucket.id, info.id))?.is_some()
            {
                return Ok(Some(info));
            }
        }
        Ok(None)
    }

    /// The rows of a bucket's leases and locks, for its move.
    pub(crate) fn lease_rows(&self, bucket: BucketId) -> Result<Vec<(Bytes, Bytes)>, TableError> {
        let prefixes = [keys::leases(bucket), keys::lock_count(bucket)];
        prefixes.iter().flat_map(|it| self.0.scan(KeyRange::prefix(it), Order::Ascending)).collect()
    }
}

impl Inodes<'_, '_> {
    /// Replaces a bucket's leases and locks by those that it has in another group.
    pub(crate) fn import_leases(&mut self, bucket: &str, rows: Vec<(Bytes, Bytes)>) -> Applied<()> {
        let id = self.change.bucket(bucket)?.id;
        for (row, _) in Query(&self.change.table).lease_rows(id)? {
            self.change.table.delete(row);
        }
        for (row, value) in rows {
            self.change.table.put(keys::in_bucket(&row, id), value);
        }
        Ok(())
    }

    /// Has the rows reclaimed that mounts left of a bucket which goes.
    pub(crate) fn forget_mounts(&mut self, bucket: BucketId) -> Applied<()> {
        for prefix in keys::of_mounts(bucket) {
            if self
                .change
                .table
                .scan(KeyRange::prefix(&prefix), Order::Ascending)
                .next()
                .transpose()?
                .is_some()
            {
                return self.change.release(SharedId(bucket.0));
            }
        }
        Ok(())
    }

    fn is_forgotten(&self, lease: &Lease) -> bool {
        self.change.time.0 > lease.info.until.0 + FORGOTTEN_AFTER_MS
    }

    /// Whether some mount may have files of a bucket open.
    pub(super) fn is_mounted(&self, bucket: &str) -> Applied<bool> {
        let id = self.change.bucket(bucket)?.id;
        // Each append asks, and this costs less than a scan.
        if self.change.table.get(&keys::lock_count(id))?.is_none() {
            return Ok(false);
        }
        for pair in rows::<Lease>(&self.change.table, &keys::leases(id)) {
            let (_, lease) = pair?;
            if !lease.is_evicted && !self.is_forgotten(&lease) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn row_or_none<T: DeserializeOwned>(&self, row: &[u8]) -> Applied<Option<T>> {
        Ok(self.change.table.get(row)?.map(|value| decode("lease", &value)).transpose()?)
    }

    pub(super) fn find_lease(&self, bucket: &str, mount: MountId) -> Applied<Option<Lease>> {
        self.row_or_none(&keys::lease(self.change.bucket(bucket)?.id, mount))
    }

    pub(super) fn leases(&self, bucket: BucketId) -> Applied<Vec<Lease>> {
        rows(&self.change.table, &keys::leases(bucket)).map(|pair| Ok(pair?.1)).collect()
    }

    /// A lease that has not been ended.
    pub(super) fn lease(&self, bucket: &str, mount: MountId) -> Applied<Lease> {
        let lease = self.find_lease(bucket, mount)?.ok_or(Refusal::LeaseEnded)?;
        require(!lease.is_evicted, Refusal::Evicted)?;
        Ok(lease)
    }

    /// The bucket whose leases or locks are about to change. Images do not have them, so it keeps its stamp.
    pub(super) fn claim_leases(&mut self, bucket: &str) -> Applied<BucketId> {
        if self.change.is_moving(bucket) {
            self.change.claim(Access::settings(bucket))?;
        }
        Ok(self.change.bucket(bucket)?.id)
    }

    fn put_lease(&mut self, bucket: &str, mut lease: Lease) -> Applied<Outcome> {
        lease.info.until = Timestamp(self.change.time.0 + u64::from(lease.info.mounted.lease_ms));
        let row = keys::lease(self.claim_leases(bucket)?, lease.info.id);
        self.change.table.put(row, encode(&lease));
        Ok(Outcome::Done)
    }

    /// Answers the [lease](Self::lease) of a mount that speaks. If it has missed renewals, the cluster may have been out,
    /// so the leases that were running when it fell silent begin anew. Else it could take their locks before they speak.
    fn allow_for_outage(&mut self, bucket: &str, mount: MountId) -> Applied<Lease> {
        let own = self.lease(bucket, mount)?;
        let now = self.change.time.0;
        let is_late = |info: &MountInfo| now + u64::from(info.mounted.lease_ms) / 2 > info.until.0;
        if !self.change.has(Feature::ResumedLeases) || !is_late(&own.info) {
            return Ok(own);
        }
        let silent_since = own.info.until.0.saturating_sub(own.info.mounted.lease_ms.into());
        for lease in self.leases(self.change.bucket(bucket)?.id)? {
            if !lease.is_evicted && is_late(&lease.info) && lease.info.until.0 >= silent_since {
                self.put_lease(bucket, lease)?;
            }
        }
        self.lease(bucket, mount)
    }

    pub(super) fn begin_lease(
        &mut self,
        bucket: &str,
        id: MountId,
        mounted: Mounted,
        before: Option<Token>,
    ) -> Applied<Outcome> {
        let bytes = mounted.folder.len() + mounted.at.len() + mounted.user.len();
        require(
            bytes <= DESCRIPTION_BYTES_MAX && mounted.lease_ms <= LEASE_MS_MAX,
            Refusal::Invalid,
        )?;
        for former in before.map(Token::id).into_iter().chain([id]) {
            if self.find_lease(bucket, former)?.is_some() {
                self.allow_for_outage(bucket, former)?;
                self.end_lease(bucket, former)?;
            }
        }
        let of_bucket = self.change.bucket(bucket)?.id;
        let all = self.leases(of_bucket)?;
        let is_full = all.len() >= MOUNTS_MAX;
        match all.iter().min_by_key(|it| it.info.until) {
            Some(oldest)
                if self.is_forgotten(oldest) || is_full && oldest.info.until < self.change.time =>
            {
                drop(self.end_lease(bucket, oldest.info.id)?)
            }
            _ if is_full => {
                return Err(invalid(format!(
                    "the bucket has {MOUNTS_MAX} mounts; unmount one first"
                ))
                .into());
            }
            _ => {}
        }
        self.count_locks(of_bucket, 0, 0)?;
        let info = MountInfo {
            id,
            bucket: bucket.to_owned(),
            mounted,
            since: self.change.time,
            until: self.change.time,
        };
        self.put_lease(bucket, Lease { info, is_evicted: false })
    }

    pub(super) fn renew_lease(
        &mut self,
        bucket: &str,
        mount: MountId,
        folder: &str,
    ) -> Applied<Outcome> {
        let lease = self.allow_for_outage(bucket, mount)?;
        require(lease.info.mounted.folder == folder, Refusal::Invalid)?;
        self.sweep_hints(bucket)?;
        self.count_links_once(bucket)?;
        self.put_lease(bucket, lease)
    }

    /// A lock that the former lease still has was never taken by another mount, which would have ended that lease.
    pub(super) fn resume_lease(
        &mut self,
        bucket: &str,
        mount: MountId,
        folder: &str,
        former: MountId,
        locked: Vec<(Ino, Vec<Lock>)>,
    ) -> Applied<Outcome> {
        let mut lease = self.allow_for_outage(bucket, former)?;
        let is_new = self.find_lease(bucket, mount)?.is_none();
        require(is_new && lease.info.mounted.folder == folder, Refusal::Invalid)?;
        let id = self.claim_leases(bucket)?;
        for (ino, locks) in locked {
            require((1..=FILE_LOCKS_MAX).contains(&locks.len()), Refusal::Invalid)?;
            let row = keys::file_locks(id, ino);
            let before: Vec<Holder> = self.row_or_none(&row)?.unwrap_or_default();
            let mut after = before.clone();
            let holder = after.iter_mut().find(|holder| holder.mount == former);
            let holder = holder.filter(|holder| holder.has(&locks)).ok_or(Refusal::LeaseEnded)?;
            *holder = Holder { mount, locks, is_delegated: false, is_recalled: false };
            self.put_holders(id, &row, &before, &after)?;
        }
        self.end_lease(bucket, former)?;
        lease.info.id = mount;
        self.put_lease(bucket, lease)
    }

    pub(super) fn end_lease(&mut self, bucket: &str, mount: MountId) -> Applied<Outcome> {
        self.close_open_files(bucket, mount)?;
        let id = self.claim_leases(bucket)?;
        self.change.table.delete(keys::lease(id, mount));
        if exclusive_mount(&self.change.table, id)? == Some(mount) {
            self.change.table.delete(keys::exclusive_mount(id));
        }
        let files: Vec<(_, Vec<Holder>)> =
            rows(&self.change.table, &keys::locks(id)).collect::<Result<_, _>>()?;
        for (row, before) in files {
            let after: Vec<_> = before.iter().filter(|it| it.mount != mount).cloned().collect();
            self.put_holders(id, &row, &before, &after)?;
        }
        Ok(Outcome::Done)
    }

    /// Is called when the namespace is closed. Until it opens, another site may give the same locks to others.
    pub(crate) fn end_all_leases(&mut self) -> Applied<()> {
        if !self.change.has(Feature::ResumedLeases) {
            return Ok(());
        }
        for mount in Query(&self.change.table).mounts(Timestamp(0))? {
            // The leases of a bucket that moves cannot change, and no closing waits for that.
            if self.change.enter_any_bucket(&mount.bucket)? && !self.change.is_moving(&mount.bucket)
            {
                self.end_lease(&mount.bucket, mount.id)?;
            }
        }
        Ok(())
    }

    pub(super) fn evict(&mut self, bucket: &str, mount: MountId) -> Applied<Outcome> {
        let lease = self.find_lease(bucket, mount)?.ok_or(Refusal::NotFound)?;
        self.end_lease(bucket, mount)?;
        self.put_lease(bucket, Lease { is_evicted: true, ..lease })
    }

    fn count_locks(&mut self, bucket: BucketId, less: u64, more: u64) -> Applied<u64> {
        let count = self.row_or_none::<u64>(&keys::lock_count(bucket))?.unwrap_or(0) + more - less;
        self.change.table.put(keys::lock_count(bucket), encode(&count));
        Ok(count)
    }

    fn put_holders(
        &mut self,
        bucket: BucketId,
        row: &[u8],
        before: &[Holder],
        after: &[Holder],
    ) -> Applied<()> {
        match after {
            _ if after == before => return Ok(()),
            [] => self.change.table.delete(row.to_vec()),
            _ => self.change.table.put(row.to_vec(), encode(&after)),
        }
        require(
            self.count_locks(bucket, weight(before), weight(after))? <= LOCKS_MAX,
            Refusal::TooManyLocks,
        )
    }

    /// Ends a lease that is in another mount's way, if it has run out. One that wrong clocks have dated in the future
    /// runs from now: a mount that died meanwhile would else keep its locks until that date.
    fn review_lease(&mut self, bucket: &str, mount: MountId) -> Applied<Outcome> {
        let lease = self.find_lease(bucket, mount)?;
        let Some(lease) = lease.filter(|lease| lease.info.until >= self.change.time) else {
            return self.end_lease(bucket, mount);
        };
        if self.is_postdated(&lease) {
            return self.put_lease(bucket, lease);
        }
        Ok(Outcome::Done)
    }

    pub(super) fn is_postdated(&self, lease: &Lease) -> bool {
        let left_ms = lease.info.until.0.saturating_sub(self.change.time.0);
        let left_ms_max = u64::from(lease.info.mounted.lease_ms) + ClusterTime::TOLERANCE_MS;
        self.change.cluster_time.is_reversible && left_ms > left_ms_max
    }

    /// Gives a mount the locks `held` in place of those it has, if no other mount's are in the way of `wanted`.
    pub(super) fn set_locks(
        &mut self,
        (bucket, file): (&str, &Target),
        mount: MountId,
        (held, wanted): (Vec<Lock>, &[Lock]),
        wants_delegation: bool,
    ) -> Applied<Outcome> {
        require(held.len() <= FILE_LOCKS_MAX, Refusal::TooManyLocks)?;
        let id = self.claim_leases(bucket)?;
        self.allow_for_outage(bucket, mount)?;
        let row = keys::file_locks(id, file.ino);
        let obstacle = |holder: &Holder| match holder {
            _ if holder.mount == mount || wanted.is_empty() => None,
            Holder { is_delegated: true, .. } => Some(None),
            Holder { locks, .. } => locks
                .iter()
                .find(|it| wanted.iter().any(|own| own.conflicts_with(it)))
                .map(|it| Some(*it)),
        };
        for holder in self.row_or_none::<Vec<Holder>>(&row)?.unwrap_or_default() {
            if obstacle(&holder).is_some() {
                self.review_lease(bucket, holder.mount)?;
            }
        }

        let before: Vec<Holder> = self.row_or_none(&row)?.unwrap_or_default();
        let (own, tree) = (before.iter().find(|it| it.mount == mount), self.tree(bucket)?);
        // Rights are decided by the key, so the first lock has to show that the key leads to the number.
        let node = tree.matching(&file.key, file.ino)?.filter(|_| !wanted.is_empty());
        require(node.is_some() || own.is_some() || wanted.is_empty(), Refusal::Stale)?;
        let stat = node.map(|it| tree.stat(&it)).transpose()?;

        let mut after = before.clone();
        let outcome = if let Some(lock) = before.iter().find_map(obstacle) {
            after.iter_mut().for_each(|it| it.is_recalled = it.is_delegated);
            Outcome::Conflict(lock)
        } else {
            after.retain(|it| it.mount != mount);
            let is_recalled = own.is_some_and(|it| it.is_recalled);
            let is_delegated =
                wants_delegation && after.is_empty() && !held.is_empty() && !is_recalled;
            if !held.is_empty() {
                after.push(Holder { mount, locks: held, is_delegated, is_recalled: false });
            }
            Outcome::Locked { stat, is_delegated, is_recalled }
        };
        self.put_holders(id, &row, &before, &after).map(|()| outcome)
    }
}
