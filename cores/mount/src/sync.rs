//! Waiting for other tasks. The mutex and the shared future of `futures` need `std`.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicUsize, Ordering};

use futures_channel::oneshot;

use crate::{Error, Host, Mutex, Result};

/// A mutex without data that is held across waits, and taken in the order of asking.
pub(crate) struct Gate<H: Host>(Mutex<H, Option<VecDeque<oneshot::Sender<()>>>>);

/// Holds a [`Gate`].
pub(crate) struct Turn<'a, H: Host>(&'a Gate<H>);

impl<H: Host> Gate<H> {
    pub(crate) fn new() -> Self {
        Self(Default::default())
    }

    pub(crate) async fn enter(&self) -> Turn<'_, H> {
        let woken = match &mut *self.0.lock() {
            Some(waiting) => {
                let (sender, receiver) = oneshot::channel();
                waiting.push_back(sender);
                receiver
            }
            free => {
                *free = Some(VecDeque::new());
                return Turn(self);
            }
        };
        woken.await.expect("the gate outlives those who wait");
        Turn(self)
    }

    pub(crate) fn is_held(&self) -> bool {
        self.0.lock().is_some()
    }
}

impl<H: Host> Drop for Turn<'_, H> {
    fn drop(&mut self) {
        let mut waiting = self.0.0.lock();
        while let Some(next) = waiting.as_mut().and_then(VecDeque::pop_front) {
            if next.send(()).is_ok() {
                return;
            }
        }
        *waiting = None;
    }
}

enum Progress<T> {
    Running(Vec<oneshot::Sender<Result<T>>>),
    Done(Result<T>),
}

/// The result of a task, for any number of waiters.
pub(crate) struct Promise<H: Host, T>(Mutex<H, Progress<T>>);

impl<H: Host, T: Clone + Send + 'static> Promise<H, T> {
    pub(crate) fn ready(value: T) -> Arc<Self> {
        Arc::new(Self(Progress::Done(Ok(value)).into()))
    }

    pub(crate) fn spawn(
        host: &H,
        task: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Arc<Self> {
        let promise = Arc::new(Self(Progress::Running(Vec::new()).into()));
        let kept = promise.clone();
        host.spawn(alloc::boxed::Box::pin(async move {
            let result = task.await;
            let before = core::mem::replace(&mut *kept.0.lock(), Progress::Done(result.clone()));
            if let Progress::Running(waiting) = before {
                waiting.into_iter().for_each(|it| drop(it.send(result.clone())));
            }
        }));
        promise
    }

    pub(crate) async fn get(&self) -> Result<T> {
        let receiver = match &mut *self.0.lock() {
            Progress::Done(result) => return result.clone(),
            Progress::Running(waiting) => {
                let (sender, receiver) = oneshot::channel();
                waiting.push(sender);
                receiver
            }
        };
        receiver.await.unwrap_or(Err(Error::Unanswered))
    }
}

/// Bytes of memory that are in use for one purpose.
pub(crate) struct Budget {
    used: Arc<AtomicUsize>,
    pub(crate) bytes_max: usize,
}

/// A part of a [`Budget`], until it is dropped.
pub(crate) struct Charge {
    used: Arc<AtomicUsize>,
    pub(crate) bytes: usize,
}

impl Budget {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self { used: Arc::default(), bytes_max }
    }

    pub(crate) fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub(crate) fn is_spent(&self) -> bool {
        self.used() >= self.bytes_max
    }

    pub(crate) fn charge(&self, bytes: usize) -> Charge {
        let mut charge = Charge { used: self.used.clone(), bytes: 0 };
        charge.add(bytes);
        charge
    }
}

impl Charge {
    pub(crate) fn add(&mut self, bytes: usize) {
        self.used.fetch_add(bytes, Ordering::Relaxed);
        self.bytes += bytes;
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let before = self.used.fetch_sub(self.bytes, Ordering::Relaxed);
        assert!(before >= self.bytes, "a budget gets back only what it was charged");
    }
}
