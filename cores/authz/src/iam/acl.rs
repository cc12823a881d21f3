//! Lists of who may do what: up to 100 grants, each of one permission to an account or a group.

use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};
use core::fmt;

use super::account::Account;
pub use crate::s3_action::Permission;

/// Most grants of one list (S3's bound).
pub const GRANTS_MAX: usize = 100;

/// Everybody who has something in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// With and without a key.
    AllUsers,
    /// Whoever has a key, of whichever account.
    AuthenticatedUsers,
    /// Whoever writes access logs, which is nobody here.
    LogDelivery,
}

impl Group {
    const ALL: [(Self, &str); 3] = [
        (Self::AllUsers, "global/AllUsers"),
        (Self::AuthenticatedUsers, "global/AuthenticatedUsers"),
        (Self::LogDelivery, "s3/LogDelivery"),
    ];
    const URI: &str = "http://acs.amazonaws.com/groups/";

    /// The group that S3 names by this URI.
    pub fn of_uri(uri: &str) -> Option<Self> {
        let path = uri.strip_prefix(Self::URI)?;
        Self::ALL.iter().find(|(_, known)| *known == path).map(|(group, _)| *group)
    }

    /// Its URI in S3.
    pub fn uri(self) -> String {
        format!("{}{}", Self::URI, self.path())
    }

    fn path(self) -> &'static str {
        let mut all = Self::ALL.iter();
        all.find(|(group, _)| *group == self).map_or("", |(_, path)| path)
    }
}

/// Who is granted something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Grantee {
    /// One account.
    Account(Account),
    /// A predefined group.
    Group(Group),
}

impl Grantee {
    fn is_public(&self) -> bool {
        matches!(self, Self::Group(Group::AllUsers | Group::AuthenticatedUsers))
    }

    fn means(&self, account: Option<&Account>) -> bool {
        match self {
            Self::Account(meant) => Some(meant) == account,
            Self::Group(Group::AllUsers) => true,
            Self::Group(Group::AuthenticatedUsers) => account.is_some(),
            Self::Group(Group::LogDelivery) => false,
        }
    }
}

/// A list. It is kept as `anna=READ,@global/AllUsers=READ`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Grants(pub Vec<(Grantee, Permission)>);

impl Grants {
    /// What something has that nobody gave a list: everything to its owner.
    pub fn of_owner(owner: &Account) -> Self {
        Self(vec![(Grantee::Account(owner.clone()), Permission::FullControl)])
    }

    /// Adds a grant of each permission to a grantee.
    pub fn and(mut self, grantee: Grantee, permissions: &[Permission]) -> Self {
        self.0.extend(permissions.iter().map(|permission| (grantee.clone(), *permission)));
        self
    }

    /// Whether an account, or (`None`) somebody without a key, has a permission.
    pub fn allow(&self, account: Option<&Account>, asked: Permission) -> bool {
        let holds = |permission| permission == asked || permission == Permission::FullControl;
        self.0.iter().any(|(grantee, permission)| holds(*permission) && grantee.means(account))
    }

    /// Whether anybody has a permission whose account is not named ("The meaning of public").
    pub fn are_public(&self) -> bool {
        self.0.iter().any(|(grantee, _)| grantee.is_public())
    }

    /// What is left when public grants do not count.
    pub fn without_public(mut self) -> Self {
        self.0.retain(|(grantee, _)| !grantee.is_public());
        self
    }

    /// Reads what [`fmt::Display`] wrote; `None` for what it never writes.
    pub fn parse(text: &str) -> Option<Self> {
        let grants = text.split(',').filter(|grant| !grant.is_empty()).map(|grant| {
            let (grantee, permission) = grant.split_once('=')?;
            let grantee = match grantee.strip_prefix('@') {
                Some(path) => Grantee::Group(Group::of_uri(&format!("{}{path}", Group::URI))?),
                None => Grantee::Account(Account::named(grantee).ok()?),
            };
            Some((grantee, Permission::named(permission)?))
        });
        grants.collect::<Option<_>>().map(Self)
    }
}

impl fmt::Display for Grants {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (grantee, permission)) in self.0.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            match grantee {
                Grantee::Account(account) => write!(f, "{comma}{}", account.name())?,
                Grantee::Group(group) => write!(f, "{comma}@{}", group.path())?,
            }
            write!(f, "={}", permission.name())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::ToString;

    use super::*;

    #[test]
    fn grants_are_kept_as_text() {
        for text in ["", "anna=FULL_CONTROL", "@global/AllUsers=READ,otto=WRITE_ACP"] {
            assert_eq!(Grants::parse(text).unwrap().to_string(), text);
        }
        for text in ["anna", "anna=EVERYTHING", "@global/Nobody=READ", "a b=READ"] {
            assert_eq!(Grants::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_permission_is_held_by_whom_a_grant_means() {
        let grants = |text| Grants::parse(text).unwrap();
        let (anna, otto) = (Account::named("anna").unwrap(), Account::named("otto").unwrap());
        let to_anna = grants("anna=FULL_CONTROL");
        assert!(to_anna.allow(Some(&anna), Permission::ReadList));
        assert!(!to_anna.allow(Some(&otto), Permission::Read));
        assert!(!to_anna.allow(None, Permission::Read) && !to_anna.are_public());
        let to_keys = grants("@global/AuthenticatedUsers=READ");
        assert!(to_keys.allow(Some(&otto), Permission::Read) && to_keys.are_public());
        assert!(!to_keys.allow(Some(&otto), Permission::Write));
        assert!(!to_keys.allow(None, Permission::Read));
        assert!(grants("@global/AllUsers=READ").allow(None, Permission::Read));
        assert!(!grants("@s3/LogDelivery=WRITE").allow(Some(&otto), Permission::Write));
    }
}
