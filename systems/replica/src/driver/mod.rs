//! The consensus thread: brings the [`Consensus`] what waits in the inbox, round by round.
//!
//! It never waits for the disk (but for room in the log's queue) and never for the network.

mod commits;
mod deferral;
mod notices;
mod wiring;

use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_replica_core::checkpoints;
use onefold_replica_core::consensus::Consensus;
use onefold_replica_core::frames::beat;
use onefold_types::NodeId;

use self::commits::Commits;
use self::deferral::Deferral;
pub(crate) use self::wiring::Wiring;
use crate::shared::inbox::{Event, Restored, Round};
use crate::shared::rounds::{Rounds, submit_inline};
use crate::shared::{Shared, lock};
use crate::{HostError, clock};

/// Consensus, and where its outputs go.
struct Driver {
    consensus: Consensus<Wiring>,
    out: Wiring,
    next_tick: Instant,
    commits: Commits,
    deferral: Deferral,
}

/// Ends the driver, and with it log and apply threads, however the consensus thread ends.
struct Ending<'a>(&'a Mutex<Option<Box<dyn Rounds>>>);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        let driver = lock(self.0).take();
        drop(driver);
    }
}

/// Runs until the inbox is closed. `process` tells this process from those before it on the same node.
///
/// # Errors
/// What stops the host.
pub(crate) fn run(
    shared: &Shared,
    mut out: Wiring,
    groups: Vec<Restored>,
    process: u64,
) -> Result<(), HostError> {
    let mut consensus = Consensus::new(shared.config.clone(), shared.counters.clone(), process);
    for Restored { seat, state } in groups {
        out.pin(&seat.handle, state);
        consensus.add_group(&mut out, seat)?;
    }
    let now = Instant::now();
    let (next_tick, commits) = (now + shared.config.tick, Commits::new(now));
    let deferral = Deferral::new(now);
    *lock(&shared.driver) = Some(Box::new(Driver { consensus, out, next_tick, commits, deferral }));
    let _ending = Ending(&shared.driver);
    loop {
        {
            let mut driver = lock(&shared.driver);
            let round = shared.inbox.take();
            if round.is_closed {
                return Ok(());
            }
            let due = driver.as_mut().expect("this thread ends it").round(shared, round)?;
            shared.inbox.end_round(due);
        }
        shared.inbox.sleep();
    }
}

impl Rounds for Driver {
    fn has_room(&self) -> bool {
        self.out.has_room()
    }

    fn round(&mut self, shared: &Shared, round: Round) -> Result<Instant, HostError> {
        let Self { consensus, out, next_tick, commits, deferral } = self;
        if shared.config.lease_reads {
            consensus.set_clock(clock::monotonic_micros());
        }
        for event in round.events {
            step(consensus, out, event)?;
        }
        let has_proposals = !round.arrived.proposals.is_empty();
        let has_reads = !round.arrived.reads.is_empty();
        consensus.take_in(out, round.arrived)?;
        let (now, tick) = (Instant::now(), shared.config.tick);
        let (due, next) = ticks_due(*next_tick, now, tick);
        *next_tick = next;
        if due > 0 {
            consensus.pass_ticks(out, due, shared.watch_own_clock())?;
        }
        if has_proposals || has_reads {
            deferral.note_request(now);
        }
        if shared.has_follower_asked.swap(false, Ordering::Relaxed) {
            commits.hurry(now);
            deferral.suspend(now);
        }
        out.is_deferring = deferral.is_allowed(now);
        let has_commits = consensus.end_round(out)?;
        if std::mem::take(&mut out.has_watched_commit) {
            commits.note_watched(now);
        }
        if commits.are_due(now, has_proposals, has_commits) {
            consensus.send_commits(out);
        }
        if deferral.is_due(now, consensus.has_deferred()) {
            consensus.send_deferred(out);
        }
        out.append()?;
        out.hand_out();
        // Whoever reads from the table may meet damage. A node that goes on with it may lead, and
        // never do what it could not read.
        if let Some(damage) = shared.table.damage()
            && !shared.tolerates_damage.load(Ordering::Relaxed)
        {
            return Err(damage.into());
        }
        let idle_until = next + tick * consensus.idle_ticks();
        let looks = [commits.next_look(now), deferral.next_look()];
        Ok(looks.into_iter().flatten().fold(idle_until, Instant::min))
    }
}

/// Who asked may have given up, so answers may reach nobody.
fn step(
    consensus: &mut Consensus<Wiring>,
    out: &mut Wiring,
    event: Event,
) -> Result<(), HostError> {
    match event {
        Event::Report(report) => consensus.report(out, report)?,
        Event::GroupCreated { restored, taken } => {
            out.pin(&restored.seat.handle, restored.state);
            consensus.add_group(out, restored.seat)?;
            let _ = taken.send(());
        }
        Event::GroupDestroyed { group, gone } => {
            consensus.abandon(out, group);
            out.forget(group);
            let _ = gone.send(());
        }
        Event::Retire { group, left_by, reply } => {
            let _ = reply.send(consensus.retire(out, group, left_by)?);
        }
        Event::Position { group, reply } => {
            let _ = reply.send(consensus.raft(group).map(onefold_raft::Raft::position));
        }
        Event::Revive { group, order, reply } => {
            let _ = reply.send(consensus.revive(out, group, *order));
        }
        Event::ChangeMembership { group, change, reply } => {
            let _ = reply.send(consensus.change_membership(out, group, change));
        }
        Event::RequireComparisons => consensus.require_comparisons(),
        Event::Distances(distances) => consensus.set_distances(&distances),
        Event::Watch { before, now } => consensus.watch(out, &before, &now),
        Event::Transfer { group, to, reply } => {
            let _ = reply.send(consensus.transfer(out, group, to));
        }
    }
    Ok(())
}

/// How many ticks are due, and when the next one is.
fn ticks_due(next: Instant, now: Instant, tick: Duration) -> (u32, Instant) {
    let Some(late) = now.checked_duration_since(next) else { return (0, next) };
    let due = late.as_nanos() / tick.as_nanos() + 1;
    match u32::try_from(due).ok().and_then(|due| Some((due, next.checked_add(tick * due)?))) {
        Some(due_and_next) => due_and_next,
        // The machine slept for months.
        None => (u32::MAX, now + tick),
    }
}

/// Takes a frame of another node to consensus.
pub(crate) fn deliver(shared: &Shared, from: NodeId, frame: Bytes) {
    // Raft tolerates the loss of what does not fit.
    if !submit_inline(shared, frame.len(), |inbox| inbox.deliver(from, frame)) {
        shared.counters.frames_dropped_full_total.increment();
        tracing::debug!(%from, "dropped a frame: too many wait");
    }
}

/// Takes a beat of another node to the consensus thread.
pub(crate) fn deliver_beat(shared: &Shared, from: NodeId, payload: &[u8]) {
    match beat(payload) {
        Some((beat, wall_micros)) => {
            lock(&shared.clocks).heard(from, wall_micros, clock::monotonic_micros());
            shared.inbox.deliver_beat(from, beat);
        }
        None => {
            shared.counters.frames_malformed_total.increment();
            tracing::debug!(%from, "dropped a beat that does not decode");
        }
    }
}

/// Takes the checkpoints of another node to the consensus thread.
pub(crate) fn deliver_checkpoints(shared: &Shared, from: NodeId, frame: &Bytes) {
    match checkpoints::read(frame) {
        // The next ones show what these would have shown.
        Ok(made) => shared.inbox.deliver_checkpoints(from, made),
        Err(reason) => {
            shared.counters.frames_malformed_total.increment();
            tracing::debug!(%from, reason, "dropped checkpoints that do not decode");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_keep_their_rhythm_and_none_is_counted_twice() {
        let tick = Duration::from_millis(20);
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        assert_eq!(ticks_due(at(20), at(19), tick), (0, at(20)));
        assert_eq!(ticks_due(at(20), at(20), tick), (1, at(40)));
        assert_eq!(ticks_due(at(20), at(39), tick), (1, at(40)));
        assert_eq!(ticks_due(at(20), at(85), tick), (4, at(100)));
    }
}
