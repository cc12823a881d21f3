//! Calls on a name that others replace or remove meanwhile.
//!
//! The kernel first looks a name up, and then names only the inode. If that is gone, the call is
//! [stale](Refusal::Stale), and the kernel tries once more. That second lookup pins the file that it finds by opening
//! it. The call then succeeds, as if it had come just before the next replacement.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::mount::{
    Ino, Outcome, Place, Posix, Question, Refusal, Target, Update, mode,
};

use crate::{Attr, Error, HandleId, Host, Mount, Result, names};

/// How long after a stale call the lookups of its caller pin, and how long a file stays pinned.
const RETRY_TIME: Duration = Duration::from_secs(5);

/// Most files that stay pinned for one retry. Several threads may be behind it.
const PINS_MAX: usize = 64;

/// How often a name is looked up whose file is gone again before it can be opened.
const ATTEMPTS_MAX: usize = 128;

/// The thread that makes a call. Nothing for all those outside of the mount's PID namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller(pub Option<u32>);

/// By caller. Those that cannot be told apart go by the name that was stale.
pub(crate) type Retries = BTreeMap<(Caller, String), Retry>;

#[derive(Default)]
pub(crate) struct Retry {
    /// Lookups pin until the first time, and their files stay until the second.
    until: Duration,
    pinned_until: Duration,
    pins: VecDeque<(Ino, HandleId)>,
}

/// How open(2) with `O_CREAT` treats a file that another mount has just made.
pub struct Existing<F> {
    /// Whether the caller may open it. The kernel checks no mode after a creation.
    pub is_allowed: F,
    /// The descriptor writes.
    pub is_for_writing: bool,
    /// `O_TRUNC`, which the kernel leaves out after a creation.
    pub truncates: bool,
}

fn key(caller: Caller, name: String) -> (Caller, String) {
    (caller, if caller.0.is_some() { String::new() } else { name })
}

impl<H: Host> Mount<H> {
    /// Is called before the kernel hears that a call on an inode is stale.
    pub fn expect_retry(&self, caller: Caller, ino: Ino) {
        let place = self.inode(ino).ok().and_then(|inode| inode.with(|state| state.place.clone()));
        if let Some((_, name)) = place {
            let until = self.host.now() + RETRY_TIME;
            self.retries.lock().entry(key(caller, name)).or_default().until = until;
        }
    }

    /// As [`look_up`](Self::look_up), but in a retry the file stays usable for this caller whatever happens to its
    /// name.
    pub async fn look_up_for(&self, caller: Caller, parent: Ino, name: &[u8]) -> Result<Attr> {
        let key = key(caller, names::stored(name));
        let now = self.host.now();
        let is_retry = self.retries.lock().get(&key).is_some_and(|retry| now < retry.until);
        if !is_retry {
            return match self.look_up(parent, name).await {
                // The kernel does not repeat the lookup of mkdir(2), but it repeats the change that follows.
                Err(Error::Removed) if self.successor_lacks(parent, name).await == Ok(true) => {
                    Err(Refusal::NotFound.into())
                }
                found => found,
            };
        }
        for _ in 0..ATTEMPTS_MAX {
            let attr = self.look_up(parent, name).await?;
            let (ino, posix) = (attr.stat.ino, attr.stat.posix);
            if !posix.is(mode::FILE) && !posix.is(mode::SYMLINK) {
                return Ok(attr);
            }
            match self.open(ino, false).await {
                Ok(handle) => return self.pin(key, ino, handle).await,
                Err(Error::Refused(Refusal::Stale)) => self.forget(ino, 1),
                // A lookup needs no right to read.
                Err(_) => return Ok(attr),
            }
        }
        Err(Refusal::Stale.into())
    }

    /// Whether another directory has taken the place of a removed one, and lacks a name too.
    async fn successor_lacks(&self, removed: Ino, name: &[u8]) -> Result<bool> {
        let key = self.target(&*self.inode(removed)?).key;
        let ino = self.find_folder(key.clone()).await?.ino;
        let place = Place { directory: Target { key, ino }, name: names::stored(name) };
        let (outcome, _) = self.ask(Question::Find(place)).await?;
        Ok(matches!(outcome, Outcome::Entries { entries, .. } if entries.is_empty()))
    }

    /// The outcome of a change by name. Nothing if this is the retry, and the file has been replaced once more.
    pub fn unless_replaced<T>(
        &self,
        caller: Caller,
        ino: Ino,
        outcome: Result<T>,
    ) -> Result<Option<T>> {
        if let Err(Error::Removed) = outcome {
            if self.has_pinned(caller, ino) {
                return Ok(None);
            }
            self.expect_retry(caller, ino);
        }
        outcome.map(Some)
    }

    /// As [`link`](Self::link). A file that is replaced meanwhile is not found, as on a disk.
    pub async fn link_for(
        &self,
        caller: Caller,
        ino: Ino,
        parent: Ino,
        name: &[u8],
    ) -> Result<Attr> {
        let linked = self.link(ino, parent, name).await;
        Ok(self.unless_replaced(caller, ino, linked)?.ok_or(Refusal::NotFound)?)
    }

    /// Keeps a handle for a retry, and answers the entry of its file.
    async fn pin(&self, key: (Caller, String), ino: Ino, handle: HandleId) -> Result<Attr> {
        let inode = self.inode(ino)?;
        inode.with(|state| state.pins += 1);
        let surplus = {
            let mut retries = self.retries.lock();
            let retry = retries.entry(key).or_default();
            retry.pinned_until = self.host.now() + RETRY_TIME;
            retry.pins.push_back((ino, handle));
            if retry.pins.len() > PINS_MAX { retry.pins.pop_front() } else { None }
        };
        if let Some((ino, handle)) = surplus {
            self.unpin(ino, handle).await;
        }
        Ok(inode.entry(self.settled_attr(&inode).await))
    }

    async fn unpin(&self, ino: Ino, handle: HandleId) {
        if let Ok(inode) = self.inode(ino) {
            inode.with(|state| state.pins -= 1);
        }
        // A handle that only reads has nothing to lose.
        let _ = self.release(handle).await;
    }

    /// Gives up the files of retries that are over.
    pub(crate) async fn end_old_retries(&self) {
        let now = self.host.now();
        let mut pins = Vec::new();
        self.retries.lock().retain(|_, retry| {
            let is_over = retry.until.max(retry.pinned_until) <= now;
            if is_over {
                pins.extend(retry.pins.drain(..));
            }
            !is_over
        });
        for (ino, handle) in pins {
            self.unpin(ino, handle).await;
        }
    }

    fn has_pinned(&self, caller: Caller, ino: Ino) -> bool {
        let retries = self.retries.lock();
        let own = retries.range((caller, String::new())..).take_while(|((of, _), _)| *of == caller);
        own.flat_map(|(_, retry)| &retry.pins).any(|(pinned, _)| *pinned == ino)
    }

    /// As [`open`](Self::open), but a file that the caller's lookup has pinned is never stale. The kernel knows
    /// of all truncations when this returns.
    pub async fn open_for(
        &self,
        caller: Caller,
        ino: Ino,
        is_for_writing: bool,
    ) -> Result<HandleId> {
        let inode = self.inode(ino)?;
        let handle = if self.has_pinned(caller, ino) {
            self.open_pinned(caller, ino, is_for_writing).await?
        } else {
            self.open_as_permitted(ino, is_for_writing).await?
        };
        self.show_truncations(&inode).await;
        Ok(handle)
    }

    /// The kernel has permitted the call by the mode and the owner that it knew. If others have changed those, it has to
    /// decide again, or bytes that were written after a `chmod` would be read under the mode before it.
    async fn open_as_permitted(&self, ino: Ino, is_for_writing: bool) -> Result<HandleId> {
        let inode = self.inode(ino)?;
        let rights = || {
            let Posix { mode, uid, gid, .. } = inode.with(|state| state.stat.posix);
            (mode, uid, gid)
        };
        let known = rights();
        let handle = self.open(ino, is_for_writing).await?;
        if rights() == known {
            return Ok(handle);
        }
        self.release(handle).await.and(Err(Refusal::Stale.into()))
    }

    async fn open_pinned(
        &self,
        caller: Caller,
        ino: Ino,
        is_for_writing: bool,
    ) -> Result<HandleId> {
        let opened = self.reopen(ino, is_for_writing).await;
        if caller.0.is_some()
            && let Some(retry) = self.retries.lock().get_mut(&(caller, String::new()))
        {
            retry.until = Duration::ZERO;
            retry.pinned_until = Duration::ZERO;
        }
        opened
    }

    /// open(2) with `O_CREAT` and without `O_EXCL`, of a name that the kernel has found free.
    pub async fn create_or_open(
        &self,
        parent: Ino,
        name: &[u8],
        posix: Posix,
        existing: Existing<impl Fn(&Attr) -> bool>,
    ) -> Result<(Attr, HandleId)> {
        for _ in 0..ATTEMPTS_MAX {
            match self.create(parent, name, posix).await {
                Err(Error::Refused(Refusal::Exists)) => {}
                created => return created,
            }
            let found = match self.look_up(parent, name).await {
                Err(Error::Refused(Refusal::NotFound)) => continue,
                found => found?,
            };
            let ino = found.stat.ino;
            if !found.stat.posix.is(mode::FILE) || !(existing.is_allowed)(&found) {
                // The kernel looks again, and decides itself.
                self.forget(ino, 1);
                break;
            }
            let opened = self.open_existing(ino, existing.is_for_writing, existing.truncates).await;
            match opened.inspect_err(|_| self.forget(ino, 1)) {
                Err(Error::Refused(Refusal::Stale)) => {}
                opened => return opened,
            }
        }
        Err(Refusal::Stale.into())
    }

    async fn open_existing(
        &self,
        ino: Ino,
        is_for_writing: bool,
        truncates: bool,
    ) -> Result<(Attr, HandleId)> {
        let inode = self.inode(ino)?;
        let handle = self.open(ino, is_for_writing || truncates).await?;
        if truncates {
            if let Err(error) = self.set_attributes(ino, Update::default(), Some(0)).await {
                return self.release(handle).await.and(Err(error));
            }
            inode.with(|state| state.pages.note_change(0));
        }
        Ok((inode.entry(self.settled_attr(&inode).await), handle))
    }
}
