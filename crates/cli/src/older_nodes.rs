//! Calls that nodes of an earlier release lack.

use onefold_client::{ClientError, RemoteCode};

/// Nothing from a node of a release that lacks the call.
pub(crate) fn if_supported<T>(answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match answer {
        Err(ClientError::Call(error)) if error.remote_code() == Some(RemoteCode::Unsupported) => {
            Ok(None)
        }
        answer => answer.map(Some),
    }
}
