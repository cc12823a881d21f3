//! Reads a file or a directory out of the scratch files, part by part.

use onefold_pair::process::FileContent;

use super::data::BLOCK_BYTES;
use super::import::MANIFEST;
use super::records::{FileKind, InodeId};
use super::{FileError, LastLink, SCRATCH_PATH_BYTES_MAX, Scratch};

const PART_BYTES: usize = 1 << 20;

/// What is still to be read.
struct Pending {
    path: String,
    id: InodeId,
    offset: u64,
}

/// The parts of a tree, with each directory before its contents.
pub(crate) struct Export {
    scratch: Scratch,
    /// The next comes last.
    pending: Vec<Pending>,
}

impl Scratch {
    /// Reads what lies at a path, with paths from there.
    pub(crate) fn export(self, path: &str) -> Result<Export, FileError> {
        let relative = format!("./{}", path.trim_start_matches('/'));
        let id = self.lookup(InodeId::ROOT, &relative, LastLink::Follow)?;
        Ok(Export { scratch: self, pending: vec![Pending { path: String::new(), id, offset: 0 }] })
    }

    /// Where the first data at or behind an offset lies.
    fn next_data(&self, id: InodeId, offset: u64) -> Option<u64> {
        let block = u32::try_from(offset / BLOCK_BYTES).ok()?;
        let ((_, block), _) = self.index.extents.range((id, block)..=(id, u32::MAX)).next()?;
        Some(u64::from(*block) * BLOCK_BYTES)
    }
}

impl Export {
    fn enter(&mut self, path: &str, directory: InodeId) {
        for entry in self.scratch.list(directory, 0).into_iter().flatten() {
            if directory == InodeId::ROOT && entry.name == MANIFEST {
                continue;
            }
            let separator = if path.is_empty() { "" } else { "/" };
            let path = format!("{path}{separator}{}", entry.name);
            self.pending.push(Pending { path, id: entry.inode, offset: 0 });
        }
    }
}

impl Iterator for Export {
    type Item = (String, FileContent);

    fn next(&mut self) -> Option<Self::Item> {
        let Pending { path, id, offset } = self.pending.pop()?;
        let metadata = self.scratch.metadata(id).ok()?;
        let content = match metadata.kind {
            FileKind::Directory => {
                self.enter(&path, id);
                FileContent::Directory
            }
            FileKind::Symlink => {
                let target = self.scratch.read_data(id, 0, SCRATCH_PATH_BYTES_MAX);
                FileContent::Link(String::from_utf8_lossy(&target).into_owned())
            }
            FileKind::File => {
                if let Some(offset) = self.scratch.next_data(id, offset + PART_BYTES as u64) {
                    self.pending.push(Pending { path: path.clone(), id, offset });
                }
                let bytes = self.scratch.read_data(id, offset, PART_BYTES).into();
                FileContent::Part { size: metadata.size, offset, bytes }
            }
        };
        Some((path, content))
    }
}
