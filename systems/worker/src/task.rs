//! Tasks as boxed futures.
//!
//! tokio's task machinery is generic over the future and the scheduler, so each `tokio::spawn` compiles it again,
//! twice. Boxed futures with the same output share one copy.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// As [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(task))
}

/// For the `spawn` of a runtime, a `JoinSet` or a `TaskTracker`.
pub fn boxed<T>(
    task: impl Future<Output = T> + Send + 'static,
) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(task)
}
