//! Files, folders and archives that go along with a job: small ones within its description, others as files of the cluster.

use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use onefold_files::posix::is_symlink;
use onefold_files::{FilePath, FileSystem, Removal};
use onefold_mapreduce::limits::SHIPPED_BYTES_MAX;
use onefold_mapreduce::{JobDefinition, JobSettings, ShippedFile, local_etag};
use onefold_transfer as transfer;
use tempfile::NamedTempFile;

use super::RunArgs;
use super::words::quote;
use crate::fs::uri;

/// What the commands find a Python environment as.
pub(super) const PYTHON_ENVIRONMENT: &str = ".python-env";

/// Bytes left for the names and the rest of the description.
const ROOM_BYTES: u64 = 64 << 10;

/// Where files lie that were stored for one job. The coordinator removes them when the job has ended.
pub struct Staged {
    files: Arc<dyn FileSystem>,
    folder: FilePath,
}

impl Staged {
    /// Removes them because no job will.
    pub async fn remove(self) {
        let removed =
            self.files.remove_tree(self.folder.bucket(), self.folder.key(), Removal::Final);
        if let Err(error) = removed.await {
            eprintln!("warning: {} was not removed: {error}", self.folder);
        }
    }
}

/// One thing to send along.
struct SideFile {
    /// Of this machine, or else of the cluster.
    path: PathBuf,
    /// What the commands find it as.
    name: String,
    is_archive: bool,
    /// The archive that was made of a folder.
    packed: Option<NamedTempFile>,
}

impl SideFile {
    /// Reads `PATH` or `PATH#NAME`.
    fn parse(typed: &Path, is_archive: bool) -> anyhow::Result<Self> {
        let (path, name) = match typed.to_str().filter(|_| !typed.exists()) {
            Some(text) => {
                let (path, name) =
                    text.rsplit_once('#').map_or((text, None), |it| (it.0, Some(it.1)));
                (Path::new(uri::local(path).unwrap_or(path)), name)
            }
            None => (typed, None),
        };
        let name = name
            .or_else(|| path.file_name()?.to_str())
            .filter(|name| !name.is_empty() && !name.contains(['\t', '\n', '\r', '/']));
        let name =
            name.with_context(|| format!("{typed:?} has no usable name; write PATH#NAME"))?;
        ensure!(
            !path.exists() || path.is_file() || path.is_dir(),
            "{typed:?} is a pipe or a device; write it into a file first"
        );
        Ok(Self {
            path: path.to_owned(),
            name: name.to_owned(),
            is_archive: is_archive || path.is_dir(),
            packed: None,
        })
    }

    fn content(&self) -> &Path {
        self.packed.as_ref().map_or(&self.path, NamedTempFile::path)
    }

    fn unreadable(&self) -> String {
        format!("cannot read {} to send it along", self.path.display())
    }

    fn pack(&self) -> std::io::Result<NamedTempFile> {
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
pub(super) struct SideFiles(Vec<SideFile>);

impl SideFiles {
    pub(super) fn of(arguments: &RunArgs) -> anyhow::Result<Self> {
        let files =
            arguments.file.iter().chain(&arguments.files).map(|it| SideFile::parse(it, false));
        let archives = arguments.archives.iter().map(|it| SideFile::parse(it, true));
        let python = arguments.python_env.iter().map(|it| {
            Ok(SideFile { name: PYTHON_ENVIRONMENT.to_owned(), ..SideFile::parse(it, true)? })
        });
        let module =
            arguments.module().or(arguments.python_file()).map(|it| SideFile::parse(it, false));
        let mut all = files
            .chain(module)
            .chain(archives)
            .chain(python)
            .collect::<anyhow::Result<Vec<_>>>()?;
        // One script may be given for the mapper and again for the reducer.
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all.dedup_by(|a, b| (&a.name, &a.path, a.is_archive) == (&b.name, &b.path, b.is_archive));
        Ok(Self(all))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|file| file.name == name)
    }

    /// A command whose program or script is named by its path on this machine, as it has to be on a node.
    pub(super) fn by_name(&self, line: &str, is_hadoop: bool) -> String {
        let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let is_interpreted = words[0].rsplit('/').next().is_some_and(is_interpreter);
        let script = words.iter().skip(1).position(|word| !word.starts_with('-'));
        let script = script.filter(|_| is_interpreted).map(|at| at + 1);
        for at in [0].into_iter().chain(script) {
            let typed = Path::new(words[at].trim_start_matches("./"));
            let is_meant = |file: &&SideFile| {
                !file.is_archive && file.path.strip_prefix(".").unwrap_or(&file.path) == typed
            };
            // Only Hadoop prefers a file that was sent along to an installed program of its name.
            if let Some(file) = self.0.iter().find(is_meant)
                && (is_hadoop || words[at].contains('/'))
            {
                words[at] = quote(&format!("./{}", file.name));
            }
        }
        words.join(" ")
    }

    /// Makes links to those that are on this machine, under the names that tasks know them by.
    pub(super) fn link_into(&self, folder: &Path) -> anyhow::Result<()> {
        for file in &self.0 {
            let Ok(real) = file.path.canonicalize() else { continue };
            std::os::unix::fs::symlink(real, folder.join(&file.name)).with_context(|| {
                format!("cannot send {} along as {}", file.path.display(), file.name)
            })?;
        }
        Ok(())
    }

    /// Packs folders, and moves small files into the description.
    pub(super) fn prepare(&mut self, spec: &mut JobDefinition) -> anyhow::Result<()> {
        let mut left = SHIPPED_BYTES_MAX as u64 - ROOM_BYTES;
        for mut file in std::mem::take(&mut self.0) {
            match file.path.metadata() {
                Ok(it) if it.is_dir() => {
                    file.packed = Some(file.pack().with_context(|| file.unreadable())?)
                }
                Ok(it) if !file.is_archive && it.len() <= left => {
                    left -= it.len();
                    let content = std::fs::read(&file.path).with_context(|| file.unreadable())?;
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
    pub(super) fn add_local(&self, spec: &mut JobDefinition) -> anyhow::Result<()> {
        for file in &self.0 {
            let real = file.content().canonicalize().with_context(|| file.unreadable())?;
            let etag = local_etag(&real).with_context(|| file.unreadable())?;
            let real = real.to_str().with_context(|| format!("{} is not UTF-8", real.display()))?;
            spec.add_side_file(&file.name, real, &etag);
        }
        Ok(())
    }

    /// Adds them to a job of the cluster: those that it has already, and those of this machine.
    pub(super) async fn add(
        &self,
        spec: &mut JobDefinition,
        files: &Arc<dyn FileSystem>,
    ) -> anyhow::Result<Option<Staged>> {
        let (here, stored): (Vec<_>, Vec<_>) = self.0.iter().partition(|it| it.path.exists());
        for SideFile { path, name, .. } in stored {
            let missing = || {
                format!("there is no file {} to send along, here or in the cluster", path.display())
            };
            let mut stored = uri::without_scheme(path.to_str().with_context(missing)?).to_owned();
            uri::mend_slashes(files, &mut stored).await;
            let mut stored = stored.parse::<FilePath>().ok().with_context(missing)?;
            let mut info = files.stat(stored.bucket(), stored.key()).await.with_context(missing)?;
            if is_symlink(&info.attributes) {
                stored = transfer::links::follow_to_file(files, &stored).await?;
                info = files.stat(stored.bucket(), stored.key()).await.with_context(missing)?;
            }
            spec.add_side_file(name, &stored.to_string(), &info.etag);
        }
        if here.is_empty() {
            return Ok(None);
        }
        let output: FilePath = spec.output.parse()?;
        let parent =
            output.key().trim_end_matches('/').rsplit_once('/').map_or("", |split| split.0);
        let slash = if parent.is_empty() { "" } else { "/" };
        let key = format!("{parent}{slash}_temporary/files-{:016x}/", rand::random::<u64>());
        let staged = Staged { files: files.clone(), folder: FilePath::new(output.bucket(), &key)? };
        for file in here {
            if let Err(error) = store(&staged, spec, file).await {
                staged.remove().await;
                return Err(error.context(format!("cannot store {}", file.path.display())));
            }
        }
        Ok(Some(staged))
    }
}

fn is_interpreter(program: &str) -> bool {
    program.starts_with("python")
        || ["Rscript", "awk", "bash", "node", "perl", "php", "ruby", "sh"].contains(&program)
}

async fn store(staged: &Staged, spec: &mut JobDefinition, file: &SideFile) -> anyhow::Result<()> {
    let target = staged.folder.join(&file.name)?;
    let info = transfer::upload(
        &staged.files,
        tokio::fs::File::open(file.content()).await?,
        &target,
        &*crate::observer::terminal(),
    )
    .await?;
    spec.add_side_file(&file.name, &target.to_string(), &info.etag);
    Ok(())
}
