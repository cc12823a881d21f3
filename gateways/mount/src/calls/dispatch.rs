//! The ways in which the [calls](crate::calls) of FUSE are started and answered.

use std::ffi::OsStr;
use std::sync::Arc;

use bytes::Bytes;
use fuser::{Generation, INodeNo, LockType, Owner, ReplyEmpty, ReplyEntry, Request};
use onefold_files::mount::{Ino, Posix, Refusal};
use onefold_mount_core::{Access, Attr, Error, Locker, OwnedLock, Owners, User, right};

use crate::callers::{has_group, process_group};
use crate::convert::{caller, file_attr, owned, shown_for};
use crate::copies::Copies;
use crate::mountpoint::Device;
use crate::requests::{CallKind, Pending, Reply, Requests};
use crate::scans::ScanSampler;
use crate::writes::Habits;
use crate::{Mount, Options};

/// No inode number is used twice.
pub(crate) const GENERATION: Generation = Generation(0);

pub(crate) struct Calls {
    pub(crate) mount: Arc<Mount>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) habits: Arc<Habits>,
    pub(crate) copies: Arc<Copies>,
    owners: Owners,
    pub(crate) reads_directly: bool,
    /// Only with a cache on the local disk, which is fast enough for the pages to be its bottleneck.
    pub(crate) scans: Option<Arc<ScanSampler>>,
    squashed_root: Option<User>,
    allows_others: bool,
}

impl Calls {
    pub(crate) fn new(mount: Arc<Mount>, device: Device, options: &Options) -> Self {
        let Options { uid, gid, umask, squashed_root, .. } = *options;
        let mounter = User {
            uid: rustix::process::geteuid().as_raw(),
            gid: rustix::process::getegid().as_raw(),
        };
        Self {
            requests: Requests::new(mount.clone(), device),
            mount,
            habits: Arc::default(),
            copies: Copies::new(options.is_synchronous),
            owners: Owners { mounter, uid, gid, umask, member: None },
            reads_directly: options.reads_directly,
            scans: options.cache.is_some().then(ScanSampler::new),
            squashed_root,
            allows_others: options.allows_others,
        }
    }

    /// The owner of what a request makes.
    pub(crate) fn creator(&self, request: &Request, caller: Owner) -> Owner {
        let Some(User { uid, gid }) = self.access(request).squashed else { return caller };
        Owner { uid, gid, supplementary_gid: None }
    }

    /// How owners and modes are shown to the caller.
    pub(crate) fn owners(&self, request: &Request) -> Owners {
        let is_in = |gid| request.gid() == Some(gid) || has_group(request.pid(), gid);
        request.uid().map_or(self.owners, |uid| self.owners.for_user(uid, is_in))
    }

    pub(crate) fn access(&self, request: &Request) -> Access {
        let squashed = self.squashed_root.filter(|_| request.uid() == Some(0));
        let group = self.owners.umask.and_then(|_| process_group(request.pid()));
        let user = squashed.map(|user| user.uid).or(request.uid());
        let guest = user.filter(|uid| self.allows_others && *uid != 0);
        Access { owners: self.owners(request), squashed, guest, caller: caller(request), group }
    }

    /// For a call that must not be carried out twice.
    pub(crate) fn serve<R: Reply, F>(
        &self,
        request: &Request,
        ino: INodeNo,
        reply: R,
        work: impl FnOnce(Arc<Mount>, Pending<R>) -> F,
    ) where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        self.requests.start(request, ino, CallKind::Change, reply, work);
    }

    /// For a call that a program may repeat.
    pub(crate) fn serve_repeatable<R: Reply, F>(
        &self,
        request: &Request,
        ino: INodeNo,
        reply: R,
        work: impl FnOnce(Arc<Mount>, Pending<R>) -> F,
    ) where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        self.requests.start(request, ino, CallKind::Repeatable, reply, work);
    }

    /// For a call that the kernel repeats with a new lookup if its inode is stale.
    pub(crate) fn serve_by_name<R: Reply, F>(
        &self,
        request: &Request,
        ino: INodeNo,
        reply: R,
        work: impl FnOnce(Arc<Mount>, Pending<R>) -> F,
    ) where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let caller = caller(request);
        self.serve_repeatable(request, ino, reply, |mount, reply| {
            let work = work(mount.clone(), reply);
            async move {
                work.await.inspect_err(|error| {
                    if matches!(error, Error::Removed | Error::Refused(Refusal::Stale)) {
                        mount.expect_retry(caller, Ino(ino.0));
                    }
                })
            }
        });
    }

    pub(crate) fn serve_empty<F>(
        &self,
        request: &Request,
        ino: INodeNo,
        reply: ReplyEmpty,
        work: impl FnOnce(Arc<Mount>) -> F,
    ) where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        let work = work(self.mount.clone());
        self.serve(request, ino, reply, |_, reply| async move {
            work.await.and_then(|()| reply.send(ReplyEmpty::ok))
        });
    }

    pub(crate) fn serve_entry<F>(
        &self,
        request: &Request,
        ino: INodeNo,
        kind: CallKind,
        reply: ReplyEntry,
        work: impl FnOnce(Arc<Mount>) -> F,
    ) where
        F: Future<Output = Result<Attr, Error>> + Send + 'static,
    {
        let work = work(self.mount.clone());
        let owners = self.owners(request);
        self.requests.start(request, ino, kind, reply, |mount, reply| async move {
            let attr = work.await?;
            let shown = file_attr(&attr, &owners);
            let shown_for = shown_for(&attr, &owners);
            let sent = reply.send(|reply| {
                reply.entry_with_ttls(&shown_for, &attr.valid_for, &shown, GENERATION)
            });
            sent.inspect_err(|_| mount.forget(attr.stat.ino, 1))
        });
    }

    pub(crate) fn make(
        &self,
        request: &Request,
        at: (INodeNo, &OsStr),
        posix: Posix,
        content: Bytes,
        reply: ReplyEntry,
    ) {
        let (parent, name) = (Ino(at.0.0), owned(at.1));
        let access = self.access(request);
        self.serve_entry(request, at.0, CallKind::Change, reply, |mount| async move {
            access.confirm_directory(&mount, parent).await?;
            access.check(&mount, parent, right::CHANGE_NAMES)?;
            if posix.is(libc::S_IFCHR) || posix.is(libc::S_IFBLK) {
                access.check_privilege()?;
            }
            let attr = mount.make(parent, &name, posix, content).await?;
            access.note_creation(&mount, attr.stat.ino);
            Ok(attr)
        });
    }

    pub(crate) fn set_lock(
        &self,
        request: &Request,
        ino: INodeNo,
        lock: OwnedLock,
        kind: LockType,
        waits: bool,
        reply: ReplyEmpty,
    ) {
        let id = request.request_id().0;
        let requests = self.requests.clone();
        self.requests.start(request, ino, CallKind::Lock, reply, |mount, reply| async move {
            if kind == LockType::Unlock {
                mount.unlock(lock).await?;
                return reply.send(ReplyEmpty::ok);
            }
            let is_interrupted = || requests.is_signalled(id);
            let is_gone = || reply.is_abandoned();
            let locker = Locker {
                is_interrupted: if waits { Some(&is_interrupted) } else { None },
                is_gone: &is_gone,
            };
            mount.lock(lock, locker).await?;
            reply.send(ReplyEmpty::ok)
        });
    }
}
