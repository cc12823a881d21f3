//! The records of users and groups, as JSON in the system keyspace.

use std::collections::BTreeSet;

use onefold_admin::{NetworkGrant, Rights, User};
use onefold_authz::{Revocations, Subject};
use serde::{Deserialize, Serialize};

pub(crate) const USERS: &str = "security/users/";
pub(crate) const GROUPS: &str = "security/user-groups/";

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
}

impl UserRecord {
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
            None => has_role,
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
}

#[derive(Serialize, Deserialize)]
struct Amended {
    rights: Rights,
    revocations: Revocations,
}

impl From<UserRecord> for StoredUser {
    fn from(UserRecord { user, number, rights, network, revocations }: UserRecord) -> Self {
        let (rights, amended) = match revocations {
            Some(revocations) => (None, Some(Amended { rights, revocations })),
            None => (Some(rights), None),
        };
        Self { user, number, rights, amended, network }
    }
}

impl From<StoredUser> for UserRecord {
    fn from(StoredUser { user, number, rights, amended, network }: StoredUser) -> Self {
        let (rights, revocations) = match amended {
            Some(Amended { rights, revocations }) => (rights, Some(revocations)),
            None => (rights.unwrap_or_default(), None),
        };
        Self { user, number, rights, network, revocations }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct GroupRecord {
    pub(crate) members: BTreeSet<u64>,
    pub(crate) rights: Rights,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) network: BTreeSet<NetworkGrant>,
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
