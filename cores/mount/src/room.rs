//! Quotas that stop a writer before its commit. The cluster decides at the commit, which may be gigabytes away.

use alloc::format;
use alloc::string::String;

use onefold_files_api::FilesError;

use crate::inode::Inode;
use crate::sync::Turn;
use crate::{Host, Mount, Result};

impl<H: Host> Mount<H> {
    /// Whether the quotas above an open file have no room for it at this size. In doubt they have.
    async fn outgrows_quota(&self, inode: &Inode<H>, size: u64) -> bool {
        let (growth, has_name) =
            inode.with(|state| (size.saturating_sub(state.stat.size), state.removed_by.is_none()));
        if growth == 0 || !has_name {
            return false;
        }
        let Ok((used, quota)) = self.space(inode.ino).await else { return false };
        quota.bytes.is_some_and(|most| used.bytes.saturating_add(growth) > most)
    }

    /// Refuses to give a file a size for which there is no room. Nothing that was written is lost by that.
    pub(crate) async fn check_room(&self, inode: &Inode<H>, size: u64) -> Result<()> {
        if !self.outgrows_quota(inode, size).await {
            return Ok(());
        }
        let reason = format!("no room for a file of {size} bytes");
        Err(FilesError::QuotaExceeded { bucket: String::new(), reason }.into())
    }

    /// Has the cluster decide on a file whose commits are rare, as soon as it seems to be too large.
    pub(crate) async fn commit_if_too_large(
        &self,
        inode: &Inode<H>,
        turn: &Turn<'_, H>,
    ) -> Result<()> {
        let is_costly = inode.with_file(|file| self.has_costly_commits(file))?;
        if is_costly && self.outgrows_quota(inode, inode.with(|state| state.size())).await {
            self.commit(inode, turn).await?;
        }
        Ok(())
    }
}
