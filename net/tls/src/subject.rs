//! Whom a certificate names: `CN=NAME, O=onefold:ROLE`, and `OU=onefold:NUMBER` for a user.

use rcgen::{DistinguishedName, DnType};
use serde::{Deserialize, Serialize};

use crate::certificate::{COMMON_NAME, Certificate, ORGANIZATION, UNIT};

const PREFIX: &str = "onefold:";

/// What the holder of a certificate may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Be a node.
    Node,
    /// All that `onefold` commands do.
    Admin,
    /// Look at the cluster, and drain and remove nodes; nothing with data.
    Operator,
    /// Read and write every keyspace.
    Client,
    /// Read everything.
    Reader,
    /// What the user was granted, which other roles may do as well.
    Member,
}

impl Role {
    /// As it is typed, and as it stands in certificates.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Node => "node",
            Self::Admin => "admin",
            Self::Operator => "operator",
            Self::Client => "client",
            Self::Reader => "reader",
            Self::Member => "member",
        }
    }

    /// The role of that name.
    pub fn named(name: &str) -> Option<Self> {
        [Self::Node, Self::Admin, Self::Operator, Self::Client, Self::Reader, Self::Member]
            .into_iter()
            .find(|role| role.name() == name)
    }
}

/// Whom a certificate names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subject {
    /// The common name; empty without one.
    pub name: String,
    /// None in a certificate that was not made for Onefold.
    pub role: Option<Role>,
    /// The number of the user's record, without which the certificate is void.
    pub user: Option<u64>,
}

impl Subject {
    /// Somebody who has a role by the certificate alone.
    pub fn new(name: &str, role: Role) -> Self {
        Self { name: name.to_owned(), role: Some(role), user: None }
    }

    pub(crate) fn of(certificate: &[u8]) -> Option<Self> {
        let certificate = Certificate::parse(certificate)?;
        let ours = |kind| certificate.names(kind).filter_map(|name| name.strip_prefix(PREFIX));
        Some(Self {
            name: certificate.names(COMMON_NAME).last().unwrap_or_default().to_owned(),
            role: ours(ORGANIZATION).find_map(Role::named),
            user: ours(UNIT).find_map(|number| number.parse().ok()),
        })
    }

    pub(crate) fn distinguished_name(&self) -> DistinguishedName {
        let mut name = DistinguishedName::new();
        if let Some(role) = self.role {
            name.push(DnType::OrganizationName, format!("{PREFIX}{}", role.name()));
        }
        if let Some(user) = self.user {
            name.push(DnType::OrganizationalUnitName, format!("{PREFIX}{user}"));
        }
        name.push(DnType::CommonName, self.name.as_str());
        name
    }
}
