//! Calls on names and attributes. Each change is one command, and durable when it returns.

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
        let question = |directory| Question::Find(Place { directory, name: names::stored(name) });
        let Outcome::Entries { entries, .. } = self.ask_about(parent, question).await?.0 else {
            return Err(Error::unexpected());
        };
        let missing =
            if name.len() > NAME_BYTES_MAX { Refusal::NameTooLong } else { Refusal::NotFound };
        Ok(entries
            .into_iter()
            .find(|it| names::shown(&it.name, it.is_shadowed) == name)
            .ok_or(missing)?)
    }

    /// The entry of a name. That there is none is never cached: a file is found as soon as anybody has made it.
    pub async fn look_up(&self, parent: Ino, name: &[u8]) -> Result<Attr> {
        let (parent, as_of) = (self.inode(parent)?, self.moment());
        let Named { name, stat, .. } = self.find(&parent, name).await?;
        let inode = self.remember_found(&parent, name, stat, as_of);
        Ok(inode.entry(self.settled_attr(&inode).await))
    }

    /// Asks for the attributes of some inodes, wherever they are now.
    pub(crate) async fn revalidate(&self, inodes: &[Arc<Inode<H>>]) -> Result<()> {
        let (as_of, folder) = (self.moment(), self.mounted.folder.clone());
        let files = inodes.iter().map(|inode| self.target(inode)).collect();
        let Outcome::Stats(stats) = self.ask(Question::Check { folder, files }).await?.0 else {
            return Err(Error::unexpected());
        };
        let mut outcome = Ok(());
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

    /// chmod(2), chown(2), utimensat(2) and truncate(2). While a file has dirty bytes, this goes with them.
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

    async fn update(&self, inode: &Inode<H>, turn: &Turn<'_, H>, update: Update) -> Result<()> {
        let dirty = Dirty::new(self.epoch(), self.host.now(), self.write_budget.charge(0));
        let joined = inode.with_file(|file| {
            // Its first bytes are about to come: SQLite gives each new journal an owner.
            if file.is_new && file.writers > 0 {
                file.dirty.get_or_insert(dirty);
            }
            file.dirty.as_mut().map(|it| it.update = it.update.then(update))
        });
        if joined == Ok(Some(())) {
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

    pub(crate) async fn make_inode(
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
        Ok((self.remember(&parent, name, stat, as_of), stat, rules))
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
        // It stays with its old name, which the kernel may use without a lookup for another second.
        self.retain(&inode);
        inode.with(|state| state.learn_in_turn(stat, self.moment()));
        drop(turn);
        Ok(inode.entry(self.settled_attr(&inode).await))
    }

    /// unlink(2) and rmdir(2).
    pub async fn remove(&self, parent: Ino, name: &[u8], is_directory: bool) -> Result<()> {
        let parent = self.inode(parent)?;
        let remove = |[directory]: [Target; 1]| {
            Operation::Remove(Place { directory, name: names::entry(name, is_directory) })
        };
        let outcome = self.change_at([&parent], remove).await?;
        self.entered(&[&parent], outcome).map(|(stat, _)| self.unlinked(stat))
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
        let rename = |[source, target]: [Target; 2]| Operation::Rename {
            from: Place { directory: source, name: found.name.clone() },
            to: Place { directory: target, name: name.clone() },
            may_replace,
        };
        let (as_of, outcome) = (self.moment(), self.change_at([&source, &target], rename).await?);
        if let Outcome::Entered { replaced: Some(stat), .. } = outcome {
            self.unlinked(stat);
        }
        let (stat, _) = self.entered(&[&source, &target], outcome)?;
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

/// Whether a call on a removed inode can be meant for it. Otherwise the kernel has followed an old name, and looks
/// again when the call fails.
fn outlives_name<H: Host>(inode: &Inode<H>) -> bool {
    inode.with(|it| it.file.is_some() || it.removed_by == Some(Remover::ThisMount))
}
