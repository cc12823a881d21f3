//! The records of users, groups and identity providers, as JSON in the system keyspace.

use std::collections::{BTreeMap, BTreeSet};

use onefold_admin::{NetworkGrant, Provider, Rights, User};
use onefold_authz::revocation::{Revocation, fits_subject};
use onefold_authz::{Revocations, Role, Subject};
use onefold_records::{Table, schema};
use serde::{Deserialize, Serialize};

pub(crate) const USERS: Table<UserRecord> = schema::USERS.of();
/// The number of each user who was removed, and of each administrator who was demoted.
pub(crate) const REMOVED: Table<u64> = schema::REMOVED_ADMINS.of();
pub(crate) const REVOCATIONS: Table<Revocation> = schema::REVOCATIONS.of();
pub(crate) const LATEST_TOKENS: Table<u64> = schema::LATEST_TOKENS.of();
pub(crate) const GROUPS: Table<GroupRecord> = schema::USER_GROUPS.of();
pub(crate) const PROVIDERS: Table<ProviderRecord> = schema::PROVIDERS.of();

/// Logins, access keys and groups name a user by its random number, so none comes back with the name.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "StoredUser", into = "StoredUser")]
pub(crate) struct UserRecord {
    pub(crate) user: User,
    pub(crate) number: u64,
    pub(crate) rights: Rights,
    pub(crate) network: BTreeSet<NetworkGrant>,
    /// Present from the first change of role or revocation on: the user's certificates no longer tell the truth.
    pub(crate) revocations: Option<Revocations>,
    /// Present for a person whom an identity provider has brought.
    pub(crate) federation: Option<Federation>,
}

/// What an identity provider last said of a person.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Federation {
    pub(crate) provider: String,
    pub(crate) subject: String,
    /// By their names in this cluster, which need not have them.
    pub(crate) groups: BTreeSet<String>,
    /// When the provider issued that token, in seconds since 1970.
    pub(crate) signed_in_s: u64,
}

impl UserRecord {
    pub(crate) fn set_role(&mut self, role: Role) {
        if self.user.role != role {
            self.user.role = role;
            let revocations = self.revocations.get_or_insert_default();
            revocations.role_changes = revocations.role_changes.saturating_add(1);
        }
    }

    /// Voids all its certificates, sessions, tokens and temporary keys.
    pub(crate) fn raise_generation(&mut self) {
        let revocations = self.revocations.get_or_insert_default();
        // At least the time, so that it is also above what another site has raised it to before.
        let seconds = u32::try_from(crate::now().as_secs()).unwrap_or(0);
        revocations.generation = revocations.generation.saturating_add(1).max(seconds);
        revocations.logins.clear();
    }

    /// Whether the user's provider names this group.
    pub(crate) fn is_claimed_by(&self, group: &str) -> bool {
        self.federation.as_ref().is_some_and(|federation| federation.groups.contains(group))
    }

    /// Whether the user is in the group of this name, by an administrator or by the provider.
    pub(crate) fn is_in(&self, name: &str, group: &GroupRecord) -> bool {
        group.members.contains(&self.number) || self.is_claimed_by(name)
    }

    /// The subject of a certificate that is issued now.
    pub(crate) fn subject(&self) -> Subject {
        let subject = Subject::new(&self.user.name, self.user.role);
        Subject { user: Some(self.number), generation: self.generation(), ..subject }
    }

    pub(crate) fn generation(&self) -> u32 {
        self.revocations.as_ref().map_or(0, |it| it.generation)
    }

    /// Whether a certificate means this user. One of another CA has no number, and is matched by its role.
    pub(crate) fn is_named_by(&self, subject: &Subject) -> bool {
        let has_role = subject.role == Some(self.user.role);
        match subject.user {
            Some(number) => number == self.number && (has_role || self.revocations.is_some()),
            // A provider must not decide on the holder of a certificate by taking the same name.
            None => has_role && self.federation.is_none(),
        }
    }

    pub(crate) fn has_revoked(&self, subject: &Subject) -> bool {
        self.revocations.as_ref().is_some_and(|revoked| {
            subject.login.is_some_and(|id| revoked.logins.contains(&id))
                || subject.user.is_some() && subject.generation < revoked.generation
        })
    }
}

/// Release 0.2.0 believes the role in a certificate and knows no revocations, but gives no rights by a record that
/// it cannot read. So a record with revocations has `"rights": null`, which that release cannot read: after a
/// rollback, or at a standby that is not upgraded, the user is locked out and nothing that was taken away is back.
#[derive(Serialize, Deserialize)]
struct StoredUser {
    user: User,
    number: u64,
    #[serde(default)]
    rights: Option<Rights>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    amended: Option<Amended>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    network: BTreeSet<NetworkGrant>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    federation: Option<Federation>,
}

#[derive(Serialize, Deserialize)]
struct Amended {
    rights: Rights,
    revocations: Revocations,
}

impl From<UserRecord> for StoredUser {
    fn from(
        UserRecord { user, number, rights, network, revocations, federation }: UserRecord,
    ) -> Self {
        let (rights, amended) = match revocations {
            Some(revocations) => (None, Some(Amended { rights, revocations })),
            None => (Some(rights), None),
        };
        Self { user, number, rights, amended, network, federation }
    }
}

impl From<StoredUser> for UserRecord {
    fn from(StoredUser { user, number, rights, amended, network, federation }: StoredUser) -> Self {
        let (rights, revocations) = match amended {
            Some(Amended { rights, revocations }) => (rights, Some(revocations)),
            None => (rights.unwrap_or_default(), None),
        };
        Self { user, number, rights, network, revocations, federation }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct GroupRecord {
    pub(crate) members: BTreeSet<u64>,
    pub(crate) rights: Rights,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) network: BTreeSet<NetworkGrant>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct ProviderRecord {
    pub(crate) provider: Provider,
    /// Name and number of the user that each subject, or `PREFIX*`, acts as.
    pub(crate) bindings: BTreeMap<String, (String, u64)>,
}

impl ProviderRecord {
    /// The user of the subject's own binding; without one, that of the longest prefix.
    pub(crate) fn user_of(&self, subject: &str) -> Option<&(String, u64)> {
        let longest = || {
            let fitting =
                self.bindings.iter().filter(|(pattern, _)| fits_subject(pattern, subject));
            fitting.max_by_key(|(pattern, _)| pattern.len()).map(|(_, user)| user)
        };
        self.bindings.get(subject).or_else(longest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELEASED: &str = r#"{"user":{"name":"ann","role":"member"},"number":7,"rights":{"grants":["read:bucket/a"],"policy":null}}"#;

    /// A user's record as release 0.2.0 reads it.
    #[derive(Deserialize)]
    struct Released {
        #[serde(default)]
        rights: Rights,
    }

    #[test]
    fn a_subject_has_the_user_of_its_closest_binding() {
        let bindings = [("a:*", 1), ("a:b:*", 2), ("a:b:c", 3)];
        let bindings = bindings.map(|(pattern, user)| (pattern.to_owned(), (String::new(), user)));
        let record = ProviderRecord { bindings: bindings.into(), ..ProviderRecord::default() };
        let users =
            ["a:x", "a:b:cd", "a:b:c", "ab"].map(|subject| Some(record.user_of(subject)?.1));
        assert_eq!(users, [Some(1), Some(2), Some(3), None]);
    }

    #[test]
    fn the_release_before_reads_a_record_until_it_has_revocations() {
        let mut record: UserRecord = serde_json::from_str(RELEASED).unwrap();
        assert_eq!(serde_json::to_string(&record).unwrap(), RELEASED);
        assert_eq!(serde_json::from_str::<Released>(RELEASED).unwrap().rights, record.rights);

        record.revocations = Some(Revocations { generation: 1, ..Revocations::default() });
        let amended = serde_json::to_string(&record).unwrap();
        assert!(serde_json::from_str::<Released>(&amended).is_err(), "{amended}");
        let read: UserRecord = serde_json::from_str(&amended).unwrap();
        assert_eq!((read.generation(), read.rights), (1, record.rights));
    }
}
