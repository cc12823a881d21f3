//! The queue of the maintenance thread.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, PoisonError};

use onefold_types::GroupId;

use super::lock;
use crate::state::Generation;

/// The jobs that wait. Bounded by what causes them: one sync at a time, one removal for each
/// transfer of a snapshot, whose number is bounded, and one for each group that is destroyed.
#[derive(Default)]
pub(crate) struct Maintenance {
    waiting: Mutex<Waiting>,
    arrived: Condvar,
}

#[derive(Default)]
struct Waiting {
    is_sync_wanted: bool,
    wipes: VecDeque<(GroupId, Generation)>,
    reclaims: VecDeque<GroupId>,
    is_closed: bool,
}

pub(crate) enum Job {
    Sync,
    Wipe(GroupId, Generation),
    Reclaim(GroupId),
}

impl Maintenance {
    /// Makes the table durable; `Report::TableSynced` follows.
    pub(crate) fn sync(&self) {
        lock(&self.waiting).is_sync_wanted = true;
        self.arrived.notify_one();
    }

    /// Removes a generation that is not the state and that nobody writes to.
    pub(crate) fn wipe(&self, group: GroupId, generation: Generation) {
        lock(&self.waiting).wipes.push_back((group, generation));
        self.arrived.notify_one();
    }

    /// Removes what the table has of a destroyed group, to which nobody writes any more.
    pub(crate) fn reclaim(&self, group: GroupId) {
        lock(&self.waiting).reclaims.push_back(group);
        self.arrived.notify_one();
    }

    /// Ends the thread, without doing what waits: the next start finds what is left.
    pub(crate) fn close(&self) {
        lock(&self.waiting).is_closed = true;
        self.arrived.notify_one();
    }

    pub(crate) fn is_closed(&self) -> bool {
        lock(&self.waiting).is_closed
    }

    /// Takes the wish for a sync, if there is one.
    pub(crate) fn take_sync(&self) -> bool {
        std::mem::take(&mut lock(&self.waiting).is_sync_wanted)
    }

    pub(crate) fn next(&self) -> Option<Job> {
        let mut waiting = lock(&self.waiting);
        loop {
            if waiting.is_closed {
                return None;
            }
            if std::mem::take(&mut waiting.is_sync_wanted) {
                return Some(Job::Sync);
            }
            if let Some((group, generation)) = waiting.wipes.pop_front() {
                return Some(Job::Wipe(group, generation));
            }
            if let Some(group) = waiting.reclaims.pop_front() {
                return Some(Job::Reclaim(group));
            }
            waiting = self.arrived.wait(waiting).unwrap_or_else(PoisonError::into_inner);
        }
    }
}
