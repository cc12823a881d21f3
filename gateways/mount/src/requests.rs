//! Runs the kernel's requests, and lets go of callers that are killed meanwhile.
//!
//! Programs do not expect `EINTR` from a disk, so a signal ends only the wait for a lock. And the kernel tells of one
//! signal at most, after which not even `SIGKILL` wakes the caller. So a request that takes long looks at its caller.
//!
//! A mount in a container cannot see callers outside of it, nor tell which signal has come. Such a caller is let go
//! when the cluster stays silent after its signal.
//!
//! Two kinds of processes hear no signal at all: those that close their files as they exit, and those that the kernel
//! has queued behind another request. They are freed in an [outage](crate::outage).

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use bytes::Bytes;
use fuser::{Errno, INodeNo, Request, RequestId};
use futures::future::BoxFuture;
use onefold_files::mount::{Ino, Refusal};
use onefold_mount_core::Error;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::Mount;
use crate::callers::{Life, has_ended, life_of};
use crate::convert::{errno, reason};
use crate::mountpoint::Device;
use crate::outage::Outage;
use crate::queued::Subject;
use crate::tasks::spawn_when_woken;

const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Looks for which the cluster has to be silent before a caller that cannot be seen is let go. Most changes of a
/// leader take less time.
const SILENT_LOOKS_MAX: u32 = 6;

/// How long a dying process is blocked before the changes that may be in its way are given up; it may only wait for a
/// disk. Other requests seldom hold a lock, so they are given up only if that has not helped.
const BEHIND_CHANGE_TIME: Duration = Duration::from_secs(2);
const BEHIND_READ_TIME: Duration = Duration::from_secs(10);

/// The reason for an error is logged at most so often.
const LOG_EVERY: Duration = Duration::from_secs(1);

/// An answer that the kernel waits for.
pub(crate) trait Reply: Send + 'static {
    fn fail(self, errno: Errno);
}

macro_rules! replies {
    ($($reply:ident)*) => {$(
        impl Reply for fuser::$reply {
            fn fail(self, errno: Errno) {
                self.error(errno);
            }
        }
    )*};
}

replies!(ReplyAttr ReplyCopyFileRange ReplyCreate ReplyData ReplyDirectoryPlus ReplyEmpty ReplyEntry ReplyLock ReplyLseek ReplyOpen ReplyStatfs ReplyWrite ReplyXattr);

/// A reply that whoever comes first may take.
pub(crate) struct Pending<R>(Arc<Mutex<Option<R>>>);

impl<R> Pending<R> {
    /// Answers, unless the caller was killed.
    pub(crate) fn send(&self, answer: impl FnOnce(R)) -> Result<(), Error> {
        self.0.lock().take().map(answer).ok_or(Error::Interrupted)
    }

    /// Whether the caller was killed, and has been let go.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.0.lock().is_none()
    }

    /// Adds to the answer, unless the caller was killed.
    pub(crate) fn with<T>(&self, add: impl FnOnce(&mut R) -> T) -> Option<T> {
        self.0.lock().as_mut().map(add)
    }
}

/// Decides when and how the caller of a request is let go.
pub(crate) enum CallKind {
    /// The lookup of a name. It is repeatable too.
    Lookup(Bytes),
    /// It may be carried out once more, as programs have it done after `EINTR`.
    Repeatable,
    /// A second append would add its bytes again, and a second `fsync` would not hear of the first one's failure.
    Change,
    /// close(2). The kernel queues nobody behind it.
    Close,
    /// Taking or giving up a lock. The kernel queues nobody behind it.
    Lock,
}

/// What is known of a request beside its work.
struct Origin {
    id: u64,
    /// The calling thread.
    pid: u32,
    /// The file, or the directory of the name.
    ino: Ino,
    kind: CallKind,
}

/// Counts for how many looks in a row the cluster has answered nothing since a signal.
#[derive(Default)]
struct Silence {
    answers: u64,
    looks: u32,
}

impl Silence {
    fn is_too_long(&mut self, is_signalled: bool, answers: u64) -> bool {
        let is_silent = is_signalled && answers == self.answers;
        self.looks = if is_silent { self.looks + 1 } else { 0 };
        self.answers = answers;
        self.looks >= SILENT_LOOKS_MAX
    }
}

/// The requests of one mount.
pub(crate) struct Requests {
    mount: Arc<Mount>,
    runtime: Handle,
    /// Those that wait, each with whether a signal has come. The kernel's limit on threads bounds them.
    waiting: Mutex<BTreeMap<u64, bool>>,
    /// By directory, the caller of mkdir(2) that holds its lock and is about to send its next request.
    restarting: Mutex<BTreeMap<Ino, u32>>,
    outage: Outage,
}

impl Requests {
    pub(crate) fn new(mount: Arc<Mount>, device: Device) -> Arc<Self> {
        Arc::new(Self {
            mount,
            runtime: Handle::current(),
            waiting: Mutex::default(),
            restarting: Mutex::default(),
            outage: Outage::new(device),
        })
    }

    /// Notes that the caller of a request has got a signal.
    pub(crate) fn interrupt(&self, id: RequestId) {
        if let Some(is_signalled) = self.waiting.lock().get_mut(&id.0) {
            *is_signalled = true;
        }
    }

    pub(crate) fn is_signalled(&self, id: u64) -> bool {
        self.waiting.lock().get(&id) == Some(&true)
    }

    /// Starts the work for a request. It sends the reply, or returns the error.
    pub(crate) fn start<R: Reply, F>(
        self: &Arc<Self>,
        request: &Request,
        ino: INodeNo,
        kind: CallKind,
        reply: R,
        work: impl FnOnce(Arc<Mount>, Pending<R>) -> F,
    ) where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let origin =
            Origin { id: request.request_id().0, pid: request.pid(), ino: Ino(ino.0), kind };
        if self.take_restart(&origin) {
            return reply.fail(Errno::ESTALE);
        }
        let pending = Pending(Arc::new(Mutex::new(Some(reply))));
        let work = Box::pin(work(self.mount.clone(), Pending(pending.0.clone())));
        self.run(
            origin,
            work,
            Box::new(move |errno| drop(pending.send(|reply| reply.fail(errno)))),
        );
    }

    fn run(
        self: &Arc<Self>,
        origin: Origin,
        mut work: BoxFuture<'static, Result<(), Error>>,
        fail: Box<dyn Fn(Errno) + Send>,
    ) {
        let _runtime = self.runtime.enter();
        let fail = move |error: Error| {
            log(&error);
            fail(errno(&error));
        };
        // Most writes end here. Other requests take their place in the order in which the kernel sent them: an `flock`
        // comes behind the release of the file that was closed before it.
        if let Poll::Ready(outcome) = work.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return outcome.unwrap_or_else(fail);
        }
        let id = origin.id;
        // Before this returns: fuser then repeats an interrupt that has come too early.
        self.waiting.lock().insert(id, false);
        let requests = self.clone();
        let watched = async move {
            let outcome = tokio::select! {
                outcome = &mut work => outcome,
                error = requests.until_let_go(origin) => {
                    fail(error);
                    work.await
                }
            };
            requests.waiting.lock().remove(&id);
            outcome.unwrap_or_else(fail);
        };
        spawn_when_woken(&self.runtime, Box::pin(watched));
    }

    /// The error with which a caller is let go before its request has ended.
    async fn until_let_go(&self, origin: Origin) -> Error {
        let mut silence = Silence { answers: self.mount.host().answers(), looks: 0 };
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            // Reading ahead outlives its caller, and keeps pages locked for which others wait past any signal.
            let is_repeatable = matches!(origin.kind, CallKind::Lookup(_) | CallKind::Repeatable);
            if is_repeatable && has_ended(origin.pid) {
                return Error::Interrupted;
            }
            let life = life_of(origin.pid).await;
            if life == Life::Killed {
                return Error::Interrupted;
            }
            let answers = self.mount.host().answers();
            let is_outage = self.outage.has_begun(answers, Instant::now());
            if is_outage && let Some(refusal) = self.restart(&origin).await {
                return refusal.into();
            }
            let may_be_killed =
                life == Life::Unseen && silence.is_too_long(self.is_signalled(origin.id), answers);
            if may_be_killed || is_outage && self.may_hold_up_exit(&origin, life).await {
                return if is_repeatable { Error::Interrupted } else { Error::Unanswered };
            }
        }
    }

    /// The answer with which a lookup gets out of a dying process's way, and its system call goes on.
    ///
    /// After a stale lookup the kernel unlocks the directory and starts the call again. That then waits for the
    /// directory's attributes, which have expired, and holds no lock. But mkdir(2) starts again only if the request
    /// behind its lookup is stale. It can be told that the name is free, since only the cluster's command decides that.
    async fn restart(&self, origin: &Origin) -> Option<Refusal> {
        let CallKind::Lookup(name) = &origin.kind else { return None };
        let directory = self.subject(origin.ino)?;
        let is_in_the_way =
            self.outage.holds_dying_process(&self.mount, &directory, BEHIND_CHANGE_TIME).await;
        // The kernel would drop a name that it knows, with whatever is mounted on it.
        if !is_in_the_way || self.mount.knows_name(origin.ino, name) {
            return None;
        }
        let path = directory.path.join(OsStr::from_bytes(name));
        let is_alone = self.waiting.lock().len() == 1;
        if !self.outage.is_making(origin.pid, path, is_alone).await {
            return Some(Refusal::Stale);
        }
        self.restarting.lock().insert(origin.ino, origin.pid);
        Some(Refusal::NotFound)
    }

    /// Whether this is the request behind the lookup of a mkdir(2) that is to [start again](Self::restart).
    fn take_restart(&self, origin: &Origin) -> bool {
        let mut restarting = self.restarting.lock();
        let is_next = restarting.get(&origin.ino) == Some(&origin.pid);
        if is_next {
            restarting.remove(&origin.ino);
        }
        is_next
    }

    fn subject(&self, ino: Ino) -> Option<Subject> {
        let path = self.mount.path_of(ino).ok()?;
        Some(Subject {
            ino,
            path: OsStr::from_bytes(&path).into(),
            is_open: self.mount.is_open(ino),
        })
    }

    /// Whether a request may keep its caller, or another process, from ending.
    async fn may_hold_up_exit(&self, origin: &Origin, caller: Life) -> bool {
        let time = match origin.kind {
            CallKind::Close => return caller != Life::Living,
            CallKind::Lock => return false,
            CallKind::Change => BEHIND_CHANGE_TIME,
            CallKind::Lookup(_) | CallKind::Repeatable => BEHIND_READ_TIME,
        };
        let Some(subject) = self.subject(origin.ino) else { return false };
        self.outage.holds_dying_process(&self.mount, &subject, time).await
    }
}

fn log(error: &Error) {
    static LOGGED_AT: Mutex<Option<Instant>> = Mutex::new(None);
    if matches!(error, Error::Files(_) | Error::Denied(_) | Error::Unanswered) {
        let mut logged_at = LOGGED_AT.lock();
        if logged_at.is_none_or(|at| at.elapsed() >= LOG_EVERY) {
            *logged_at = Some(Instant::now());
            tracing::error!("{}", reason(error));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unseen_caller_is_let_go_only_after_a_signal_and_while_nothing_is_answered() {
        let mut silence = Silence::default();
        assert!(!(0..100).any(|_| silence.is_too_long(false, 0)));
        assert!(!(1..=100).any(|answers| silence.is_too_long(true, answers)));
        assert!(!(1..SILENT_LOOKS_MAX).any(|_| silence.is_too_long(true, 100)));
        assert!(silence.is_too_long(true, 100));
    }
}
