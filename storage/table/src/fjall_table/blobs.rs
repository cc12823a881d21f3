//! The sync that lsm-tree 3.1 leaves out: it syncs a new file of large values but not the folder `blobs`,
//! so a power loss could leave a version of the tree that names a file which is gone.
//!
//! A flush syncs the folder between writing its files and registering them. A merge does both in one
//! call; the only code of ours that runs in between is the end of a compaction filter, by which time the
//! merge has created all its files.

use std::io;
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use lsm_tree::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
use lsm_tree::file::BLOBS_FOLDER;
use lsm_tree::{AbstractTree, AnyTree};

/// The folder of a tree's large values, and a compaction filter that keeps everything and syncs it.
#[derive(Clone, Default)]
pub(super) struct BlobFolder(Arc<OnceLock<PathBuf>>);

/// What a merge unwinds with when the folder cannot be synced: a filter has no other way to keep the
/// merge from being committed. No lock on the tree's versions is held then.
pub(super) struct FailedSync(pub(super) io::Error);

impl BlobFolder {
    /// Learns the path, which is known only once the tree is open. The oldest tables have no such folder.
    pub(super) fn locate(&self, tree: &AnyTree) {
        if matches!(tree, AnyTree::Blob(_)) {
            self.0.get_or_init(|| tree.tree_config().path.join(BLOBS_FOLDER));
        }
    }

    pub(super) fn sync(&self) -> io::Result<()> {
        self.0.get().map_or(Ok(()), |path| onefold_disk::sync_folder(path))
    }
}

impl Factory for BlobFolder {
    fn name(&self) -> &str {
        "sync of the blob folder"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(self.clone())
    }
}

impl CompactionFilter for BlobFolder {
    fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        Ok(Verdict::Keep)
    }

    fn finish(self: Box<Self>) {
        if let Err(error) = self.sync() {
            resume_unwind(Box::new(FailedSync(error)));
        }
    }
}
