//! Modules and sets of files that arrive in pieces, since they are larger than a frame. They wait in memory for the call that uses them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_transport::{RemoteCode, RemoteError};
use onefold_types::service_options::{MODULE_BYTES_MAX, ModulePiece, UploadId};
use parking_lot::Mutex;

/// Most unfinished uploads at a node, and how many of them one user may have.
const UPLOADS_MAX: usize = 8;
const USER_UPLOADS_MAX: usize = 4;

/// How long an upload waits for its next piece.
const IDLE_TIME: Duration = Duration::from_secs(120);

struct Upload {
    user: Option<String>,
    module: Vec<u8>,
    touched_at: Instant,
}

/// The unfinished uploads by service, so that only whoever may change a service reaches them.
#[derive(Default)]
pub(crate) struct Uploads(Mutex<BTreeMap<(String, UploadId), Upload>>);

impl Uploads {
    /// Adds a piece, which may be a repetition.
    pub(crate) fn add(
        &self,
        piece: ModulePiece,
        bytes: &[u8],
        user: Option<&str>,
    ) -> Result<(), RemoteError> {
        let key = (piece.service, piece.upload);
        let mut uploads = self.0.lock();
        if piece.offset == 0 && !uploads.contains_key(&key) {
            let own =
                uploads.values().filter(|other| user.is_some() && other.user.as_deref() == user);
            if uploads.len() >= UPLOADS_MAX || own.count() >= USER_UPLOADS_MAX {
                let reason =
                    "this node takes as many large modules as it may; try again in two minutes";
                return Err(RemoteError::new(RemoteCode::Overloaded, reason));
            }
            let user = user.map(str::to_owned);
            uploads.insert(
                key.clone(),
                Upload { user, module: Vec::new(), touched_at: Instant::now() },
            );
        }
        let upload = uploads.get_mut(&key).ok_or_else(lost)?;
        let offset = usize::try_from(piece.offset).map_err(|_| lost())?;
        let repeated_bytes = upload.module.len().checked_sub(offset).ok_or_else(lost)?;
        if offset + bytes.len() > MODULE_BYTES_MAX {
            uploads.remove(&key);
            let reason = format!(
                "a module may have {} MiB; build it with optimisations and without debug information",
                MODULE_BYTES_MAX >> 20
            );
            return Err(RemoteError::new(RemoteCode::Invalid, reason));
        }
        upload.module.extend_from_slice(bytes.get(repeated_bytes..).unwrap_or_default());
        // The files of a service wait while its module comes.
        for (_, upload) in uploads.iter_mut().filter(|((service, _), _)| *service == key.0) {
            upload.touched_at = Instant::now();
        }
        Ok(())
    }

    /// The module of a call: the upload that it names, or else its body.
    pub(crate) fn take(
        &self,
        service: &str,
        upload: Option<UploadId>,
        body: Bytes,
    ) -> Result<Bytes, RemoteError> {
        let Some(upload) = upload else { return Ok(body) };
        let upload = self.0.lock().remove(&(service.to_owned(), upload));
        Ok(upload.ok_or_else(lost)?.module.into())
    }

    /// Forgets those whose clients are gone.
    pub(super) fn expire(&self) {
        self.0.lock().retain(|_, upload| upload.touched_at.elapsed() < IDLE_TIME);
    }
}

/// A client that has changed its node gets this, and begins again.
fn lost() -> RemoteError {
    RemoteError::new(
        RemoteCode::NotFound,
        "this node lacks a part of the module or its files; send them again",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn piece(upload: u64, offset: u64) -> ModulePiece {
        ModulePiece::new("shop".to_owned(), UploadId(upload), offset)
    }

    #[test]
    fn pieces_may_come_twice_but_leave_no_gap() {
        let uploads = Uploads::default();
        for (offset, bytes) in [(0, b"ab"), (2, b"cd"), (0, b"ab")] {
            uploads.add(piece(1, offset), bytes, None).unwrap();
        }
        assert_eq!(uploads.add(piece(1, 5), b"f", None).unwrap_err().code, RemoteCode::NotFound);
        assert!(uploads.take("other", Some(UploadId(1)), Bytes::new()).is_err());
        assert_eq!(uploads.take("shop", Some(UploadId(1)), Bytes::new()).unwrap(), "abcd");
    }

    #[test]
    fn one_user_takes_neither_all_places_nor_more_than_a_module() {
        let uploads = Uploads::default();
        let begun = (0..9).filter(|id| uploads.add(piece(*id, 0), b"a", Some("ann")).is_ok());
        assert_eq!(begun.count(), USER_UPLOADS_MAX);
        uploads.add(piece(9, 0), b"a", Some("bob")).unwrap();
        let refused = uploads.add(piece(9, 1), &vec![0; MODULE_BYTES_MAX], Some("bob"));
        assert_eq!(refused.unwrap_err().code, RemoteCode::Invalid);
    }
}
