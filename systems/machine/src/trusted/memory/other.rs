//! Only Linux tracks the pages that a program wrote; elsewhere all count as written.

use std::ffi::c_void;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous};

use super::Written;

/// The kernel's word for which pages were written, which does not exist.
pub(super) enum Tracker {}

impl Tracker {
    pub(super) fn new() -> io::Result<Self> {
        Err(io::Error::new(
            io::ErrorKind::Unsupported,
            "only Linux lists the pages that were written",
        ))
    }

    pub(super) fn is_right(self: &Arc<Self>) -> io::Result<bool> {
        match **self {}
    }

    pub(super) fn register(&self, _: Range<usize>) -> io::Result<()> {
        match *self {}
    }

    pub(super) fn written(&self, _: Range<usize>, _: bool) -> io::Result<Vec<Written>> {
        match *self {}
    }
}

/// They are as the system likes.
///
/// # Safety
/// It does nothing.
pub(super) unsafe fn keep_pages_small(_: *mut c_void, _: usize) {}

/// Gives back memory, so that nobody can use it, and it is zeros when somebody can again.
///
/// # Safety
/// Nobody uses the bytes, and they belong to a mapping of the caller.
pub(super) unsafe fn discard(start: *mut c_void, length: usize) -> io::Result<()> {
    // SAFETY: so says the caller; the new mapping takes the place of the old one.
    unsafe {
        mmap_anonymous(start, length, ProtFlags::empty(), MapFlags::PRIVATE | MapFlags::FIXED)?
    };
    Ok(())
}
