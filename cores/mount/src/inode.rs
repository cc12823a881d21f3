//! What a mount knows of one file or directory.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::mount::{Ino, Nanos, Stat};

use crate::ancestors::closes_directory;
use crate::file::{Dirty, File};
use crate::locks::Locks;
use crate::pages::Pages;
use crate::sync::Gate;
use crate::truncation::Truncations;
use crate::{Error, Host, Mutex, Result};

/// How long names and attributes are used, counted from when they were asked for.
pub(crate) const CACHE_TIME: Duration = Duration::from_secs(1);

/// The attributes of an inode as programs on this machine see them.
#[derive(Clone, Copy, Debug)]
pub struct Attr {
    /// The top of the mount has the number [`Ino::ROOT`].
    pub stat: Stat,
    /// How much longer the kernel may use them, and the name that led to them.
    pub valid_for: Duration,
}

/// A point in the life of a mount. Answers overtake each other, and that to the later question counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Moment {
    pub(crate) number: u64,
    pub(crate) time: Duration,
}

/// Who has removed the last name of an inode.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Remover {
    ThisMount,
    /// The kernel may still have that name.
    Other,
}

pub(crate) struct Inode<H: Host> {
    pub(crate) ino: Ino,
    /// Held for whatever changes its bytes, attributes or locks.
    pub(crate) gate: Gate<H>,
    /// Held while the kernel is given a smaller size.
    pub(crate) resizing: Gate<H>,
    pub(crate) state: Mutex<H, State<H>>,
}

pub(crate) struct State<H: Host> {
    /// The directory and the entry under which it was seen last; nothing for the top.
    pub(crate) place: Option<(Arc<Inode<H>>, String)>,
    pub(crate) stat: Stat,
    pub(crate) as_of: Moment,
    /// When this mount last changed the entries of this directory.
    pub(crate) entered_at: Moment,
    /// The time of the last such change that was deferred, until the cluster shows it.
    deferred_time: Option<Nanos>,
    /// Others have taken a permission from this directory, and [the kernel may not know](crate::ancestors).
    pub(crate) is_newly_closed: bool,
    /// When the kernel was last told of such a change.
    pub(crate) closing_shown_at: Moment,
    pub(crate) removed_by: Option<Remover>,
    /// Why the cluster has not taken a file whose creation was [deferred](crate::exclusive).
    pub(crate) failed_creation: Option<Error>,
    /// Why it has not taken a deferred change of this directory, until an `fsync` has reported that.
    pub(crate) lost_entries: Option<Error>,
    /// Meanwhile nobody can tell whether an answer includes the dirty bytes.
    pub(crate) is_committing: bool,
    /// [Pages](crate::writeback) that were accepted and wait for the gate.
    pub(crate) queued_writes: usize,
    pub(crate) pages: Pages,
    pub(crate) truncations: Truncations,
    /// The handles that [retries](crate::retries) have of it.
    pub(crate) pins: usize,
    pub(crate) file: Option<Box<File<H>>>,
    pub(crate) locks: Locks,
    /// Of a symbolic link that the kernel has read.
    pub(crate) link_target: Option<Box<[u8]>>,
    /// The thread that has made it through this mount, if that shows other modes than the stored ones.
    pub(crate) creator: Option<u32>,
}

impl<H: Host> Inode<H> {
    pub(crate) fn new(ino: Ino, stat: Stat, as_of: Moment) -> Arc<Self> {
        let state = State {
            place: None,
            stat,
            as_of,
            entered_at: Moment::default(),
            deferred_time: None,
            is_newly_closed: false,
            closing_shown_at: Moment::default(),
            removed_by: None,
            failed_creation: None,
            lost_entries: None,
            is_committing: false,
            queued_writes: 0,
            pages: Pages::default(),
            truncations: Truncations::default(),
            pins: 0,
            file: None,
            locks: Locks::default(),
            link_target: None,
            creator: None,
        };
        Arc::new(Self { ino, gate: Gate::new(), resizing: Gate::new(), state: state.into() })
    }

    /// Works on its state.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut State<H>) -> T) -> T {
        work(&mut self.state.lock())
    }

    /// Works on what it has while it is open.
    pub(crate) fn with_file<T>(&self, work: impl FnOnce(&mut File<H>) -> T) -> Result<T> {
        self.with(|it| it.file.as_deref_mut().map(work).ok_or(Error::BadHandle))
    }

    pub(crate) fn is_open(&self) -> bool {
        self.with(|state| state.file.is_some())
    }

    /// The entries from the top of the mount to it.
    pub(crate) fn path(&self) -> Vec<(String, Ino)> {
        let (mut path, mut ino, mut place) =
            (Vec::new(), self.ino, self.with(|it| it.place.clone()));
        while let Some((parent, name)) = place {
            path.push((name, ino));
            (ino, place) = (parent.ino, parent.with(|it| it.place.clone()));
        }
        path.reverse();
        path
    }

    /// Its attributes as the answer to a lookup. The kernel names only the inode when it opens a file, so it has to
    /// look up each use of a file with several names, and of one that opens even after it was replaced.
    pub(crate) fn entry(&self, attr: Attr) -> Attr {
        let is_uncached = attr.stat.links > 1 || self.with(|state| state.pins > 0);
        if is_uncached { Attr { valid_for: Duration::ZERO, ..attr } } else { attr }
    }

    pub(crate) fn attr(&self, now: Duration) -> Attr {
        let state = self.state.lock();
        let mut stat = Stat { ino: self.ino, size: state.size(), ..state.stat };
        if let Some(dirty) = state.dirty() {
            stat.posix = dirty.update.applied_to(stat.posix);
        }
        Attr { stat, valid_for: (state.as_of.time + CACHE_TIME).saturating_sub(now) }
    }
}

impl<H: Host> State<H> {
    /// Whether it is being written and has several names. Then it stays with the name under which it was opened, by
    /// which the cluster decides which others a write reaches.
    pub(crate) fn keeps_place(&self) -> bool {
        self.stat.links > 1 && self.file.as_ref().is_some_and(|file| file.writers > 0)
    }

    pub(crate) fn dirty(&self) -> Option<&Dirty<H>> {
        self.file.as_ref()?.dirty.as_ref()
    }

    /// With its dirty bytes.
    pub(crate) fn size(&self) -> u64 {
        let Some(dirty) = self.dirty() else { return self.stat.size };
        dirty.end(self.stat.size) + dirty.appended_bytes()
    }

    /// Whether its size and stamp are newer than the bytes that it has.
    pub(crate) fn is_behind(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.clean_stamp != self.stat.stamp)
    }

    pub(crate) fn needs_reload(&self) -> bool {
        let is_outdated = self.file.as_ref().is_some_and(|file| file.is_outdated);
        self.removed_by.is_none() && (is_outdated || self.is_behind())
    }

    /// Takes in what the cluster has answered, unless something later is known.
    ///
    /// Of two questions that are under way at once, either may see the later state. An open file would then seem to
    /// shrink, so it only notes that its bytes have to be asked for.
    pub(crate) fn learn(&mut self, mut stat: Stat, as_of: Moment) {
        if as_of < self.as_of || self.is_committing {
            return;
        }
        if let Some(file) = self.file.as_mut().filter(|_| stat.stamp != self.stat.stamp) {
            file.is_outdated = true;
            stat.stamp = self.stat.stamp;
            stat.size = self.stat.size;
        }
        self.learn_in_turn(stat, as_of);
    }

    /// Takes in an answer that was asked for and has come while the gate was held.
    pub(crate) fn learn_in_turn(&mut self, mut stat: Stat, as_of: Moment) {
        self.deferred_time.take_if(|time| *time <= stat.posix.ctime);
        if let Some(time) = self.deferred_time {
            stat.posix.mtime = time;
            stat.posix.ctime = time;
        }
        self.is_newly_closed |= closes_directory(&self.stat.posix, &stat.posix);
        let seen =
            |it: &Stat| (it.stamp, it.posix.mtime, it.posix.mode, it.posix.uid, it.posix.gid);
        if seen(&stat) != seen(&self.stat) {
            self.pages.note_change(0);
        }
        if let Some(file) = self.file.as_mut().filter(|_| stat.stamp != self.stat.stamp) {
            file.note_foreign_change();
        }
        self.pages.note_resize(self.stat.size, stat.size);
        if stat.size < self.stat.size {
            self.truncations.seen += 1;
            if let Some(file) = &mut self.file {
                file.keep_former();
            }
        }
        (self.stat, self.as_of, self.removed_by) = (stat, as_of, None);
    }

    /// Takes in that this mount has moved or removed one of its names. The rest of `stat` may be older than a commit.
    pub(crate) fn note_naming(&mut self, stat: Stat, now: Moment) {
        (self.stat.links, self.stat.salt, self.stat.posix.ctime) =
            (stat.links, stat.salt, stat.posix.ctime);
        self.as_of.number = now.number;
    }

    /// Takes in that this mount has changed the entries of this directory, and not told the cluster yet.
    pub(crate) fn note_deferred_change(&mut self, time: Nanos, now: Moment) {
        self.stat.posix.mtime = time;
        self.stat.posix.ctime = time;
        self.deferred_time = Some(time);
        self.entered_at = now;
        self.as_of.number = now.number;
    }

    /// From now on it has the bytes that this mount knows of. If it is [behind](Self::is_behind), reading fails.
    pub(crate) fn note_removal(&mut self, remover: Remover, as_of: Moment) {
        if self.removed_by != Some(Remover::ThisMount) {
            self.removed_by = Some(remover);
        }
        (self.stat.links, self.as_of) = (0, as_of);
    }

    /// Gives up the dirty bytes, as Linux does when a disk fails, and says whether there were any. Each handle hears of it.
    pub(crate) fn lose_dirty(&mut self, error: &Error) -> bool {
        let shown_size = self.size();
        let was_dirty = self.file.as_mut().is_some_and(|file| file.dirty.take().is_some());
        if was_dirty {
            self.note_loss(error);
        }
        if self.size() < shown_size {
            self.truncations.note_loss();
        }
        was_dirty
    }

    /// Bytes that the kernel believes to be written are not.
    pub(crate) fn note_loss(&mut self, error: &Error) {
        if let Some(file) = &mut self.file {
            (file.md5, file.losses, file.loss) = (None, file.losses + 1, Some(error.clone()));
            file.prefix_of = None;
            self.pages.note_change(0);
        }
    }
}
