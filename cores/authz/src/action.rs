//! What is asked for, and on what.

use alloc::borrow::ToOwned;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;

use crate::s3_action;

/// What is done to a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// What needs no credentials: redeeming a token, health checks.
    Connect,
    /// What every user may ask of the cluster: its addresses, a node's status, a link to the console.
    Discover,
    /// Seeing that it exists and how it is, but not its content.
    Monitor,
    /// Reading its content.
    Read,
    /// Creating or replacing its content.
    Write,
    /// Removing it.
    Delete,
    /// Creating it, and setting its rules.
    Own,
    /// Keeping it running: draining or removing a node, scrubbing, moving a service, cancelling a job.
    Operate,
    /// What only administrators may do.
    Administer,
    /// What only nodes ask of each other.
    Peer,
    /// An action as IAM policies name it.
    S3(s3_action::Action),
}

const NAMES: [(Action, &str); 10] = [
    (Action::Connect, "connect"),
    (Action::Discover, "discover"),
    (Action::Monitor, "monitor"),
    (Action::Read, "read"),
    (Action::Write, "write"),
    (Action::Delete, "delete"),
    (Action::Own, "own"),
    (Action::Operate, "operate"),
    (Action::Administer, "administer"),
    (Action::Peer, "peer"),
];

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::S3(action) = self {
            return write!(f, "s3:{}", action.name());
        }
        f.write_str(NAMES.iter().find(|it| it.0 == *self).map_or("", |it| it.1))
    }
}

/// A name that no action has.
#[derive(Debug, thiserror::Error)]
#[error(
    "there is no action {0:?}; give read, write, delete, own, monitor, operate, administer, or one of S3 such as s3:GetObject"
)]
pub struct UnknownAction(String);

impl FromStr for Action {
    type Err = UnknownAction;

    fn from_str(name: &str) -> Result<Self, UnknownAction> {
        let found = match name.strip_prefix("s3:") {
            Some(name) => s3_action::Action::named(name).map(Self::S3),
            None => NAMES.iter().find(|it| it.1 == name).map(|it| it.0),
        };
        found.ok_or_else(|| UnknownAction(name.to_owned()))
    }
}

/// What an action is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource<'a> {
    /// The cluster: its nodes and settings, and all its data, secrets included.
    Cluster,
    /// The keyspace of this name.
    Keyspace(&'a str),
    /// A key of the default keyspace.
    Key(&'a [u8]),
    /// The bucket of this name, and not what is in it; empty for the list of all buckets.
    Bucket(&'a str),
    /// Every bucket that there is or will be. Only grants count for it, since no policy can be checked for all.
    AllBuckets,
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
    /// The service of this name.
    Service(&'a str),
    /// A job.
    Job {
        /// Its identifier.
        id: &'a str,
        /// Whether the principal submitted it, or is submitting it.
        is_own: bool,
    },
    /// A user's record, logins and access keys.
    User {
        /// Whether they are the principal's own.
        is_own: bool,
    },
}

impl<'a> Resource<'a> {
    /// The bucket whose policy and ACL have a say about it.
    pub fn bucket(self) -> Option<&'a str> {
        match self {
            Self::Bucket(bucket) | Self::File { bucket, .. } | Self::Files { bucket, .. } => {
                Some(bucket)
            }
            _ => None,
        }
    }
}

/// The kind of resource that the requests of a call name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResourceKind {
    /// The cluster itself; the request does not matter.
    Cluster,
    /// A keyspace by its name.
    Keyspace,
    /// The content of a keyspace, by its group.
    Keys,
    /// Buckets and files.
    Files,
    /// A service.
    Service,
    /// A job.
    Job,
    /// A user's record, logins or access keys.
    User,
}
