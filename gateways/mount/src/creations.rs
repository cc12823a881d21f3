//! Spares the cluster the lookup that comes before an exclusive creation.
//!
//! For open(2) with `O_CREAT | O_EXCL` the kernel first looks the name up, and FUSE does not say why. The creation
//! fails by itself if the name is taken, so that lookup may find any name free. The kernel caches no such answer.

use onefold_files::mount::Ino;
use parking_lot::Mutex;

use crate::callers;

/// The thread and the directory of the last exclusive creation. tar, git and cp make many in a row, and only their
/// lookups are worth a look at the caller. That thread may also write there, or it would get `EACCES` for `EEXIST`.
#[derive(Default)]
pub(crate) struct Creations(Mutex<Option<(u32, Ino)>>);

impl Creations {
    pub(crate) fn note(&self, pid: u32, parent: Ino) {
        *self.0.lock() = Some((pid, parent));
    }

    /// Whether the lookup for which a thread waits is surely that of a name which it creates exclusively.
    pub(crate) fn is_next(&self, pid: u32, parent: Ino) -> bool {
        let is_in_a_row = *self.0.lock() == Some((pid, parent));
        is_in_a_row && callers::creates_exclusively(pid)
    }
}
