//! Why the cluster's nodes stay as they are.

use onefold_node_core::placement::MajorityLost;
use onefold_node_core::registry::ChangeRefused;
use onefold_transport::{CallError, RemoteCode, RemoteError};
use onefold_types::NodeId;

use crate::following::records::RecordsError;

/// Why something about the nodes is not done.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Denial {
    #[error(transparent)]
    Registry(#[from] RecordsError<ChangeRefused>),
    #[error(transparent)]
    MajorityLost(#[from] MajorityLost),
    #[error(
        "another process answers at {0}; give the node an address of its own with --listen, or \
         with --advertise if others reach it elsewhere"
    )]
    AnotherProcess(String),
    #[error(
        "the cluster does not reach {address}, where it should find this node ({error}); check \
         firewalls, or say with --advertise where it is reached"
    )]
    Unreachable { address: String, error: CallError },
    #[error(
        "node {node} runs at {former} already, so this process has a copy of its data folder; stop \
         it, and let it join on an empty folder"
    )]
    Copied { node: NodeId, former: String },
    #[error(
        "the cluster uses level {used}, and this program knows only {known}; install the release of the other nodes"
    )]
    Older { known: u32, used: u32 },
    #[error("{}", .0.message)]
    Undecided(RemoteError),
}

impl From<ChangeRefused> for Denial {
    fn from(refused: ChangeRefused) -> Self {
        Self::Registry(RecordsError::Refused(refused))
    }
}

impl From<Denial> for RemoteError {
    fn from(denial: Denial) -> Self {
        let code = match &denial {
            Denial::Registry(error) => return error.to_remote(code),
            Denial::MajorityLost(_)
            | Denial::AnotherProcess(_)
            | Denial::Copied { .. }
            | Denial::Older { .. } => RemoteCode::Conflict,
            Denial::Unreachable { .. } | Denial::Undecided(_) => RemoteCode::Unavailable,
        };
        Self::new(code, denial.to_string())
    }
}

fn code(refused: &ChangeRefused) -> RemoteCode {
    match refused {
        ChangeRefused::Unknown(_) => RemoteCode::NotFound,
        ChangeRefused::Removed(_) => RemoteCode::Denied,
        ChangeRefused::Full => RemoteCode::Exhausted,
        ChangeRefused::NotReady => RemoteCode::Unavailable,
        ChangeRefused::NoAddress(_) => RemoteCode::Invalid,
        _ => RemoteCode::Conflict,
    }
}
