//! What a mount tells the kernel unasked. These calls wait for locked pages.

use std::os::fd::{AsRawFd, OwnedFd};

use fuser::{INodeNo, Notifier};
use onefold_files::mount::Ino;

use crate::resize::Resizer;

/// `FUSE_NOTIFY_STORE`, and the length of `fuse_out_header` with `fuse_notify_store_out`.
const NOTIFY_STORE: i32 = 4;
const STORE_HEAD_BYTES: u32 = 40;

pub(crate) struct Kernel {
    pub(crate) notifier: Notifier,
    pub(crate) device: OwnedFd,
    pub(crate) resizer: Resizer,
}

/// Announces one byte for an offset of a file.
fn store_head(ino: Ino, offset: u64) -> Vec<u8> {
    let length: u32 = 1;
    let request: u64 = 0;
    let mut head = Vec::new();
    head.extend((STORE_HEAD_BYTES + length).to_ne_bytes());
    head.extend(NOTIFY_STORE.to_ne_bytes());
    head.extend(request.to_ne_bytes());
    head.extend(ino.0.to_ne_bytes());
    head.extend(offset.to_ne_bytes());
    head.extend(length.to_ne_bytes());
    head.resize(STORE_HEAD_BYTES as usize, 0);
    head
}

impl Kernel {
    pub(crate) fn invalidate(&self, ino: Ino, from: u64) {
        // It fails only if the kernel has nothing of the inode.
        let _ = self.notifier.inval_inode(INodeNo(ino.0), i64::try_from(from).unwrap_or(0), 0);
    }

    /// Unlike the others, this never waits.
    pub(crate) fn expire_attributes(&self, ino: Ino) {
        // A negative offset leaves the pages alone.
        let _ = self.notifier.inval_inode(INodeNo(ino.0), -1, 0);
    }

    pub(crate) fn refresh_size(&self, ino: Ino, readers: Option<Vec<u32>>) {
        if let Err(error) = self.resizer.refresh(ino, readers) {
            tracing::warn!(
                "the kernel may miss that another machine has truncated a file: {error}"
            );
        }
    }

    /// Announces the last byte of a file, and does not deliver it. The kernel raises the size first, and then fails
    /// with `EFAULT`. A real byte could overwrite what a program has just put into a mapped page.
    #[expect(unsafe_code, reason = "no slice can have an address that cannot be read")]
    pub(crate) fn raise_size(&self, ino: Ino, size: u64) {
        let Some(last) = size.checked_sub(1) else { return };
        let mut head = store_head(ino, last);
        let parts = [
            libc::iovec { iov_base: head.as_mut_ptr().cast(), iov_len: head.len() },
            libc::iovec { iov_base: std::ptr::null_mut(), iov_len: 1 },
        ];
        // SAFETY: the kernel only reads, and checks each address. `parts` and `head` outlive the call.
        unsafe { libc::writev(self.device.as_raw_fd(), parts.as_ptr(), 2) };
    }
}
