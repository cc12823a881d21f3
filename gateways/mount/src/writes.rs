//! Where the bytes of a write belong, and what the kernel has done to its pages for it.

use std::sync::Arc;

use bytes::Bytes;
use fuser::{ReplyWrite, WriteFlags};
use onefold_files::mount::Ino;
use onefold_mount_core::{Error, HandleId, Placement};

use crate::Mount;
use crate::requests::Pending;

/// A request to write.
pub(crate) struct Write {
    pub(crate) ino: Ino,
    pub(crate) handle: HandleId,
    pub(crate) offset: u64,
    pub(crate) bytes: Bytes,
    pub(crate) origin: WriteFlags,
    /// Those of the descriptor as they are now, which fcntl(2) may have changed since it was opened.
    pub(crate) flags: i32,
    /// The kernel names an owner only for bytes that come straight from the caller's memory.
    pub(crate) has_owner: bool,
}

impl Write {
    fn has_flag(&self, flag: i32) -> bool {
        self.flags & flag != 0
    }

    /// For `O_DIRECT` the kernel drops the pages itself, unless the descriptor also appends.
    fn is_direct(&self) -> bool {
        self.has_owner && (self.has_flag(libc::O_APPEND) || !self.has_flag(libc::O_DIRECT))
    }

    fn appends(&self) -> bool {
        self.has_flag(libc::O_APPEND) && !self.origin.contains(WriteFlags::FUSE_WRITE_CACHE)
    }

    pub(crate) async fn serve(
        self,
        mount: Arc<Mount>,
        reply: Pending<ReplyWrite>,
    ) -> Result<(), Error> {
        let appends = self.appends();
        let is_direct = self.is_direct();
        let placement = Placement { offset: self.offset, appends, is_direct };
        mount.write(self.handle, placement, self.bytes.clone()).await?;
        if self.origin.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID) {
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
