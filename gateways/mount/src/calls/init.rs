//! What the mount asks of the kernel when they connect.

use std::io;

use fuser::{InitFlags, KernelConfig};

use super::dispatch::Calls;

/// Most bytes of one write, and so of an append that stays in one piece.
const WRITE_BYTES_MAX: u32 = 1 << 20;

/// Reads ahead, writes of mapped pages and releases that the kernel has under way at once.
const BACKGROUND_MAX: u16 = 64;

impl Calls {
    pub(super) fn negotiate(&mut self, config: &mut KernelConfig) -> io::Result<()> {
        if !config.capabilities().contains(InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP) {
            // A descriptor that bypasses the pages would lose `MAP_SHARED`.
            self.scans = None;
        }
        let needed = InitFlags::FUSE_POSIX_LOCKS
            | InitFlags::FUSE_FLOCK_LOCKS
            | InitFlags::FUSE_DO_READDIRPLUS;
        let welcome = InitFlags::FUSE_PARALLEL_DIROPS
            | InitFlags::FUSE_CACHE_SYMLINKS
            | InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP;
        let lacking = |flags| io::Error::other(format!("the kernel's FUSE lacks {flags:?}"));
        config.add_capabilities(needed | welcome & config.capabilities()).map_err(lacking)?;
        // The pieces of a large append would else arrive in any order.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        config.set_max_write(WRITE_BYTES_MAX).expect("it is within fuser's bounds");
        config.set_max_background(BACKGROUND_MAX).expect("it is not zero");
        Ok(())
    }
}
