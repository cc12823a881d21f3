//! Copies between two open files of a mount.

use std::collections::BTreeSet;
use std::sync::Arc;

use fuser::{Errno, ReplyCopyFileRange};
use onefold_mount_core::{Error, HandleId, Position};
use parking_lot::Mutex;

use crate::Mount;
use crate::requests::Pending;

/// Knows which copies have to be durable when they return. Unlike a write, a copy comes without the flags of its
/// descriptor, and the kernel sends no `fsync` behind it.
pub(crate) struct Copies {
    is_mount_synchronous: bool,
    /// Those that were opened with `O_SYNC` or `O_DSYNC`.
    synchronous: Mutex<BTreeSet<HandleId>>,
}

impl Copies {
    pub(crate) fn new(is_mount_synchronous: bool) -> Arc<Self> {
        Arc::new(Self { is_mount_synchronous, synchronous: Mutex::default() })
    }

    pub(crate) fn note_open(&self, handle: HandleId, flags: i32) {
        if flags & libc::O_DSYNC != 0 {
            self.synchronous.lock().insert(handle);
        }
    }

    pub(crate) fn forget(&self, handle: HandleId) {
        self.synchronous.lock().remove(&handle);
    }

    pub(crate) async fn serve(
        self: Arc<Self>,
        mount: Arc<Mount>,
        from: Position,
        to: Position,
        length: u64,
        reply: Pending<ReplyCopyFileRange>,
    ) -> Result<(), Error> {
        let Some(copied) = mount.copy_range(from, to, length).await? else {
            // The kernel then reads and writes. After `ENOSYS` it would never ask again.
            return reply.send(|reply| reply.error(Errno::EOPNOTSUPP));
        };
        if self.is_mount_synchronous || self.synchronous.lock().contains(&to.handle) {
            mount.sync(to.handle).await?;
        }
        reply.send(|reply| reply.copied(copied))
    }
}
