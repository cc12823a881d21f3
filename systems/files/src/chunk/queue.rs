//! The threads of one disk. They are its own, so that one which hangs takes none from the other disks, the
//! log or the table, and nobody waits for them at shutdown.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use onefold_files_chunkserver::Watchdog;
use onefold_worker::Priority;
use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

/// Most operations of one disk at once. Threads exist only while they are used.
const DISK_OPERATIONS_MAX: usize = 64;

/// Tells the watchdog that a long operation has done a part of its work.
pub(super) type Progress<'a> = &'a dyn Fn();

/// The operations of one disk, in the order of their arrival.
pub(super) struct Queue {
    /// Only its pool of blocking threads is used; none after the drop.
    threads: Option<Runtime>,
    permits: Arc<Semaphore>,
    watchdog: Mutex<Watchdog>,
    pending: AtomicU64,
    /// Operations that failed or met damage.
    pub(super) errors: AtomicU64,
}

/// An operation that runs; it ends also by a panic.
struct Running(Arc<Queue>, u64);

impl Queue {
    pub(super) fn new() -> Arc<Self> {
        let mut builder = Builder::new_current_thread();
        builder.max_blocking_threads(DISK_OPERATIONS_MAX).thread_name("chunk-disk");
        builder.on_thread_start(|| Priority::Data.adopt());
        let threads =
            Some(builder.build().expect("without drivers it asks the system for nothing"));
        let permits = Arc::new(Semaphore::new(DISK_OPERATIONS_MAX));
        let (watchdog, pending, errors) = Default::default();
        Arc::new(Self { threads, permits, watchdog, pending, errors })
    }

    /// Enters work whose amount the caller bounds. It must not spawn tasks: nothing would run them.
    pub(super) fn spawn<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(Progress<'_>) -> T + Send + 'static,
    ) -> JoinHandle<T> {
        let queue = self.clone();
        self.pending.fetch_add(1, Ordering::SeqCst);
        let work: Box<dyn FnOnce() -> T + Send> = Box::new(move || {
            let operation = queue.watchdog().begin();
            let running = Running(queue, operation);
            work(&|| running.0.watchdog().progress(operation))
        });
        self.threads.as_ref().expect("it is not dropped").spawn_blocking(work)
    }

    /// Waits for a place in the queue, and then for the work.
    pub(super) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(Progress<'_>) -> T + Send + 'static,
    ) -> T {
        let permit = self.permits.clone().acquire_owned().await;
        let done = self.spawn(move |progress| {
            let _permit = permit;
            work(progress)
        });
        // The threads outlive this call, so only a panic ends the work without a result.
        done.await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }

    /// Operations that run or wait.
    pub(super) fn pending(&self) -> u64 {
        self.pending.load(Ordering::SeqCst)
    }

    /// Whether some wait for a thread.
    pub(super) fn has_backlog(&self) -> bool {
        self.pending() > DISK_OPERATIONS_MAX as u64
    }

    pub(super) fn watchdog(&self) -> MutexGuard<'_, Watchdog> {
        self.watchdog.lock()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.0.watchdog().end(self.1);
        self.0.pending.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Drop for Queue {
    fn drop(&mut self) {
        if let Some(threads) = self.threads.take() {
            threads.shutdown_background();
        }
    }
}
