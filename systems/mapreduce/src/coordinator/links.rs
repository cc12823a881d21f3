//! Symbolic links in a job's input. They are followed within their bucket, and only to what the job's owner may read.

use std::collections::BTreeSet;

use onefold_authz::{Denial, Resource};
use onefold_files::posix::is_symlink;
use onefold_files::symlinks::{self, Followed, LINKS_MAX, LinkError};
use onefold_files::{FilePath, FileSystem, FilesError};

use super::output::OutputFolder;
use super::select::{Findings, Link, Selection, check_link_count, find_files, survey};
use crate::api::{JobDefinition, MapReduceError, Note};
use crate::attempt::Rights;
use crate::input::pattern::WILDCARDS;

/// Refuses an input path that leads nowhere. What lies behind a link is looked at later, with the job's rights.
pub(crate) async fn check_input(
    files: &dyn FileSystem,
    input: &str,
    output: &OutputFolder,
) -> Result<(), MapReduceError> {
    let found = find_files(files, input, output).await;
    let is_missing = matches!(found, Err(MapReduceError::NoInput { .. }));
    if is_missing && link_within(files, input).await?.is_some() {
        return Ok(());
    }
    found.map(drop)
}

/// The first folder of a path that is a link, and the rest of the path.
async fn link_within(
    files: &dyn FileSystem,
    input: &str,
) -> Result<Option<(FilePath, String)>, FilesError> {
    let path: FilePath = input.parse()?;
    let key = path.key();
    for (slash, _) in key.match_indices('/').filter(|(slash, _)| *slash > 0) {
        match files.stat(path.bucket(), &key[..slash]).await {
            Ok(info) if is_symlink(&info.attributes) => {
                let link = FilePath::existing(path.bucket(), &key[..slash]);
                return Ok(Some((link, key[slash + 1..].to_owned())));
            }
            Ok(_) | Err(FilesError::NoSuchKey { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(None)
}

fn not_followed(link: &FilePath, error: LinkError) -> MapReduceError {
    match error {
        LinkError::Files(FilesError::Invalid { reason }) => refused(link, &reason),
        LinkError::Files(error) => error.into(),
        other => refused(link, &other.to_string()),
    }
}

fn refused(link: &FilePath, why: &str) -> MapReduceError {
    MapReduceError::invalid(format!("its input {link} is a link that cannot be followed: {why}"))
}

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
    /// What an input path means, whose folders may be links.
    pub(super) async fn select(&self, input: &str) -> Result<Selection, MapReduceError> {
        let mut path = input.to_owned();
        for _ in 0..=LINKS_MAX {
            match find_files(self.files, &path, self.output).await {
                Err(MapReduceError::NoInput { .. }) => {}
                found => return found,
            }
            let Some((link, rest)) = link_within(self.files, &path).await? else { break };
            let followed = self.follow(&link).await.map_err(|error| not_followed(&link, error))?;
            let Followed::Folder(folder) = followed else { break };
            // Taken for a pattern, its name could match folders that nobody has authorized.
            if folder.key().contains(WILDCARDS) {
                return Err(refused(
                    &link,
                    "the name of its target has wildcards; name the target",
                ));
            }
            path = format!("/{}/{}{rest}", folder.bucket(), folder.key());
        }
        Err(MapReduceError::NoInput { path: input.to_owned() })
    }

    /// Where a selection leads that has these links.
    pub(super) async fn reach(
        &self,
        selection: Selection,
        mut links: Vec<Link>,
        findings: &mut Findings,
    ) -> Result<Reach, MapReduceError> {
        let bucket = selection.bucket.clone();
        let named = selection.is_file().then(|| selection.prefix.clone());
        let mut reach = Reach { selections: vec![selection], links: BTreeSet::new() };
        let mut followed = BTreeSet::new();
        let mut targets = BTreeSet::new();
        links.reverse();
        while let Some(Link { key, rest }) = links.pop() {
            // All rests are ends of one pattern, so their lengths tell them apart.
            if !followed.insert((key.clone(), rest.len())) {
                continue;
            }
            check_link_count(followed.len())?;
            let link = FilePath::existing(&bucket, &key);
            let is_named = named.as_ref() == Some(&key);
            reach.links.insert(key);
            let target = match self.follow(&link).await {
                Ok(Followed::File(..)) if !rest.is_empty() => continue,
                Ok(Followed::File(path, _) | Followed::Folder(path)) => path,
                Err(error) => {
                    let is_harmless = match error {
                        LinkError::Dangling | LinkError::Circular => !is_named,
                        LinkError::Files(_) => false,
                        _ => !rest.is_empty(),
                    };
                    if !is_harmless {
                        return Err(not_followed(&link, error));
                    }
                    Note::NoFile.add(&mut findings.notes, &link.to_string());
                    continue;
                }
            };
            if is_named && self.output.holds(&bucket, target.key()) {
                return Err(refused(&link, "it leads into the output; write somewhere else"));
            }
            if !targets.insert((target.clone(), rest.len())) {
                continue;
            }
            let selection = if rest.is_empty() {
                [Selection::exactly(&target)]
            } else {
                [Selection::matching(&target, rest)]
            };
            let further = survey(self.files, &selection, self.spec, self.output, findings).await?;
            links.extend(further.into_iter().flatten());
            reach.selections.extend(selection);
        }
        Ok(reach)
    }

    async fn follow(&self, link: &FilePath) -> Result<Followed, LinkError> {
        symlinks::follow(self.files, link, |path| self.may_read(path)).await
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
