//! Locks that outlast an outage.
//!
//! An epoch ends when nobody knows what became of a change, while the cluster may still have its lease. Nobody else has
//! taken a lock of that lease then, so the next one inherits them, and programs that hold them keep no one from writing.

use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_files_api::mount::{Lock, Operation};

use crate::inode::Inode;
use crate::mount::unless_refused;
use crate::{Host, Mount, Result};

/// A file, and the locks that programs had on it when they were claimed.
type Claim<H> = (Arc<Inode<H>>, Vec<Lock>);

impl<H: Host> Mount<H> {
    /// Begins a lease with the locks of the last one, if programs hold some and that is still possible.
    pub(crate) async fn resume_lease(&self) {
        let epoch = self.epoch();
        let mut locked = self.open_inodes();
        locked.retain(|inode| inode.with(|state| state.locks.are_lost(epoch)));
        // Others may have written to the bucket of an exclusive mount, which the cluster would have to rule out too.
        if locked.is_empty() || self.exclusive.is_some() {
            return;
        }
        for inode in &locked {
            self.retain(inode);
        }
        for (inode, claimed) in self.claim_locks(&locked).await.unwrap_or_default() {
            let turn = inode.gate.enter().await;
            if inode.with(|state| state.locks.ranges()) != claimed {
                self.republish(&inode, &turn).await;
            }
        }
        for inode in &locked {
            self.forget(inode.ino, 1);
        }
    }

    async fn claim_locks(&self, locked: &[Arc<Inode<H>>]) -> Result<Vec<Claim<H>>> {
        let _turn = self.leasing.enter().await;
        let Some(before) = self.lease.lock().unreplaced_token() else { return Ok(Vec::new()) };
        let folder = self.mounted.folder.clone();
        // A resumption whose answer is lost cannot be tried again, so none is sent into an outage.
        unless_refused(
            self.host.change(before, Operation::Renew(folder.clone()), Vec::new()).await,
        )?;

        let mut claims = Vec::new();
        let mut locks = Vec::new();
        for inode in locked {
            let ranges = inode.with(|state| state.locks.ranges());
            if !ranges.is_empty() {
                locks.push((self.target(inode).ino, ranges.clone()));
                claims.push((inode.clone(), ranges));
            }
        }
        let token = self.host.new_token();
        let resume = Operation::Resume { folder, before, locks };
        unless_refused(self.host.change(token, resume, Vec::new()).await)?;

        let epoch = self.epoch();
        for (inode, _) in &claims {
            inode.with(|state| state.locks.carry_over(epoch));
        }
        self.lease.lock().hold(token);
        self.host.warn(format_args!(
            "the mount has a lease again, and its programs have kept their locks"
        ));
        Ok(claims)
    }
}
