//! The order of a run. A *pass* compares all of both sides once, and copies what differs. It keeps no state but the
//! target, so resuming and verifying are further passes.

use std::convert::Infallible;
use std::time::Duration;

use futures::{Stream, StreamExt};

use crate::{Phase, Run};

/// A verifying pass mends what it finds, and then another one has to find nothing.
const VERIFYING_PASSES_MAX: usize = 3;

/// What is compared of an item that both sides have. Each includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Depth {
    /// What listings show.
    Listing,
    /// Metadata, tags and the like, with a request for each item.
    Metadata,
    /// Every byte, read again on both sides.
    Content,
}

/// How long a run goes on, and how it ends.
#[derive(Clone, Copy, Debug)]
pub struct Schedule {
    /// What is compared at the end.
    pub depth: Depth,
    /// With this pause between two looks, it follows the source until it is interrupted.
    pub follow: Option<Duration>,
}

/// Why a run has ended early. What it has copied stays.
#[derive(Debug, thiserror::Error)]
pub enum Stop<E> {
    /// Its caller has asked for that.
    #[error("interrupted")]
    Interrupted,
    /// A side has failed as a whole.
    #[error(transparent)]
    Failed(E),
}

/// A source and a target. What concerns one key goes to the report, and errors are those of a whole side.
#[expect(async_fn_in_trait, reason = "a run stays on its caller's thread")]
pub trait Direction {
    /// Why a side has failed.
    type Error;

    /// The word for what the source lists, in the plural.
    const ITEMS: &'static str;

    /// What its keys share.
    fn run(&self) -> &Run;

    /// Looks at both sides before the first pass.
    async fn prepare(&self) -> Result<(), Self::Error> {
        Ok(())
    }

    /// The work of a [pass](Self::pass).
    async fn reconcile_all(&self, depth: Depth) -> Result<(), Self::Error>;

    /// The first copy of a run that follows. It waits out the outages that may pass.
    async fn catch_up(&self, depth: Depth, interval: Duration) -> Result<(), Self::Error>;

    /// Copies what changes after that.
    async fn follow(&self, interval: Duration) -> Result<Infallible, Self::Error>;

    /// Does what has to wait until all items are verified.
    async fn conclude(&self) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Makes one pass, and shows its progress.
    async fn pass(&self, phase: Phase, depth: Depth) -> Result<(), Self::Error> {
        let run = self.run();
        run.enter(phase);
        run.report().begin_pass();
        run.showing(Self::ITEMS, Box::pin(self.reconcile_all(depth))).await
    }
}

/// Makes the target like the source, and verifies that. If the source still changes, the report has differences.
///
/// The first of the `interrupts` ends following. Any other ends the run.
///
/// # Errors
/// When it is interrupted, or a side fails as a whole.
pub async fn copy<D: Direction>(
    direction: &D,
    schedule: Schedule,
    mut interrupts: impl Stream<Item = ()> + Unpin,
) -> Result<(), Stop<D::Error>> {
    let Schedule { depth, follow } = schedule;
    let run = direction.run();
    let interrupts = &mut interrupts;
    unless_interrupted(interrupts, direction.prepare()).await?;
    if run.options.is_dry_run {
        return unless_interrupted(interrupts, direction.pass(Phase::Copying, depth)).await;
    }
    if let Some(interval) = follow {
        unless_interrupted(interrupts, direction.catch_up(depth, interval)).await?;
        run.enter(Phase::Following);
        let Err(stop) = unless_interrupted(interrupts, direction.follow(interval)).await;
        if let Stop::Failed(_) = stop {
            return Err(stop);
        }
        run.observer.notice("copying the last changes and verifying; Ctrl-C again leaves that out");
    }
    unless_interrupted(interrupts, direction.pass(Phase::Copying, Depth::Listing)).await?;
    for _ in 0..VERIFYING_PASSES_MAX {
        unless_interrupted(interrupts, direction.pass(Phase::Verifying, depth)).await?;
        if run.report().differences == 0 {
            break;
        }
    }
    unless_interrupted(interrupts, direction.conclude()).await
}

async fn unless_interrupted<T, E>(
    interrupts: &mut (impl Stream<Item = ()> + Unpin),
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, Stop<E>> {
    tokio::select! {
        outcome = Box::pin(work) => outcome.map_err(Stop::Failed),
        Some(()) = interrupts.next() => Err(Stop::Interrupted),
    }
}
