//! Why a change of the membership is refused.

use onefold_node_core::placement::MajorityLost;
use onefold_node_core::registry::ChangeRefused;
use onefold_transport::{CallError, RemoteCode, RemoteError};
use onefold_types::NodeId;

use crate::records::RecordsError;

/// Why a node is not admitted, moved, drained or removed.
#[derive(Debug, thiserror::Error)]
pub enum MembershipError {
    /// The registry refuses the change, or does not answer.
    #[error(transparent)]
    Registry(#[from] RecordsError<ChangeRefused>),
    /// A group would lose its majority.
    #[error(transparent)]
    MajorityLost(#[from] MajorityLost),
    /// The address belongs to another process.
    #[error(
        "another process answers at {0}; give the node an address of its own with --listen, or \
         with --advertise if others reach it elsewhere"
    )]
    AnotherProcess(String),
    /// Nothing answers at the address.
    #[error(
        "the cluster does not reach {address}, where it should find this node ({error}); check \
         firewalls, or say with --advertise where it is reached"
    )]
    Unreachable {
        /// The address.
        address: String,
        /// How the probe failed.
        error: CallError,
    },
    /// The data directory is a copy of that of a running node.
    #[error(
        "node {node} runs at {former} already, so this process has a copy of its data directory; stop \
         it, and let it join on another, empty directory"
    )]
    Copied {
        /// The running node.
        node: NodeId,
        /// Its address.
        former: String,
    },
    /// The node's build is too old.
    #[error(
        "the cluster uses level {used}, and this program knows only {known}; install the release of the other nodes"
    )]
    Older {
        /// The level of the build.
        known: u32,
        /// The cluster's level.
        used: u32,
    },
    /// The cluster's level cannot be read.
    #[error("{}", .0.message)]
    Undecided(RemoteError),
}

impl From<ChangeRefused> for MembershipError {
    fn from(refused: ChangeRefused) -> Self {
        Self::Registry(RecordsError::Refused(refused))
    }
}

impl From<MembershipError> for RemoteError {
    fn from(error: MembershipError) -> Self {
        let code = match &error {
            MembershipError::Registry(error) => return error.to_remote(code),
            MembershipError::MajorityLost(_)
            | MembershipError::AnotherProcess(_)
            | MembershipError::Copied { .. }
            | MembershipError::Older { .. } => RemoteCode::Conflict,
            MembershipError::Unreachable { .. } | MembershipError::Undecided(_) => {
                RemoteCode::Unavailable
            }
        };
        Self::new(code, error.to_string())
    }
}

fn code(refused: &ChangeRefused) -> RemoteCode {
    match refused {
        ChangeRefused::Unknown(_) => RemoteCode::NotFound,
        ChangeRefused::Removed(_) => RemoteCode::Denied,
        ChangeRefused::Full => RemoteCode::Exhausted,
        ChangeRefused::NotReady | ChangeRefused::Suspicious { .. } => RemoteCode::Unavailable,
        ChangeRefused::NoAddress(_) => RemoteCode::Invalid,
        _ => RemoteCode::Conflict,
    }
}
