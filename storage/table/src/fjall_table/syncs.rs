//! The syncs that lsm-tree 3.1 leaves out: those of [`Writeback`], and that of a folder.
//!
//! It syncs a new file of large values but not the folder `blobs`,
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

use super::writeback::Writeback;

/// Adds them to a tree. For merges it makes a compaction filter that keeps everything.
#[derive(Clone, Default)]
pub(super) struct Syncs(Arc<OnceLock<Location>>);

struct Location {
    tree: PathBuf,
    /// The oldest tables have no folder of large values.
    has_blobs: bool,
}

struct MergeSyncs {
    syncs: Syncs,
    writeback: Option<Writeback>,
}

/// What a flush or merge unwinds with when one of these syncs fails: a filter has no other way to keep a
/// finished merge from being committed. No lock on the tree's versions is held then.
pub(super) struct FailedSync(pub(super) io::Error);

impl FailedSync {
    /// Stops the table.
    pub(super) fn unwind(self) -> ! {
        resume_unwind(Box::new(self))
    }
}

impl Syncs {
    /// Learns the path, which is known only once the tree is open.
    pub(super) fn locate(&self, tree: &AnyTree) {
        let has_blobs = matches!(tree, AnyTree::Blob(_));
        self.0.get_or_init(|| Location { tree: tree.tree_config().path.clone(), has_blobs });
    }

    pub(super) fn sync_blob_folder(&self) -> io::Result<()> {
        let Some(Location { tree, has_blobs: true }) = self.0.get() else { return Ok(()) };
        onefold_disk::sync_folder(&tree.join(BLOBS_FOLDER))
    }
}

impl Factory for Syncs {
    fn name(&self) -> &str {
        "further syncs"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        let writeback = self.0.get().map(|location| Writeback::new(&location.tree));
        Box::new(MergeSyncs { syncs: self.clone(), writeback })
    }
}

impl CompactionFilter for MergeSyncs {
    fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
        if let Some(Err(error)) = self.writeback.as_mut().map(Writeback::advance) {
            FailedSync(error).unwind();
        }
        Ok(Verdict::Keep)
    }

    fn finish(self: Box<Self>) {
        if let Err(error) = self.syncs.sync_blob_folder() {
            FailedSync(error).unwind();
        }
    }
}
