//! Work that is polled only after it has asked for that.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures::task::AtomicWaker;

/// Stands between a task and work that it would otherwise ask in vain with each of its turns.
pub(super) struct Gate {
    bell: Arc<Bell>,
    waker: Waker,
}

struct Bell {
    has_rung: AtomicBool,
    task: AtomicWaker,
}

impl Gate {
    pub(super) fn new() -> Self {
        let bell = Arc::new(Bell { has_rung: true.into(), task: AtomicWaker::new() });
        Self { waker: bell.clone().into(), bell }
    }

    /// The waker for the work, if it is to be polled.
    pub(super) fn pass(&self) -> Option<Waker> {
        let has_rung = &self.bell.has_rung;
        (has_rung.load(Ordering::Acquire) && has_rung.swap(false, Ordering::AcqRel))
            .then(|| self.waker.clone())
    }

    /// The work is to be polled again.
    pub(super) fn open(&self) {
        self.bell.has_rung.store(true, Ordering::Release);
    }

    /// Ready when the work is to be polled.
    pub(super) fn poll_open(&self, context: &Context<'_>) -> Poll<()> {
        self.bell.task.register(context.waker());
        if self.bell.has_rung.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
    }
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.has_rung.store(true, Ordering::Release);
        self.task.wake();
    }
}
