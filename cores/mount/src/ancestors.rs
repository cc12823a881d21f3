//! The modes of the directories above an inode.
//!
//! The kernel lets a user through a directory by a mode that may be a second old. Another machine may have closed the
//! directory since, and have put a secret there. So such calls ask for the directories anew. If one has lost a
//! permission, the call is [stale](Refusal::Stale), and the kernel decides once more.

use alloc::sync::Arc;
use alloc::vec::Vec;

use futures_util::future::join;
use onefold_files_api::mount::{Ino, Posix, Refusal, mode};

use crate::inode::Inode;
use crate::{Access, Host, Mount, Result};

/// Whether a change of a directory's attributes may keep somebody out who could enter before.
pub(crate) fn closes_directory(before: &Posix, after: &Posix) -> bool {
    let has_other_owner = before.uid != after.uid || before.gid != after.gid;
    let lost = before.mode & !after.mode & mode::PERMISSIONS;
    after.is(mode::DIRECTORY) && (has_other_owner || lost != 0)
}

/// The directories from the top of the mount down to an inode, itself included if it is one.
fn directories_to<H: Host>(inode: Arc<Inode<H>>) -> Vec<Arc<Inode<H>>> {
    let mut directories = Vec::new();
    let mut next = Some(inode);
    while let Some(inode) = next {
        next = inode.with(|state| state.place.as_ref().map(|(parent, _)| parent.clone()));
        if inode.with(|state| state.stat.posix.is(mode::DIRECTORY)) {
            directories.push(inode);
        }
    }
    directories.reverse();
    directories
}

impl<H: Host> Mount<H> {
    /// Is stale if the kernel may have let the caller reach an inode by permissions that are gone.
    async fn confirm_ancestors(&self, ino: Ino) -> Result<()> {
        if self.exclusive.is_some() {
            return Ok(());
        }
        let began = self.moment();
        let directories = directories_to(self.inode(ino)?);
        // The call itself finds out if its path is gone, or the cluster does not answer.
        let _ = self.revalidate(&directories).await;
        let mut is_confirmed = true;
        for directory in directories {
            if directory.with(|state| core::mem::take(&mut state.is_newly_closed)) {
                self.host.expire_attributes(directory.ino);
                directory.with(|state| state.closing_shown_at = self.moment());
            }
            is_confirmed &= directory.with(|state| state.closing_shown_at < began);
        }
        if is_confirmed { Ok(()) } else { Err(Refusal::Stale.into()) }
    }
}

impl Access {
    /// Runs a call that changes nothing, and meanwhile confirms the directories above its inode. If the second result is
    /// an error, the caller must not get the first.
    pub async fn while_confirming<H: Host, T>(
        &self,
        mount: &Mount<H>,
        ino: Ino,
        call: impl Future<Output = T>,
    ) -> (T, Result<()>) {
        if self.guest.is_none() {
            return (call.await, Ok(()));
        }
        join(call, mount.confirm_ancestors(ino)).await
    }

    /// Confirms a directory and those above it before its entries are changed. Its owner is spared that round trip.
    pub async fn confirm_directory<H: Host>(&self, mount: &Mount<H>, ino: Ino) -> Result<()> {
        let owner = self.owners.owner(&mount.known_posix(ino)?);
        if self.guest.is_none_or(|guest| guest == owner.uid) {
            return Ok(());
        }
        mount.confirm_ancestors(ino).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lost_permission_or_another_owner_closes_a_directory() {
        let before = Posix { mode: mode::DIRECTORY | 0o750, uid: Some(1), ..Posix::default() };
        let with = |permissions| Posix { mode: mode::DIRECTORY | permissions, ..before };
        assert!(closes_directory(&before, &with(0o705)));
        assert!(closes_directory(&before, &Posix { uid: Some(2), ..before }));
        assert!(!closes_directory(&before, &with(0o755)));
        assert!(!closes_directory(&before, &Posix { mtime: 1, ..before }));
    }
}
