//! Puts the files that come with a program among its scratch files.
//!
//! They take the place of those that came before. A file that the program has changed since is its data, such as a
//! database: it stays, and a new version of it is refused.

use std::collections::BTreeMap;

use onefold_pair::Fault;
use onefold_pair::process::{FileContent, FileSet};
use sha2::{Digest, Sha256};

use super::records::{FileKind, InodeId};
use super::{Access, FileError, LastLink, OpenOptions, Scratch};

/// The file that lists what came last.
pub(super) const MANIFEST: &str = ".onefold-files";

type Hash = [u8; 32];

/// What came, by path. A directory has no hash.
type Manifest = BTreeMap<String, Option<Hash>>;

fn hash_of(bytes: &[u8]) -> Hash {
    Sha256::digest(bytes).into()
}

fn refusal(path: &str, error: FileError) -> Fault {
    let why = match error {
        FileError::NoSpace => "its memory has no room for the files; raise --memory",
        FileError::NameTooLong => "its name or its path is too long",
        FileError::Exists | FileError::IsDirectory | FileError::NotDirectory | FileError::Loop => {
            "the program has something else there; leave it out"
        }
        _ => "its path is not valid",
    };
    Fault::new(format_args!("the file {path:?} cannot be given to it: {why}"))
}

impl Scratch {
    /// Takes a set of files, each of them in one part. After a fault the files are void.
    pub(crate) fn import(&mut self, set: &FileSet, now_ns: u64) -> Result<(), Fault> {
        let former = self.content(MANIFEST).and_then(|bytes| postcard::from_bytes(&bytes).ok());
        let former: Manifest = former.unwrap_or_default();
        let mut next = Manifest::new();
        for (path, content) in &set.entries {
            let hash = match content {
                FileContent::Directory => None,
                FileContent::Part { size, bytes, .. } if *size == bytes.len() as u64 => {
                    Some(hash_of(bytes))
                }
                _ => return Err(refusal(path, FileError::Invalid)),
            };
            next.insert(path.clone(), hash);
        }
        self.remove_outdated(&former, &next, now_ns);
        let mut own = Vec::new();
        for (path, content) in &set.entries {
            let before = former.get(path).copied();
            let written = match content {
                FileContent::Part { bytes, .. } => {
                    let is_due = self.needs_update(path, before.flatten(), next[path])?;
                    is_due.then(|| self.put(path, bytes, now_ns))
                }
                _ if self.kind_at(path) == Some(FileKind::Directory) => None,
                _ => Some(self.create_directory(InodeId::ROOT, path, now_ns)),
            };
            match written {
                Some(written) => written.map_err(|error| refusal(path, error))?,
                None if before != Some(next[path]) => own.push(path),
                None => {}
            }
        }
        // What the program has made stays its own, also if a copy of it comes.
        for path in own {
            next.remove(path);
        }
        let manifest = postcard::to_allocvec(&next).expect("plain data always serializes");
        self.put(MANIFEST, &manifest, now_ns).map_err(|error| refusal(MANIFEST, error))
    }

    /// Removes what came before, is unchanged, and does not come again. Contents go before their directory.
    fn remove_outdated(&mut self, former: &Manifest, next: &Manifest, now_ns: u64) {
        for (path, hash) in former.iter().rev() {
            if next.get(path).is_some_and(|next| next.is_some() == hash.is_some()) {
                continue;
            }
            // What cannot be removed is the program's own, or has files of the program in it.
            if hash.is_none() {
                let _ = self.remove_directory(InodeId::ROOT, path, now_ns);
            } else if self.hash_at(path) == *hash {
                let _ = self.unlink(InodeId::ROOT, path, now_ns);
            }
        }
    }

    fn needs_update(
        &self,
        path: &str,
        former: Option<Hash>,
        next: Option<Hash>,
    ) -> Result<bool, Fault> {
        if former == next {
            return Ok(self.kind_at(path).is_none());
        }
        let present = self.hash_at(path);
        if present.is_some() && present != former && present != next {
            return Err(Fault::new(format_args!(
                "the program has written {path:?} itself, and --files would replace it; leave that file out"
            )));
        }
        Ok(present != next)
    }

    fn kind_at(&self, path: &str) -> Option<FileKind> {
        let id = self.lookup(InodeId::ROOT, path, LastLink::Keep).ok()?;
        Some(self.inodes[id.0].kind)
    }

    /// The bytes of a regular file. Holes can make one far larger than any that came, so those are cut.
    fn content(&self, path: &str) -> Option<Vec<u8>> {
        let id = self.lookup(InodeId::ROOT, path, LastLink::Keep).ok()?;
        let is_file = self.inodes[id.0].kind == FileKind::File;
        is_file.then(|| self.read_data(id, 0, crate::limits::MODULE_BYTES_MAX))
    }

    fn hash_at(&self, path: &str) -> Option<Hash> {
        self.content(path).map(|bytes| hash_of(&bytes))
    }

    fn put(&mut self, path: &str, bytes: &[u8], now_ns: u64) -> Result<(), FileError> {
        let options = OpenOptions {
            access: Access { write: true, ..Access::default() },
            last_link: LastLink::Keep,
            create: true,
            truncate: true,
            ..OpenOptions::default()
        };
        let file = self.open(InodeId::ROOT, path, options, now_ns)?;
        let written = self.write_at(&file, 0, bytes, now_ns);
        self.close(file);
        written
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    /// A path without a text is a directory.
    fn set(entries: &[(&str, &'static str)]) -> FileSet {
        let entry = |(path, text): &(&str, &'static str)| {
            let content = match *text {
                "" => FileContent::Directory,
                text => FileContent::whole(text.into()),
            };
            (path.to_string(), content)
        };
        FileSet::new(entries.iter().map(entry).collect())
    }

    fn exported(scratch: &mut Scratch) -> Vec<(String, FileContent)> {
        Scratch::from_image(&scratch.image()).unwrap().export("/").unwrap().collect()
    }

    #[test]
    fn new_files_replace_the_former_ones_and_spare_the_programs_data() {
        let mut scratch = Scratch::default();
        let first = [("old", ""), ("old/page", "1"), ("app", "1"), ("db", "empty"), ("seed", "1")];
        scratch.import(&set(&first), 0).unwrap();
        scratch.put("db", b"rows", 1).unwrap();
        scratch.put("seed", b"grown", 1).unwrap();
        scratch.import(&set(&[("app", "2"), ("db", "empty"), ("old", "a file")]), 2).unwrap();

        let mut found = exported(&mut scratch);
        found.sort_by(|left, right| left.0.cmp(&right.0));
        let files = [("app", "2"), ("db", "rows"), ("old", "a file"), ("seed", "grown")];
        assert_eq!(found, set(&[&[("", "")], &files[..], &[("tmp", "")]].concat()).entries);
        let refusal = scratch.import(&set(&[("db", "a developer's rows")]), 3).unwrap_err();
        assert!(refusal.0.contains("has written \"db\" itself"), "{refusal}");
    }

    #[test]
    fn the_programs_file_outlasts_a_set_that_had_a_copy_of_it() {
        let mut scratch = Scratch::default();
        scratch.put("upload", b"photo", 0).unwrap();
        let before = exported(&mut scratch);
        scratch.import(&set(&[("tmp", ""), ("upload", "photo")]), 1).unwrap();
        scratch.import(&set(&[]), 2).unwrap();
        assert_eq!(exported(&mut scratch), before);
    }

    #[test]
    fn no_file_leaves_the_top_or_passes_the_limit() {
        for path in ["../up", "/top", "missing/file", "tmp"] {
            assert!(Scratch::default().import(&set(&[(path, "text")]), 0).is_err(), "{path}");
        }
        let mut scratch = Scratch::default();
        scratch.set_limit(scratch.bytes());
        let refusal = scratch.import(&set(&[("file", "text")]), 0).unwrap_err();
        assert!(refusal.0.ends_with("raise --memory"), "{refusal}");
    }
}
