//! Advisory locks. This mount decides between its own processes, and tells the cluster what they have together.
//!
//! The only mount that locks a file gets a delegation, and needs no command for a moment: SQLite locks and unlocks
//! several times for each transaction. Another mount waits until the moment is over, and then neither asks for one.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::mount::{FILE_LOCKS_MAX, Lock, Operation, Outcome, Refusal};
use onefold_types::retry::RetryPolicy;

use crate::inode::Inode;
use crate::sync::Turn;
use crate::{Error, HandleId, Host, Mount, Result};

/// How long a delegation is used. Far less than any lease.
const DELEGATION_TIME: Duration = Duration::from_millis(250);

/// How long a call that must not wait for a lock waits for another mount's delegation.
const RECALL_TIME_MAX: Duration = Duration::from_secs(5);

/// How long no delegation is asked for after another mount was met.
const CONTENDED_TIME: Duration = Duration::from_secs(10);

/// The pauses between two attempts at a lock that is taken.
const RETRIES: RetryPolicy =
    RetryPolicy::doubling(Duration::from_millis(2), Duration::from_millis(100));

/// A lock and who has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OwnedLock {
    /// What is locked.
    pub lock: Lock,
    /// As the kernel names it: a process, or an open file.
    pub owner: u64,
    /// Zero on another machine.
    pub pid: u32,
    /// Through which it was taken.
    pub handle: HandleId,
}

/// The caller of [`Mount::lock`].
#[derive(Clone, Copy)]
pub struct Locker<'a> {
    /// Given if it waits for the lock: whether a signal has ended the wait.
    pub is_interrupted: Option<&'a (dyn Fn() -> bool + Sync)>,
    /// Whether it was killed, and let go without an answer. It may have closed its files since, and would then never
    /// give a lock up.
    pub is_gone: &'a (dyn Fn() -> bool + Sync),
}

/// The locks on one file.
#[derive(Default)]
pub(crate) struct Locks {
    held: Vec<OwnedLock>,
    epoch: u64,
    /// Set as long as the cluster believes in the delegation.
    delegated_until: Option<Duration>,
    contended_until: Duration,
}

/// What is in the way of a lock.
enum Obstacle {
    Lock(Lock, u32),
    Delegation,
}

impl Locks {
    pub(crate) fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Whether programs believe that they have locks of an earlier epoch.
    pub(crate) fn are_lost(&self, epoch: u64) -> bool {
        self.epoch != epoch && !self.is_empty()
    }

    /// What all owners have locked.
    pub(crate) fn ranges(&self) -> Vec<Lock> {
        self.held.iter().map(|held| held.lock).collect()
    }

    /// The lease of this epoch has inherited them, without a delegation.
    pub(crate) fn carry_over(&mut self, epoch: u64) {
        (self.epoch, self.delegated_until) = (epoch, None);
    }

    /// The handle of each.
    pub(crate) fn handles(&self) -> impl Iterator<Item = HandleId> {
        self.held.iter().map(|held| held.handle)
    }

    /// `epoch` is the mount's.
    pub(crate) fn check_invariants(&self, epoch: u64) {
        assert!(self.epoch <= epoch, "locks are of an epoch that has begun");
        assert!(self.held.len() <= FILE_LOCKS_MAX, "a file's locks fit into one command");
        for (at, one) in self.held.iter().enumerate() {
            assert!(one.lock.start <= one.lock.last, "no lock is empty");
            for other in &self.held[..at] {
                if one.owner == other.owner {
                    assert!(!one.lock.overlaps(&other.lock), "an owner locks each byte once");
                } else {
                    assert!(!one.lock.conflicts_with(&other.lock), "no two owners' locks conflict");
                }
            }
        }
    }

    /// All but what an owner has of a range.
    fn without(&self, OwnedLock { lock, owner, .. }: &OwnedLock) -> Vec<OwnedLock> {
        let (cut, mut rest): (Vec<OwnedLock>, Vec<_>) =
            self.held.iter().partition(|it| it.owner == *owner && it.lock.overlaps(lock));
        for it in cut {
            let before =
                (it.lock.start < lock.start).then(|| Lock { last: lock.start - 1, ..it.lock });
            let behind =
                (it.lock.last > lock.last).then(|| Lock { start: lock.last + 1, ..it.lock });
            rest.extend(before.into_iter().chain(behind).map(|lock| OwnedLock { lock, ..it }));
        }
        let is_left = rest.iter().any(|kept| kept.owner == *owner && kept.lock.overlaps(lock));
        assert!(!is_left, "an owner keeps nothing of a range that it gives up");
        rest
    }

    /// All with one more, which grows together with its owner's neighbors of the same kind.
    fn with(&self, mut new: OwnedLock) -> Vec<OwnedLock> {
        let mut all = self.without(&new);
        all.retain(|it| {
            let kind = |it: &OwnedLock| (it.owner, it.lock.is_flock, it.lock.is_exclusive);
            let (start, last) = (it.lock.start, it.lock.last);
            let joins = kind(it) == kind(&new)
                && start <= new.lock.last.saturating_add(1)
                && new.lock.start <= last.saturating_add(1);
            if joins {
                (new.lock.start, new.lock.last) =
                    (new.lock.start.min(start), new.lock.last.max(last));
            }
            !joins
        });
        all.push(new);
        all
    }
}

impl<H: Host> Mount<H> {
    /// Takes a lock; the file then has all that its last holder wrote.
    pub async fn lock(self: &Arc<Self>, wanted: OwnedLock, locker: Locker<'_>) -> Result<()> {
        let inode = self.handle(wanted.handle)?.inode.clone();
        let mut backoff = RETRIES.backoff();
        while self.attempt(&inode, wanted, Some(locker)).await?.is_some() {
            // As flock(2) says. Two that both want more would otherwise wait for each other.
            if wanted.lock.is_flock {
                self.unlock(wanted).await?;
            }
            if locker.is_interrupted.ok_or(Error::WouldBlock)?() || (locker.is_gone)() {
                return Err(Error::Interrupted);
            }
            self.host.sleep(backoff.next_pause()).await;
        }
        // The kernel is to hear of no size whose bytes a truncation could take away unseen. A read asks again.
        let _ = self.reload_if_needed(&inode).await;
        self.show_whole_file(&inode).await;
        self.show_truncations(&inode).await;
        Ok(())
    }

    /// A lock that would be in the way of one, and its process.
    pub async fn test_lock(self: &Arc<Self>, wanted: OwnedLock) -> Result<Option<(Lock, u32)>> {
        self.attempt(&self.handle(wanted.handle)?.inode, wanted, None).await
    }

    /// Without a locker it only tests.
    async fn attempt(
        self: &Arc<Self>,
        inode: &Arc<Inode<H>>,
        wanted: OwnedLock,
        locker: Option<Locker<'_>>,
    ) -> Result<Option<(Lock, u32)>> {
        let until = self.host.now() + RECALL_TIME_MAX;
        while self.host.now() < until {
            match self.attempt_once(inode, wanted, locker).await? {
                Some(Obstacle::Delegation) => self.host.sleep(DELEGATION_TIME / 8).await,
                Some(Obstacle::Lock(lock, pid)) => return Ok(Some((lock, pid))),
                None => return Ok(None),
            }
        }
        // That mount may be dead, with any lock.
        Ok(Some((Lock { is_exclusive: true, ..wanted.lock }, 0)))
    }

    async fn attempt_once(
        self: &Arc<Self>,
        inode: &Arc<Inode<H>>,
        wanted: OwnedLock,
        locker: Option<Locker<'_>>,
    ) -> Result<Option<Obstacle>> {
        let turn = inode.gate.enter().await;
        let takes = locker.is_some();
        let is_own = |it: &OwnedLock| it.owner == wanted.owner;
        let met = inode.with(|it| {
            Vec::from_iter(
                it.locks.held.iter().copied().filter(|it| it.lock.conflicts_with(&wanted.lock)),
            )
        });
        if let Some(other) = met.iter().find(|it| !is_own(it)) {
            return Ok(Some(Obstacle::Lock(other.lock, other.pid)));
        }
        // An exclusive lock becomes a shared one, and lets readers in.
        if takes && !wanted.lock.is_exclusive && !met.is_empty() {
            self.commit(inode, &turn).await?;
        }
        let (epoch, now) = (self.epoch(), self.host.now());
        let (held, is_delegated) = inode.with(|state| {
            let locks = &mut state.locks;
            if locks.epoch != epoch && locks.is_empty() {
                (locks.epoch, locks.delegated_until) = (epoch, None);
            }
            (
                if takes { locks.with(wanted) } else { locks.held.clone() },
                locks.delegated_until > Some(now),
            )
        });
        self.check_epoch(inode.with(|it| it.locks.epoch))?;
        if held.len() > FILE_LOCKS_MAX {
            return Err(Refusal::TooManyLocks.into());
        }
        if !is_delegated {
            if let Some(obstacle) = self.publish(inode, &turn, &held, Some(wanted.lock)).await? {
                return Ok(Some(obstacle));
            }
            self.return_delegation_later(inode);
        }
        let before = inode.with(|it| core::mem::replace(&mut it.locks.held, held));
        // Asked after the lock is entered: a caller that goes later finds it when it closes the file.
        if locker.is_some_and(|locker| (locker.is_gone)()) {
            self.keep_only(inode, &turn, before).await;
            return Err(Error::Interrupted);
        }
        // The next lease may have begun while these locks were not entered here.
        self.check_epoch(epoch).map(|()| None)
    }

    /// Tells the cluster all that this mount has of a file, unless something is in the way of `probe`.
    async fn publish(
        &self,
        inode: &Inode<H>,
        _: &Turn<'_, H>,
        held: &[OwnedLock],
        probe: Option<Lock>,
    ) -> Result<Option<Obstacle>> {
        if self.is_without_lease() {
            return Ok(None);
        }
        let (now, held) = (self.host.now(), Vec::from_iter(held.iter().map(|it| it.lock)));
        let (epoch, is_alone) = inode.with(|it| (it.locks.epoch, it.locks.contended_until <= now));
        let wants_delegation = is_alone && probe.is_some();
        let send = |file| {
            self.change(
                epoch,
                Operation::Lock { file, held: held.clone(), probe, wants_delegation },
                Vec::new(),
            )
        };
        let outcome = match self.following([inode], |[file]| send(file)).await {
            // The cluster may still have this mount's locks on it. If not, they concern nobody else.
            Err(Error::Removed) => match send(self.target(inode)).await {
                Err(Error::Refused(Refusal::Stale)) => return Ok(None),
                answer => answer?.0,
            },
            answer => answer?.0,
        };
        if matches!(outcome, Outcome::Conflict(_) | Outcome::Locked { is_recalled: true, .. }) {
            inode.with(|it| it.locks.contended_until = now + CONTENDED_TIME);
        }
        let (stat, is_delegated) = match outcome {
            Outcome::Conflict(lock) => {
                return Ok(Some(lock.map_or(Obstacle::Delegation, |it| Obstacle::Lock(it, 0))));
            }
            Outcome::Locked { stat, is_delegated, .. } => (stat, is_delegated),
            _ => return Err(Error::unexpected()),
        };
        inode.with(|it| it.locks.delegated_until = is_delegated.then_some(now + DELEGATION_TIME));
        match stat {
            _ if inode.with(|it| it.removed_by.is_some()) => {}
            Some(stat) => inode.with(|it| it.learn_in_turn(stat, self.moment())),
            // It was renamed. The lock is held whatever becomes of this.
            None if probe.is_some() => drop(self.relocate(inode).await),
            None => {}
        }
        Ok(None)
    }

    /// Tells the cluster of locks that this mount has anyway. If that fails, other mounts would wait for ever.
    pub(crate) async fn republish(&self, inode: &Inode<H>, turn: &Turn<'_, H>) {
        let (held, epoch) = inode.with(|it| (it.locks.held.clone(), it.locks.epoch));
        if let Err(error) = self.publish(inode, turn, &held, None).await {
            self.end_epoch(epoch, &error);
        }
    }

    fn return_delegation_later(self: &Arc<Self>, inode: &Arc<Inode<H>>) {
        let Some(until) = inode.with(|it| it.locks.delegated_until) else { return };
        let (mount, inode) = (self.clone(), inode.clone());
        self.retain(&inode);
        self.host.spawn(Box::pin(async move {
            mount.host.sleep(until.saturating_sub(mount.host.now())).await;
            let turn = inode.gate.enter().await;
            if inode.with(|it| it.locks.delegated_until == Some(until)) {
                mount.republish(&inode, &turn).await;
            }
            mount.forget(inode.ino, 1);
        }));
    }

    /// Gives up what an owner has of a range, after what was written is durable.
    pub async fn unlock(&self, range: OwnedLock) -> Result<()> {
        let inode = self.handle(range.handle)?.inode.clone();
        let turn = inode.gate.enter().await;
        let rest = inode.with(|it| it.locks.without(&range));
        if rest.len() > FILE_LOCKS_MAX {
            return Err(Refusal::TooManyLocks.into());
        }
        self.keep_only(&inode, &turn, rest).await;
        Ok(())
    }

    pub(crate) async fn drop_locks(
        &self,
        inode: &Inode<H>,
        turn: &Turn<'_, H>,
        goes: impl Fn(&OwnedLock) -> bool,
    ) {
        let rest = inode.with(|it| it.locks.held.iter().copied().filter(|it| !goes(it)).collect());
        self.keep_only(inode, turn, rest).await;
    }

    async fn keep_only(&self, inode: &Inode<H>, turn: &Turn<'_, H>, rest: Vec<OwnedLock>) {
        if inode.with(|it| it.locks.held == rest) {
            return;
        }
        // The next `write`, `fsync` or `close` hears of a failure.
        let _ = self.commit(inode, turn).await;
        inode.with(|it| it.locks.held = rest);
        if inode.with(|it| it.locks.delegated_until.is_none()) {
            self.republish(inode, turn).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owned(owner: u64, is_exclusive: bool, start: u64, last: u64) -> OwnedLock {
        let lock = Lock { is_flock: false, is_exclusive, start, last };
        OwnedLock { lock, owner, pid: 0, handle: HandleId(1) }
    }

    #[test]
    fn any_three_locks_of_an_owner_keep_the_invariants() {
        let mut all = Vec::new();
        for start in 0..4 {
            for last in (start..4).chain([u64::MAX]) {
                all.push(owned(1, false, start, last));
                all.push(owned(1, true, start, last));
            }
        }
        let count = all.len();
        for choice in 0..count.pow(3) {
            let mut locks = Locks::default();
            for turn in 0..3 {
                locks.held = locks.with(all[choice / count.pow(turn) % count]);
                locks.check_invariants(0);
            }
        }
    }

    #[test]
    #[should_panic(expected = "no two owners' locks conflict")]
    fn locks_that_conflict_are_noticed() {
        let held = Vec::from([owned(1, false, 0, 5), owned(2, true, 5, 9)]);
        Locks { held, ..Locks::default() }.check_invariants(0);
    }
}
