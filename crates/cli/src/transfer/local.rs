//! What is below a local folder.

use std::fs::Metadata;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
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
            self.folder_modes.push((remote, metadata.mode() & (mode::KIND | INITIAL_PERMISSIONS)));
        } else if !remote.is_bucket() {
            self.archived.push(Archived { remote, metadata, target: Vec::new() });
        }
        Ok(())
    }
}

/// A folder that is being looked through.
struct Folder {
    path: PathBuf,
    /// Its key below the target; empty, or ends in `/`.
    key: String,
    /// Device and number of it and of those that it was reached through.
    way: Vec<(u64, u64)>,
}

/// Every file below a local folder with its place below `target`.
pub fn find_below(folder: &Path, target: &FilePath, fidelity: Fidelity) -> anyhow::Result<Found> {
    let mut found = Found { fidelity, ..Found::default() };
    let top =
        std::fs::metadata(folder).with_context(|| format!("cannot read {}", folder.display()))?;
    let start = (top.dev(), top.ino());
    if top.is_dir() {
        found.add(folder, target.clone(), top)?;
    }
    let first = Folder { path: folder.to_owned(), key: String::new(), way: vec![start] };
    let mut folders = vec![first];
    while let Some(Folder { path, key, way }) = folders.pop() {
        let entries = std::fs::read_dir(&path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let entries = match entries {
            Ok(entries) => entries,
            Err(error) => {
                let error = anyhow!("cannot read the folder {}: {error}", path.display());
                found.failures.note(error)?;
                continue;
            }
        };
        if entries.is_empty() && fidelity == Fidelity::Plain {
            let place = if key.is_empty() { Ok(target.clone()) } else { target.join(&key) };
            match place {
                Ok(place) if place.is_bucket() => {}
                Ok(place) => found.empty.push(place),
                Err(error) => found.failures.note(error.into())?,
            }
        }
        for entry in entries {
            let inside = entry.path();
            let outcome = (|| {
                let (name, metadata) = name_and_metadata(&inside, fidelity)?;
                let key = format!("{key}{name}");
                if !metadata.is_dir() {
                    return found.add(&inside, target.join(&key)?, metadata);
                }
                let own = (metadata.dev(), metadata.ino());
                if way.contains(&own) {
                    bail!("{} leads back to a folder that it lies in", inside.display());
                }
                let way = [&way[..], &[own]].concat();
                let key = format!("{key}/");
                found.add(&inside, target.join(&key)?, metadata)?;
                folders.push(Folder { path: inside.clone(), key, way });
                Ok(())
            })();
            if let Err(error) = outcome {
                found.failures.note(error)?;
            }
        }
    }
    found.files.sort_by(|a, b| a.remote.cmp(&b.remote));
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
