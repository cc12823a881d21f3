//! The apply threads: committed entries become state and answers.
//!
//! Each group is pinned to one thread. A thread takes all that waits, and applies what a group has
//! in rounds of bounded size: one overlay, one atomic batch with the data, the sessions and the
//! applied index, then the answers. The core hands out only entries that are durable in this node's
//! log, so the table is never ahead of the log, however fast it is and whatever the disk does.
//!
//! Applied one by one, commands cost several times what they cost in a large round: each writes the
//! same few records anew. A leader applies at once, since somebody waits for the answers; followers
//! have time to gather, until somebody wants to read.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_raft::{Entry, SnapshotMark};
use onefold_replica_core::consensus::Report;
use onefold_types::GroupId;

use crate::shared::cell::{GroupCell, time_of_last_command};
use crate::shared::queue::{Queue, Taker};
use crate::shared::work::{Waiter, Work};
use crate::shared::{Shared, lock};
use crate::state::{Applied, Checkpoint, GroupState};
use crate::{HostError, ProposeError};

/// How long entries are gathered on which nobody waits.
const GATHERING: Duration = Duration::from_millis(10);

/// For how long none are after somebody has wanted to read: more readers may come.
const READERS_EXPECTED: Duration = Duration::from_millis(100);

/// Most entries that are gathered, and about how many bytes of them.
const GATHERED_MAX: usize = 512;
const GATHERED_BYTES_MAX: usize = 1 << 20;

/// The part of what may be applied at once for whose progress consensus is woken; of less it hears with its next round.
const APPLYING_DIVISOR: usize = 32;

/// One group's state on its apply thread, and those who see it from others.
struct Replica {
    cell: Arc<GroupCell>,
    state: GroupState,
    /// When somebody wanted to read last.
    hurried: Option<Instant>,
    /// Bytes of entries that were applied since consensus was woken for that.
    unreported_bytes: usize,
}

/// The consensus thread's ways to the apply threads, which end when it does.
pub(crate) struct Appliers(pub(crate) Vec<Arc<Queue>>);

impl Drop for Appliers {
    fn drop(&mut self) {
        for applier in &self.0 {
            applier.push(Work::End);
        }
    }
}

/// What one group has to apply.
#[derive(Default)]
struct Backlog {
    entries: VecDeque<Entry>,
    waiters: VecDeque<Waiter>,
    /// Bytes of entries since it was empty.
    bytes: usize,
    /// More is gathered until then; `None` if it is to be applied now.
    gathers_until: Option<Instant>,
}

impl Backlog {
    /// Takes over what was committed.
    fn add(&mut self, entries: Vec<Entry>, waiters: Vec<Waiter>, replica: &Replica) {
        let is_first = self.entries.is_empty();
        self.bytes += entries.iter().map(Entry::bytes).sum::<usize>();
        self.entries.extend(entries);
        self.waiters.extend(waiters);
        let may_gather = self.waiters.is_empty()
            && replica.hurried.is_none_or(|at| at.elapsed() > READERS_EXPECTED)
            && replica.state.may_gather()
            && replica.cell.applied.receiver_count() == 0
            && self.entries.len() < GATHERED_MAX
            && self.bytes < GATHERED_BYTES_MAX;
        if !may_gather {
            self.gathers_until = None;
        } else if is_first {
            self.gathers_until = Some(Instant::now() + GATHERING);
        }
        if let Some(last) = self.entries.back().filter(|_| self.gathers_until.is_some()) {
            replica.cell.gathered_up_to(last.index);
        }
    }
}

/// Applies until the consensus thread is gone.
///
/// # Errors
/// What stops the host.
pub(crate) fn run(shared: &Arc<Shared>, work: &Taker) -> Result<(), HostError> {
    let mut replicas: BTreeMap<GroupId, Replica> = BTreeMap::new();
    let mut backlogs: BTreeMap<GroupId, Backlog> = BTreeMap::new();
    let mut has_ended = false;
    while !has_ended || !backlogs.is_empty() {
        let now = Instant::now();
        let due = backlogs.iter().map(|(&group, it)| (group, it.gathers_until.unwrap_or(now)));
        // The consensus thread does not end without a word, after which nothing is gathered.
        for item in work.take(due) {
            match item {
                Work::Apply { group, entries, waiters } => {
                    let replica = hosted(&mut replicas, group);
                    backlogs.entry(group).or_default().add(entries, waiters, replica);
                }
                Work::Hurry { group } => {
                    if let Some(replica) = replicas.get_mut(&group) {
                        replica.hurried = Some(Instant::now());
                    }
                    if let Some(backlog) = backlogs.get_mut(&group) {
                        backlog.gathers_until = None;
                    }
                }
                Work::End => has_ended = true,
                Work::Install { group, mark } => {
                    let replica = hosted(&mut replicas, group);
                    // What came before is part of the snapshot or of the state that it replaces.
                    if let Some(mut before) = backlogs.remove(&group) {
                        while !before.entries.is_empty() {
                            round(shared, replica, &mut before)?;
                        }
                    }
                    shared.inbox.report(install(shared, replica, mark)?);
                }
                Work::Host { cell, state } => {
                    let replica =
                        Replica { cell, state: *state, hurried: None, unreported_bytes: 0 };
                    replicas.insert(replica.cell.id, replica);
                }
                Work::Abandon { group } => {
                    if let Some(backlog) = backlogs.remove(&group) {
                        give_up(group, backlog, "the group was destroyed on this node");
                    }
                    replicas.remove(&group);
                    // Nothing writes to its space any more.
                    shared.maintenance.reclaim(group);
                }
                Work::Discard { group } => {
                    // What waits may be answered out of a wrong state.
                    if let Some(backlog) = backlogs.remove(&group) {
                        give_up(group, backlog, "this replica has given up its state");
                    }
                    discard(shared, hosted(&mut replicas, group))?;
                }
            }
        }
        // One round each, so that a busy group does not starve the others of the thread.
        let now = Instant::now();
        for (&group, backlog) in &mut backlogs {
            if has_ended || backlog.gathers_until.is_none_or(|until| until <= now) {
                backlog.gathers_until = None;
                round(shared, hosted(&mut replicas, group), backlog)?;
            }
        }
        backlogs.retain(|_, backlog| !backlog.entries.is_empty());
    }
    Ok(())
}

fn hosted(replicas: &mut BTreeMap<GroupId, Replica>, group: GroupId) -> &mut Replica {
    replicas.get_mut(&group).expect("work is sent to the thread that has the group")
}

fn round(shared: &Shared, replica: &mut Replica, backlog: &mut Backlog) -> Result<(), HostError> {
    let bytes_max = shared.config.limits.apply_round_bytes_max;
    let stamped = time_of_last_command(backlog.entries.iter());
    let mut applied = replica.state.apply(&mut backlog.entries, bytes_max)?;
    // Readers and watchers may see it before its proposers have their answers.
    replica.cell.applied.send_replace(applied.index);
    replica.cell.applied_time(&replica.state);
    if let Some(stamped) = stamped {
        replica.cell.note_command_time(stamped);
    }
    for (index, answer) in std::mem::take(&mut applied.answers) {
        // Waiters whose index has passed are those of this index: the log has one entry there.
        if let Some(waiter) = backlog.waiters.pop_front_if(|waiter| waiter.index <= index) {
            assert_eq!(waiter.index, index, "every entry that is waited for is answered");
            // Who waited may have given up.
            let _ = waiter.reply.send(answer);
        }
    }
    let (group, index) = (replica.cell.id, applied.index);
    let Applied { hash, bytes, checkpoints, .. } = applied;
    let last = Checkpoint { index, hash };
    let report = Report::Applied { group, bytes, last, checkpoints };
    // Entries are held back only while many bytes are being applied.
    replica.unreported_bytes += bytes;
    if replica.unreported_bytes < shared.config.limits.applying_bytes_max / APPLYING_DIVISOR {
        shared.inbox.report_lazily(report);
    } else {
        replica.unreported_bytes = 0;
        shared.inbox.report(report);
    }
    Ok(())
}

fn give_up(group: GroupId, backlog: Backlog, reason: &str) {
    for waiter in backlog.waiters {
        let reason = reason.to_owned();
        let _ = waiter.reply.send(Err(ProposeError::Unknown { group, reason }));
    }
}

/// Gives the state up, durably: whatever happens, it is never served again.
fn discard(shared: &Shared, replica: &mut Replica) -> Result<(), HostError> {
    let group = replica.cell.id;
    let _root = lock(&replica.cell.root);
    let is_retired = replica.cell.published.is_retired();
    let given_up = if is_retired { replica.state.retire()? } else { replica.state.discard()? };
    replica.cell.forget_gathered();
    replica.cell.applied.send_replace(replica.state.applied());
    shared.maintenance.wipe(group, given_up);
    Ok(())
}

/// Replaces the state by the staged snapshot with this mark, and says whether there was one.
fn install(
    shared: &Shared,
    replica: &mut Replica,
    mark: SnapshotMark,
) -> Result<Report, HostError> {
    let group = replica.cell.id;
    let Some(staged) = shared.transfers.take_staged(group, &mark) else {
        return Ok(Report::SnapshotMissing(group, mark));
    };
    let _root = lock(&replica.cell.root);
    let Some(replaced) = replica.state.install(&staged)? else {
        shared.maintenance.wipe(group, staged.generation());
        return Ok(Report::SnapshotMissing(group, mark));
    };
    shared.maintenance.wipe(group, replaced);
    replica.cell.applied.send_replace(mark.index);
    replica.cell.applied_time(&replica.state);
    tracing::info!(%group, index = %mark.index, "installed a snapshot");
    let hash = replica.state.hash();
    Ok(Report::SnapshotInstalled(group, mark, hash, replica.state.history()))
}
