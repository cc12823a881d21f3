//! Runs the kernel's requests, and lets go of callers that are killed meanwhile.
//!
//! Programs do not expect `EINTR` from a disk, so a signal ends only the wait for a lock. And the kernel tells of one
//! signal at most, after which not even `SIGKILL` wakes the caller. So a request that takes long looks at its caller.

use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use fuser::Errno;
use futures::future::BoxFuture;
use onefold_mount_core::Error;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::callers::is_killed;
use crate::convert::{errno, reason};

const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The reason for an error is logged at most so often.
const LOG_EVERY: Duration = Duration::from_secs(1);

/// An answer that the kernel waits for.
pub(crate) trait Reply: Send + 'static {
    fn fail(self, errno: Errno);
}

macro_rules! replies {
    ($($reply:ident)*) => {$(
        impl Reply for fuser::$reply {
            fn fail(self, errno: Errno) {
                self.error(errno);
            }
        }
    )*};
}

replies!(ReplyAttr ReplyCreate ReplyData ReplyDirectoryPlus ReplyEmpty ReplyEntry ReplyLock ReplyOpen ReplyStatfs ReplyWrite ReplyXattr);

/// A reply that whoever comes first may take.
pub(crate) struct Pending<R>(Arc<Mutex<Option<R>>>);

impl<R> Pending<R> {
    /// Answers, unless the caller was killed.
    pub(crate) fn send(&self, answer: impl FnOnce(R)) -> Result<(), Error> {
        self.0.lock().take().map(answer).ok_or(Error::Interrupted)
    }

    /// Whether the caller was killed, and has been let go.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.lock().is_none()
    }

    /// Adds to the answer, unless the caller was killed.
    pub(crate) fn with<T>(&self, add: impl FnOnce(&mut R) -> T) -> Option<T> {
        self.0.lock().as_mut().map(add)
    }
}

/// Starts the work for a request of the thread `pid`. It sends the reply, or returns the error.
pub(crate) fn start<R: Reply, F>(
    runtime: &Handle,
    pid: u32,
    reply: R,
    work: impl FnOnce(Pending<R>) -> F,
) where
    F: Future<Output = Result<(), Error>> + Send + 'static,
{
    let pending = Pending(Arc::new(Mutex::new(Some(reply))));
    let work = Box::pin(work(Pending(pending.0.clone())));
    run(runtime, pid, work, Box::new(move |errno| drop(pending.send(|reply| reply.fail(errno)))));
}

fn run(
    runtime: &Handle,
    pid: u32,
    mut work: BoxFuture<'static, Result<(), Error>>,
    fail: Box<dyn Fn(Errno) + Send>,
) {
    let _runtime = runtime.enter();
    let fail = move |error: Error| {
        log(&error);
        fail(errno(&error));
    };
    // Most writes end here. Other requests take their place in the order in which the kernel sent them: an `flock`
    // comes behind the release of the file that was closed before it.
    if let Poll::Ready(outcome) = work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        return outcome.unwrap_or_else(fail);
    }
    onefold_worker::spawn(async move {
        tokio::select! {
            outcome = &mut work => return outcome.unwrap_or_else(fail),
            () = until_killed(pid) => fail(Error::Interrupted),
        }
        work.await.unwrap_or_else(fail);
    });
}

async fn until_killed(pid: u32) {
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        if is_killed(pid).await {
            return;
        }
    }
}

fn log(error: &Error) {
    static LOGGED_AT: Mutex<Option<Instant>> = Mutex::new(None);
    if matches!(error, Error::Files(_) | Error::Denied(_) | Error::Unanswered) {
        let mut logged_at = LOGGED_AT.lock();
        if logged_at.is_none_or(|at| at.elapsed() >= LOG_EVERY) {
            *logged_at = Some(Instant::now());
            tracing::error!("{}", reason(error));
        }
    }
}
