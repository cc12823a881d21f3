//! Requests that compute for milliseconds without a pause, such as listings.
//!
//! On the runtime's threads they would hold up all other requests. So each step of one, from a wait to the
//! next, takes a turn at a processor and runs beside those threads. A request that waits for the cluster has no turn.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::runtime::{Handle, RuntimeFlavor};

use super::PoolKind;
use super::ticket::Ticket;

/// Leaving the runtime's threads costs too much for shorter steps, such as those of a listing of a few keys.
const LONG_STEP: Duration = Duration::from_micros(500);

/// After a request with a long step, so many of its connection are expected to have one too.
const EXPECTED_LONG_MAX: u32 = 8;

/// Whether a connection's next heavy request will have a long step. Nobody knows that of a listing before it has
/// run, so this goes by those before it.
pub(super) struct Forecast {
    expected_long: AtomicU32,
}

impl Forecast {
    /// The first one is expected to.
    pub(super) fn new() -> Self {
        Self { expected_long: AtomicU32::new(1) }
    }

    pub(super) fn is_long(&self) -> bool {
        self.expected_long.load(Ordering::Relaxed) > 0
    }

    pub(super) fn note(&self, longest_step: Duration) {
        let fewer = self.expected_long.load(Ordering::Relaxed).saturating_sub(1);
        let expected = if longest_step >= LONG_STEP { EXPECTED_LONG_MAX } else { fewer };
        self.expected_long.store(expected, Ordering::Relaxed);
    }
}

/// What one poll of a request came to.
struct Step<T> {
    outcome: Poll<T>,
    duration: Duration,
}

impl Ticket {
    /// Awaits the request's work. From the moment at which that is known to be heavy, it goes in turns.
    pub(crate) async fn drive<F: Future>(&self, mut work: Pin<&mut F>) -> F::Output {
        let mut longest_step = Duration::ZERO;
        loop {
            // Without a deadline: those who wait here have a place among the requests, and the others are refused.
            let mut turn = None;
            if let Some(share) = self.share_if_aside() {
                turn = share.take_one(PoolKind::Processors, Duration::MAX).await.ok();
            }
            let is_aside = turn.is_some();
            let stepping = poll_fn(|context| Poll::Ready(run(work.as_mut(), context, is_aside)));
            let step = stepping.await;
            drop(turn);
            longest_step = longest_step.max(step.duration);
            if let Poll::Ready(output) = step.outcome {
                self.note_longest_step(longest_step);
                return output;
            }
            // Until the work wakes this task.
            futures::pending!();
        }
    }
}

fn run<F: Future>(work: Pin<&mut F>, context: &mut Context<'_>, is_aside: bool) -> Step<F::Output> {
    let step = move || {
        let began = Instant::now();
        let outcome = work.poll(context);
        Step { outcome, duration: began.elapsed() }
    };
    // This is the one place at which heavy work gets its thread. A runtime of one thread has none to spare.
    if is_aside && Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
        return tokio::task::block_in_place(step);
    }
    step()
}
