//! Turns fjall's errors and panics into the table's errors.

use std::io::ErrorKind;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};

use rustix::io::Errno;

use super::syncs::FailedSync;
use super::verify;
use crate::TableError;

/// Writes that may fail on a full disk before the table stops. Each leaves files that only the next start removes.
const UNFINISHED_WRITES_MAX: u32 = 16;

/// Runs calls into fjall. A panic or a failed write stops the table for good: what is in memory may
/// then differ from what is on disk.
#[derive(Clone)]
pub(super) struct Guard {
    path: PathBuf,
    stopped: Arc<OnceLock<String>>,
    /// The first damage that was found: the file, and what is wrong with it.
    damage: Arc<OnceLock<(PathBuf, String)>>,
    unfinished_writes: Arc<AtomicU32>,
}

impl Guard {
    pub(super) fn new(path: &Path) -> Self {
        Self {
            path: path.to_owned(),
            stopped: Arc::default(),
            damage: Arc::default(),
            unfinished_writes: Arc::default(),
        }
    }

    /// Runs a call that reads. A sector that the disk has lost is damage.
    pub(super) fn run<T>(&self, call: impl FnOnce() -> fjall::Result<T>) -> Result<T, TableError> {
        self.call(call).map_err(|error| match error {
            TableError::Io { source, .. }
                if source.raw_os_error() == Some(Errno::IO.raw_os_error()) =>
            {
                self.corrupt(source.to_string())
            }
            other => other,
        })
    }

    fn call<T>(&self, call: impl FnOnce() -> fjall::Result<T>) -> Result<T, TableError> {
        self.check()?;
        match catch_unwind(AssertUnwindSafe(call)) {
            Ok(Ok(value)) => Ok(value),
            Ok(Err(error)) => Err(self.translate(error)),
            Err(panic) => match panic.downcast::<FailedSync>() {
                Ok(failed) => {
                    self.stop(failed.0.to_string());
                    Err(TableError::Io { path: self.path.clone(), source: failed.0 })
                }
                Err(panic) => {
                    let reason = panic_text(&*panic);
                    self.stop(reason.clone());
                    Err(self.corrupt(reason))
                }
            },
        }
    }

    /// Runs a call that writes: any failure stops the table.
    pub(super) fn run_write<T>(
        &self,
        call: impl FnOnce() -> fjall::Result<T>,
    ) -> Result<T, TableError> {
        self.call(call).inspect_err(|error| self.stop(error.to_string()))
    }

    /// Runs a call that writes new files, and leaves the tree as it was if that fails. The table goes on if the
    /// disk was full: another program may have taken the room since the caller looked.
    pub(super) fn run_write_of_new_files<T>(
        &self,
        call: impl FnOnce() -> fjall::Result<T>,
    ) -> Result<T, TableError> {
        self.call(call).inspect_err(|error| {
            let goes_on = is_disk_full(error)
                && self.unfinished_writes.fetch_add(1, Ordering::Relaxed) < UNFINISHED_WRITES_MAX;
            if !goes_on {
                self.stop(error.to_string());
            }
        })
    }

    /// Lets no further call through. Only the first reason is kept.
    pub(super) fn stop(&self, reason: String) {
        let _ = self.stopped.set(reason);
    }

    /// An error that names the damaged file, if it can be found. Once there is damage, it is what
    /// every such error tells: the search reads the whole store.
    pub(super) fn corrupt(&self, reason: String) -> TableError {
        self.damage.get_or_init(|| {
            let file = verify::damaged_file(&self.path).unwrap_or_else(|| self.path.clone());
            (file, reason)
        });
        self.damage().expect("it was noted just now")
    }

    /// The damage that some call met, if one did.
    pub(super) fn damage(&self) -> Option<TableError> {
        let (file, reason) = self.damage.get()?.clone();
        Some(TableError::Corrupt { file, reason })
    }

    /// Refuses once the table has stopped.
    pub(super) fn check(&self) -> Result<(), TableError> {
        match self.stopped.get() {
            None => Ok(()),
            Some(reason) => {
                Err(TableError::Stopped { path: self.path.clone(), reason: reason.clone() })
            }
        }
    }

    fn translate(&self, error: fjall::Error) -> TableError {
        use fjall::{Error, LsmError};
        match error {
            Error::Locked => TableError::InUse(self.path.clone()),
            Error::Poisoned => TableError::Stopped {
                path: self.path.clone(),
                reason: "an earlier write or a compaction failed".to_owned(),
            },
            Error::Io(source) | Error::Storage(LsmError::Io(source)) => self.translate_io(source),
            damage => self.corrupt(damage.to_string()),
        }
    }

    /// A file that ends too early or is gone is damage, not a system that refuses.
    fn translate_io(&self, source: std::io::Error) -> TableError {
        match source.kind() {
            ErrorKind::UnexpectedEof
            | ErrorKind::InvalidData
            | ErrorKind::InvalidInput
            | ErrorKind::NotFound => self.corrupt(source.to_string()),
            _ => TableError::Io { path: self.path.clone(), source },
        }
    }
}

pub(super) fn is_disk_full(error: &TableError) -> bool {
    matches!(error, TableError::Io { source, .. } if source.kind() == ErrorKind::StorageFull)
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic
        .downcast_ref::<&str>()
        .map(|text| (*text).to_owned())
        .or_else(|| panic.downcast_ref::<String>().cloned());
    text.unwrap_or_else(|| "the storage engine failed without a reason".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fail(guard: &Guard, kind: ErrorKind) {
        let failed = guard.run_write_of_new_files::<()>(|| Err(std::io::Error::from(kind).into()));
        assert!(failed.is_err());
    }

    #[test]
    fn only_a_full_disk_lets_the_table_go_on_after_a_failed_write_and_not_for_ever() {
        let guard = Guard::new(Path::new("table"));
        for _ in 0..UNFINISHED_WRITES_MAX {
            fail(&guard, ErrorKind::StorageFull);
        }
        assert!(guard.check().is_ok());
        fail(&guard, ErrorKind::StorageFull);
        assert!(guard.check().is_err());

        let guard = Guard::new(Path::new("table"));
        fail(&guard, ErrorKind::PermissionDenied);
        assert!(guard.check().is_err());
    }
}
