//! Who asks.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;

use serde::{Deserialize, Serialize};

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
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subject {
    /// The common name; empty without one.
    pub name: String,
    /// None in a certificate that was not made for Onefold.
    pub role: Option<Role>,
    /// The number of the user's record, without which the certificate is void.
    pub user: Option<u64>,
    /// Which of the user's certificates it is; none where no certificate was shown.
    pub login: Option<LoginId>,
    /// How often all logins of the user had been revoked when the certificate was issued.
    pub generation: u32,
}

impl Subject {
    /// Somebody who has a role by the certificate alone.
    pub fn new(name: &str, role: Role) -> Self {
        Self { name: name.to_owned(), role: Some(role), ..Self::default() }
    }
}

/// Names one client certificate: the first 8 bytes of the SHA-256 of its `SubjectPublicKeyInfo`, in hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct LoginId(u64);

/// Which of a user's certificates are void, as the user's record has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revocations {
    /// Single ones.
    pub logins: BTreeSet<LoginId>,
    /// Certificates of the cluster's own CA with a lower generation are void.
    pub generation: u32,
    /// How often the role was changed. By it two sites tell which of them has the later role.
    #[serde(default)]
    pub role_changes: u32,
}

/// Text that is no [`LoginId`].
#[derive(Debug, thiserror::Error)]
#[error("a login is named by 16 hexadecimal digits; `onefold user logins` lists them")]
#[non_exhaustive]
pub struct InvalidLoginId;

impl LoginId {
    /// The identifier of the certificates for a public key, which is given as DER.
    #[cfg(feature = "node")]
    pub fn of_public_key(der: &[u8]) -> Self {
        use sha2::Digest;
        Self::of_key_digest(sha2::Sha256::digest(der).into())
    }

    /// The same from the SHA-256 of that key.
    #[doc(hidden)]
    pub fn of_key_digest(sha256: [u8; 32]) -> Self {
        let first = sha256.first_chunk().expect("a digest has more than 8 bytes");
        Self(u64::from_be_bytes(*first))
    }
}

impl fmt::Display for LoginId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for LoginId {
    type Err = InvalidLoginId;

    fn from_str(text: &str) -> Result<Self, InvalidLoginId> {
        let is_whole = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        u64::from_str_radix(text, 16).ok().filter(|_| is_whole).map(Self).ok_or(InvalidLoginId)
    }
}

impl TryFrom<String> for LoginId {
    type Error = InvalidLoginId;

    fn try_from(text: String) -> Result<Self, InvalidLoginId> {
        text.parse()
    }
}

impl From<LoginId> for String {
    fn from(id: LoginId) -> Self {
        id.to_string()
    }
}

/// An authenticated user, as the owner of a service, job or schedule. Its JSON is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Principal {
    /// The user's name.
    pub name: String,
    /// The role that the user had then. If there is a record of the user, the role in that counts.
    pub role: Role,
    /// The random number of the user's record, which a later user of the same name does not share. None for a
    /// principal that only a certificate names, such as `root`.
    pub number: Option<u64>,
    /// Where the user called from: the `aws:SourceIp` of policies.
    pub address: IpAddr,
}

impl Principal {
    /// The subject of a certificate for this principal.
    pub fn subject(&self) -> Subject {
        Subject { user: self.number, ..Subject::new(&self.name, self.role) }
    }

    /// The stored form.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("plain data always serializes")
    }

    /// Reads the stored form.
    ///
    /// # Errors
    /// A denial if it is damaged: work whose owner is unknown has no rights.
    pub fn from_json(stored: &[u8]) -> Result<Self, Denial> {
        serde_json::from_slice(stored)
            .map_err(|error| Denial::Denied(format!("the record of the owner is damaged: {error}")))
    }
}

/// Why a request is not allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denial {
    /// The principal lacks the right, or no longer exists.
    #[error("permission denied: {0}")]
    Denied(String),
    /// The rights cannot be read now. The caller must not act, and may ask again.
    #[error("permissions cannot be checked now: {0}")]
    Unavailable(String),
}
