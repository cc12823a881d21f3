//! Some consecutive names of the source: which of them differ, and copying those.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::{StreamExt, stream};
use onefold_copy::Observer;
use onefold_files::{CopyOptions, FilePath};

use super::Filter;
use super::difference::{Difference, compare};
use super::listing::{File, Item, Pair};
use super::side::Side;
use crate::aliases::without_clashes;
use crate::fetch::make_folder;
use crate::folders::copy_file;
use crate::{Error, Failures, Fidelity, Files, Found, PARALLEL, Result, Times};

/// A file of the source that takes part.
pub(super) struct Candidate {
    pub(super) name: String,
    pub(super) source: File,
    target: Option<File>,
}

/// The modes of a folder of the source, and of the target's folder of that name.
#[derive(Clone, Copy)]
struct Modes {
    source: u32,
    target: Option<u32>,
}

#[derive(Default)]
pub(super) struct Batch {
    pub(super) files: Vec<Candidate>,
    /// The folders that stand alone in the source, each with whether the target has it so.
    folders: Vec<(String, bool)>,
    /// The modes of all folders that these names are or lie in, even if the filters leave a folder out.
    modes: BTreeMap<String, Modes>,
}

impl Batch {
    pub(super) fn add(&mut self, pair: Pair, filter: Filter<'_>) {
        let Pair { name, source, target, .. } = pair;
        let (target_file, target_folder) = match target {
            Some(Item::File(file)) => (Some(file), None),
            Some(Item::Folder(folder)) => (None, Some(folder)),
            None => (None, None),
        };
        match source {
            Some(Item::File(source)) if filter(&name) => {
                self.files.push(Candidate { name, source, target: target_file });
            }
            Some(Item::Folder(folder)) => {
                if let Some(source) = folder.mode {
                    let target = target_folder.and_then(|folder| folder.mode);
                    self.modes.insert(name.clone(), Modes { source, target });
                }
                if folder.stands_alone && filter(&name) {
                    self.folders
                        .push((name, target_folder.is_some_and(|folder| folder.stands_alone)));
                }
            }
            Some(Item::File(_)) | None => {}
        }
    }

    /// Forgets all but the modes of the folders above the last name, in which the next batch may go on.
    pub(super) fn clear(&mut self, last: &str) {
        self.files.clear();
        self.folders.clear();
        self.modes.retain(|folder, _| last.starts_with(folder));
    }

    /// How each of the files differs from the target's.
    pub(super) async fn compare(&self, files: &Files, checksum: bool) -> Vec<Difference> {
        let comparisons = stream::iter(&self.files)
            .map(|file| compare(files, &file.source, file.target.as_ref(), checksum));
        comparisons.buffered(PARALLEL).collect().await
    }

    /// Copies all its files, and makes the folders that the target lacks.
    pub(super) async fn copy(
        &mut self,
        files: &Files,
        source: &Side,
        target: &Side,
        observer: &Arc<dyn Observer>,
    ) -> Result<()> {
        match (source, target) {
            (Side::Local(_), Side::Remote(to)) => self.upload(files, to, observer.clone()).await,
            (Side::Remote(from), Side::Local(to)) => {
                self.fetch(files, from, to, Failures::new(observer.clone())).await
            }
            (Side::Remote(from), Side::Remote(to)) => {
                self.copy_within(files, from, to, Failures::new(observer.clone())).await
            }
            (Side::Local(_), Side::Local(_)) => unreachable!("one side is the cluster"),
        }
    }

    fn missing_folders(&self) -> impl Iterator<Item = &str> {
        self.folders.iter().filter(|(_, is_there)| !is_there).map(|(name, _)| name.as_str())
    }

    /// The folders with a mode that some names are or lie in, ascending.
    fn modes_above<'a>(
        &'a self,
        folders: impl Iterator<Item = &'a str>,
    ) -> BTreeMap<String, Modes> {
        let mut above = BTreeSet::new();
        for name in folders.chain(self.files.iter().map(|file| file.name.as_str())) {
            let ends = [0].into_iter().chain(name.match_indices('/').map(|(slash, _)| slash + 1));
            above.extend(ends.filter_map(|end| Some(self.modes.get_key_value(&name[..end])?.0)));
        }
        above.into_iter().map(|name| (name.clone(), self.modes[name])).collect()
    }

    async fn upload(
        &self,
        files: &Files,
        to: &FilePath,
        observer: Arc<dyn Observer>,
    ) -> Result<()> {
        let mut found = Found::new(Fidelity::Plain, observer);
        for (name, modes) in self.modes_above(self.missing_folders()) {
            found.folder_modes.push((below(to, &name), modes.source));
        }
        let empty = self.missing_folders().map(|name| below(to, name));
        found.empty.extend(empty.filter(|folder| !folder.is_bucket()));
        for Candidate { name, source, .. } in &self.files {
            let File::Local { path, bytes } = source else { unreachable!("the source is local") };
            let remote = to.join(name)?;
            found.files.push(crate::Pair { local: path.clone(), remote, bytes: *bytes });
        }
        crate::upload_found(files, found).await
    }

    async fn fetch(
        &self,
        files: &Files,
        from: &FilePath,
        to: &std::path::Path,
        mut failures: Failures,
    ) -> Result<()> {
        let mode_of = |name: &str| self.modes.get(name).map(|modes| modes.source);
        make_folder(to, mode_of(""))?;
        let mut folders = BTreeSet::from_iter(self.missing_folders().map(str::to_owned));
        folders.extend(self.modes_above(self.missing_folders()).into_keys());
        for name in folders {
            if let Err(error) = make_folder(&to.join(&name), mode_of(&name)) {
                failures.note(error)?;
            }
        }
        let mut pairs = Vec::new();
        for Candidate { name, source, .. } in &self.files {
            let File::Remote { path, info } = source else { unreachable!("the source is remote") };
            let local = to.join(name);
            pairs.push(crate::Pair { local, remote: path.clone(), bytes: info.size });
        }
        let pairs = without_clashes(files, from, to, pairs, &mut failures).await?;
        crate::fetch_pairs(files, pairs, Times::Kept, failures).await
    }

    /// A folder has its mode and owner before anything is in it. A target that has a mode keeps it.
    async fn copy_within(
        &mut self,
        files: &Files,
        from: &FilePath,
        to: &FilePath,
        failures: Failures,
    ) -> Result<()> {
        let mut markers = BTreeSet::from_iter(self.missing_folders().map(str::to_owned));
        for (name, modes) in self.modes_above(self.folders.iter().map(|(name, _)| name.as_str())) {
            if modes.target.is_none_or(|mode| mode != modes.source && !name.is_empty()) {
                markers.insert(name);
            }
        }
        for name in markers.iter().filter(|name| !below(to, name).is_bucket()) {
            let marker = below(from, name);
            let copied = files.copy(&marker, &below(to, name), CopyOptions::default()).await;
            copied.map_err(|error| Error::from(error).during(format!("cannot copy {marker}")))?;
            if let Some(modes) = self.modes.get_mut(name) {
                modes.target = Some(modes.source);
            }
        }
        let copies = self.files.iter().map(|Candidate { name, .. }| async move {
            copy_file(files, &below(from, name), &to.join(name)?).await
        });
        failures.attempt_all(copies).await
    }
}

/// The place of a name, which is empty for the folder itself.
fn below(folder: &FilePath, name: &str) -> FilePath {
    FilePath::existing(folder.bucket(), &format!("{}{name}", folder.key()))
}
