//! Lets tests see the syncs of a process. Without an observer a sync costs one atomic load more.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

static IS_OBSERVED: AtomicBool = AtomicBool::new(false);
static OBSERVERS: Mutex<Vec<Arc<dyn Observer>>> = Mutex::new(Vec::new());

/// Hears of every sync of the process, on the thread that asks for it.
pub trait Observer: Send + Sync {
    /// The file or folder that was opened at `path` is about to be synced.
    ///
    /// # Errors
    /// An error takes the place of the sync.
    fn before_sync(&self, file: &File, path: &Path) -> io::Result<()>;
}

/// Keeps an observer registered until it is dropped.
#[must_use]
pub struct Observation(Arc<dyn Observer>);

/// Registers an observer.
pub fn observe(observer: Arc<dyn Observer>) -> Observation {
    let mut observers = observers();
    observers.push(observer.clone());
    IS_OBSERVED.store(true, Ordering::Release);
    Observation(observer)
}

impl Drop for Observation {
    fn drop(&mut self) {
        let mut observers = observers();
        observers.retain(|observer| !Arc::ptr_eq(observer, &self.0));
        IS_OBSERVED.store(!observers.is_empty(), Ordering::Release);
    }
}

pub(crate) fn before_sync(file: &File, path: &Path) -> io::Result<()> {
    if !IS_OBSERVED.load(Ordering::Acquire) {
        return Ok(());
    }
    // A copy, so that a slow observer does not hold up the syncs of other tests.
    let observers = observers().clone();
    observers.iter().try_for_each(|observer| observer.before_sync(file, path))
}

fn observers() -> MutexGuard<'static, Vec<Arc<dyn Observer>>> {
    OBSERVERS.lock().unwrap_or_else(PoisonError::into_inner)
}
