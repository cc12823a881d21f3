//! The output folder of a job on this machine. It is written beside its place and put there at the end,
//! in one step: until then, what was there before stays as it was.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::files::size_and_etag;
use super::layouts::LayoutFinder;
use super::load::{adopt_spellings, latest_file, link_kept};
use super::scratch::ScratchFolder;
use crate::api::{FileRange, JobDefinition, Load, MapReduceError};
use crate::attempt::{NO_ROWS_NAME, SKIPPED_PREFIX, name_without_rows, skipped_name, stamped_name};
use crate::hive::NumericColumns;
use crate::input::{ResultNames, check_joinable};
use crate::output::renames;
use crate::timing::wall_clock;

/// The folder of an output in the making where attempts write.
const TEMPORARY: &str = "_temporary";

/// Where a job's output is to be.
#[derive(Debug)]
pub(super) struct Place {
    /// The folder, without links.
    pub(super) folder: PathBuf,
    exists: bool,
    /// The latest file of the table that the job loads.
    pub(super) loaded: Option<FileRange>,
}

impl Place {
    /// Finds out whether a job may write there, and touches nothing.
    pub(super) fn check(spec: &JobDefinition) -> Result<Self, MapReduceError> {
        let asked = Path::new(&spec.output);
        let unusable = |error: io::Error| {
            let shown = &spec.output;
            MapReduceError::invalid(format!("its output {shown} cannot be used: {error}"))
        };
        if asked.exists() && spec.settings.load.is_some() {
            let folder = asked.canonicalize().map_err(unusable)?;
            let path = format!("{}/", folder.display());
            LayoutFinder::default().above(&path).check_output(&path)?;
            let mut loaded = None;
            if let Some((_, latest)) = latest_file(&folder).map_err(unusable)? {
                let within = latest.strip_prefix(&folder).unwrap_or(&latest);
                check_joinable(spec, &within.to_string_lossy())?;
                let (length, etag) = size_and_etag(&latest).map_err(unusable)?;
                let file = latest.to_string_lossy().into_owned();
                loaded = Some(FileRange { file, etag, offset: 0, length });
            }
            return Ok(Self { folder, exists: true, loaded });
        }
        if asked.exists() {
            if !spec.overwrite {
                return Err(MapReduceError::OutputExists { path: spec.output.clone() });
            }
            let folder = asked.canonicalize().map_err(unusable)?;
            check_replaceable(&folder, &spec.output)?;
            return Ok(Self { folder, exists: true, loaded: None });
        }
        let folder = resolve(&std::path::absolute(asked).map_err(unusable)?);
        Ok(Self { folder, exists: false, loaded: None })
    }
}

/// A path that does not exist yet, without the links that lead to what exists of it.
fn resolve(path: &Path) -> PathBuf {
    match (path.canonicalize(), path.parent(), path.file_name()) {
        (Ok(real), ..) => real,
        (Err(_), Some(parent), Some(name)) => resolve(parent).join(name),
        _ => path.to_owned(),
    }
}

/// Refuses to replace what no job wrote: this is somebody's disk.
fn check_replaceable(folder: &Path, shown: &str) -> Result<(), MapReduceError> {
    let refuse = |what: String| {
        Err(MapReduceError::invalid(format!(
            "its output {shown} {what}, which no job wrote; write somewhere else, or remove it \
             yourself"
        )))
    };
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) => return refuse(format!("is not a directory that can be read ({error})")),
    };
    let mut names = ResultNames::default();
    for entry in entries.flatten() {
        let slash = if entry.path().is_dir() { "/" } else { "" };
        let name = format!("{}{slash}", entry.file_name().to_string_lossy());
        if let Err(foreign) = names.add(&name) {
            return refuse(format!("contains {foreign}"));
        }
    }
    if names.are_result() { Ok(()) } else { refuse("has no _SUCCESS".to_owned()) }
}

/// An output in the making. It is gone when it is dropped before it has succeeded.
#[derive(Debug)]
pub(super) struct Output {
    place: Place,
    making: PathBuf,
    /// Removes what was not finished, or what stood in the place before.
    _scratch: ScratchFolder,
    /// Tells its files from those of other jobs.
    stamp: String,
}

impl Output {
    /// Makes a hidden folder beside the place.
    pub(super) fn create(place: Place, spec: &JobDefinition) -> Result<Self, MapReduceError> {
        let name = place.folder.file_name().unwrap_or_default().to_string_lossy();
        let making = format!(".{name}.{:016x}", rand::random::<u64>());
        let making = place.folder.with_file_name(making);
        let scratch = ScratchFolder::at(making.clone());
        let checkpoints = spec.checkpoint_folder().map_or(Ok(()), fs::create_dir_all);
        checkpoints.and_then(|()| fs::create_dir_all(making.join(TEMPORARY))).map_err(|error| {
            let shown = place.folder.display();
            MapReduceError::invalid(format!("its output {shown} cannot be created: {error}"))
        })?;
        let stamp = format!("{}-{}", wall_clock().get(), rand::random::<u16>());
        Ok(Self { place, making, _scratch: scratch, stamp })
    }

    /// Where attempts write.
    pub(super) fn temporary(&self) -> PathBuf {
        self.making.join(TEMPORARY)
    }

    /// Gives an attempt's files their final names.
    pub(super) fn commit(
        &self,
        spec: &JobDefinition,
        temporary: &str,
        name: &str,
    ) -> io::Result<()> {
        let name = &stamped_name(spec, name, &self.stamp);
        if spec.settings.output_folders.is_none() {
            return self.rename(temporary, name);
        }
        for (from, to) in renames(&fs::read(self.temporary().join(temporary))?, temporary, name) {
            fs::create_dir_all(self.making.join(&to).with_file_name(""))?;
            self.rename(&from, &to)?;
        }
        Ok(())
    }

    fn rename(&self, temporary: &str, name: &str) -> io::Result<()> {
        fs::rename(self.temporary().join(temporary), self.making.join(name))
    }

    /// Marks the output as complete and puts it into its place. What it replaces is removed.
    pub(super) fn succeed(&self, spec: &JobDefinition) -> io::Result<()> {
        self.gather_skipped(spec)?;
        if spec.drops_empty_parts() {
            self.drop_empty_parts(spec)?;
        }
        let numeric = match fs::read(self.temporary().join(NumericColumns::FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => NumericColumns::default(),
            read => NumericColumns::decode(&read?),
        };
        fs::remove_dir_all(self.temporary())?;
        fs::write(self.making.join("_SUCCESS"), b"")?;
        match spec.settings.load {
            Some(load) => self.join_table(spec, load, &numeric)?,
            None => self.put_in_place(self.place.exists)?,
        }
        if let Some(folder) = spec.finished_checkpoint_folder()
            && let Err(error) = fs::remove_dir_all(&folder)
        {
            tracing::warn!(folder, %error, "checkpoints were not removed");
        }
        onefold_disk::sync_folder(&self.place.folder.join(".."))
    }

    /// Moves what the job and the steps before it have skipped into its result.
    fn gather_skipped(&self, spec: &JobDefinition) -> io::Result<()> {
        for name in skipped_files(&self.temporary())? {
            self.rename(&name, &stamped_name(spec, &skipped_name(spec, &name), &self.stamp))?;
        }
        for folder in spec.earlier_results().iter().map(Path::new) {
            for name in skipped_files(folder)? {
                // The results between steps may be on another disk.
                fs::copy(
                    folder.join(&name),
                    self.making.join(stamped_name(spec, &name, &self.stamp)),
                )?;
                fs::remove_file(folder.join(name))?;
            }
        }
        Ok(())
    }

    fn drop_empty_parts(&self, spec: &JobDefinition) -> io::Result<()> {
        let mut has_rows = false;
        for entry in fs::read_dir(&self.making)? {
            let entry = entry?;
            if !entry.file_type()?.is_file() {
                continue;
            }
            if entry.metadata()?.len() == 0 {
                fs::remove_file(entry.path())?;
            } else {
                has_rows = true;
            }
        }
        let has_columns = self.temporary().join(NO_ROWS_NAME).exists();
        let name = name_without_rows(spec).filter(|_| has_columns && !has_rows);
        name.map_or(Ok(()), |name| self.rename(NO_ROWS_NAME, &name))
    }

    fn join_table(
        &self,
        spec: &JobDefinition,
        load: Load,
        numeric: &NumericColumns,
    ) -> io::Result<()> {
        // Two loads that end together would each leave out the files of the other.
        let parent = fs::File::open(self.making.join(".."))?;
        parent.lock()?;
        let exists = self.place.folder.exists();
        if exists {
            let depth = (load == Load::OverwritePartitions).then(|| spec.partition_columns().len());
            adopt_spellings(&self.place.folder, &self.making, load, numeric)?;
            link_kept(&self.place.folder, &self.making, depth)?;
        }
        self.put_in_place(exists)
    }

    fn put_in_place(&self, replaces: bool) -> io::Result<()> {
        // A power loss must leave the former output or all of this one.
        onefold_disk::sync_folder_tree(&self.making)?;
        let (making, folder) = (&self.making, &self.place.folder);
        if !replaces {
            return fs::rename(making, folder);
        }
        if renameat_with(CWD, making, CWD, folder, RenameFlags::EXCHANGE).is_ok() {
            return Ok(());
        }
        // Not every file system can exchange two folders.
        let aside = making.with_extension("old");
        fs::rename(folder, &aside)?;
        if let Err(error) = fs::rename(making, folder) {
            fs::rename(&aside, folder)?;
            return Err(error);
        }
        fs::rename(&aside, making)
    }
}

fn skipped_files(folder: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        names.extend(entry?.file_name().into_string());
    }
    names.retain(|name| name.starts_with(SKIPPED_PREFIX));
    Ok(names)
}
