//! Rounds of consensus on the thread that submits work.
//!
//! Waking a thread costs more than a small round, and a lone command would wake this one eight times on three
//! nodes. So on a node that has little to do, the thread that submits work [runs the round](submit_inline).

use std::time::Instant;

use onefold_worker::Priority;

use super::Shared;
use super::inbox::{Inbox, Round};
use crate::HostError;

/// Most bytes of commands whose round their submitter runs. Where there are more, rounds gain by being larger.
const INLINE_BYTES_MAX: usize = 2 << 10;

/// What a round works on. The thread that holds it takes from the inbox, so that rounds keep the order of arrival.
pub(crate) trait Rounds: Send {
    /// Whether a round would not wait for the log.
    fn has_room(&self) -> bool;

    /// Answers when the next round is due if nothing arrives.
    fn round(&mut self, shared: &Shared, round: Round) -> Result<Instant, HostError>;
}

/// Puts something about so many bytes of commands into the inbox, and does its round at once if the node has
/// nothing else to do. Never waits.
pub(crate) fn submit_inline<T>(
    shared: &Shared,
    bytes: usize,
    bring: impl FnOnce(&Inbox) -> T,
) -> T {
    let is_little = bytes <= INLINE_BYTES_MAX && shared.awaited.get() <= 1;
    // All groups would wait for a thread of a lower class that lost its processor within a round.
    let may_run = is_little && Priority::current() == Priority::Coordination;
    let mut held = may_run.then(|| shared.driver.try_lock().ok()).flatten();
    let driver = held.as_deref_mut().and_then(Option::as_mut);
    let Some(driver) = driver.filter(|driver| driver.has_room() && shared.inbox.claim_round())
    else {
        drop(held);
        return bring(&shared.inbox);
    };
    let brought = bring(&shared.inbox);
    let round = shared.inbox.take();
    let due = shared.guarded("consensus", || driver.round(shared, round));
    shared.inbox.end_round(due.unwrap_or_else(Instant::now));
    brought
}
