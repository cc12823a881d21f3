//! The owners and modes that a mount shows in place of the stored ones.

use onefold_files_api::mount::{Posix, Refusal, Update, mode};

use crate::Result;

/// Reading, writing and executing, for the owner, the group and the others.
const ALL: u32 = 0o777;
const OWNER_EXECUTE: u32 = 0o100;
const GROUP: u32 = 0o070;
const OTHERS: u32 = 0o007;

/// A user and a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// The number of the user.
    pub uid: u32,
    /// The number of the group.
    pub gid: u32,
}

/// How one mount shows owners and modes. Other mounts see the stored ones.
#[derive(Clone, Copy, Debug, Default)]
pub struct Owners {
    /// The owner of what has none, such as objects that S3 has written.
    pub mounter: User,
    /// Shown as the owner of everything.
    pub uid: Option<u32>,
    /// Shown as the group of everything.
    pub gid: Option<u32>,
    /// Everything is shown with all permissions but these. A file is executable only if its stored mode lets its owner
    /// execute it.
    pub umask: Option<u32>,
    /// The user who asks, if the mask lets that user change everything. The kernel lets only an owner set modes and
    /// times, so this user is shown as the owner of the files that are stored as that user's.
    pub member: Option<u32>,
}

impl Owners {
    /// How they are shown to one user, of whom `is_in` says whether that user is in a group.
    #[must_use]
    pub fn for_user(self, uid: u32, is_in: impl FnOnce(u32) -> bool) -> Self {
        let (Some(owner), Some(umask)) = (self.uid, self.umask) else { return self };
        if uid == 0 || uid == owner {
            return self;
        }
        let may_change = umask & GROUP == 0 && (umask & OTHERS == 0 || self.gid.is_some_and(is_in));
        Self { member: may_change.then_some(uid), ..self }
    }

    /// Whether other users are shown another owner.
    pub fn is_members_own(&self, stored: &Posix) -> bool {
        self.member.is_some() && self.member == stored.uid
    }

    /// The owner and the group that are shown.
    pub fn owner(&self, stored: &Posix) -> User {
        let given = self.uid.filter(|_| !self.is_members_own(stored));
        User {
            uid: given.or(stored.uid).unwrap_or(self.mounter.uid),
            gid: self.gid.or(stored.gid).unwrap_or(self.mounter.gid),
        }
    }

    /// The permissions that are shown.
    pub fn permissions(&self, stored: &Posix) -> u32 {
        let permissions = stored.mode & mode::PERMISSIONS;
        let Some(umask) = self.umask.filter(|_| !stored.is(mode::SYMLINK)) else {
            return permissions;
        };
        let is_executable = stored.is(mode::DIRECTORY) || permissions & OWNER_EXECUTE != 0;
        let widest = if is_executable { ALL } else { 0o666 };
        (permissions & !ALL) | (widest & !umask)
    }

    /// The permissions of group and others that only the mask shows.
    pub(crate) fn only_shown(&self, stored: &Posix) -> u32 {
        // The owner's are stored, or no `chmod` could give them back.
        self.permissions(stored) & !stored.mode & (GROUP | OTHERS)
    }

    /// What is stored of a change. Programs set again what they were shown, which must not reach other mounts. But
    /// tar, cp and install make a file private at first, so the permissions that are `meant` count as they are.
    pub(crate) fn stored_update(
        &self,
        stored: &Posix,
        mut update: Update,
        meant: u32,
    ) -> Result<Update> {
        update.uid.take_if(|asked| self.is_members_own(stored) && self.member == Some(*asked));
        for (shown, asked) in [(self.uid, &mut update.uid), (self.gid, &mut update.gid)] {
            if shown.is_some() && asked.take().is_some_and(|asked| Some(asked) != shown) {
                return Err(Refusal::NotPermitted.into());
            }
        }
        let only_shown = self.only_shown(stored) & !meant;
        update.permissions = update.permissions.map(|asked| asked & !only_shown);
        Ok(update)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(mode: u32) -> Posix {
        Posix { mode, uid: Some(1), ..Posix::default() }
    }

    #[test]
    fn a_given_owner_comes_before_the_stored_one_and_that_before_the_mounter() {
        let plain = Owners { mounter: User { uid: 5, gid: 6 }, ..Owners::default() };
        assert_eq!(plain.owner(&stored(0)), User { uid: 1, gid: 6 });
        let given = Owners { uid: Some(7), gid: Some(8), ..plain };
        assert_eq!(given.owner(&stored(0)), User { uid: 7, gid: 8 });
    }

    #[test]
    fn only_a_user_who_may_change_everything_is_shown_as_an_owner() {
        let shown = |umask, uid, is_in_group| {
            let owners = Owners { uid: Some(7), gid: Some(8), umask, ..Owners::default() };
            owners.for_user(uid, |gid| gid == 8 && is_in_group).owner(&stored(0)).uid
        };
        assert_eq!([shown(Some(0o007), 1, true), shown(Some(0), 1, false)], [1, 1]);
        assert_eq!([shown(Some(0o007), 1, false), shown(Some(0o007), 2, true)], [7, 7]);
        assert_eq!([shown(Some(0o027), 1, true), shown(None, 1, true)], [7, 7]);
    }

    #[test]
    fn a_umask_keeps_programs_links_and_the_sticky_bit() {
        let owners = Owners { umask: Some(0o007), ..Owners::default() };
        assert_eq!(owners.permissions(&stored(mode::FILE | 0o644)), 0o660);
        assert_eq!(owners.permissions(&stored(mode::FILE | 0o700)), 0o770);
        assert_eq!(owners.permissions(&stored(mode::DIRECTORY | 0o1000)), 0o1770);
        assert_eq!(owners.permissions(&stored(mode::SYMLINK | 0o777)), 0o777);
    }

    #[test]
    fn what_is_only_shown_is_not_stored() {
        let owners = Owners { uid: Some(7), umask: Some(0), ..Owners::default() };
        let file = stored(mode::FILE | 0o600);
        let asked =
            Update { permissions: Some(0o766), uid: Some(7), gid: Some(3), ..Update::default() };
        let wanted = Update { permissions: Some(0o700), uid: None, ..asked };
        assert_eq!(owners.stored_update(&file, asked, 0), Ok(wanted));
        assert_eq!(Owners::default().stored_update(&file, asked, 0), Ok(asked));
        assert_eq!(owners.stored_update(&stored(mode::FILE | 0o400), asked, 0), Ok(wanted));
        assert_eq!(owners.stored_update(&file, asked, ALL), Ok(Update { uid: None, ..asked }));
        let other_owner = Update { uid: Some(8), ..asked };
        assert_eq!(owners.stored_update(&file, other_owner, 0), Err(Refusal::NotPermitted.into()));
    }
}
