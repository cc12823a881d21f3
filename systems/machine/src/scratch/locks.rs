//! Releases the locks of a program that has ended.
//!
//! WASI has no file locks, so SQLite locks the database `NAME` by making the directory `NAME.lock`. Unlike a lock of a
//! kernel, that would outlast its process.

use super::records::{FileKind, InodeId};
use super::{LastLink, Scratch};

const SUFFIX: &str = ".lock";
const DATABASE_MAGIC: &[u8] = b"SQLite format 3\0";

impl Scratch {
    pub(crate) fn release_locks(&mut self, now_ns: u64) {
        let mut directories = vec![InodeId::ROOT];
        while let Some(directory) = directories.pop() {
            let mut locks = Vec::new();
            for entry in self.list(directory, 0).into_iter().flatten() {
                if self.inodes[entry.inode.0].kind != FileKind::Directory {
                    continue;
                }
                match entry.name.strip_suffix(SUFFIX) {
                    Some(name) if self.is_database(directory, name) => {
                        locks.push(entry.name.to_string());
                    }
                    _ => directories.push(entry.inode),
                }
            }
            for lock in locks {
                // One that has files in it is none.
                let _ = self.remove_directory(directory, &lock, now_ns);
            }
        }
    }

    /// A database is empty until its first commit.
    fn is_database(&self, directory: InodeId, name: &str) -> bool {
        let Ok(id) = self.lookup(directory, name, LastLink::Keep) else { return false };
        if self.inodes[id.0].kind != FileKind::File {
            return false;
        }
        let beginning = self.read_data(id, 0, DATABASE_MAGIC.len());
        beginning.is_empty() || beginning == DATABASE_MAGIC
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use onefold_pair::process::{FileContent, FileSet};

    use super::*;

    #[test]
    fn only_the_lock_of_a_database_is_released() {
        let file = |bytes: &'static [u8]| FileContent::whole(bytes.into());
        let entries = [
            ("data", FileContent::Directory),
            ("data/db", file(DATABASE_MAGIC)),
            ("data/db.lock", FileContent::Directory),
            ("notes", file(b"text")),
            ("notes.lock", FileContent::Directory),
        ];
        let mut scratch = Scratch::default();
        let entries = entries.map(|(path, content)| (path.to_owned(), content));
        scratch.import(&FileSet::new(entries.into()), 0).unwrap();
        scratch.release_locks(1);
        let paths = Vec::from_iter(scratch.export("/").unwrap().map(|(path, _)| path));
        let locks = Vec::from_iter(paths.iter().filter(|path| path.ends_with(SUFFIX)));
        assert_eq!(locks, ["notes.lock"]);
    }
}
