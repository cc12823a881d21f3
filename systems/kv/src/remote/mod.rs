//! The store from outside: the methods that carry it, a node's side of them, and the client's.

mod client;
#[cfg(feature = "node")]
mod keyspaces;
pub mod methods;
#[cfg(feature = "node")]
mod serve;
mod watcher;

#[cfg(feature = "node")]
use onefold_transport::RemoteError;
use onefold_transport::{CallError, RemoteCode};

use crate::KvError;

pub use client::RemoteKv;
#[cfg(feature = "node")]
pub use keyspaces::Keyspaces;
#[cfg(feature = "node")]
pub use serve::register;

/// The store's error for the wire.
#[cfg(feature = "node")]
fn to_remote(error: KvError) -> RemoteError {
    let code = match &error {
        KvError::LeaseNotFound { .. } | KvError::KeyNotFound => RemoteCode::NotFound,
        KvError::LeaseExists { .. } => RemoteCode::AlreadyExists,
        KvError::Compacted { .. }
        | KvError::FutureRevision { .. }
        | KvError::Importing
        | KvError::ImportRefused { .. } => RemoteCode::Conflict,
        KvError::TimedOut { .. } => RemoteCode::DeadlineExceeded,
        KvError::Unavailable { .. } if !error.is_closed() => RemoteCode::Unavailable,
        KvError::Overloaded { .. } | KvError::NoSpace { .. } => RemoteCode::Overloaded,
        KvError::Internal { .. } => RemoteCode::Internal,
        KvError::Auth(_) => RemoteCode::Denied,
        _ => RemoteCode::Invalid,
    };
    RemoteError::new(code, error.to_string()).with_detail(&error)
}

/// The store's error behind a call that failed.
pub(crate) fn error_of_call(error: CallError) -> KvError {
    let reason = error.to_string();
    match &error {
        CallError::Remote(remote) => match (remote.detail(), remote.code) {
            (Some(error), _) => error,
            (None, RemoteCode::Unavailable | RemoteCode::NotLeader) => {
                KvError::Unavailable { reason }
            }
            (None, RemoteCode::Overloaded) => KvError::Overloaded { reason },
            (None, RemoteCode::DeadlineExceeded) => KvError::TimedOut { reason },
            (None, RemoteCode::Denied) => crate::AuthError::PermissionDenied.into(),
            (None, _) => KvError::Internal { reason },
        },
        CallError::Overloaded { .. } => KvError::Overloaded { reason },
        _ if error.is_unsent() => KvError::Unavailable { reason },
        _ => KvError::TimedOut { reason },
    }
}
