//! Where the bytes of a write belong, and what the kernel has done to its pages for it.
//!
//! FUSE does not pass on the flags `RWF_APPEND` and `RWF_NOAPPEND` of pwritev2(2). With the first, the kernel asks for
//! a write where it believes the file to end, over what other mounts have appended. Only the caller's system call tells.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use fuser::{ReplyWrite, WriteFlags};
use onefold_files::mount::Ino;
use onefold_mount_core::{Error, HandleId, Placement};
use parking_lot::Mutex;

use crate::requests::Pending;
use crate::{Mount, callers};

/// For each handle without `O_APPEND` that has written, whether it has ever appended. A look at the caller costs more
/// than a write, so the others' writes get none while their file is not shared.
#[derive(Default)]
pub(crate) struct Habits(Mutex<BTreeMap<HandleId, bool>>);

impl Habits {
    fn may_append(&self, handle: HandleId) -> bool {
        self.0.lock().get(&handle) != Some(&false)
    }

    fn note(&self, handle: HandleId, appends: bool) {
        *self.0.lock().entry(handle).or_default() |= appends;
    }

    pub(crate) fn forget(&self, handle: HandleId) {
        self.0.lock().remove(&handle);
    }
}

/// A request to write.
pub(crate) struct Write {
    /// The calling thread.
    pub(crate) pid: u32,
    pub(crate) ino: Ino,
    pub(crate) handle: HandleId,
    pub(crate) offset: u64,
    pub(crate) bytes: Bytes,
    pub(crate) origin: WriteFlags,
    /// Those of the descriptor as they are now, which fcntl(2) may have changed since it was opened.
    pub(crate) flags: i32,
    /// The kernel names an owner only for bytes that come straight from the caller's memory.
    pub(crate) has_owner: bool,
    /// The kernel takes the caller for root, and so leaves the set-ID bits.
    pub(crate) is_squashed: bool,
}

impl Write {
    fn has_flag(&self, flag: i32) -> bool {
        self.flags & flag != 0
    }

    /// For `O_DIRECT` the kernel drops the pages itself, unless the descriptor also appends.
    fn is_direct(&self) -> bool {
        self.has_owner && (self.has_flag(libc::O_APPEND) || !self.has_flag(libc::O_DIRECT))
    }

    async fn has_call_flag(&self, flag: i32) -> bool {
        callers::write_flags(self.pid).await.is_some_and(|flags| flags & flag != 0)
    }

    async fn appends(&self, mount: &Mount, habits: &Habits) -> Result<bool, Error> {
        let end = mount.end_of(self.handle)?;
        if self.has_flag(libc::O_APPEND) {
            return Ok(self.offset == end.offset || !self.has_call_flag(libc::RWF_NOAPPEND).await);
        }
        if !end.is_shared && !habits.may_append(self.handle) {
            return Ok(false);
        }
        let appends = self.has_call_flag(libc::RWF_APPEND).await;
        // A caller that was killed meanwhile may have had its handle released.
        mount.end_of(self.handle)?;
        habits.note(self.handle, appends);
        Ok(appends)
    }

    pub(crate) async fn serve(
        self,
        mount: Arc<Mount>,
        habits: Arc<Habits>,
        reply: Pending<ReplyWrite>,
    ) -> Result<(), Error> {
        if self.origin.contains(WriteFlags::FUSE_WRITE_CACHE) {
            let length = self.bytes.len() as u32;
            let accept = move || reply.send(|reply| reply.written(length));
            return mount.write_back(self.handle, self.offset, self.bytes, accept).await;
        }
        let appends = self.appends(&mount, &habits).await?;
        let is_direct = self.is_direct();
        let placement = Placement { offset: self.offset, appends, is_direct };
        mount.write(self.handle, placement, self.bytes.clone()).await?;
        if self.is_squashed || self.origin.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID) {
            mount.drop_privileges(self.ino).await?;
        }
        // The kernel sends no `fsync` behind a write that has passed its pages by.
        if self.has_flag(libc::O_DSYNC) {
            mount.sync(self.handle).await?;
        }
        if is_direct {
            mount.drop_stale_pages(self.handle).await;
        }
        reply.send(|it| it.written(self.bytes.len() as u32))?;
        if appends && !is_direct {
            mount.drop_stale_pages(self.handle).await;
        }
        Ok(())
    }
}
