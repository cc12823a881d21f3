//! The store from outside: the methods that carry it, and their client.

mod carrier;
mod client;
mod large_range;
mod large_txn;
pub mod methods;
mod watcher;

use onefold_transport::{CallError, RemoteCode};

use crate::KvError;

pub(crate) use carrier::{Answerer, Carrier, Headed, Labour, unanswered_read};
pub use client::RemoteKv;
#[cfg(feature = "node")]
pub(crate) use large_txn::LARGE_ANSWER_BYTES_MAX;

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
