//! Work that waits for a disk or computes for long, on a thread where it holds up no task.
//!
//! The two functions differ only in what becomes of work that does not end. With both, work that has begun goes on
//! when its caller is dropped.

use tokio::task::{JoinError, JoinHandle};

/// Runs `work` on a blocking thread. A panic there continues in the caller. If the runtime shuts down before the
/// work has begun, this never returns: the runtime drops the caller too.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match start(Box::new(work)).await {
        Ok(outcome) => outcome,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => std::future::pending().await,
    }
}

/// Runs `work` on a blocking thread, for a caller that must answer even after a panic there.
///
/// # Errors
/// Those of `work`; and what `unfinished` makes of a panic, or of a runtime that shuts down.
pub async fn try_blocking<T: Send + 'static, E: Send + 'static>(
    unfinished: fn(JoinError) -> E,
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, E> {
    let joined = start::<Result<T, E>>(Box::new(work)).await;
    joined.map_err(unfinished)?
}

/// Takes a box, so that tokio's task is compiled once for each type of result, and not for each closure.
fn start<T: Send + 'static>(work: Box<dyn FnOnce() -> T + Send>) -> JoinHandle<T> {
    tokio::task::spawn_blocking(work)
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn describe(error: JoinError) -> &'static str {
        if error.is_panic() { "panicked" } else { "cancelled" }
    }

    fn broken() -> Result<u8, &'static str> {
        panic!("an invariant")
    }

    #[tokio::test]
    async fn the_outcome_of_the_work_reaches_the_caller() {
        assert_eq!(blocking(|| 7).await, 7);
        assert_eq!(try_blocking(describe, || Ok(7)).await, Ok(7));
        assert_eq!(try_blocking(describe, || Err::<u8, _>("refused")).await, Err("refused"));
    }

    #[tokio::test]
    async fn a_panic_continues_in_the_caller_or_becomes_its_error() {
        let caller = tokio::spawn(blocking(broken));
        let panic = caller.await.unwrap_err().into_panic();
        assert_eq!(panic.downcast_ref::<&str>(), Some(&"an invariant"));
        assert_eq!(try_blocking(describe, broken).await, Err("panicked"));
    }

    #[test]
    fn after_a_shutdown_the_caller_waits_to_be_dropped_or_gets_its_error() {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let handle = runtime.handle().clone();
        drop(runtime);
        let _entered = handle.enter();
        let mut context = Context::from_waker(Waker::noop());

        let waiting = pin!(blocking(|| 7));
        assert_eq!(waiting.poll(&mut context), Poll::Pending);
        let answering = pin!(try_blocking(describe, || Ok(7)));
        assert_eq!(answering.poll(&mut context), Poll::Ready(Err("cancelled")));
    }
}
