//! Authorization of work that the cluster does on a user's behalf: services, jobs and scheduled backups.
//!
//! Such work outlives the call that started it. It stores its owner as a [`Principal`], never the owner's
//! rights, and puts a [`Request`] to the [`Authorizer`] when it acts. The node implements that trait with the
//! rules that judge the user's own calls, so the systems that ask know nothing of roles, grants or policies.

use std::fmt;
use std::net::IpAddr;

use async_trait::async_trait;
use onefold_tls::{Role, Subject};
use serde::{Deserialize, Serialize};

/// An authenticated user. Its JSON is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Principal {
    /// The user's name.
    pub name: String,
    /// The role in the user's certificate.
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

/// What acts for a principal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agent<'a> {
    /// The service of this name.
    Service(&'a str),
    /// The job with this identifier.
    Job(&'a str),
    /// The schedule of backups.
    BackupSchedule,
}

/// What is done to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Reading it.
    Read,
    /// Creating or replacing it.
    Write,
    /// Removing it.
    Delete,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Delete => "delete",
        })
    }
}

/// What an action is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// A key of the default keyspace.
    Key(&'a [u8]),
    /// One file.
    File {
        /// Its bucket.
        bucket: &'a str,
        /// Its key.
        key: &'a str,
    },
    /// Every file whose key could begin with a prefix.
    Files {
        /// Their bucket.
        bucket: &'a str,
        /// The prefix.
        prefix: &'a str,
    },
    /// All data of the cluster, secrets included.
    Cluster,
}

/// One question to the authorizer.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// Whose rights count.
    pub principal: &'a Principal,
    /// What acts for the principal; only the audit log looks at it.
    pub agent: Agent<'a>,
    /// What it wants to do.
    pub action: Action,
    /// To what.
    pub resource: Resource<'a>,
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

/// Decides requests by the rights that their principals have at that moment.
#[async_trait]
pub trait Authorizer: Send + Sync {
    /// Allows a request, or says why not. A denial is written to the audit log under the principal's name.
    async fn authorize(&self, request: Request<'_>) -> Result<(), Denial>;
}
