//! What is below a local folder.

use std::fs::{DirEntry, Metadata};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onefold_copy::Observer;
use onefold_files::FilePath;
use onefold_files::mount::mode;

use crate::upload::INITIAL_PERMISSIONS;
use crate::{Error, Failures, Pair, Result};

/// How much of local files is stored beside their bytes and times.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Fidelity {
    /// As with `cp -rL`: links count as what they lead to, and a mode is that of a new file.
    #[default]
    Plain,
    /// As with `cp -a`: links stay links, and files and folders get their modes.
    Archive,
}

impl Fidelity {
    /// The metadata of a link itself, or of what it leads to.
    ///
    /// # Errors
    /// When it cannot be read.
    pub fn metadata(self, path: &Path) -> std::io::Result<Metadata> {
        match self {
            Self::Plain => std::fs::metadata(path),
            Self::Archive => std::fs::symlink_metadata(path),
        }
    }
}

/// A folder or a link that is stored with its mode.
pub(crate) struct Archived {
    pub(crate) remote: FilePath,
    pub(crate) metadata: Metadata,
    /// What a link leads to; empty for a folder.
    pub(crate) target: Vec<u8>,
}

/// What a local folder holds.
pub struct Found {
    /// Its files, paired with their places.
    pub files: Vec<Pair>,
    /// The places of its empty folders; they end in `/`.
    pub(crate) empty: Vec<FilePath>,
    /// What cannot be stored.
    pub failures: Failures,
    /// How it is stored.
    pub fidelity: Fidelity,
    /// Only of an archive: its folders and links.
    pub(crate) archived: Vec<Archived>,
    /// Otherwise: the mode that each folder gets if it is new.
    pub(crate) folder_modes: Vec<(FilePath, u32)>,
}

impl Found {
    /// Nothing so far.
    pub fn new(fidelity: Fidelity, observer: Arc<dyn Observer>) -> Self {
        Self {
            files: Vec::new(),
            empty: Vec::new(),
            failures: Failures::new(observer),
            fidelity,
            archived: Vec::new(),
            folder_modes: Vec::new(),
        }
    }

    /// Adds every file below a local folder, with its place below `target`.
    ///
    /// # Errors
    /// When the folder cannot be read. What is wrong with something in it is noted.
    pub fn add_below(&mut self, folder: &Path, target: &FilePath) -> Result<()> {
        std::fs::metadata(folder).map_err(Error::local("read", folder))?;
        for entry in LocalWalk::new(folder, self.fidelity, &|_| true) {
            let added = entry.and_then(|entry| {
                let place = entry.place_below(target)?;
                if entry.is_empty_folder && self.fidelity == Fidelity::Plain && !place.is_bucket() {
                    self.empty.push(place.clone());
                }
                self.add(&entry.path, place, entry.metadata)
            });
            if let Err(error) = added {
                self.failures.note(error)?;
            }
        }
        Ok(())
    }

    /// Adds a file or a link, or the mode of a folder.
    ///
    /// # Errors
    /// When a link cannot be read.
    pub fn add(&mut self, local: &Path, remote: FilePath, metadata: Metadata) -> Result<()> {
        if metadata.is_symlink() {
            let target = std::fs::read_link(local).map_err(Error::local("read", local))?;
            let target = target.into_os_string().into_vec();
            self.archived.push(Archived { remote, metadata, target });
        } else if !metadata.is_dir() {
            self.files.push(Pair { local: local.to_owned(), remote, bytes: metadata.len() });
        } else if self.fidelity == Fidelity::Plain {
            self.folder_modes.push((remote, initial_mode(&metadata)));
        } else if !remote.is_bucket() {
            self.archived.push(Archived { remote, metadata, target: Vec::new() });
        }
        Ok(())
    }
}

/// The mode that something local gets when it is new in the cluster.
pub(crate) fn initial_mode(metadata: &Metadata) -> u32 {
    metadata.mode() & (mode::KIND | INITIAL_PERMISSIONS)
}

/// A file, a link or a folder below a local folder.
pub(crate) struct LocalEntry {
    /// Below the top of the walk. That of a folder is empty or ends in `/`.
    pub(crate) name: String,
    pub(crate) path: PathBuf,
    pub(crate) metadata: Metadata,
    pub(crate) is_empty_folder: bool,
}

impl LocalEntry {
    /// Where it goes below a folder of the cluster.
    pub(crate) fn place_below(&self, target: &FilePath) -> Result<FilePath> {
        if self.name.is_empty() { Ok(target.clone()) } else { Ok(target.join(&self.name)?) }
    }
}

/// A folder that is being looked through.
struct Folder {
    path: PathBuf,
    name: String,
    /// Its device and number.
    inode: (u64, u64),
    /// The names in it that are still to come, the next one last. Those of folders end in `/`.
    rest: Vec<Box<str>>,
}

/// A folder and all below it, in the order that their keys have. An error concerns one name.
pub(crate) struct LocalWalk<'a> {
    fidelity: Fidelity,
    /// Says whether a name is wanted. Pipes and links that lead nowhere are errors only then.
    is_wanted: &'a dyn Fn(&str) -> bool,
    top: Option<PathBuf>,
    /// The outermost comes first.
    folders: Vec<Folder>,
    failures: Vec<Error>,
}

impl<'a> LocalWalk<'a> {
    pub(crate) fn new(top: &Path, fidelity: Fidelity, is_wanted: &'a dyn Fn(&str) -> bool) -> Self {
        Self {
            fidelity,
            is_wanted,
            top: Some(top.to_owned()),
            folders: Vec::new(),
            failures: Vec::new(),
        }
    }

    fn enter(&mut self, name: String, path: PathBuf, metadata: Metadata) -> Result<LocalEntry> {
        let inode = (metadata.dev(), metadata.ino());
        if self.folders.iter().any(|folder| folder.inode == inode) {
            return Err(Error::Unfit(format!(
                "{} leads back to a folder that it lies in",
                path.display()
            )));
        }
        let unreadable = Error::local("read the folder", &path);
        let mut rest = Vec::new();
        let mut is_empty_folder = true;
        for entry in std::fs::read_dir(&path).map_err(unreadable)? {
            is_empty_folder = false;
            let entry = entry.map_err(unreadable)?;
            match name_and_metadata(&entry.path(), self.fidelity) {
                Ok((name, metadata)) if metadata.is_dir() => rest.push(format!("{name}/").into()),
                Ok((name, _)) => rest.push(name.into_boxed_str()),
                Err(_) if !self.is_missed(&name, &entry) => {}
                Err(error) => self.failures.push(error),
            }
        }
        rest.sort_unstable_by(|a, b| b.cmp(a));
        self.folders.push(Folder { path: path.clone(), name: name.clone(), inode, rest });
        Ok(LocalEntry { name, path: path.clone(), metadata, is_empty_folder })
    }

    /// Whether something in a folder that cannot be stored is wanted, or may hold what is.
    fn is_missed(&self, folder: &str, entry: &DirEntry) -> bool {
        let name = format!("{folder}{}", entry.file_name().display());
        (self.is_wanted)(&name) || entry.file_type().is_ok_and(|kind| kind.is_dir())
    }

    fn visit(&mut self, name: String, path: PathBuf) -> Result<LocalEntry> {
        let (_, metadata) = name_and_metadata(&path, self.fidelity)?;
        if metadata.is_dir() != name.ends_with('/') {
            return Err(Error::Unfit(format!("{} was replaced meanwhile", path.display())));
        }
        if metadata.is_dir() {
            return self.enter(name, path, metadata);
        }
        Ok(LocalEntry { name, path, metadata, is_empty_folder: false })
    }
}

impl Iterator for LocalWalk<'_> {
    type Item = Result<LocalEntry>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(top) = self.top.take() {
            let metadata = std::fs::metadata(&top).map_err(Error::local("read", &top));
            return Some(metadata.and_then(|metadata| self.enter(String::new(), top, metadata)));
        }
        if let Some(failure) = self.failures.pop() {
            return Some(Err(failure));
        }
        while self.folders.pop_if(|folder| folder.rest.is_empty()).is_some() {}
        let folder = self.folders.last_mut()?;
        let next = folder.rest.pop()?;
        let path = folder.path.join(next.trim_end_matches('/'));
        let name = format!("{}{next}", folder.name);
        Some(self.visit(name, path))
    }
}

/// The name of a file or a folder, and what is behind it.
fn name_and_metadata(path: &Path, fidelity: Fidelity) -> Result<(String, Metadata)> {
    let shown = path.display();
    let metadata = fidelity.metadata(path).map_err(|error| {
        if path.is_symlink() {
            return Error::Unfit(format!("{shown} is a link that leads nowhere: {error}"));
        }
        Error::local("read", path)(error)
    })?;
    let kind = metadata.file_type();
    if !kind.is_file() && !kind.is_dir() && !kind.is_symlink() {
        let what = match () {
            () if kind.is_fifo() => "a named pipe",
            () if kind.is_socket() => "a socket",
            () => "a device",
        };
        return Err(Error::Unfit(format!("{shown} is {what}; only files and folders are stored")));
    }
    let name = path.file_name().and_then(|name| name.to_str()).ok_or_else(|| Error::Unfit(format!(
            "the name of {shown} is not valid UTF-8; rename it, or store it by itself under a new name"
        )))?;
    Ok((name.to_owned(), metadata))
}

#[cfg(test)]
mod tests {

    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn files_below_a_folder_keep_their_relative_names() {
        let folder = tempfile::tempdir().unwrap();
        let inside = folder.path().join("in");
        let elsewhere = folder.path().join("elsewhere");
        std::fs::create_dir_all(inside.join("a/b")).unwrap();
        std::fs::create_dir_all(inside.join("empty")).unwrap();
        std::fs::create_dir(&elsewhere).unwrap();
        std::fs::write(inside.join("a/b/c.txt"), "123").unwrap();
        std::fs::write(elsewhere.join("100%\nz"), "").unwrap();
        symlink("../elsewhere", inside.join("link")).unwrap();
        let find = || {
            let mut found = Found::new(Fidelity::Plain, Arc::new(onefold_copy::Silent));
            found.add_below(&inside, &"/data/in/".parse().unwrap()).unwrap();
            found
        };
        let found = find();
        let remotes: Vec<_> = found.files.iter().map(|pair| pair.remote.to_string()).collect();
        assert_eq!(remotes, ["/data/in/a/b/c.txt", "/data/in/link/100%\nz"]);
        assert_eq!(found.files[0].bytes, 3);
        assert_eq!(found.empty, ["/data/in/empty/".parse().unwrap()]);
        found.failures.end().unwrap();

        symlink("nowhere", inside.join("dangling")).unwrap();
        symlink("..", inside.join("a/round")).unwrap();
        let found = find();
        assert_eq!(found.files.len(), 2, "the others are found");
        assert!(found.failures.end().is_err());
    }
}
