//! Symbolic links in a job's input. They are followed within their bucket, and only to what the job's owner may read.

use std::collections::BTreeSet;

use onefold_authz::{Denial, Resource};
use onefold_files::symlinks::{self, Followed, LinkError};
use onefold_files::{FilePath, FileSystem, FilesError};

use super::output::OutputFolder;
use super::select::{Selection, check_link_count, survey};
use crate::api::{JobDefinition, MapReduceError, Note, Warnings};
use crate::attempt::Rights;

/// All that one input path leads to.
pub(super) struct Reach {
    /// Its own selection, and then the targets of its links.
    pub(super) selections: Vec<Selection>,
    links: BTreeSet<String>,
}

impl Reach {
    /// Whether a file is read for the selection of this number. One input path reads nothing twice.
    pub(super) fn reads(&self, selection: usize, key: &str) -> bool {
        let first = self.selections.iter().position(|other| other.selects(key));
        first == Some(selection) && !self.links.contains(key)
    }
}

/// Follows the links of one job.
pub(super) struct LinkFollower<'a> {
    pub(super) files: &'a dyn FileSystem,
    pub(super) spec: &'a JobDefinition,
    pub(super) output: &'a OutputFolder,
    /// None on a plain cluster.
    pub(super) rights: Option<Rights>,
}

impl LinkFollower<'_> {
    /// Where a selection leads that has these links.
    pub(super) async fn reach(
        &self,
        selection: Selection,
        mut links: Vec<String>,
        notes: &mut Warnings,
    ) -> Result<Reach, MapReduceError> {
        let bucket = selection.bucket.clone();
        let named = selection.is_file().then(|| selection.prefix.clone());
        let mut reach =
            Reach { selections: vec![selection], links: BTreeSet::from_iter(links.clone()) };
        let mut targets = BTreeSet::new();
        links.reverse();
        while let Some(key) = links.pop() {
            let link = FilePath::existing(&bucket, &key);
            let is_named = named == Some(key);
            let refused = |why: String| {
                MapReduceError::invalid(format!(
                    "its input {link} is a link that cannot be followed: {why}"
                ))
            };
            let target = match symlinks::follow(self.files, &link, |path| self.may_read(path)).await
            {
                Ok(Followed::File(path, _) | Followed::Folder(path)) => path,
                Err(LinkError::Dangling | LinkError::Circular) if !is_named => {
                    Note::NoFile.add(notes, &link.to_string());
                    continue;
                }
                Err(LinkError::Files(FilesError::Invalid { reason })) => {
                    return Err(refused(reason));
                }
                Err(LinkError::Files(error)) => return Err(error.into()),
                Err(error) => return Err(refused(error.to_string())),
            };
            if is_named && self.output.holds(&bucket, target.key()) {
                return Err(refused("it leads into the output; write somewhere else".to_owned()));
            }
            let selection = [Selection::exactly(&target)];
            if !targets.insert(target) {
                continue;
            }
            let further = survey(self.files, &selection, self.spec, self.output, notes).await?;
            links.extend(
                further.into_iter().flatten().filter(|key| reach.links.insert(key.clone())),
            );
            check_link_count(reach.links.len())?;
            reach.selections.extend(selection);
        }
        Ok(reach)
    }

    async fn may_read(&self, path: FilePath) -> Result<(), FilesError> {
        let Some(rights) = &self.rights else { return Ok(()) };
        let resource = if path.is_directory() {
            Resource::Files { bucket: path.bucket(), prefix: path.key() }
        } else {
            Resource::File { bucket: path.bucket(), key: path.key() }
        };
        rights.authorize_read(resource).await.map_err(|denial| match denial {
            Denial::Denied(_) => FilesError::Invalid { reason: denial.to_string() },
            Denial::Unavailable(reason) => FilesError::Unavailable { reason },
        })
    }
}
