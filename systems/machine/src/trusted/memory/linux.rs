//! Linux lists the pages that a program wrote, since version 6.7: it protects them from writing, lets each
//! write through without calling anybody (`UFFD_FEATURE_WP_ASYNC`), and tells which are unprotected
//! (`PAGEMAP_SCAN`).

use std::ffi::c_void;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use rustix::ioctl::{Ioctl, IoctlOutput, Opcode, Updater, ioctl, opcode};
use rustix::mm::{Advice, MprotectFlags, UserfaultfdFlags, madvise, mprotect, userfaultfd};

use super::{Region, Written};

/// Huge pages would make small programs large, and one write a copy of 2 MiB.
///
/// # Safety
/// The bytes belong to a mapping of the caller.
pub(super) unsafe fn keep_pages_small(start: *mut c_void, length: usize) {
    // SAFETY: it only concerns how the kernel backs the mapping. Kernels without huge pages refuse.
    let _ = unsafe { madvise(start, length, Advice::LinuxNoHugepage) };
}

/// Gives back memory, so that nobody can use it, and it is zeros when somebody can again.
///
/// # Safety
/// Nobody uses the bytes, and they belong to a mapping of the caller.
pub(super) unsafe fn discard(start: *mut c_void, length: usize) -> io::Result<()> {
    // SAFETY: so says the caller.
    unsafe {
        madvise(start, length, Advice::LinuxDontNeed)?;
        Ok(mprotect(start, length, MprotectFlags::empty())?)
    }
}

/// The kernel's word for which pages were written.
pub(super) struct Tracker {
    protection: OwnedFd,
    pages: File,
}

/// `struct uffdio_api` of the kernel.
#[repr(C)]
struct Api {
    api: u64,
    features: u64,
    ioctls: u64,
}

/// `struct uffdio_register`.
#[repr(C)]
struct Register {
    start: u64,
    length: u64,
    mode: u64,
    ioctls: u64,
}

/// `struct pm_scan_arg`.
#[repr(C)]
#[derive(Default)]
struct Scan {
    size: u64,
    flags: u64,
    start: u64,
    end: u64,
    walk_end: u64,
    regions: u64,
    regions_length: u64,
    pages_max: u64,
    category_inverted: u64,
    category_mask: u64,
    category_any: u64,
    return_mask: u64,
}

/// `struct page_region`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct Pages {
    start: u64,
    end: u64,
    categories: u64,
}

const UFFD_API: u64 = 0xAA;
const UFFD_USER_MODE_ONLY: u32 = 1;
const UFFD_FEATURE_WP_ASYNC: u64 = 1 << 15;
const UFFDIO_REGISTER_MODE_WP: u64 = 1 << 1;
const PM_SCAN_WP_MATCHING: u64 = 1;
const PM_SCAN_CHECK_WPASYNC: u64 = 2;
const PAGE_IS_WRITTEN: u64 = 1 << 1;
const PAGE_IS_PRESENT: u64 = 1 << 3;
const PAGE_IS_SWAPPED: u64 = 1 << 4;

/// Regions that one call of the kernel lists.
const REGIONS_PER_CALL: usize = 1024;

impl Tracker {
    pub(super) fn new() -> io::Result<Self> {
        let flags = UserfaultfdFlags::CLOEXEC
            | UserfaultfdFlags::NONBLOCK
            | UserfaultfdFlags::from_bits_retain(UFFD_USER_MODE_ONLY);
        let mut api = Api { api: UFFD_API, features: UFFD_FEATURE_WP_ASYNC, ioctls: 0 };
        // SAFETY: the descriptor stays here, and is only used to protect what belongs to a `Region`; the
        // structure is the one that this call takes.
        let protection = unsafe {
            let protection = userfaultfd(flags)?;
            ioctl(
                &protection,
                Updater::<{ opcode::read_write::<Api>(0xAA, 0x3F) }, _>::new(&mut api),
            )?;
            protection
        };
        Ok(Self { protection, pages: File::open("/proc/self/pagemap")? })
    }

    /// Whether it tells the truth about a page that is written here.
    pub(super) fn is_right(self: &Arc<Self>) -> io::Result<bool> {
        const SIZE: usize = 256 << 10;
        let region = Region::new(SIZE, 0, Some(self.clone()))?;
        region.grow_to(SIZE)?;
        let range = region.base().addr()..region.base().addr() + SIZE;
        self.written(range.clone(), true)?;
        let nothing = self.written(range.clone(), true)?;
        // SAFETY: the region was made for this, and has room for the byte.
        unsafe { region.base().add(SIZE / 2).write(1) };
        let something = self.written(range, true)?;
        let is_found = |it: &Written| it.bytes.contains(&(SIZE / 2)) && it.bytes.len() < SIZE;
        Ok(nothing.is_empty() && something.len() == 1 && something.iter().all(is_found))
    }

    pub(super) fn register(&self, range: Range<usize>) -> io::Result<()> {
        let (start, length) = (range.start as u64, range.len() as u64);
        let mut register = Register { start, length, mode: UFFDIO_REGISTER_MODE_WP, ioctls: 0 };
        // SAFETY: the structure is the one that this call takes. Asynchronous protection changes nothing
        // that a program could notice.
        unsafe {
            type Call<'a> = Updater<'a, { opcode::read_write::<Register>(0xAA, 0) }, Register>;
            Ok(ioctl(&self.protection, Call::new(&mut register))?)
        }
    }

    pub(super) fn written(&self, range: Range<usize>, forget: bool) -> io::Result<Vec<Written>> {
        let mut regions = [Pages::default(); REGIONS_PER_CALL];
        let (mut start, mut written) = (range.start, Vec::new());
        loop {
            let mut scan = Scan {
                size: size_of::<Scan>() as u64,
                flags: if forget { PM_SCAN_WP_MATCHING | PM_SCAN_CHECK_WPASYNC } else { 0 },
                start: start as u64,
                end: range.end as u64,
                regions: regions.as_mut_ptr().expose_provenance() as u64,
                regions_length: REGIONS_PER_CALL as u64,
                category_mask: PAGE_IS_WRITTEN,
                return_mask: PAGE_IS_WRITTEN | PAGE_IS_PRESENT | PAGE_IS_SWAPPED,
                ..Scan::default()
            };
            // SAFETY: the structure names a buffer that is as long as it says.
            let found = unsafe { ioctl(&self.pages, ScanPages(&mut scan))? };
            let found = &regions[..found];
            written.extend(found.iter().map(|it| Written {
                bytes: it.start as usize - range.start..it.end as usize - range.start,
                is_untouched: it.categories & (PAGE_IS_PRESENT | PAGE_IS_SWAPPED) == 0,
            }));
            match found.last() {
                Some(last) if found.len() == REGIONS_PER_CALL => start = last.end as usize,
                _ => return Ok(written),
            }
        }
    }
}

/// `PAGEMAP_SCAN`, which returns how many regions it found.
struct ScanPages<'a>(&'a mut Scan);

// SAFETY: number and structure are those of the kernel's interface, and the result is a count.
unsafe impl Ioctl for ScanPages<'_> {
    type Output = usize;

    const IS_MUTATING: bool = true;

    fn opcode(&self) -> Opcode {
        opcode::read_write::<Scan>(b'f', 16)
    }

    fn as_ptr(&mut self) -> *mut c_void {
        std::ptr::from_mut(self.0).cast()
    }

    unsafe fn output_from_ptr(count: IoctlOutput, _: *mut c_void) -> rustix::io::Result<usize> {
        Ok(usize::try_from(count).unwrap_or_default())
    }
}
