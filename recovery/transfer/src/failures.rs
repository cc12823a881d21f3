//! What went wrong with some of many things, while the others went on.

use std::io;
use std::sync::Arc;

use futures::{StreamExt, stream};
use onefold_copy::Observer;
use onefold_files::{ErrorKind, FilesError};

use crate::error::{causes, message};
use crate::{Error, PARALLEL};

/// Keeps the last failure as the outcome, and tells an observer of each earlier one.
pub struct Failures<E = Error> {
    last: Option<E>,
    observer: Arc<dyn Observer>,
}

impl<E: AsRef<dyn std::error::Error + Send + Sync>> Failures<E> {
    /// None so far.
    pub fn new(observer: Arc<dyn Observer>) -> Self {
        Self { last: None, observer }
    }

    /// Who is told.
    pub fn observer(&self) -> &Arc<dyn Observer> {
        &self.observer
    }

    /// Notes what is wrong with one thing.
    ///
    /// # Errors
    /// That error, if all other things would meet the same.
    pub fn note(&mut self, error: impl Into<E>) -> Result<(), E> {
        let error = error.into();
        self.tell_last();
        if is_for_all(error.as_ref()) {
            return Err(error);
        }
        self.last = Some(error);
        Ok(())
    }

    /// Whether all went well so far.
    pub fn is_empty(&self) -> bool {
        self.last.is_none()
    }

    /// Adds those that were met elsewhere.
    pub fn join(&mut self, other: Failures<impl Into<E>>) {
        if let Some(last) = other.last {
            self.tell_last();
            self.last = Some(last.into());
        }
    }

    fn tell_last(&mut self) {
        if let Some(earlier) = self.last.take() {
            self.observer.notice(&format!("error: {}", message(earlier.as_ref())));
        }
    }

    /// Has several things done, a few at a time, and ends.
    ///
    /// # Errors
    /// As [`note`](Self::note) and [`end`](Self::end).
    pub async fn attempt_all(
        mut self,
        steps: impl Iterator<Item = impl Future<Output = Result<(), E>>>,
    ) -> Result<(), E> {
        let mut steps = stream::iter(steps).buffer_unordered(PARALLEL);
        while let Some(done) = steps.next().await {
            if let Err(error) = done {
                self.note(error)?;
            }
        }
        self.end()
    }

    /// Says whether all went well.
    ///
    /// # Errors
    /// The last failure, of which the observer has not heard.
    pub fn end(self) -> Result<(), E> {
        self.last.map_or(Ok(()), Err)
    }
}

/// Whether something is wrong with the cluster or a disk, and not with one file.
fn is_for_all(error: &(dyn std::error::Error + 'static)) -> bool {
    causes(error).any(|cause| {
        if let Some(local) = cause.downcast_ref::<io::Error>() {
            return local.kind() == io::ErrorKind::StorageFull;
        }
        let of_cluster = cause
            .downcast_ref::<FilesError>()
            .or_else(|| cause.downcast_ref::<Error>()?.of_cluster());
        of_cluster.is_some_and(|error| {
            !matches!(
                error.kind(),
                ErrorKind::NoSuchKey
                    | ErrorKind::InvalidKey
                    | ErrorKind::PreconditionFailed
                    | ErrorKind::TooLarge
                    | ErrorKind::Invalid
            )
        })
    })
}
