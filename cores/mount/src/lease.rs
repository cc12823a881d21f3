//! The mount's lease, and what it does by itself.
//!
//! Each change names the lease. When that has ended, or nobody knows what became of a change, an epoch ends: what was
//! opened or locked in it writes no more. The next lease ends the one before, so a change that was given up cannot
//! arrive behind later ones.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use futures_util::future::join_all;
use onefold_files_api::mount::{CHECKS_MAX, Operation, Refusal, Token};

use crate::host::Answer;
use crate::inode::CACHE_TIME;
use crate::mount::unless_refused;
use crate::{Error, Host, Mount, Result};

const RENEWALS_PER_LEASE: u32 = 4;

/// Between two attempts to begin the first lease.
const BEGIN_PAUSE: Duration = Duration::from_millis(500);

/// Bytes that are dirty for so long are committed, unless that makes a version or writes the whole file.
const DIRTY_TIME: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Lease {
    /// Of the last one that was begun.
    token: Option<Token>,
    phase: Phase,
    epoch: u64,
    /// Whether the last commits have begun, which would miss further writes.
    is_stopping: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Wanted,
    Held,
    /// A standby gives none. Nobody writes there, so locks stay on this machine.
    Without,
    Evicted,
    Stopped,
}

impl Lease {
    /// That of the last lease, if its epoch has ended and no other one has begun.
    pub(crate) fn unreplaced_token(&self) -> Option<Token> {
        self.token.filter(|_| self.phase == Phase::Wanted)
    }

    /// The cluster has begun a lease.
    pub(crate) fn hold(&mut self, token: Token) {
        if self.phase == Phase::Wanted {
            (self.token, self.phase) = (Some(token), Phase::Held);
        }
    }

    pub(crate) fn check_not_evicted(&self) -> Result<()> {
        if self.phase == Phase::Evicted { Err(Refusal::Evicted.into()) } else { Ok(()) }
    }
}

impl<H: Host> Mount<H> {
    pub(crate) fn epoch(&self) -> u64 {
        self.lease.lock().epoch
    }

    fn phase(&self) -> Phase {
        self.lease.lock().phase
    }

    pub(crate) fn is_without_lease(&self) -> bool {
        self.phase() == Phase::Without
    }

    pub(crate) fn check_epoch(&self, epoch: u64) -> Result<()> {
        if epoch == self.epoch() { Ok(()) } else { Err(Refusal::LeaseEnded.into()) }
    }

    pub(crate) fn check_not_stopping(&self) -> Result<()> {
        if self.lease.lock().is_stopping { Err(Refusal::LeaseEnded.into()) } else { Ok(()) }
    }

    pub(crate) fn end_epoch(&self, epoch: u64, why: &Error) {
        let mut lease = self.lease.lock();
        if lease.epoch != epoch || !matches!(lease.phase, Phase::Held | Phase::Wanted) {
            return;
        }
        let (phase, what) = match why {
            Error::Refused(Refusal::Evicted) => {
                (Phase::Evicted, "an administrator has evicted this mount; unmount it")
            }
            _ => (
                Phase::Wanted,
                "the mount has lost its lease; programs that write or hold locks must open their files again",
            ),
        };
        (lease.phase, lease.epoch) = (phase, epoch + 1);
        self.stop_deferring();
        self.host.warn(format_args!("{what}"));
    }

    /// The cluster has become a standby, so another site may give this mount's locks to others.
    fn notice_standby(&self, epoch: u64, why: &Error) {
        if self.has_locks() {
            self.end_epoch(epoch, why);
        }
        self.stop_deferring();
        let mut lease = self.lease.lock();
        if self.mounted.is_read_only && matches!(lease.phase, Phase::Held | Phase::Wanted) {
            lease.phase = Phase::Without;
        }
    }

    /// Takes a lease if the standby has been promoted. Locks that only this machine knew are lost then.
    async fn notice_promotion(&self) {
        let token = self.host.new_token();
        let before = self.lease.lock().token;
        let begin = Operation::Begin { mounted: self.mounted.clone(), before };
        if unless_refused(self.host.change(token, begin, Vec::new()).await).is_err() {
            return;
        }
        let mut lease = self.lease.lock();
        if lease.phase == Phase::Without {
            // The next lease replaces it, once programs have given up those locks.
            lease.token = Some(token);
            lease.phase = Phase::Wanted;
            lease.epoch += 1;
        }
    }

    pub(crate) fn has_locks(&self) -> bool {
        self.open_inodes().iter().any(|inode| inode.with(|it| !it.locks.is_empty()))
    }

    pub(crate) fn held_token(&self, epoch: u64) -> Result<Option<Token>> {
        let lease = self.lease.lock();
        lease.check_not_evicted()?;
        match lease.phase {
            Phase::Held | Phase::Wanted if lease.epoch == epoch => {
                Ok(lease.token.filter(|_| lease.phase == Phase::Held))
            }
            _ => Err(Refusal::LeaseEnded.into()),
        }
    }

    /// The token of an epoch, whose lease is begun if it has none yet.
    async fn token(&self, epoch: u64) -> Result<Token> {
        if let Some(token) = self.held_token(epoch)? {
            return Ok(token);
        }
        let was_begun = self.leasing.is_held();
        let _turn = self.leasing.enter().await;
        if let Some(token) = self.held_token(epoch)? {
            return Ok(token);
        }
        // A lock may guard any file or name, so nothing is changed while a program believes in one that is lost.
        // And callers share the fate of one attempt, or each would add its timeout to that of the others.
        if was_begun
            || self.open_inodes().iter().any(|inode| inode.with(|it| it.locks.are_lost(epoch)))
        {
            return Err(Refusal::LeaseEnded.into());
        }
        let (token, before) = (self.host.new_token(), self.lease.lock().token);
        let mounted = self.mounted.clone();
        let begin = if self.exclusive.is_some() {
            Operation::BeginExclusive { mounted, before }
        } else {
            Operation::Begin { mounted, before }
        };
        if let Err(error) = unless_refused(self.host.change(token, begin, Vec::new()).await) {
            match &error {
                Error::Refused(Refusal::Evicted) => self.end_epoch(epoch, &error),
                Error::Files(cause) if cause.is_closed() => self.notice_standby(epoch, &error),
                _ => {}
            }
            return Err(error);
        }
        // Others may have written between the two leases.
        self.stop_deferring();
        self.lease.lock().hold(token);
        Ok(token)
    }

    /// Carries out an operation, if an epoch has not ended.
    pub(crate) async fn change(
        &self,
        epoch: u64,
        operation: Operation,
        sources: Vec<Arc<H::Source>>,
    ) -> Answer<H::Source> {
        let token = self.token(epoch).await?;
        let is_renewal = matches!(operation, Operation::Renew(_) | Operation::RenewExclusive);
        unless_refused(self.host.change(token, operation, sources).await).inspect_err(|error| {
            match error {
                Error::Unanswered if is_renewal => {}
                // This mount would not be told when another one takes its locks, or its bucket.
                Error::Denied(_)
                    if is_renewal && (self.has_locks() || self.exclusive.is_some()) =>
                {
                    self.end_epoch(epoch, error)
                }
                Error::Unanswered | Error::Refused(Refusal::LeaseEnded | Refusal::Evicted) => {
                    self.end_epoch(epoch, error)
                }
                Error::Files(cause) if cause.is_closed() => self.notice_standby(epoch, error),
                Error::Refused(_) => {}
                _ => self.stop_deferring(),
            }
        })
    }

    /// Carries out an operation in this epoch, or in the next one if this turns out to have ended.
    pub(crate) async fn change_anew(&self, operation: Operation) -> Answer<H::Source> {
        let epoch = self.epoch();
        match self.change(epoch, operation.clone(), Vec::new()).await {
            Err(Error::Refused(Refusal::LeaseEnded)) if self.epoch() != epoch => {
                self.change(self.epoch(), operation, Vec::new()).await
            }
            answer => answer,
        }
    }

    /// An exclusive mount waits for the lease of one that was killed on its directory.
    async fn first_token(&self) -> Result<Token> {
        let lease = Duration::from_millis(self.mounted.lease_ms.into());
        let until = self.host.now() + lease + 2 * BEGIN_PAUSE;
        loop {
            let is_last = self.host.now() >= until;
            match self.token(0).await {
                Err(Error::Refused(Refusal::Exists)) if !is_last => {
                    self.host.sleep(BEGIN_PAUSE).await
                }
                token => return token,
            }
        }
    }

    pub(crate) async fn start_lease(self: &Arc<Self>) -> Result<()> {
        if let Err(error) = self.first_token().await
            && !self.is_without_lease()
        {
            return Err(error);
        }
        self.host.spawn(Box::pin(self.clone().renew()));
        self.host.spawn(Box::pin(self.clone().watch_open_files()));
        self.host.spawn(Box::pin(self.clone().watch_retries()));
        Ok(())
    }

    /// Waits, and says whether the mount still works.
    async fn pause(&self, time: Duration) -> bool {
        self.host.sleep(time).await;
        !matches!(self.phase(), Phase::Evicted | Phase::Stopped)
    }

    async fn renew(self: Arc<Self>) {
        let pause = Duration::from_millis((self.mounted.lease_ms / RENEWALS_PER_LEASE).into());
        let renewal = if self.exclusive.is_some() {
            Operation::RenewExclusive
        } else {
            Operation::Renew(self.mounted.folder.clone())
        };
        while self.pause(pause).await {
            if self.is_without_lease() {
                self.notice_promotion().await;
            }
            self.resume_lease().await;
            // The next call of a program meets the same error.
            let _ = self.change_anew(renewal.clone()).await;
        }
    }

    async fn watch_retries(self: Arc<Self>) {
        while self.pause(CACHE_TIME / 2).await {
            self.end_old_retries().await;
        }
    }

    /// Lets others see what is written here, and programs here what others write into files that stay open.
    async fn watch_open_files(self: Arc<Self>) {
        while self.pause(CACHE_TIME / 2).await {
            let (now, mut open) = (self.host.now(), self.open_inodes());
            Vec::from_iter(self.handles.lock().values().cloned())
                .iter()
                .for_each(|it| it.drop_idle_blocks(now));
            open.retain(|inode| inode.with(|it| it.removed_by.is_none()));
            for inode in &open {
                let is_due = inode.with_file(|file| {
                    !self.has_costly_commits(file)
                        && file.dirty.as_ref().is_some_and(|it| it.since + DIRTY_TIME <= now)
                });
                if is_due == Ok(true) && !inode.with(|it| it.is_committing) {
                    let (mount, inode) = (self.clone(), inode.clone());
                    // The next `write`, `fsync` or `close` hears of a failure.
                    self.host.spawn(Box::pin(async move { drop(mount.commit_now(&inode).await) }));
                }
            }
            for inodes in open.chunks(CHECKS_MAX) {
                let _ = self.revalidate(inodes).await;
                join_all(inodes.iter().map(|inode| self.settled_attr(inode))).await;
                for inode in inodes {
                    self.show_truncations_soon(inode);
                    self.show_growth_soon(inode);
                }
            }
        }
    }

    /// Commits what is dirty, and gives up the lease with all locks. Programs that go on writing get errors.
    pub async fn stop(&self) -> Result<()> {
        let mut written = self.open_inodes();
        written.retain(|inode| inode.with_file(|file| file.writers > 0) == Ok(true));
        // The kernel writes mapped pages back before it forgets them.
        join_all(written.iter().map(|inode| self.host.invalidate(inode.ino, 0))).await;
        self.lease.lock().is_stopping = true;
        self.if_exclusive(|state| state.is_stopping = true);
        let open = self.open_inodes();
        let committed = join_all(open.iter().map(|inode| self.commit_now(inode))).await;
        let sent = self.send_all_deferred().await;
        let token = self.held_token(self.epoch());
        self.lease.lock().phase = Phase::Stopped;
        if let Ok(Some(token)) = token {
            // Otherwise it runs out.
            let _ = self.host.change(token, Operation::End, Vec::new()).await;
        }
        committed.into_iter().chain([sent]).collect()
    }
}
