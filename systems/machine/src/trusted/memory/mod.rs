//! The memory of programs: reserved address space, of which the kernel tells which pages were written. Where
//! it does not, every page counts as written.
//!
//! Each memory has 4 GiB of addresses to itself, so that it never moves and needs no checks of bounds.

#[cfg_attr(target_os = "linux", path = "linux.rs")]
#[cfg_attr(not(target_os = "linux"), path = "other.rs")]
mod system;

use std::collections::HashMap;
use std::ffi::c_void;
use std::io;
use std::ops::Range;
use std::ptr::{NonNull, null_mut};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rustix::mm::{MapFlags, MprotectFlags, ProtFlags, mmap_anonymous, mprotect, munmap};
use wasmtime::{LinearMemory, Memory, MemoryCreator, MemoryType, Store};

use system::Tracker;

/// Makes memories, and remembers each until it is asked for.
pub(crate) struct Memories {
    tracker: Result<Arc<Tracker>, io::Error>,
    made: Mutex<HashMap<usize, Weak<Region>>>,
}

/// The address space of one memory.
pub(crate) struct Region {
    /// With a guard on both sides.
    mapping: NonNull<c_void>,
    mapped_bytes: usize,
    guard_bytes: usize,
    reserved_bytes: usize,
    /// How much of it can be used.
    size: AtomicUsize,
    tracker: Option<Arc<Tracker>>,
}

// SAFETY: the region belongs to one memory of one store, and whoever changes it has the store for itself.
unsafe impl Send for Region {}
// SAFETY: as above; the size is atomic.
unsafe impl Sync for Region {}

impl Memories {
    /// Memories whose pages are tracked, if the kernel does that.
    pub(crate) fn new() -> Self {
        let checked = |tracker: Arc<Tracker>| match tracker.is_right()? {
            true => Ok(tracker),
            false => Err(io::Error::other("the kernel does not list the pages that were written")),
        };
        Self { tracker: Tracker::new().map(Arc::new).and_then(checked), made: Mutex::default() }
    }

    /// Memories of which every page counts as written.
    #[cfg(test)]
    pub(crate) fn untracked() -> Self {
        Self { tracker: Err(io::ErrorKind::Unsupported.into()), made: Mutex::default() }
    }

    /// Why pages are not tracked.
    pub(crate) fn problem(&self) -> Option<&io::Error> {
        self.tracker.as_ref().err()
    }

    /// The region of a memory that was made here; whoever instantiates a module takes it once.
    pub(crate) fn take<T>(&self, memory: Memory, store: &Store<T>) -> Option<Arc<Region>> {
        let base = memory.data_ptr(store).addr();
        self.made.lock().remove(&base)?.upgrade()
    }
}

// SAFETY: what it makes is page-aligned, zeroed, reserved and guarded as it is asked for, and changed by
// nobody but `Region::shrink`, which says why it may.
unsafe impl MemoryCreator for Memories {
    fn new_memory(
        &self,
        _: MemoryType,
        minimum: usize,
        _: Option<usize>,
        reserved_bytes: Option<usize>,
        guard_bytes: usize,
    ) -> Result<Box<dyn LinearMemory>, String> {
        let reserved_bytes = reserved_bytes.unwrap_or_default().max(minimum);
        let tracker = self.tracker.as_ref().ok().cloned();
        let region = Region::new(reserved_bytes, guard_bytes, tracker).map_err(|error| {
            let gib = reserved_bytes >> 30;
            format!(
                "{gib} GiB of addresses cannot be reserved (is there a limit, ulimit -v?): {error}"
            )
        })?;
        region.grow_to(minimum).map_err(|it| it.to_string())?;
        let region = Arc::new(region);
        let mut made = self.made.lock();
        // Some are not asked for, since their program could not begin.
        made.retain(|_, region| region.strong_count() > 0);
        made.insert(region.base().addr(), Arc::downgrade(&region));
        Ok(Box::new(Owned(region)))
    }
}

impl Region {
    fn new(reserved: usize, guard: usize, tracker: Option<Arc<Tracker>>) -> io::Result<Self> {
        let mapped_bytes = reserved + 2 * guard;
        let flags = MapFlags::PRIVATE | MapFlags::NORESERVE;
        // SAFETY: a new mapping at an address that the kernel chooses touches nothing that exists.
        let mapping =
            unsafe { mmap_anonymous(null_mut(), mapped_bytes, ProtFlags::empty(), flags)? };
        let region = Self {
            mapping: NonNull::new(mapping).expect("nothing is mapped at address 0"),
            mapped_bytes,
            guard_bytes: guard,
            reserved_bytes: reserved,
            size: AtomicUsize::new(0),
            tracker,
        };
        // SAFETY: the mapping is new, and has this length.
        unsafe { system::keep_pages_small(mapping, mapped_bytes) };
        if let Some(tracker) = &region.tracker {
            tracker.register(region.base().addr()..region.base().addr() + reserved)?;
        }
        Ok(region)
    }

    fn base(&self) -> *mut u8 {
        self.mapping.as_ptr().cast::<u8>().wrapping_add(self.guard_bytes)
    }

    fn grow_to(&self, size: usize) -> io::Result<()> {
        let before = self.size.load(Ordering::Relaxed);
        if size > self.reserved_bytes {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        if size > before {
            let (from, flags) =
                (self.base().wrapping_add(before), MprotectFlags::READ | MprotectFlags::WRITE);
            // SAFETY: the range is inside the reserved part of the mapping, and nobody uses it yet.
            unsafe { mprotect(from.cast(), size - before, flags)? };
            self.size.store(size, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Takes back what a memory has beyond a size.
    pub(crate) fn shrink<T>(
        &self,
        store: &mut Store<T>,
        memory: Memory,
        size: usize,
    ) -> io::Result<()> {
        assert_eq!(memory.data_ptr(&*store), self.base(), "the region is another memory's");
        let before = self.size.load(Ordering::Relaxed);
        if size < before {
            let from = self.base().wrapping_add(size).cast();
            // SAFETY: the range is inside the mapping. Whoever has the store for itself knows that no code of
            // the program runs and that nobody has a slice of its memory. What the store knows of the size
            // is corrected below, before anybody can ask.
            unsafe { system::discard(from, before - size)? };
            self.size.store(size, Ordering::Relaxed);
        }
        // Growing by nothing makes the store read the size again.
        memory.grow(&mut *store, 0).map_err(io::Error::other)?;
        assert_eq!(
            memory.data_size(&*store),
            self.size.load(Ordering::Relaxed),
            "the size is known"
        );
        Ok(())
    }

    /// The pages that were written since the last call with `forget`, in their order; more than those if the
    /// kernel does not tell.
    pub(crate) fn written(&self, forget: bool) -> Vec<Written> {
        let size = self.size.load(Ordering::Relaxed);
        let start = self.base().addr();
        let found = self.tracker.as_ref().map(|it| it.written(start..start + size, forget));
        match found {
            Some(Ok(found)) => found,
            _ => vec![Written { bytes: 0..size, is_untouched: false }],
        }
    }
}

impl Drop for Region {
    fn drop(&mut self) {
        // SAFETY: the store that used the memory is gone, since it had the other reference.
        let unmapped = unsafe { munmap(self.mapping.as_ptr(), self.mapped_bytes) };
        debug_assert!(unmapped.is_ok());
    }
}

/// A region as wasmtime uses it.
struct Owned(Arc<Region>);

// SAFETY: see `Memories`.
unsafe impl LinearMemory for Owned {
    fn byte_size(&self) -> usize {
        self.0.size.load(Ordering::Relaxed)
    }

    fn byte_capacity(&self) -> usize {
        self.0.reserved_bytes
    }

    fn grow_to(&mut self, size: usize) -> wasmtime::Result<()> {
        Ok(self.0.grow_to(size)?)
    }

    fn as_ptr(&self) -> *mut u8 {
        self.0.base()
    }
}

/// Pages of a memory that were written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Written {
    /// Where they are in the memory.
    pub(crate) bytes: Range<usize>,
    /// They were not even read, and are zeros.
    pub(crate) is_untouched: bool,
}
