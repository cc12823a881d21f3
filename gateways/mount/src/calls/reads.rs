//! Reads into the kernel's pages, and past them.

use fuser::{Errno, INodeNo, ReplyData, ReplyLseek, Request, Whence};
use onefold_files::mount::Ino;
use onefold_mount_core::{HandleId, Sought};

use super::dispatch::Calls;

/// A request to read.
pub(super) struct Read {
    pub(super) handle: HandleId,
    pub(super) offset: u64,
    pub(super) size: u32,
    /// The bytes go straight to the caller's memory.
    pub(super) is_direct: bool,
}

impl Calls {
    /// The kernel asks only for `SEEK_DATA` and `SEEK_HOLE`.
    pub(super) fn seek(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: HandleId,
        offset: u64,
        whence: Whence,
        reply: ReplyLseek,
    ) {
        let sought = if whence == Whence::Data { Sought::Data } else { Sought::Hole };
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let found = mount.seek(handle, offset, sought).await?;
            reply.send(|reply| match found {
                Some(offset) => reply.offset(offset),
                None => reply.error(Errno::ENXIO),
            })
        });
    }

    pub(super) fn read_file(&self, request: &Request, ino: INodeNo, read: Read, reply: ReplyData) {
        let Read { handle, offset, size, is_direct } = read;
        let scans = self.scans.clone();
        if is_direct {
            return self.serve_repeatable(request, ino, reply, |mount, reply| async move {
                let bytes = mount.read(handle, offset, size).await?;
                if let Some(scans) = scans {
                    scans.note_direct_read(Ino(ino.0), offset, bytes.len() as u32);
                }
                reply.send(|reply| reply.data(&bytes))
            });
        }
        let thread = request.pid();
        self.mount.host().readers().note(Ino(ino.0), thread);
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            if let Some(scans) = scans {
                scans.note_page_read(Ino(ino.0), offset, size, thread);
            }
            let bytes = mount.read_pages(handle, offset, size).await?;
            if let Some(refresh) = mount.host().refresh_of(Ino(ino.0)) {
                refresh.hold_read(offset..offset.saturating_add(size.into())).await;
            }
            reply.send(|reply| reply.data(&bytes))
        });
    }
}
