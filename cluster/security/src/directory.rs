//! What this node knows of users and groups. It follows its own replica: users have to get in when there
//! is no majority, too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use onefold_admin::{Rights, User};
use onefold_authz::Principal;
use onefold_image::admins::REMOVED;
use onefold_kv::{Kv, KvError, LocalKv, RangeRequest, WatchRequest};
use onefold_tls::{Pass, Role, Subject};
use onefold_types::Revision;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};

use super::permit::Permit;
use crate::AccessControl;

pub(super) const USERS: &str = "security/users/";
pub(super) const GROUPS: &str = "security/user-groups/";
/// What these and the records of removed administrators begin with.
const ALL: &str = "security/user";
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Logins, access keys and groups name a user by its random number, so none comes back with the name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct UserRecord {
    pub(super) user: User,
    pub(super) number: u64,
    #[serde(default)]
    pub(super) rights: Rights,
}

impl UserRecord {
    pub(super) fn subject(&self) -> Subject {
        Subject { user: Some(self.number), ..Subject::new(&self.user.name, self.user.role) }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct GroupRecord {
    pub(super) members: BTreeSet<u64>,
    pub(super) rights: Rights,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) record: UserRecord,
    pass: Pass,
    /// Worked out when the user first comes.
    permit: OnceLock<Option<Arc<Permit>>>,
}

/// All users and groups at one revision. A record that this version cannot read gives no rights.
#[derive(Debug, Default)]
pub(super) struct Directory {
    revision: Revision,
    pub(super) users: BTreeMap<String, Entry>,
    pub(super) groups: BTreeMap<String, GroupRecord>,
    /// The names of administrators who were removed, and when.
    pub(super) removed_admins: BTreeMap<String, Revision>,
}

impl Directory {
    /// False until the node has read its replica, and while that is as empty as a joining node's: a
    /// store without any write is at revision 1.
    pub(super) fn is_known(&self) -> bool {
        self.revision > Revision(1)
    }

    pub(super) fn groups_of(&self, user: u64) -> impl Iterator<Item = (&String, &GroupRecord)> {
        self.groups.iter().filter(move |(_, group)| group.members.contains(&user))
    }

    pub(super) fn find(&self, name: &str, number: u64) -> Option<&Entry> {
        self.users.get(name).filter(|it| it.record.number == number)
    }

    pub(super) fn permit(&self, entry: &Entry) -> Option<Arc<Permit>> {
        let UserRecord { user, number, rights } = &entry.record;
        let work_out = || {
            let held: Vec<_> =
                self.groups_of(*number).map(|(_, it)| &it.rights).chain([rights]).collect();
            Permit::new(&user.name, user.role, Some(*number), &held).map(Arc::new)
        };
        entry.permit.get_or_init(work_out).clone()
    }

    /// A certificate of another authority has no number: it means the user of its name and role.
    fn entry_of(&self, subject: &Subject) -> Option<&Entry> {
        let entry =
            self.users.get(&subject.name).filter(|it| subject.role == Some(it.record.user.role));
        entry.filter(|it| subject.user.is_none_or(|number| number == it.record.number))
    }

    pub(super) fn permit_of(&self, subject: &Subject) -> Option<Arc<Permit>> {
        match self.entry_of(subject) {
            Some(entry) => self.permit(entry),
            None if subject.user.is_some() => None,
            None => Permit::new(&subject.name, subject.role?, None, &[]).map(Arc::new),
        }
    }

    /// For the owner of a service, job or schedule; none if that user was removed.
    pub(super) fn permit_of_owner(&self, owner: &Principal) -> Option<Arc<Permit>> {
        // A standby or a restored cluster keeps its own administrator in place of the one of that name who came
        // with the data. Unless somebody of the name was removed, the two are one person.
        let namesake = || {
            let is_kept =
                owner.role == Role::Admin && !self.removed_admins.contains_key(&owner.name);
            self.permit(self.entry_of(&Subject::new(&owner.name, Role::Admin)).filter(|_| is_kept)?)
        };
        self.permit_of(&owner.subject()).or_else(namesake)
    }

    pub(super) fn pass_of(&self, subject: &Subject) -> Option<Pass> {
        self.entry_of(subject)
            .map(|it| it.pass.clone())
            .or_else(|| subject.user.is_none().then(Pass::default))
    }

    /// Ends the connections of who is gone or has lost a keyspace, and with them their watches.
    fn succeed(&mut self, before: &Self) {
        for (name, former) in &before.users {
            let has_all =
                |now: &Entry| {
                    former.permit.get().and_then(Option::as_ref).is_none_or(|had| {
                        self.permit(now).is_some_and(|it| it.has_keyspaces_of(had))
                    })
                };
            let stays = self.find(name, former.record.number).is_some_and(has_all);
            match self.users.get_mut(name).filter(|_| stays) {
                Some(now) => now.pass = former.pass.clone(),
                None => former.pass.revoke(),
            }
        }
    }
}

/// The latest one.
#[derive(Debug, Default)]
pub(super) struct Latest(RwLock<Arc<Directory>>);

impl Latest {
    /// No newer one takes its place meanwhile, so that each permit that was given out is seen to end.
    pub(super) fn with<T>(&self, look: impl FnOnce(&Directory) -> T) -> T {
        look(&self.0.read())
    }
}

/// Reads the directory, and makes it the latest unless a newer one is known.
pub(super) async fn load(
    system: &LocalKv,
    latest: &Latest,
    serializable: bool,
) -> Result<Arc<Directory>, KvError> {
    let found = system.range(RangeRequest { serializable, ..RangeRequest::prefix(ALL) }).await?;
    let mut directory = Directory { revision: found.header.revision, ..Directory::default() };
    for stored in &found.kvs {
        let key = String::from_utf8_lossy(&stored.key);
        if let Some(name) = key.strip_prefix(USERS)
            && let Ok(record) = serde_json::from_slice(&stored.value)
        {
            directory.users.insert(
                name.to_owned(),
                Entry { record, pass: Pass::default(), permit: OnceLock::new() },
            );
        } else if let Some(name) = key.strip_prefix(GROUPS)
            && let Ok(record) = serde_json::from_slice(&stored.value)
        {
            directory.groups.insert(name.to_owned(), record);
        } else if let Some(name) = key.strip_prefix(REMOVED) {
            directory.removed_admins.insert(name.to_owned(), stored.mod_revision);
        }
    }
    let mut latest = latest.0.write();
    if directory.revision > latest.revision {
        directory.succeed(&latest);
        *latest = Arc::new(directory);
    }
    Ok(latest.clone())
}

/// The directory with every change that was acknowledged.
pub(super) async fn current(node: &AccessControl) -> Result<Arc<Directory>, KvError> {
    load(&node.system, &node.security.door.directory, false).await
}

/// Learns what this node's replica has.
pub(crate) async fn read(node: &AccessControl) -> Result<Revision, KvError> {
    Ok(load(&node.system, &node.security.door.directory, true).await?.revision)
}

/// Does so after each change. Never ends.
pub(crate) async fn follow(node: &AccessControl) {
    loop {
        if let Err(error) = read_until_changed(node).await {
            tracing::debug!("following the cluster's users: {error}");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

async fn read_until_changed(node: &AccessControl) -> Result<(), KvError> {
    let RangeRequest { key, range_end, .. } = RangeRequest::prefix(ALL);
    let from_revision = read(node).await?.next();
    let request = WatchRequest { key, range_end, from_revision, ..WatchRequest::default() };
    node.system.watch(request).await?.next().await.map(drop)
}
