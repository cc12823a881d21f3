//! Root squashing. The kernel checks modes and owners for every user but root, so a squashed root is checked here.
//!
//! The checks use the attributes that the kernel was given. It has asked for them anew on its way to the inode.

use onefold_files_api::mount::{Ino, Posix, Refusal, Update, mode};

use crate::{Caller, Error, HandleId, Host, Mount, Owners, Result, User};

/// `S_ISVTX`.
const STICKY: u32 = 0o1000;

/// Most process groups of which a mount remembers that they have opened a file with a masked mode.
const MISLED_GROUPS_MAX: usize = 1024;

/// The bits of one class of users in a mode.
pub mod right {
    /// Reading a file, or listing a directory.
    pub const READ: u32 = 4;
    /// Writing a file.
    pub const WRITE: u32 = 2;
    /// Looking a name up in a directory.
    pub const SEARCH: u32 = 1;
    /// Making and removing names in a directory.
    pub const CHANGE_NAMES: u32 = WRITE | SEARCH;
}

/// What a call does to the times of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Times {
    /// It sets none, or only because it truncates.
    Kept,
    /// It sets them to the present, as whoever may write can.
    Now,
    /// It sets them as it likes, as only the owner can.
    Given,
}

/// What the caller of one request may do.
#[derive(Clone, Copy, Debug)]
pub struct Access {
    /// How the mount shows owners and modes.
    pub owners: Owners,
    /// Whom the caller counts as, if it is root and is squashed. Without that, no mode is checked.
    pub squashed: Option<User>,
    /// The caller's user, if modes keep it apart from the other users of the mount.
    pub guest: Option<u32>,
    /// Its thread.
    pub caller: Caller,
    /// Its process group, if the mount has a mask and can tell.
    pub group: Option<u32>,
}

fn require(is_permitted: bool) -> Result<()> {
    if is_permitted { Ok(()) } else { Err(Refusal::NotPermitted.into()) }
}

impl<H: Host> Mount<H> {
    pub(crate) fn known_posix(&self, ino: Ino) -> Result<Posix> {
        Ok(self.inode(ino)?.attr(self.host.now()).stat.posix)
    }
}

impl Access {
    fn owns(&self, posix: &Posix) -> bool {
        self.squashed.is_none_or(|user| user.uid == self.owners.owner(posix).uid)
    }

    fn check_mode(&self, posix: &Posix, rights: u32) -> Result<()> {
        let Some(user) = self.squashed else { return Ok(()) };
        let owner = self.owners.owner(posix);
        let permissions = self.owners.permissions(posix);
        let granted = if user.uid == owner.uid {
            permissions >> 6
        } else if user.gid == owner.gid {
            permissions >> 3
        } else {
            permissions
        };
        if granted & rights == rights {
            return Ok(());
        }
        Err(Error::Denied("root is squashed, and the mode does not let its user in".into()))
    }

    /// Checks some [rights](right) on an inode, and that it can be reached. The kernel lets root pass through any
    /// directory whose names it has cached.
    pub fn check<H: Host>(&self, mount: &Mount<H>, ino: Ino, rights: u32) -> Result<()> {
        if self.squashed.is_none() {
            return Ok(());
        }
        let now = mount.host.now();
        let mut inode = mount.inode(ino)?;
        self.check_mode(&inode.attr(now).stat.posix, rights)?;
        while let Some((parent, _)) = inode.with(|state| state.place.clone()) {
            self.check_mode(&parent.attr(now).stat.posix, right::SEARCH)?;
            inode = parent;
        }
        Ok(())
    }

    /// Checks a call that only root may make.
    pub fn check_privilege(&self) -> Result<()> {
        require(self.squashed.is_none())
    }

    /// Checks that a name may be removed or replaced. In a sticky directory that takes owning the file or the directory.
    pub async fn check_removal<H: Host>(
        &self,
        mount: &Mount<H>,
        parent: Ino,
        name: &[u8],
    ) -> Result<()> {
        self.confirm_directory(mount, parent).await?;
        if self.squashed.is_none() {
            return Ok(());
        }
        self.check(mount, parent, right::CHANGE_NAMES)?;
        let directory = mount.known_posix(parent)?;
        if directory.mode & STICKY == 0 || self.owns(&directory) {
            return Ok(());
        }
        let parent = mount.inode(parent)?;
        match mount.find(&parent, name).await {
            Err(Error::Refused(Refusal::NotFound)) => Ok(()),
            found => require(self.owns(&found?.stat.posix)),
        }
    }

    /// Checks that an entry may move to another parent. A directory has to be writable, since its `..` changes.
    pub async fn check_move<H: Host>(
        &self,
        mount: &Mount<H>,
        parent: Ino,
        name: &[u8],
    ) -> Result<()> {
        if self.squashed.is_none() {
            return Ok(());
        }
        let parent = mount.inode(parent)?;
        let posix = mount.find(&parent, name).await?.stat.posix;
        if posix.is(mode::DIRECTORY) { self.check_mode(&posix, right::WRITE) } else { Ok(()) }
    }

    /// Checks that a file may get another name, as under `fs.protected_hardlinks`.
    pub fn check_link<H: Host>(&self, mount: &Mount<H>, ino: Ino) -> Result<()> {
        let posix = mount.known_posix(ino)?;
        let is_plain = posix.is(mode::FILE) && posix.mode & (mode::SET_USER | mode::SET_GROUP) == 0;
        let is_usable = self.check_mode(&posix, right::READ | right::WRITE).is_ok();
        require(self.owns(&posix) || is_plain && is_usable)
    }

    /// Checks truncate(2), or ftruncate(2) on a handle.
    pub fn check_truncation<H: Host>(
        &self,
        mount: &Mount<H>,
        ino: Ino,
        handle: Option<HandleId>,
    ) -> Result<()> {
        if handle.is_some_and(|handle| mount.handle(handle).is_ok_and(|open| open.is_writable)) {
            return Ok(());
        }
        self.check(mount, ino, right::WRITE)
    }

    /// Checks chmod(2), chown(2) and utimensat(2), and answers what is to be stored.
    pub fn checked_update<H: Host>(
        &self,
        mount: &Mount<H>,
        ino: Ino,
        update: Update,
        times: Times,
    ) -> Result<Update> {
        let posix = mount.known_posix(ino)?;
        let stored = self.owners.stored_update(&posix, update, self.meant(mount, ino))?;
        self.permitted(&posix, (update, stored), times)
    }

    /// Is called when the caller has made an inode.
    pub fn note_creation<H: Host>(&self, mount: &Mount<H>, ino: Ino) {
        if let (Some(_), Ok(inode)) = (self.owners.umask, mount.inode(ino)) {
            inode.with(|state| state.creator = self.caller.0);
        }
    }

    /// Is called when the caller opens an inode. Its pipeline may pass the mode that is shown on to a copy, as rsync does.
    pub fn note_opening<H: Host>(&self, mount: &Mount<H>, ino: Ino) {
        let Some(group) = self.group else { return };
        let only_shown = mount.known_posix(ino).map_or(0, |posix| self.owners.only_shown(&posix));
        if only_shown == 0 || self.has_created(mount, ino) {
            return;
        }
        let mut misled = mount.misled_groups.lock();
        if !misled.contains(&(group, only_shown)) {
            misled.truncate(MISLED_GROUPS_MAX - 1);
            misled.push_front((group, only_shown));
        }
    }

    /// The permissions that the caller can have from no mask, if it has made an inode.
    fn meant<H: Host>(&self, mount: &Mount<H>, ino: Ino) -> u32 {
        if self.group.is_none() || !self.has_created(mount, ino) {
            return 0;
        }
        let misled = mount.misled_groups.lock();
        let own = misled.iter().filter(|(group, _)| Some(*group) == self.group);
        own.fold(mode::PERMISSIONS, |meant, (_, only_shown)| meant & !only_shown)
    }

    fn has_created<H: Host>(&self, mount: &Mount<H>, ino: Ino) -> bool {
        let creator = mount.inode(ino).ok().and_then(|inode| inode.with(|state| state.creator));
        creator.is_some() && creator == self.caller.0
    }

    /// Is called before a rename. Programs give a new file the mode that they were shown of the one that it replaces,
    /// so that file's stored mode has to go on.
    pub async fn keep_private<H: Host>(
        &self,
        mount: &Mount<H>,
        from: (Ino, &[u8]),
        to: (Ino, &[u8]),
    ) -> Result<()> {
        if self.owners.umask.is_none() {
            return Ok(());
        }
        let new = mount.find(&*mount.inode(from.0)?, from.1).await?.stat;
        if !self.has_created(mount, new.ino) {
            return Ok(());
        }
        let only_shown = match mount.find(&*mount.inode(to.0)?, to.1).await {
            Err(Error::Refused(Refusal::NotFound)) => 0,
            replaced => self.owners.only_shown(&replaced?.stat.posix),
        };
        if new.posix.mode & only_shown != 0 {
            let update =
                Update { permissions: Some(new.posix.mode & !only_shown), ..Update::default() };
            mount.set_attributes(new.ino, update, None).await?;
        }
        Ok(())
    }

    /// What may be `stored` of an `update`.
    fn permitted(
        &self,
        posix: &Posix,
        (update, mut stored): (Update, Update),
        times: Times,
    ) -> Result<Update> {
        let Some(user) = self.squashed else { return Ok(stored) };
        let owner = self.owners.owner(posix);
        let needs_owner = times == Times::Given
            || update.permissions.is_some()
            || update.uid.is_some()
            || update.gid.is_some();
        require(self.owns(posix) || !needs_owner)?;
        require(update.uid.is_none_or(|uid| uid == owner.uid))?;
        require(update.gid.is_none_or(|gid| gid == owner.gid || gid == user.gid))?;
        if times == Times::Now && !self.owns(posix) {
            self.check_mode(posix, right::WRITE)?;
        }
        if update.gid.unwrap_or(owner.gid) != user.gid {
            stored.permissions = stored.permissions.map(|bits| bits & !mode::SET_GROUP);
        }
        Ok(stored)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn squashed() -> Access {
        Access {
            owners: Owners::default(),
            squashed: Some(User { uid: 9, gid: 9 }),
            guest: Some(9),
            caller: Caller(None),
            group: None,
        }
    }

    fn file(permissions: u32, uid: u32, gid: u32) -> Posix {
        Posix { mode: mode::FILE | permissions, uid: Some(uid), gid: Some(gid), ..Posix::default() }
    }

    #[test]
    fn a_squashed_root_has_the_rights_of_one_class() {
        let may_write = |posix: Posix| squashed().check_mode(&posix, right::WRITE).is_ok();
        assert!(may_write(file(0o200, 9, 0)));
        assert!(may_write(file(0o020, 0, 9)));
        assert!(may_write(file(0o002, 0, 0)));
        assert!(!may_write(file(0o577, 9, 9)));
        assert!(!may_write(file(0o775, 0, 0)));
    }

    #[test]
    fn a_squashed_root_changes_only_its_own_files_and_gives_none_away() {
        let may = |posix: Posix, update, times| {
            squashed().permitted(&posix, (update, update), times).is_ok()
        };
        let nothing = Update::default();
        let chmod = Update { permissions: Some(0o777), ..nothing };
        assert!(may(file(0o000, 9, 0), chmod, Times::Given));
        assert!(!may(file(0o666, 0, 9), chmod, Times::Kept));
        assert!(may(file(0o600, 9, 0), Update { gid: Some(9), ..nothing }, Times::Kept));
        assert!(!may(file(0o600, 9, 9), Update { gid: Some(0), ..nothing }, Times::Kept));
        assert!(!may(file(0o600, 9, 9), Update { uid: Some(0), ..nothing }, Times::Kept));
        assert!(may(file(0o666, 0, 0), nothing, Times::Now));
        assert!(!may(file(0o666, 0, 0), nothing, Times::Given));
        assert!(!may(file(0o644, 0, 0), nothing, Times::Now));
    }
}
