//! What is below a local folder.

use std::fs::Metadata;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail, ensure};
use onefold_files::FilePath;
use onefold_files::mount::mode;

use super::upload::INITIAL_PERMISSIONS;
use super::{Failures, Pair};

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
    /// That of a link itself, or of what it leads to.
    pub fn metadata(self, path: &Path) -> std::io::Result<Metadata> {
        match self {
            Self::Plain => std::fs::metadata(path),
            Self::Archive => std::fs::symlink_metadata(path),
        }
    }
}

/// A folder or a link that is stored with its mode.
pub struct Archived {
    pub remote: FilePath,
    pub metadata: Metadata,
    /// What a link leads to; empty for a folder.
    pub target: Vec<u8>,
}

/// What a local folder holds.
#[derive(Default)]
pub struct Found {
    /// Its files, paired with their places.
    pub files: Vec<Pair>,
    /// The places of its empty folders; they end in `/`.
    pub empty: Vec<FilePath>,
    /// What cannot be stored.
    pub failures: Failures,
    /// How it is stored.
    pub fidelity: Fidelity,
    /// Only of an archive: its folders and links.
    pub archived: Vec<Archived>,
    /// Otherwise: the mode that each folder gets if it is new.
    pub folder_modes: Vec<(FilePath, u32)>,
}

impl Found {
    /// Adds a file or a link, or the mode of a folder.
    pub fn add(
        &mut self,
        local: &Path,
        remote: FilePath,
        metadata: Metadata,
    ) -> anyhow::Result<()> {
        if metadata.is_symlink() {
            let target = std::fs::read_link(local);
            let target = target.with_context(|| format!("cannot read {}", local.display()))?;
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
pub fn initial_mode(metadata: &Metadata) -> u32 {
    metadata.mode() & (mode::KIND | INITIAL_PERMISSIONS)
}

/// A file, a link or a folder below a local folder.
pub struct LocalEntry {
    /// Below the top of the walk. That of a folder is empty or ends in `/`.
    pub name: String,
    pub path: PathBuf,
    pub metadata: Metadata,
    pub is_empty_folder: bool,
}

impl LocalEntry {
    /// Where it goes below a folder of the cluster.
    pub fn place_below(&self, target: &FilePath) -> anyhow::Result<FilePath> {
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
pub struct LocalWalk {
    fidelity: Fidelity,
    top: Option<PathBuf>,
    /// The outermost comes first.
    folders: Vec<Folder>,
    failures: Vec<anyhow::Error>,
}

impl LocalWalk {
    pub fn new(top: &Path, fidelity: Fidelity) -> Self {
        Self { fidelity, top: Some(top.to_owned()), folders: Vec::new(), failures: Vec::new() }
    }

    fn enter(
        &mut self,
        name: String,
        path: PathBuf,
        metadata: Metadata,
    ) -> anyhow::Result<LocalEntry> {
        let inode = (metadata.dev(), metadata.ino());
        if self.folders.iter().any(|folder| folder.inode == inode) {
            bail!("{} leads back to a folder that it lies in", path.display());
        }
        let unreadable = |error| anyhow!("cannot read the folder {}: {error}", path.display());
        let mut rest = Vec::new();
        let mut is_empty_folder = true;
        for entry in std::fs::read_dir(&path).map_err(unreadable)? {
            is_empty_folder = false;
            match name_and_metadata(&entry.map_err(unreadable)?.path(), self.fidelity) {
                Ok((name, metadata)) if metadata.is_dir() => rest.push(format!("{name}/").into()),
                Ok((name, _)) => rest.push(name.into_boxed_str()),
                Err(error) => self.failures.push(error),
            }
        }
        rest.sort_unstable_by(|a, b| b.cmp(a));
        self.folders.push(Folder { path: path.clone(), name: name.clone(), inode, rest });
        Ok(LocalEntry { name, path, metadata, is_empty_folder })
    }

    fn visit(&mut self, name: String, path: PathBuf) -> anyhow::Result<LocalEntry> {
        let (_, metadata) = name_and_metadata(&path, self.fidelity)?;
        ensure!(
            metadata.is_dir() == name.ends_with('/'),
            "{} was replaced meanwhile",
            path.display()
        );
        if metadata.is_dir() {
            return self.enter(name, path, metadata);
        }
        Ok(LocalEntry { name, path, metadata, is_empty_folder: false })
    }
}

impl Iterator for LocalWalk {
    type Item = anyhow::Result<LocalEntry>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(top) = self.top.take() {
            let metadata = std::fs::metadata(&top);
            let metadata = metadata.with_context(|| format!("cannot read {}", top.display()));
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

/// Every file below a local folder with its place below `target`.
pub fn find_below(folder: &Path, target: &FilePath, fidelity: Fidelity) -> anyhow::Result<Found> {
    std::fs::metadata(folder).with_context(|| format!("cannot read {}", folder.display()))?;
    let mut found = Found { fidelity, ..Found::default() };
    for entry in LocalWalk::new(folder, fidelity) {
        let added = entry.and_then(|entry| {
            let place = entry.place_below(target)?;
            if entry.is_empty_folder && fidelity == Fidelity::Plain && !place.is_bucket() {
                found.empty.push(place.clone());
            }
            found.add(&entry.path, place, entry.metadata)
        });
        if let Err(error) = added {
            found.failures.note(error)?;
        }
    }
    Ok(found)
}

/// The name of a file or a folder, and what is behind it.
fn name_and_metadata(path: &Path, fidelity: Fidelity) -> anyhow::Result<(String, Metadata)> {
    let shown = path.display();
    let metadata = fidelity.metadata(path).map_err(|error| match path.is_symlink() {
        true => anyhow!("{shown} is a link that leads nowhere: {error}"),
        false => anyhow!("cannot read {shown}: {error}"),
    })?;
    let kind = metadata.file_type();
    if !kind.is_file() && !kind.is_dir() && !kind.is_symlink() {
        let what = match () {
            () if kind.is_fifo() => "a named pipe",
            () if kind.is_socket() => "a socket",
            () => "a device",
        };
        bail!("{shown} is {what}; only files and folders are stored");
    }
    let name = path.file_name().and_then(|name| name.to_str()).with_context(|| {
        format!(
            "the name of {shown} is not valid UTF-8; rename it, or store it by itself under a new name"
        )
    })?;
    Ok((name.to_owned(), metadata))
}

/// Every file below a local folder with its place below `target`. What cannot be read is named and left out.
pub fn pairs_below(folder: &Path, target: &FilePath) -> anyhow::Result<Vec<Pair>> {
    let found = find_below(folder, target, Fidelity::Plain)?;
    if let Err(error) = found.failures.end() {
        eprintln!("left out: {error:#}");
    }
    Ok(found.files)
}

#[cfg(test)]
mod tests {

    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn files_below_a_folder_keep_their_relative_names() {
        let folder = tempfile::tempdir().unwrap();
        let (inside, elsewhere) = (folder.path().join("in"), folder.path().join("elsewhere"));
        std::fs::create_dir_all(inside.join("a/b")).unwrap();
        std::fs::create_dir_all(inside.join("empty")).unwrap();
        std::fs::create_dir(&elsewhere).unwrap();
        std::fs::write(inside.join("a/b/c.txt"), "123").unwrap();
        std::fs::write(elsewhere.join("100%\nz"), "").unwrap();
        symlink("../elsewhere", inside.join("link")).unwrap();
        let target = "/data/in/".parse().unwrap();
        let found = find_below(&inside, &target, Fidelity::Plain).unwrap();
        let remotes: Vec<_> = found.files.iter().map(|pair| pair.remote.to_string()).collect();
        assert_eq!(remotes, ["/data/in/a/b/c.txt", "/data/in/link/100%\nz"]);
        assert_eq!(found.files[0].bytes, 3);
        assert_eq!(found.empty, ["/data/in/empty/".parse().unwrap()]);
        found.failures.end().unwrap();

        symlink("nowhere", inside.join("dangling")).unwrap();
        symlink("..", inside.join("a/round")).unwrap();
        let found = find_below(&inside, &target, Fidelity::Plain).unwrap();
        assert_eq!(found.files.len(), 2, "the others are found");
        assert!(found.failures.end().is_err());
    }
}
