//! Files, folders and archives that go along with a job: small ones within its description, others as files of the cluster.

use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use onefold_copy::Observer;
use onefold_files::posix::is_symlink;
use onefold_files::{FilePath, Removal};
use onefold_mapreduce::limits::SHIPPED_BYTES_MAX;
use onefold_mapreduce::{JobDefinition, JobSettings, ShippedFile, local_etag};
use onefold_transfer::{self as transfer, Files};
use tempfile::NamedTempFile;

use crate::{Error, Result};

/// What the commands find a Python environment as.
pub const PYTHON_ENVIRONMENT: &str = ".python-env";

/// Bytes left for the names and the rest of the description.
const ROOM_BYTES: u64 = 64 << 10;

/// Where files lie that were stored for one job. The coordinator removes them when the job has ended.
pub struct Staged {
    files: Files,
    folder: FilePath,
    observer: Arc<dyn Observer>,
}

impl Staged {
    /// Removes them because no job will.
    pub async fn remove(self) {
        let removed =
            self.files.remove_tree(self.folder.bucket(), self.folder.key(), Removal::Final);
        if let Err(error) = removed.await {
            self.observer.notice(&format!("warning: {} was not removed: {error}", self.folder));
        }
    }
}

/// One thing to send along.
pub struct SideFile {
    /// A path of this machine, or else of the cluster.
    path: PathBuf,
    /// What the commands find it as.
    name: String,
    is_archive: bool,
    /// The archive that was made of a folder.
    packed: Option<NamedTempFile>,
}

impl SideFile {
    /// One that the commands find under `name`. A folder is always an archive.
    ///
    /// # Errors
    /// When it is a pipe or a device.
    pub fn new(path: &Path, name: &str, is_archive: bool) -> Result<Self> {
        if path.exists() && !path.is_file() && !path.is_dir() {
            return Error::unfit(format!(
                "{path:?} is a pipe or a device; write it into a file first"
            ));
        }
        let is_archive = is_archive || path.is_dir();
        Ok(Self { path: path.to_owned(), name: name.to_owned(), is_archive, packed: None })
    }

    fn content(&self) -> &Path {
        self.packed.as_ref().map_or(&self.path, NamedTempFile::path)
    }

    fn unreadable(&self) -> impl FnOnce(io::Error) -> Error + use<> {
        Error::local(format!("cannot read {} to send it along", self.path.display()))
    }

    fn pack(&self) -> io::Result<NamedTempFile> {
        let file = NamedTempFile::new()?;
        let mut archive = tar::Builder::new(BufWriter::new(file.as_file()));
        // An interpreter finds its library by where its link leads.
        archive.follow_symlinks(self.name != PYTHON_ENVIRONMENT);
        archive.sparse(false);
        archive.append_dir_all(".", &self.path)?;
        archive.into_inner()?.flush()?;
        Ok(file)
    }
}

/// All that goes along with a job and is not in its description yet.
pub struct SideFiles(Vec<SideFile>);

impl SideFiles {
    /// These files, each once.
    pub fn new(mut all: Vec<SideFile>) -> Self {
        // One script may be given for the mapper and again for the reducer.
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all.dedup_by(|a, b| (&a.name, &a.path, a.is_archive) == (&b.name, &b.path, b.is_archive));
        Self(all)
    }

    /// Whether the commands find one under this name.
    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|file| file.name == name)
    }

    /// The name under which the commands find the plain file with this path.
    pub fn name_of(&self, path: &Path) -> Option<&str> {
        let is_meant = |file: &&SideFile| {
            !file.is_archive && file.path.strip_prefix(".").unwrap_or(&file.path) == path
        };
        self.0.iter().find(is_meant).map(|file| file.name.as_str())
    }

    /// Makes links to those that are on this machine, under the names that tasks know them by.
    pub(crate) fn link_into(&self, folder: &Path) -> Result<()> {
        for file in &self.0 {
            let Ok(real) = file.path.canonicalize() else { continue };
            let work = format!("cannot send {} along as {}", file.path.display(), file.name);
            std::os::unix::fs::symlink(real, folder.join(&file.name))
                .map_err(Error::local(work))?;
        }
        Ok(())
    }

    /// Packs folders, and moves small files into the description.
    ///
    /// # Errors
    /// When one cannot be read.
    pub fn prepare(&mut self, spec: &mut JobDefinition) -> Result<()> {
        let mut left = SHIPPED_BYTES_MAX as u64 - ROOM_BYTES;
        for mut file in std::mem::take(&mut self.0) {
            match file.path.metadata() {
                Ok(found) if found.is_dir() => {
                    file.packed = Some(file.pack().map_err(file.unreadable())?)
                }
                Ok(found) if !file.is_archive && found.len() <= left => {
                    left -= found.len();
                    let content = std::fs::read(&file.path).map_err(file.unreadable())?;
                    spec.files.push(ShippedFile { name: file.name, content: content.into() });
                    continue;
                }
                _ => {}
            }
            self.0.push(file);
        }
        let mut flags = JobSettings::default();
        let archives = self.0.iter().filter(|file| file.is_archive);
        flags.archives = archives.map(|file| file.name.clone()).collect();
        spec.settings.archives.extend_from_slice(&flags.archives);
        if self.has(PYTHON_ENVIRONMENT) {
            flags.python_environment = Some(PYTHON_ENVIRONMENT.to_owned());
            spec.settings.python_environment.clone_from(&flags.python_environment);
        }
        // An archive may be the job's first setting, with which the variables of the others begin to count.
        spec.adopt_setting_variables(&flags)?;
        Ok(())
    }

    /// Adds them to a job that runs on this machine, and that has to end before they are dropped.
    ///
    /// # Errors
    /// When one cannot be read.
    pub fn add_local(&self, spec: &mut JobDefinition) -> Result<()> {
        for file in &self.0 {
            let real = file.content().canonicalize().map_err(file.unreadable())?;
            let etag = local_etag(&real).map_err(file.unreadable())?;
            let Some(real) = real.to_str() else {
                return Error::unfit(format!("{} is not UTF-8", real.display()));
            };
            spec.add_side_file(&file.name, real, &etag);
        }
        Ok(())
    }

    /// Adds them to a job of the cluster: those that it has already, and those of this machine.
    ///
    /// # Errors
    /// When one is in neither place, or cannot be stored.
    pub async fn add(
        &self,
        spec: &mut JobDefinition,
        files: &Files,
        observer: Arc<dyn Observer>,
    ) -> Result<Option<Staged>> {
        let (here, stored): (Vec<_>, Vec<_>) = self.0.iter().partition(|file| file.path.exists());
        for SideFile { path, name, .. } in stored {
            let (stored, etag) = find_stored(files, path).await?;
            spec.add_side_file(name, &stored.to_string(), &etag);
        }
        if here.is_empty() {
            return Ok(None);
        }
        let output: FilePath = spec.output.parse()?;
        let parent =
            output.key().trim_end_matches('/').rsplit_once('/').map_or("", |split| split.0);
        let slash = if parent.is_empty() { "" } else { "/" };
        let key = format!("{parent}{slash}_temporary/files-{:016x}/", rand::random::<u64>());
        let folder = FilePath::new(output.bucket(), &key)?;
        let staged = Staged { files: files.clone(), folder, observer };
        for file in here {
            if let Err(error) = store(&staged, spec, file).await {
                staged.remove().await;
                return Err(Error::Transfer(
                    format!("cannot store {}", file.path.display()),
                    error,
                ));
            }
        }
        Ok(Some(staged))
    }
}

/// The file of the cluster that a path names or leads to, with its ETag.
async fn find_stored(files: &Files, path: &Path) -> Result<(FilePath, String)> {
    let missing =
        format!("there is no file {} to send along, here or in the cluster", path.display());
    let mut text = transfer::paths::without_scheme(path.to_str().unwrap_or_default()).to_owned();
    transfer::paths::mend_slashes(files, &mut text).await;
    let Ok(mut stored) = text.parse::<FilePath>() else { return Error::unfit(missing) };
    let search = async {
        let mut info = files.stat(stored.bucket(), stored.key()).await?;
        if is_symlink(&info.attributes) {
            stored = transfer::links::follow_to_file(files, &stored).await?;
            info = files.stat(stored.bucket(), stored.key()).await?;
        }
        Ok((stored, info.etag))
    };
    search.await.map_err(|error| Error::Transfer(missing, error))
}

async fn store(
    staged: &Staged,
    spec: &mut JobDefinition,
    file: &SideFile,
) -> std::result::Result<(), transfer::Error> {
    let target = staged.folder.join(&file.name)?;
    let content = tokio::fs::File::open(file.content()).await;
    let content = content.map_err(|error| transfer::Error::Stream("read it", error))?;
    let info = transfer::upload(&staged.files, content, &target, &*staged.observer).await?;
    spec.add_side_file(&file.name, &target.to_string(), &info.etag);
    Ok(())
}
