//! What this node knows of users and groups. It follows its own replica: users have to get in when there
//! is no majority, too.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use onefold_authz::{Permissions, Principal, Role, Subject};
use onefold_image::admins::REMOVED;
use onefold_kv::{Kv, KvError, RangeRequest, RoutedKv, WatchRequest};
use onefold_tls::Revocation;
use onefold_types::Revision;
use onefold_worker::Worker;
use parking_lot::{Mutex, RwLock};

use crate::record::{GROUPS, GroupRecord, USERS, UserRecord};

/// What the keys of users, groups and removed administrators begin with.
const ALL: &str = "security/user";
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The login that each node keeps for itself, and whom a plain peer port takes everybody for.
pub(crate) fn root() -> Subject {
    Subject::new("root", Role::Admin)
}

#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) record: UserRecord,
    /// Computed when the user first comes.
    permissions: OnceLock<Option<Arc<Permissions>>>,
}

/// All users and groups at one revision. A record that this version cannot read gives no rights.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    revision: Revision,
    pub(crate) users: BTreeMap<String, Entry>,
    pub(crate) groups: BTreeMap<String, GroupRecord>,
    /// The names of administrators who were removed or demoted, and when.
    pub(crate) removed_admins: BTreeMap<String, Revision>,
    /// Of [`root`], who makes most calls and usually has no record.
    root: OnceLock<Option<Arc<Permissions>>>,
}

impl Directory {
    /// False until the node has read its replica, and while that is as empty as a joining node's: a
    /// store without any write is at revision 1.
    pub(crate) fn is_known(&self) -> bool {
        self.revision > Revision(1)
    }

    pub(crate) fn groups_of(&self, user: u64) -> impl Iterator<Item = (&String, &GroupRecord)> {
        self.groups.iter().filter(move |(_, group)| group.members.contains(&user))
    }

    pub(crate) fn find(&self, name: &str, number: u64) -> Option<&Entry> {
        self.users.get(name).filter(|it| it.record.number == number)
    }

    pub(crate) fn permissions(&self, entry: &Entry) -> Option<Arc<Permissions>> {
        let UserRecord { user, number, rights, .. } = &entry.record;
        let compute = || {
            let groups =
                self.groups_of(*number).map(|(name, it)| (Some(name.as_str()), &it.rights));
            let held: Vec<_> = [(None, rights)].into_iter().chain(groups).collect();
            Permissions::new(&user.name, user.role, Some(*number), &held).ok().map(Arc::new)
        };
        entry.permissions.get_or_init(compute).clone()
    }

    fn entry_of(&self, subject: &Subject) -> Option<&Entry> {
        self.users.get(&subject.name).filter(|it| it.record.is_named_by(subject))
    }

    /// The subject with the role that it has now; none if its login was revoked, or its user removed.
    pub(crate) fn authenticate(&self, subject: &Subject) -> Option<Subject> {
        match self.entry_of(subject).map(|it| &it.record) {
            Some(record) if record.has_revoked(subject) => None,
            Some(record) => Some(Subject { role: Some(record.user.role), ..subject.clone() }),
            None => subject.user.is_none().then(|| subject.clone()),
        }
    }

    /// Whether the user still exists, although this login does not.
    pub(crate) fn is_revoked(&self, subject: &Subject) -> bool {
        self.entry_of(subject).is_some_and(|it| it.record.has_revoked(subject))
    }

    /// For the holder of a certificate or a session.
    pub(crate) fn permissions_of(&self, subject: &Subject) -> Option<Arc<Permissions>> {
        self.permissions_of_user(subject).filter(|_| !self.is_revoked(subject))
    }

    fn permissions_of_user(&self, subject: &Subject) -> Option<Arc<Permissions>> {
        let by_role =
            || Permissions::new(&subject.name, subject.role?, None, &[]).ok().map(Arc::new);
        match self.entry_of(subject) {
            Some(entry) => self.permissions(entry),
            None if subject.user.is_some() => None,
            None if subject.name == "root" && subject.role == Some(Role::Admin) => {
                self.root.get_or_init(by_role).clone()
            }
            None => by_role(),
        }
    }

    /// For the owner of a service, job or schedule; none if that user was removed. Logins do not matter here.
    pub(crate) fn permissions_of_owner(&self, owner: &Principal) -> Option<Arc<Permissions>> {
        // A standby or a restored cluster keeps its own administrator in place of the one of that name who came
        // with the data. Unless somebody of the name was removed, the two are one person.
        let namesake = || {
            let is_kept =
                owner.role == Role::Admin && !self.removed_admins.contains_key(&owner.name);
            self.permissions(
                self.entry_of(&Subject::new(&owner.name, Role::Admin)).filter(|_| is_kept)?,
            )
        };
        self.permissions_of_user(&owner.subject()).or_else(namesake)
    }

    /// Whether a connection that `before` let in may stay open.
    fn keeps(&self, subject: &Subject, before: &Self) -> bool {
        match (self.permissions_of(subject), before.permissions_of(subject)) {
            (Some(now), Some(former)) => now.keeps_connections_of(&former),
            (now, former) => {
                self.authenticate(subject).is_some() && (now.is_some() || former.is_none())
            }
        }
    }
}

/// The latest directory, and the connections that were let in by it.
#[derive(Debug, Default)]
pub(crate) struct Latest {
    directory: RwLock<Arc<Directory>>,
    /// Bounded by the connections that the ports allow: closed ones are dropped before the list grows.
    connections: Mutex<Vec<(Subject, Revocation)>>,
    /// Whether the node serves and has not read any replica yet, since it has none itself.
    is_unread: AtomicBool,
}

impl Latest {
    pub(crate) fn with<T>(&self, look: impl FnOnce(&Directory) -> T) -> T {
        look(&self.directory.read())
    }

    pub(crate) fn set_unread(&self) {
        self.is_unread.store(true, Ordering::Release);
    }

    pub(crate) fn is_unread(&self) -> bool {
        self.is_unread.load(Ordering::Acquire)
    }

    /// Lets a connection in. No newer directory takes over meanwhile, so none misses this connection.
    pub(crate) fn admit(&self, subject: &Subject) -> Option<(Subject, Revocation)> {
        let directory = self.directory.read();
        let (current, revocation) = (directory.authenticate(subject)?, Revocation::default());
        let mut connections = self.connections.lock();
        if connections.len() == connections.capacity() {
            connections.retain(|(_, revocation)| !revocation.is_unused());
        }
        connections.push((subject.clone(), revocation.clone()));
        Some((current, revocation))
    }

    /// Makes a directory the latest unless a newer one is known, and ends the connections that lose by it.
    fn advance(&self, next: Directory) -> Arc<Directory> {
        let mut latest = self.directory.write();
        if next.revision > latest.revision {
            self.connections.lock().retain(|(subject, revocation)| {
                let stays = !revocation.is_unused() && next.keeps(subject, &latest);
                if !stays {
                    revocation.revoke();
                }
                stays
            });
            *latest = Arc::new(next);
        }
        latest.clone()
    }

    /// Reads the directory: from the nearest replica, or with every change that was acknowledged.
    pub(crate) async fn load(
        &self,
        system: &RoutedKv,
        serializable: bool,
    ) -> Result<Arc<Directory>, KvError> {
        let found =
            system.range(RangeRequest { serializable, ..RangeRequest::prefix(ALL) }).await?;
        let mut directory = Directory { revision: found.header.revision, ..Directory::default() };
        for stored in &found.kvs {
            let key = String::from_utf8_lossy(&stored.key);
            if let Some(name) = key.strip_prefix(USERS)
                && let Ok(record) = serde_json::from_slice(&stored.value)
            {
                directory
                    .users
                    .insert(name.to_owned(), Entry { record, permissions: OnceLock::new() });
            } else if let Some(name) = key.strip_prefix(GROUPS)
                && let Ok(record) = serde_json::from_slice(&stored.value)
            {
                directory.groups.insert(name.to_owned(), record);
            } else if let Some(name) = key.strip_prefix(REMOVED) {
                directory.removed_admins.insert(name.to_owned(), stored.mod_revision);
            }
        }
        let latest = self.advance(directory);
        self.is_unread.store(false, Ordering::Release);
        Ok(latest)
    }

    /// Reads the nearest replica after each change. Never ends.
    pub(crate) async fn follow(&self, system: &RoutedKv, worker: &Worker) {
        loop {
            if let Err(error) = self.load_until_changed(system, worker).await {
                worker.fail(&error);
                tracing::debug!("following the cluster's users: {error}");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn load_until_changed(&self, system: &RoutedKv, worker: &Worker) -> Result<(), KvError> {
        let RangeRequest { key, range_end, .. } = RangeRequest::prefix(ALL);
        let from_revision = self.load(system, true).await?.revision.next();
        let request = WatchRequest { key, range_end, from_revision, ..WatchRequest::default() };
        let mut watcher = system.watch(request).await?;
        worker.recover();
        watcher.next().await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use onefold_admin::{Rights, User};
    use onefold_authz::{LoginId, Revocations};

    use super::*;

    fn directory(role: Role, revocations: Option<Revocations>) -> Directory {
        let user = User { name: "ann".to_owned(), role };
        let record = UserRecord { user, number: 7, rights: Rights::default(), revocations };
        let entry = Entry { record, permissions: OnceLock::new() };
        Directory { users: [("ann".to_owned(), entry)].into(), ..Directory::default() }
    }

    fn login(key: &[u8], generation: u32) -> Subject {
        let login = Some(LoginId::of_public_key(key));
        Subject { user: Some(7), login, generation, ..Subject::new("ann", Role::Admin) }
    }

    #[test]
    fn the_role_in_the_record_counts_for_logins_and_owners() {
        let (before, after) =
            (directory(Role::Admin, None), directory(Role::Reader, Some(Revocations::default())));
        let laptop = login(b"laptop", 0);
        assert_eq!(after.authenticate(&laptop).unwrap().role, Some(Role::Reader));
        assert_eq!(after.permissions_of(&laptop).unwrap().role, Role::Reader);
        assert!(before.keeps(&laptop, &before) && !after.keeps(&laptop, &before));
        let owner = Principal {
            name: "ann".into(),
            role: Role::Admin,
            number: Some(7),
            address: [127, 0, 0, 1].into(),
        };
        assert_eq!(after.permissions_of_owner(&owner).unwrap().role, Role::Reader);
    }

    #[test]
    fn a_revocation_ends_its_logins_and_no_others() {
        let (laptop, desktop, later) =
            (login(b"laptop", 0), login(b"desktop", 0), login(b"later", 1));
        let before = directory(Role::Admin, None);
        let logins = laptop.login.into_iter().collect();
        let one = Revocations { logins, ..Revocations::default() };
        let all = Revocations { generation: 1, ..Revocations::default() };
        for (revocations, expected) in [(one, [false, true, true]), (all, [false, false, true])] {
            let after = directory(Role::Admin, Some(revocations));
            for (subject, is_valid) in [&laptop, &desktop, &later].into_iter().zip(expected) {
                assert_eq!(after.authenticate(subject).is_some(), is_valid);
                assert_eq!(after.permissions_of(subject).is_some(), is_valid);
                assert_eq!(after.keeps(subject, &before), is_valid);
            }
        }
    }
}
