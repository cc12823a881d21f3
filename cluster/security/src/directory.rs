//! What this node knows of users and groups. It follows its own replica: users have to get in when there
//! is no majority, too.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use onefold_authz::revocation::{self, REVOCATIONS_MAX, RevocationList, Revoked};
use onefold_authz::{Permissions, Principal, Role, Subject};
use onefold_kv::{KeyValue, Kv, KvError, RoutedKv};
use onefold_records::schema;
use onefold_records::{Consistency, View, WatchedCopy};
use onefold_tls::Revocation;
use onefold_types::Revision;
use onefold_worker::Worker;
use parking_lot::Mutex;
use serde::Deserialize;

use crate::record::{
    GROUPS, GroupRecord, PROVIDERS, ProviderRecord, REMOVED, REVOCATIONS, USERS, UserRecord,
};

const ALL: &str = schema::DIRECTORY.prefix;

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

/// What may still be read of a group whose rights cannot.
#[derive(Debug, Deserialize)]
struct Members {
    members: BTreeSet<u64>,
}

/// Which revocations give way first. Any user can make those of access keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Worth {
    Damaged,
    /// The narrowing of a record matters only until the other site has heard of it.
    Record,
    AccessKey,
    Other,
}

/// All users and groups at one revision. A record that this version cannot read gives no rights. It may also have
/// taken some away, so its user and the members of its group have none at all, except those who have to repair it.
/// Every user counts as a member of a group whose members cannot be read.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    pub(crate) revision: Revision,
    pub(crate) users: BTreeMap<String, Entry>,
    pub(crate) groups: BTreeMap<String, GroupRecord>,
    pub(crate) providers: BTreeMap<String, ProviderRecord>,
    /// The names of users who were removed and of administrators who were demoted, and when.
    pub(crate) removed_admins: BTreeMap<String, Revision>,
    pub(crate) revocations: RevocationList,
    /// The names of their records, in the order in which they give way to new ones.
    revocation_names: BTreeSet<(Worth, String)>,
    /// The keys of the records that cannot be read.
    damaged: BTreeSet<String>,
    /// The groups among those, each with its members if they can be read.
    damaged_groups: BTreeMap<String, Option<Members>>,
    /// Of [`root`], who makes most calls and usually has no record.
    root: OnceLock<Option<Arc<Permissions>>>,
}

impl View for Directory {
    const CONSISTENCY: Consistency = Consistency::Serializable;

    fn decode(revision: Revision, records: &[KeyValue]) -> Self {
        let mut directory = Self { revision, ..Self::default() };
        for stored in records {
            let key = String::from_utf8_lossy(&stored.key);
            if directory.enter(&key, stored).is_err() {
                directory.damaged.insert(key.into_owned());
            }
        }
        directory
    }

    fn damage(&self) -> Option<String> {
        self.check().err()
    }
}

impl Directory {
    fn enter(&mut self, key: &str, stored: &KeyValue) -> serde_json::Result<()> {
        if let Some(name) = key.strip_prefix(USERS.prefix()) {
            let record = serde_json::from_slice(&stored.value)?;
            self.users.insert(name.to_owned(), Entry { record, permissions: OnceLock::new() });
        } else if let Some(name) = key.strip_prefix(GROUPS.prefix()) {
            let group = serde_json::from_slice::<GroupRecord>(&stored.value);
            if group.is_err() {
                let members = serde_json::from_slice(&stored.value).ok();
                self.damaged_groups.insert(name.to_owned(), members);
            }
            self.groups.insert(name.to_owned(), group?);
        } else if let Some(name) = key.strip_prefix(PROVIDERS.prefix()) {
            self.providers.insert(name.to_owned(), serde_json::from_slice(&stored.value)?);
        } else if let Some(name) = key.strip_prefix(REVOCATIONS.prefix()) {
            let revocation = serde_json::from_slice::<revocation::Revocation>(&stored.value);
            let worth = match revocation.as_ref().map(|revocation| &revocation.revoked[..]) {
                Err(_) => Worth::Damaged,
                Ok([Revoked::Record { .. }]) => Worth::Record,
                Ok([Revoked::AccessKey { .. }]) => Worth::AccessKey,
                Ok(_) => Worth::Other,
            };
            self.revocation_names.insert((worth, name.to_owned()));
            self.revocations.add(revocation?, stored.mod_revision.get());
        } else if let Some(name) = key.strip_prefix(REMOVED.prefix()) {
            self.removed_admins.insert(name.to_owned(), stored.mod_revision);
            // Here only the name counts, but standbys and restores need the number.
            serde_json::from_slice::<u64>(&stored.value)?;
        }
        Ok(())
    }

    /// The revocations that go when another one comes: those that are damaged, and those beyond the bound. A few at a
    /// time keep the transaction small, and are more than the one that is added.
    pub(crate) fn surplus_revocations(&self) -> impl Iterator<Item = &str> {
        let excess = (self.revocation_names.len() + 1).saturating_sub(REVOCATIONS_MAX);
        let first = self.revocation_names.iter().enumerate().take(8);
        let surplus = first
            .take_while(move |(index, (worth, _))| *index < excess || *worth == Worth::Damaged);
        surplus.map(|(_, (_, name))| name.as_str())
    }

    /// Names a record that cannot be read, if there is one.
    fn check(&self) -> Result<(), String> {
        let Some(key) = self.damaged.first() else { return Ok(()) };
        let remedy = if key.starts_with(REMOVED.prefix()) {
            "to write it anew, make that user an administrator, and then remove or demote it"
        } else if key.starts_with(REVOCATIONS.prefix()) {
            "what it revoked may come back; to remove it, create an access key and remove that"
        } else if key.starts_with(GROUPS.prefix()) {
            "its members, or all users if those are unknown, have no rights; add a group that replaces it, and then \
             run `onefold group remove`"
        } else if key.starts_with(PROVIDERS.prefix()) {
            "remove that provider, and add it again"
        } else {
            "remove that user, and add it again"
        };
        Err(format!("the cluster's record {key:?} is damaged; {remedy}"))
    }

    /// Whether a certificate is that of a user whose revocations and rights cannot be read. Root is let in by its
    /// role even so, or nobody might be left to remove the record.
    fn is_locked_out(&self, subject: &Subject) -> bool {
        if self.damaged.is_empty() || subject.name == "root" || subject.role == Some(Role::Node) {
            return false;
        }
        self.damaged.contains(USERS.record(&subject.name).key())
    }

    /// False until the node has read its replica, and while that is as empty as a joining node's: a
    /// store without any write is at revision 1.
    pub(crate) fn is_known(&self) -> bool {
        self.revision > Revision(1)
    }

    pub(crate) fn groups_of(
        &self,
        user: &UserRecord,
    ) -> impl Iterator<Item = (&String, &GroupRecord)> {
        self.groups.iter().filter(move |(name, group)| user.is_in(name, group))
    }

    /// Whether the user of this number is in a group.
    pub(crate) fn group_filter(&self, user: u64) -> impl Fn(&str, &GroupRecord) -> bool {
        let record =
            self.users.values().map(|entry| &entry.record).find(|record| record.number == user);
        move |name, group| record.is_some_and(|record| record.is_in(name, group))
    }

    /// The user that an administrator has bound a provider's subject to.
    pub(crate) fn user_bound_to(&self, provider: &str, subject: &str) -> Option<&(String, u64)> {
        self.providers.get(provider)?.user_of(subject)
    }

    /// Why a user has no rights now, if the cause is that its provider no longer vouches for it.
    pub(crate) fn lapse_of(&self, user: &UserRecord) -> Option<String> {
        let federation = user.federation.as_ref()?;
        let name = &federation.provider;
        let Some(record) = self.providers.get(name) else {
            return Some(format!("the user's identity provider {name} was removed"));
        };
        let ends_s = federation.signed_in_s.saturating_add(record.provider.session_seconds);
        if ends_s <= crate::now().as_secs() {
            return Some(format!("the user's sign-in at {name} has expired; sign in there again"));
        }
        self.has_revoked_sign_in(user)
            .then(|| format!("the user's sign-in at {name} was revoked; sign in there again"))
    }

    /// Whether the user's provider was removed or narrowed since the last sign-in.
    pub(crate) fn has_revoked_sign_in(&self, user: &UserRecord) -> bool {
        user.federation.as_ref().is_some_and(|last| {
            self.revocations.ends_sign_in(&last.provider, &last.subject, last.signed_in_s)
        })
    }

    /// Whether the provider of the user with this name was removed or narrowed since a second, if that is known.
    pub(crate) fn has_revoked_sign_in_at(&self, name: &str, issued_s: Option<u64>) -> bool {
        let federation = self.users.get(name).and_then(|entry| entry.record.federation.as_ref());
        federation.zip(issued_s).is_some_and(|(person, issued_s)| {
            self.revocations.ends_sign_in(&person.provider, &person.subject, issued_s)
        })
    }

    /// As [`lapse_of`](Self::lapse_of), for the holder of a certificate or a session.
    pub(crate) fn lapse_against(&self, subject: &Subject) -> Option<String> {
        self.lapse_of(&self.entry_of(subject)?.record)
    }

    pub(crate) fn find(&self, name: &str, number: u64) -> Option<&Entry> {
        self.users.get(name).filter(|it| it.record.number == number)
    }

    /// The name of a damaged group that may deny this user something.
    fn damaged_group_of(&self, record: &UserRecord) -> Option<&str> {
        if record.user.role == Role::Admin {
            return None;
        }
        for (name, members) in &self.damaged_groups {
            let is_listed =
                members.as_ref().is_none_or(|known| known.members.contains(&record.number));
            if is_listed || record.is_claimed_by(name) {
                return Some(name);
            }
        }
        None
    }

    /// Why a user who exists has no rights: a damaged group, or a sign-in that has expired.
    pub(crate) fn why_without_rights(&self, subject: &Subject) -> Option<String> {
        self.damage_against(subject).or_else(|| self.lapse_against(subject))
    }

    /// Why a user has no rights, if a damaged group is the cause.
    pub(crate) fn damage_against(&self, subject: &Subject) -> Option<String> {
        let group = self.damaged_group_of(&self.entry_of(subject)?.record)?;
        let user = &subject.name;
        Some(format!(
            "{user} has no rights while the record of the group {group} is damaged; ask an administrator to \
             replace that group"
        ))
    }

    pub(crate) fn permissions(&self, entry: &Entry) -> Option<Arc<Permissions>> {
        self.permissions_when_signed_in(entry).filter(|_| self.lapse_of(&entry.record).is_none())
    }

    pub(crate) fn permissions_when_signed_in(&self, entry: &Entry) -> Option<Arc<Permissions>> {
        let UserRecord { user, number, rights, .. } = &entry.record;
        if self.damaged_group_of(&entry.record).is_some() {
            return None;
        }
        let compute = || {
            let groups =
                self.groups_of(&entry.record).map(|(name, it)| (Some(name.as_str()), &it.rights));
            let held: Vec<_> = [(None, rights)].into_iter().chain(groups).collect();
            Permissions::new(&user.name, user.role, Some(*number), &held).ok().map(Arc::new)
        };
        entry.permissions.get_or_init(compute).clone()
    }

    fn entry_of(&self, subject: &Subject) -> Option<&Entry> {
        self.users.get(&subject.name).filter(|it| it.record.is_named_by(subject))
    }

    /// The subject with the role that it has now; none if its login was revoked, its sign-in has expired, or its
    /// user was removed.
    pub(crate) fn authenticate(&self, subject: &Subject) -> Option<Subject> {
        match self.entry_of(subject).map(|it| &it.record) {
            _ if self.is_revoked(subject) => None,
            Some(record) if self.lapse_of(record).is_some() => None,
            Some(record) => Some(Subject { role: Some(record.user.role), ..subject.clone() }),
            None if self.is_locked_out(subject) => None,
            None => subject.user.is_none().then(|| subject.clone()),
        }
    }

    /// Whether this login was revoked by itself, or with all of a user who still exists.
    pub(crate) fn is_revoked(&self, subject: &Subject) -> bool {
        self.entry_of(subject).is_some_and(|it| it.record.has_revoked(subject))
            || subject.login.is_some_and(|id| self.revocations.has_login(id))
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
            None if subject.user.is_some() || self.is_locked_out(subject) => None,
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

type Connections = Mutex<Vec<(Subject, Revocation)>>;

/// The latest directory, and the connections that were let in by it.
#[derive(Debug)]
pub(crate) struct Latest {
    directory: WatchedCopy<Directory>,
    /// Bounded by the connections that the ports allow: closed ones are dropped before the list grows.
    connections: Arc<Connections>,
    /// Whether the node began to serve before it had read a replica, since it has none itself.
    began_unread: AtomicBool,
}

impl Default for Latest {
    fn default() -> Self {
        let connections = Arc::<Connections>::default();
        let open = connections.clone();
        let directory = WatchedCopy::with_hook(ALL, move |before, next| {
            end_connections(&open, |subject| !Directory::keeps(next, subject, before));
        });
        Self { directory, connections, began_unread: AtomicBool::new(false) }
    }
}

/// Ends the connections of the subjects that must go, and forgets those that are closed.
fn end_connections(connections: &Connections, must_go: impl Fn(&Subject) -> bool) {
    connections.lock().retain(|(subject, revocation)| {
        let ends = revocation.is_unused() || must_go(subject);
        if ends {
            revocation.revoke();
        }
        !ends
    });
}

impl Latest {
    pub(crate) fn with<T>(&self, look: impl FnOnce(&Directory) -> T) -> T {
        self.directory.with(look)
    }

    pub(crate) fn set_unread(&self) {
        self.began_unread.store(true, Ordering::Release);
    }

    pub(crate) fn is_unread(&self) -> bool {
        self.began_unread.load(Ordering::Acquire) && !self.directory.is_read()
    }

    /// Lets a connection in. No newer directory takes over meanwhile, so none misses this connection.
    pub(crate) fn admit(&self, subject: &Subject) -> Option<(Subject, Revocation)> {
        self.directory.with(|directory| {
            let current = directory.authenticate(subject)?;
            let revocation = Revocation::default();
            let mut connections = self.connections.lock();
            if connections.len() == connections.capacity() {
                connections.retain(|(_, revocation)| !revocation.is_unused());
            }
            connections.push((subject.clone(), revocation.clone()));
            Some((current, revocation))
        })
    }

    /// Ends the connections of users whose sign-in has expired, which no change of the directory tells.
    pub(crate) fn end_lapsed_connections(&self) {
        self.directory.with(|directory| {
            if !directory.providers.is_empty() {
                end_connections(&self.connections, |subject| {
                    directory.lapse_against(subject).is_some()
                });
            }
        });
    }

    /// Reads the directory, and ends the connections that lose by it.
    pub(crate) async fn load(
        &self,
        system: &dyn Kv,
        consistency: Consistency,
    ) -> Result<Arc<Directory>, KvError> {
        self.directory.load(system, consistency).await
    }

    /// Reads the nearest replica after each change. Never ends.
    pub(crate) async fn follow(&self, system: &RoutedKv, worker: &Worker) {
        self.directory.follow(system, worker).await;
    }
}

#[cfg(test)]
mod tests {
    use onefold_admin::{Rights, User};
    use onefold_authz::{LoginId, Revocations};

    use super::*;

    fn directory(role: Role, revocations: Option<Revocations>) -> Directory {
        let user = User { name: "ann".to_owned(), role };
        let record = UserRecord {
            user,
            number: 7,
            rights: Rights::default(),
            network: BTreeSet::new(),
            revocations,
            federation: None,
        };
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

    fn record(prefix: &str, name: &str, value: &str) -> KeyValue {
        let key = format!("{prefix}{name}");
        KeyValue { key: key.into(), value: value.to_owned().into(), ..KeyValue::default() }
    }

    #[test]
    fn a_damaged_note_of_a_removal_counts_and_is_reported() {
        let sound = Directory::decode(Revision(2), &[record(REMOVED.prefix(), "ada", "7")]);
        assert_eq!(sound.check(), Ok(()));
        let damaged = Directory::decode(Revision(2), &[record(REMOVED.prefix(), "ada", "seven")]);
        assert!(damaged.removed_admins.contains_key("ada"));
        assert!(damaged.check().unwrap_err().contains("security/user-removed/ada"));
    }

    #[test]
    fn a_damaged_record_lets_nobody_do_what_it_may_have_forbidden() {
        let member = |name: &str, number: u64| {
            format!(r#"{{"user":{{"name":"{name}","role":"reader"}},"number":{number}}}"#)
        };
        let stored = [
            (GROUPS.record("denied").key().to_owned(), r#"{"members":[8],"rights":7}"#.to_owned()),
            (USERS.record("ann").key().to_owned(), "{".to_owned()),
            (USERS.record("bob").key().to_owned(), member("bob", 8)),
            (USERS.record("eve").key().to_owned(), member("eve", 9)),
            (USERS.record("root").key().to_owned(), "{".to_owned()),
        ];
        let records = stored.map(|(key, value)| KeyValue {
            key: key.into(),
            value: value.into(),
            ..KeyValue::default()
        });
        let directory = Directory::decode(Revision(2), &records);
        assert!(directory.check().unwrap_err().contains("security/user-groups/denied"));

        // Certificates of another CA name no number.
        let ann = Subject::new("ann", Role::Admin);
        assert!(directory.authenticate(&ann).is_none());
        assert!(directory.permissions_of(&ann).is_none());
        assert!(directory.permissions_of(&Subject::new("bob", Role::Reader)).is_none());
        assert!(directory.permissions_of(&Subject::new("eve", Role::Reader)).is_some());
        assert!(directory.permissions_of(&root()).is_some());
    }

    #[test]
    fn a_group_whose_members_are_unknown_leaves_rights_only_to_administrators() {
        let records = [
            record(GROUPS.prefix(), "denied", r#"{"members":"#),
            record(USERS.prefix(), "ada", r#"{"user":{"name":"ada","role":"admin"},"number":7}"#),
            record(USERS.prefix(), "bob", r#"{"user":{"name":"bob","role":"reader"},"number":8}"#),
        ];
        let ada = Subject::new("ada", Role::Admin);
        let bob = Subject::new("bob", Role::Reader);
        let damaged = Directory::decode(Revision(2), &records);
        assert!(damaged.check().unwrap_err().contains("onefold group remove"));
        assert!(damaged.permissions_of(&bob).is_none());
        assert!(damaged.damage_against(&bob).unwrap().contains("the group denied"));
        assert!(damaged.permissions_of(&ada).is_some());
        assert!(damaged.permissions_of(&root()).is_some());

        let repaired = Directory::decode(Revision(3), &records[1..]);
        assert!(repaired.permissions_of(&bob).is_some());
        assert_eq!(repaired.damage_against(&bob), None);
    }

    /// An administrator whom the provider `corp`, with sessions of an hour, has vouched for so long ago.
    fn federated(age_s: u64) -> KeyValue {
        let signed_in_s = crate::now().as_secs() - age_s;
        let stored = format!(
            r#"{{"user":{{"name":"ann","role":"admin"}},"number":7,
                "federation":{{"provider":"corp","subject":"1","groups":[],"signed_in_s":{signed_in_s}}}}}"#
        );
        record(USERS.prefix(), "ann", &stored)
    }

    #[test]
    fn a_providers_user_has_rights_only_while_the_provider_vouches_for_it() {
        let corp = record(
            PROVIDERS.prefix(),
            "corp",
            r#"{"provider":{"session_seconds":3600},"bindings":{}}"#,
        );
        let ann = login(b"laptop", 0);
        let owner = Principal {
            name: "ann".into(),
            role: Role::Admin,
            number: Some(7),
            address: [127, 0, 0, 1].into(),
        };
        for (records, has_rights) in [
            (vec![corp.clone(), federated(60)], true),
            (vec![corp, federated(3600)], false),
            (vec![federated(60)], false),
        ] {
            let directory = Directory::decode(Revision(2), &records);
            assert_eq!(directory.authenticate(&ann).is_some(), has_rights);
            assert_eq!(directory.permissions_of(&ann).is_some(), has_rights);
            assert_eq!(directory.permissions_of_owner(&owner).is_some(), has_rights);
            // Her namesake with a certificate of another CA does not depend on the provider.
            assert!(directory.permissions_of(&Subject::new("ann", Role::Admin)).is_some());
        }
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
