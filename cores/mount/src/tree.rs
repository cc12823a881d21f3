//! Calls on names and attributes. Each change is one command, and durable when it returns, unless the mount is
//! [exclusive](crate::exclusive).

use alloc::sync::Arc;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::mount::{
    Ino, Named, Operation, Outcome, Place, Posix, Question, Refusal, Rules, Stat, Target, Update,
    mode,
};

use crate::file::Dirty;
use crate::inode::{Inode, Remover};
use crate::names::{self, NAME_BYTES_MAX};
use crate::read::fetch;
use crate::sync::Turn;
use crate::{Attr, Error, Host, Mount, Result, Source};

impl<H: Host> Mount<H> {
    pub(crate) async fn find(&self, parent: &Inode<H>, name: &[u8]) -> Result<Named> {
        let missing =
            if name.len() > NAME_BYTES_MAX { Refusal::NameTooLong } else { Refusal::NotFound };
        if self.is_absent(parent.ino, name) {
            return Err(missing.into());
        }
        if !self.is_stored_file(parent.ino, name) {
            self.send_deferred(parent).await?;
        }
        let ask = |[directory]: [Target; 1]| {
            self.ask(Question::Find(Place { directory, name: names::stored(name) }))
        };
        let Outcome::Entries { entries, .. } = self.following_at_once([parent], ask).await?.0
        else {
            return Err(Error::unexpected());
        };
        Ok(entries
            .into_iter()
            .find(|it| names::shown(&it.name, it.is_shadowed) == name)
            .ok_or(missing)?)
    }

    /// The entry of a name. A file is found as soon as anybody has made it.
    pub async fn look_up(&self, parent: Ino, name: &[u8]) -> Result<Attr> {
        let (parent, as_of) = (self.inode(parent)?, self.moment());
        let Named { name, stat, .. } = self.find(&parent, name).await?;
        let inode = self.remember_found(&parent, name, stat, as_of);
        Ok(inode.entry(self.settled_attr(&inode).await))
    }

    /// Asks for the attributes of some inodes, wherever they are now.
    pub(crate) async fn revalidate(&self, inodes: &[Arc<Inode<H>>]) -> Result<()> {
        let (as_of, folder) = (self.moment(), self.mounted.folder.clone());
        let mut outcome = Ok(());
        for inode in inodes {
            outcome = outcome.and(self.send_deferred(inode).await);
        }
        let files = inodes.iter().map(|inode| self.target(inode)).collect();
        let Outcome::Stats(stats) = self.ask(Question::Check { folder, files }).await?.0 else {
            return Err(Error::unexpected());
        };
        for (inode, stat) in inodes.iter().zip(stats) {
            match stat {
                Some(stat) => inode.with(|it| it.learn(stat, as_of)),
                None => outcome = outcome.and(self.relocate(inode).await),
            }
        }
        outcome
    }

    /// stat(2).
    pub async fn attributes(&self, ino: Ino) -> Result<Attr> {
        let inode = self.inode(ino)?;
        let checked = match inode.with(|it| it.removed_by) {
            Some(_) => Err(Error::Removed),
            None if inode.attr(self.host.now()).valid_for.is_zero() => {
                self.revalidate(core::slice::from_ref(&inode)).await
            }
            None => Ok(()),
        };
        match checked {
            Err(Error::Removed) if outlives_name(&inode) => {}
            // fstat(2) needs no right.
            Err(Error::Denied(_)) if inode.with(|it| it.file.is_some()) => {}
            checked => checked?,
        }
        Ok(self.settled_attr(&inode).await)
    }

    /// chmod(2), chown(2), utimensat(2) and truncate(2). While a file has dirty bytes, its times go with them.
    pub async fn set_attributes(
        &self,
        ino: Ino,
        update: Update,
        size: Option<u64>,
    ) -> Result<Attr> {
        let inode = self.inode(ino)?;
        let update = Update { ctime: Some(self.host.wall_time()), ..update };
        let turn = inode.gate.enter().await;
        if let Some(size) = size {
            let truncated = self.truncate(&inode, &turn, size, update).await;
            drop(turn);
            // The kernel writes no page back until it has this answer, so it could not forget a dirty one.
            let attr = self.truncated_attr(&inode).await;
            inode.drop_former();
            return truncated.map(|()| attr);
        }
        self.update(&inode, &turn, update).await?;
        drop(turn);
        Ok(self.settled_attr(&inode).await)
    }

    /// Clears the bits with which a program runs as its owner or group, as a write without privileges does.
    pub async fn drop_privileges(&self, ino: Ino) -> Result<()> {
        let inode = self.inode(ino)?;
        let before = inode.attr(self.host.now()).stat.posix.mode;
        let bits =
            mode::SET_USER | if before & mode::GROUP_EXECUTE == 0 { 0 } else { mode::SET_GROUP };
        if before & bits != 0 {
            let update = Update { permissions: Some(before & !bits), ..Update::default() };
            let update = Update { ctime: Some(self.host.wall_time()), ..update };
            self.update(&inode, &inode.gate.enter().await, update).await?;
            inode.with(|state| state.pages.note_change(0));
        }
        Ok(())
    }

    /// Rights never wait in the dirty state: a later commit would put them over those that others have set since.
    async fn update(&self, inode: &Inode<H>, turn: &Turn<'_, H>, update: Update) -> Result<()> {
        let update = self.without_present_owner(inode, update);
        let is_done = if update == times_of(update) {
            self.join_dirty(inode, update)
        } else {
            self.commit_with(inode, turn, update).await
        };
        if is_done {
            return Ok(());
        }
        match self.amend(inode, turn, |file| Operation::Write { file, update, edit: None }).await {
            Err(Error::Removed) if outlives_name(inode) => {
                inode.with(|it| it.stat.posix = update.applied_to(it.stat.posix));
                Ok(())
            }
            amended => amended,
        }
    }

    /// tar and SQLite give each new file the owner that it has, which needs no command while that is known.
    fn without_present_owner(&self, inode: &Inode<H>, mut update: Update) -> Update {
        let Attr { stat, valid_for } = inode.attr(self.host.now());
        if !valid_for.is_zero() && inode.with_file(|file| file.is_new) == Ok(true) {
            update.uid.take_if(|uid| stat.posix.uid == Some(*uid));
            update.gid.take_if(|gid| stat.posix.gid == Some(*gid));
        }
        update
    }

    /// Has new times go with a file's dirty bytes, and says whether there are any, or about to be.
    fn join_dirty(&self, inode: &Inode<H>, update: Update) -> bool {
        let dirty = Dirty::new(self.epoch(), self.host.now(), self.write_budget.charge(0));
        let joined = inode.with_file(|file| {
            // Its first bytes are about to come.
            if file.is_new && file.writers > 0 {
                file.dirty.get_or_insert(dirty);
            }
            file.dirty.as_mut().map(|dirty| dirty.update = dirty.update.then(update))
        });
        joined == Ok(Some(()))
    }

    /// Commits new rights together with the dirty bytes, which spares `close` its command. Says whether that has made
    /// them durable. If the bytes are refused, the next `write`, `fsync` or `close` hears of it.
    async fn commit_with(&self, inode: &Inode<H>, turn: &Turn<'_, H>, update: Update) -> bool {
        let is_joined = inode.with_file(|file| {
            let is_cheap = !self.has_costly_commits(file);
            let Some(dirty) = &mut file.dirty else { return false };
            // Also before a later commit, which must not bring former times back.
            dirty.update = dirty.update.then(if is_cheap { update } else { times_of(update) });
            is_cheap
        });
        is_joined == Ok(true) && self.commit(inode, turn).await.is_ok()
    }

    /// Carries out an operation that changes no bytes.
    async fn amend(
        &self,
        inode: &Inode<H>,
        _: &Turn<'_, H>,
        operation: impl Fn(Target) -> Operation,
    ) -> Result<()> {
        let Outcome::Written { stat, .. } =
            self.change_at([inode], |[file]| operation(file)).await?
        else {
            return Err(Error::unexpected());
        };
        inode.with(|state| {
            // The kernel knows of this change.
            state.stat.posix = stat.posix;
            state.learn_in_turn(stat, self.moment());
        });
        Ok(())
    }

    /// Takes in what an operation on names has done to these directories.
    fn entered(&self, parents: &[&Inode<H>], outcome: Outcome) -> Result<(Stat, Rules)> {
        let Outcome::Entered { entry, directories, rules, .. } = outcome else {
            return Err(Error::unexpected());
        };
        for (parent, stat) in parents.iter().zip(directories) {
            parent.with(|state| {
                state.entered_at = self.moment();
                state.learn(stat, state.entered_at);
            });
        }
        Ok((entry, rules))
    }

    fn unlinked(&self, stat: Stat) {
        let Ok(inode) = self.inode(stat.ino) else { return };
        inode.with(|state| match stat.links {
            0 => state.note_removal(Remover::ThisMount, self.moment()),
            _ => state.note_naming(stat, self.moment()),
        });
    }

    fn note_added(&self, parent: Ino, entry: &str, ino: Ino) {
        self.if_exclusive(|state| state.entries.note_added(parent, entry, ino, self.moment()));
    }

    fn note_removed(&self, parent: Ino, entry: &str, ino: Ino) {
        self.if_exclusive(|state| state.entries.note_removed(parent, entry, ino, self.moment()));
    }

    async fn make_inode(
        &self,
        parent: Ino,
        name: &[u8],
        posix: Posix,
        operation: impl Fn(Place) -> Operation,
    ) -> Result<(Arc<Inode<H>>, Stat, Rules)> {
        let (parent, name) =
            (self.inode(parent)?, names::new_entry(name, posix.is(mode::DIRECTORY))?);
        let create = |[directory]: [Target; 1]| operation(Place { directory, name: name.clone() });
        let (as_of, outcome) = (self.moment(), self.change_at([&parent], create).await?);
        let (stat, rules) = self.entered(&[&parent], outcome)?;
        self.note_added(parent.ino, &name, stat.ino);
        if posix.is(mode::DIRECTORY) {
            self.if_exclusive(|state| {
                state.entries.note_listed(stat.ino, &[], true, as_of, self.moment())
            });
        }
        Ok((self.remember(&parent, name, stat, as_of), stat, rules))
    }

    /// The same for a regular file that stays open.
    pub(crate) async fn make_file(
        &self,
        parent: Ino,
        name: &[u8],
        posix: Posix,
    ) -> Result<(Arc<Inode<H>>, Stat, Rules)> {
        if let Some(deferred) = self.defer_creation(parent, name, posix) {
            return Ok(deferred);
        }
        let asked = self.host.now();
        let create = |place| Operation::CreateOpen { place, posix };
        let (inode, stat, rules) = self.make_inode(parent, name, posix, create).await?;
        self.if_exclusive(|state| state.note_created(stat.stamp, rules, asked));
        Ok((inode, stat, rules))
    }

    /// mkdir(2), mknod(2), and symlink(2) with the link's target as `content`.
    pub async fn make(
        &self,
        parent: Ino,
        name: &[u8],
        posix: Posix,
        content: Bytes,
    ) -> Result<Attr> {
        let create = |place| Operation::Create { place, posix, content: content.clone() };
        Ok(self.make_inode(parent, name, posix, create).await?.0.attr(self.host.now()))
    }

    /// readlink(2).
    pub async fn read_link(&self, ino: Ino) -> Result<Bytes> {
        let inode = self.inode(ino)?;
        match self.ask_about(&inode, |file| Question::Open { file, is_for_writing: false }).await {
            Ok((Outcome::Opened { stat, .. }, Some(source))) => {
                let target = source.read(0..stat.size.min(LINK_BYTES_MAX)).await?;
                inode.with(|state| state.link_target = Some(target[..].into()));
                Ok(target)
            }
            Ok(_) => Err(Error::unexpected()),
            // A retry has pinned it, and may give it up meanwhile.
            Err(Error::Removed) if inode.is_open() => {
                fetch(&inode, 0..LINK_BYTES_MAX).await.or(Err(Error::Removed))
            }
            Err(error) => Err(error),
        }
    }

    /// link(2).
    pub async fn link(&self, ino: Ino, parent: Ino, name: &[u8]) -> Result<Attr> {
        let (inode, parent, name) =
            (self.inode(ino)?, self.inode(parent)?, names::new_entry(name, false)?);
        let turn = inode.gate.enter().await;
        self.commit(&inode, &turn).await?;
        let link = |[file, directory]: [Target; 2]| Operation::Link {
            file,
            to: Place { directory, name: name.clone() },
        };
        let outcome = self.change_at([&inode, &parent], link).await?;
        let (stat, _) = self.entered(&[&parent], outcome)?;
        self.note_added(parent.ino, &name, ino);
        // It stays with its old name, which the kernel may use without a lookup for another second.
        self.retain(&inode);
        inode.with(|state| state.learn_in_turn(stat, self.moment()));
        drop(turn);
        Ok(inode.entry(self.settled_attr(&inode).await))
    }

    /// unlink(2) and rmdir(2).
    pub async fn remove(
        self: &Arc<Self>,
        parent: Ino,
        name: &[u8],
        is_directory: bool,
    ) -> Result<()> {
        let parent = self.inode(parent)?;
        let entry = names::entry(name, is_directory);
        if is_directory {
            // Only then can the cluster tell whether it is empty.
            self.send_all_deferred().await?;
        } else if self.defer_removal(&parent, &entry) {
            return Ok(());
        }
        let remove =
            |[directory]: [Target; 1]| Operation::Remove(Place { directory, name: entry.clone() });
        let asked = self.host.now();
        let outcome = self.change_at([&parent], remove).await?;
        let (stat, _) = self.entered(&[&parent], outcome)?;
        self.unlinked(stat);
        self.note_removed(parent.ino, &entry, stat.ino);
        self.if_exclusive(|state| state.note_removed(asked));
        Ok(())
    }

    /// rename(2). What was written to a file before is there under its new name.
    pub async fn rename(
        &self,
        from: (Ino, &[u8]),
        to: (Ino, &[u8]),
        may_replace: bool,
    ) -> Result<()> {
        let (source, target) = (self.inode(from.0)?, self.inode(to.0)?);
        let found = self.find(&source, from.1).await?;
        let name = names::new_entry(to.1, found.name.ends_with('/'))?;
        if let Ok(inode) = self.inode(found.stat.ino) {
            self.commit_now(&inode).await?;
        }
        if name.ends_with('/') {
            // It may replace a directory, which has to be empty.
            self.send_all_deferred().await?;
        }
        let rename = |[source, target]: [Target; 2]| Operation::Rename {
            from: Place { directory: source, name: found.name.clone() },
            to: Place { directory: target, name: name.clone() },
            may_replace,
        };
        let (as_of, outcome) = (self.moment(), self.change_at([&source, &target], rename).await?);
        if let Outcome::Entered { replaced: Some(stat), .. } = outcome {
            self.unlinked(stat);
        }
        // Between two names of one file, nothing moves.
        if matches!(&outcome, Outcome::Entered { directories, .. } if !directories.is_empty()) {
            self.note_removed(source.ino, &found.name, found.stat.ino);
        }
        let (stat, _) = self.entered(&[&source, &target], outcome)?;
        self.note_added(target.ino, &name, stat.ino);
        self.remember(&target, name, stat, as_of).with(|it| it.note_naming(stat, self.moment()));
        self.forget(stat.ino, 1);
        Ok(())
    }

    /// The names and values of all extended attributes.
    pub async fn xattrs(&self, ino: Ino) -> Result<Vec<(Bytes, Bytes)>> {
        if !self.attributes(ino).await?.stat.has_xattrs {
            return Ok(Vec::new());
        }
        match self.ask_about(&*self.inode(ino)?, Question::Xattrs).await {
            Ok((Outcome::Xattrs(all), _)) => Ok(all),
            Err(Error::Removed) => Ok(Vec::new()),
            other => Err(other.err().unwrap_or_else(Error::unexpected)),
        }
    }

    /// Sets or removes an extended attribute, if it `exists` as said.
    pub async fn set_xattr(
        &self,
        ino: Ino,
        name: Bytes,
        value: Option<Bytes>,
        exists: Option<bool>,
    ) -> Result<()> {
        let inode = self.inode(ino)?;
        let turn = inode.gate.enter().await;
        self.amend(&inode, &turn, |file| Operation::SetXattr {
            file,
            name: name.clone(),
            value: value.clone(),
            exists,
        })
        .await
    }
}

/// `PATH_MAX` without its NUL. `onefold fs append` can make a link's record longer.
const LINK_BYTES_MAX: u64 = 4095;

fn times_of(update: Update) -> Update {
    Update { permissions: None, uid: None, gid: None, ..update }
}

/// Whether a call on a removed inode can be meant for it. Otherwise the kernel has followed an old name, and looks
/// again when the call fails.
fn outlives_name<H: Host>(inode: &Inode<H>) -> bool {
    inode.with(|it| it.file.is_some() || it.removed_by == Some(Remover::ThisMount))
}
