//! Rights of users that end by themselves.

use serde::{Deserialize, Serialize};

/// The logins and sign-ins that end within [`NOTICE_S`](Self::NOTICE_S).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Expiries {
    /// Users whose newest login ends soon, with the seconds that are left; the soonest first.
    pub logins: Vec<(String, u64)>,
    /// Work that runs with the rights of a person from an identity provider.
    pub owners: Vec<OwnerExpiry>,
    /// The user who has set the schedule of backups, if that is no administrator any more.
    pub former_schedule_owner: Option<String>,
}

impl Expiries {
    /// How many seconds before its end a credential is named.
    pub const NOTICE_S: u64 = 14 * 24 * 3600;
}

/// A service, or the schedule of backups, that has rights only while its owner is signed in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct OwnerExpiry {
    /// The service's name; none for the schedule of backups.
    pub service: Option<String>,
    /// The owner.
    pub user: String,
    /// The seconds until the sign-in ends; 0 if it has ended.
    pub left_s: u64,
}
