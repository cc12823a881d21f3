//! A mount that is the only writer of its bucket (`docs/decisions/0105-exclusive-mounts.md`).
//!
//! As with locks, a lease that has run out is ended by the first command that it is in the way of. So the order of the
//! log keeps whatever the mount has deferred from arriving behind another writer's change.

use alloc::format;
use alloc::string::String;

use onefold_files_api::FilesError;
use onefold_files_api::mount::{MountId, Mounted, Operation, Outcome, Refusal, Token};
use onefold_table_core::{TableError, View};

use super::Inodes;
use super::leases::Lease;
use super::require;
use crate::files::invalid;
use crate::keys;
use crate::records::{BucketId, decode, encode};
use crate::state::Applied;
use crate::tree::get_bucket;

pub(super) fn exclusive_mount(
    view: &dyn View,
    bucket: BucketId,
) -> Result<Option<MountId>, TableError> {
    let row = view.get(&keys::exclusive_mount(bucket))?;
    row.map(|row| decode("exclusive mount", &row)).transpose()
}

impl Inodes<'_, '_> {
    /// A refusal changes nothing, so it could not correct the date of a postdated lease.
    fn is_live(&self, lease: &Lease) -> bool {
        lease.info.until >= self.change.time && !self.is_postdated(lease)
    }

    fn exclusive_lease(&self, bucket: &str) -> Applied<Option<Lease>> {
        let Some(record) = get_bucket(&self.change.table, bucket)? else { return Ok(None) };
        let Some(mount) = exclusive_mount(&self.change.table, record.id)? else { return Ok(None) };
        self.find_lease(bucket, mount)
    }

    pub(crate) fn end_exclusive_lease(&mut self, bucket: &str) -> Applied<()> {
        if let Some(lease) = self.exclusive_lease(bucket)? {
            self.end_lease(bucket, lease.info.id)?;
        }
        Ok(())
    }

    /// Refuses a write to a bucket that has an exclusive mount, or ends that mount's lease if it has run out.
    pub(crate) fn check_not_exclusive(&mut self, bucket: &str) -> Applied<()> {
        let Some(lease) = self.exclusive_lease(bucket)? else { return Ok(()) };
        let mount = lease.info.id;
        if !self.is_live(&lease) {
            return self.end_lease(bucket, mount).map(drop);
        }
        let reason = format!(
            "only the exclusive mount {mount} writes to it; write through that mount, or unmount it"
        );
        Err(FilesError::Protected { bucket: bucket.into(), key: String::new(), reason }.into())
    }

    /// The same for an operation of any mount.
    pub(super) fn check_exclusion(
        &mut self,
        bucket: &str,
        mount: MountId,
        operation: &Operation,
    ) -> Applied<()> {
        let holder = exclusive_mount(&self.change.table, self.change.bucket(bucket)?.id)?;
        let is_holder = holder == Some(mount);
        match operation {
            Operation::RenewExclusive
            | Operation::CreateWritten { .. }
            | Operation::RemoveFiles { .. } => require(is_holder, Refusal::NotPermitted),
            // It takes fewer rights.
            Operation::Renew(_) => require(!is_holder, Refusal::NotPermitted),
            Operation::Resume { before, .. } => {
                require(holder != Some(before.id()), Refusal::NotPermitted)
            }
            Operation::Begin { mounted, .. } if mounted.is_read_only => Ok(()),
            Operation::BeginExclusive { .. }
            | Operation::End
            | Operation::Evict(_)
            | Operation::Lock { .. } => Ok(()),
            _ if is_holder || holder.is_none() => Ok(()),
            _ => self.check_not_exclusive(bucket),
        }
    }

    /// Is refused beside another mount that writes, which would lose the bytes of its open files.
    pub(super) fn begin_exclusive_lease(
        &mut self,
        bucket: &str,
        mount: MountId,
        mounted: Mounted,
        before: Option<Token>,
    ) -> Applied<Outcome> {
        require(mounted.folder.is_empty() && !mounted.is_read_only, Refusal::Invalid)?;
        self.begin_lease(bucket, mount, mounted.clone(), before)?;
        let id = self.claim_leases(bucket)?;
        for lease in self.leases(id)? {
            let other = lease.info.id;
            if other == mount || lease.is_evicted || lease.info.mounted.is_read_only {
                continue;
            }
            if self.is_live(&lease) {
                // It is not ended: containers may have one host name, and both be alive.
                let is_predecessor = before.is_none() && lease.info.mounted.at == mounted.at;
                require(!is_predecessor, Refusal::Exists)?;
                let reason = format!(
                    "the mount {other} writes to the bucket too; find it with `onefold fs mounts`, and unmount it"
                );
                return Err(invalid(reason).into());
            }
            self.end_lease(bucket, other)?;
        }
        self.change.table.put(keys::exclusive_mount(id), encode(&mount));
        Ok(Outcome::Done)
    }
}
