//! The two folders of a comparison: in the cluster, or here.

use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use futures::TryStreamExt;
use onefold_files::posix::mode_of;
use onefold_files::{FileInfo, FilePath, FilesError};

use super::{Item, Tree};
use crate::fs::Files;
use crate::fs::paths::{as_folder, file_exists};
use crate::transfer::links::{self, Entry};
use crate::transfer::{self, Failures, Fidelity, Found, Pair};

/// A folder.
pub(super) enum Side {
    Local(PathBuf),
    /// Its key is empty or ends in `/`.
    Remote(FilePath),
}

/// What a path is as far as its form tells.
enum Form {
    Local(PathBuf),
    Remote(FilePath),
    /// `/data/in` may be in the bucket `data`, or here.
    Either(String),
}

fn form(text: &str) -> anyhow::Result<Form> {
    if let Some(path) = text.strip_prefix("file:") {
        return Ok(Form::Local(path.strip_prefix("//").unwrap_or(path).into()));
    }
    if let Some((_, path)) = crate::fs::uri::split_scheme(text) {
        return Ok(Form::Remote(as_folder(&path.parse()?)?));
    }
    Ok(if text.starts_with('/') { Form::Either(text.to_owned()) } else { Form::Local(text.into()) })
}

/// Finds out which side is what.
pub(super) async fn both(
    files: &Files,
    source: &str,
    target: &str,
) -> anyhow::Result<(Side, Side)> {
    let sides = match (form(source)?, form(target)?) {
        (Form::Local(source), Form::Either(target)) => (Side::Local(source), remote(&target)?),
        (Form::Either(source), Form::Local(target)) => (remote(&source)?, Side::Local(target)),
        (source, target) => (decide(files, source).await?, decide(files, target).await?),
    };
    if let (Side::Local(source), Side::Local(target)) = &sides {
        bail!(
            "{} and {} are both here; one side is /BUCKET/FOLDER in the cluster",
            source.display(),
            target.display()
        );
    }
    if let (Side::Remote(source), Side::Remote(target)) = &sides {
        let is_same_bucket = source.bucket() == target.bucket();
        let overlap =
            source.key().starts_with(target.key()) || target.key().starts_with(source.key());
        ensure!(!(is_same_bucket && overlap), "{source} and {target} lie in each other");
    }
    Ok(sides)
}

fn remote(text: &str) -> anyhow::Result<Side> {
    Ok(Side::Remote(as_folder(&text.parse()?)?))
}

async fn decide(files: &Files, form: Form) -> anyhow::Result<Side> {
    let text = match form {
        Form::Local(path) => return Ok(Side::Local(path)),
        Form::Remote(path) => return Ok(Side::Remote(path)),
        Form::Either(text) => text,
    };
    let path = PathBuf::from(&text);
    let is_here = path.exists()
        || path.parent().is_some_and(|above| above.parent().is_some() && above.exists());
    let is_there = match text.parse::<FilePath>() {
        Ok(path) => match files.head_bucket(path.bucket()).await {
            Ok(_) => true,
            Err(FilesError::NoSuchBucket { .. }) => false,
            Err(error) => return Err(error.into()),
        },
        Err(_) => false,
    };
    match (is_here, is_there) {
        (true, false) => Ok(Side::Local(path)),
        (false, true) => remote(&text),
        (true, true) => {
            bail!("{text} is here and in the cluster; write file://{text} or s3:/{text}")
        }
        (false, false) => bail!("there is no bucket for {text}, and no such folder here"),
    }
}

impl Side {
    /// How a file below it is shown.
    pub(super) fn show(&self, name: &str) -> String {
        match self {
            Self::Local(folder) => folder.join(name).display().to_string(),
            Self::Remote(folder) => format!("{folder}{name}"),
        }
    }

    /// What is below it, and must be there.
    pub(super) async fn read(&self, files: &Files, other: &Self) -> anyhow::Result<Tree> {
        match self {
            Self::Local(folder) => {
                let metadata = std::fs::metadata(folder);
                let metadata =
                    metadata.with_context(|| format!("cannot read {}", folder.display()))?;
                ensure!(metadata.is_dir(), "{} is a file; store it with put", folder.display());
            }
            Self::Remote(folder) if !folder.is_bucket() => {
                let file = FilePath::new(folder.bucket(), folder.key().trim_end_matches('/'))?;
                let is_folder = crate::fs::paths::folder_exists(files, folder).await?;
                ensure!(
                    is_folder || !file_exists(files, &file).await?,
                    "{file} is a file; copy it with get or cp"
                );
                ensure!(is_folder, "there is no folder {folder}");
            }
            Self::Remote(_) => {}
        }
        if let Self::Remote(folder) = self
            && matches!(other, Self::Local(_))
        {
            return read_through_links(files, folder, other).await;
        }
        self.read_target(files, other).await
    }

    /// What is below it, which may be nothing.
    pub(super) async fn read_target(&self, files: &Files, other: &Self) -> anyhow::Result<Tree> {
        let mut tree = Tree::default();
        match (self, other) {
            (Self::Remote(folder), other) => {
                let mut keys = transfer::keys_below(files, folder);
                while let Some((key, info)) = keys.try_next().await? {
                    let name = key[folder.key().len()..].to_owned();
                    if let Err(error) = tree.add_remote(folder, name, info, other) {
                        tree.failures.note(error)?;
                    }
                }
            }
            (Self::Local(folder), Self::Remote(place)) if folder.exists() => {
                let Found { files, empty, failures, folder_modes, .. } =
                    transfer::find_below(folder, place, Fidelity::Plain)?;
                let name = |path: &FilePath| path.key()[place.key().len()..].to_owned();
                tree.folders = empty.iter().map(name).collect();
                tree.folder_modes =
                    folder_modes.iter().map(|(path, mode)| (name(path), *mode)).collect();
                let item = |Pair { local: path, remote, bytes }| {
                    (name(&remote), Item::Local { path, bytes })
                };
                tree.files = files.into_iter().map(item).collect();
                tree.failures = failures;
            }
            (Self::Local(_), _) => {}
        }
        Ok(tree)
    }
}

/// What is below a folder of the cluster, as a local folder gets it.
async fn read_through_links(
    files: &Files,
    folder: &FilePath,
    local: &Side,
) -> anyhow::Result<Tree> {
    let mut tree = Tree::default();
    let mut failures = Failures::default();
    let visit = |Entry { name, path, info }: Entry| {
        if path.key().strip_prefix(folder.key()) != Some(name.as_str()) {
            tree.linked.insert(name.clone(), path);
        }
        tree.add_remote(folder, name, info, local)
    };
    links::walk(files, folder, &mut failures, visit).await?;
    tree.failures = failures;
    Ok(tree)
}

impl Tree {
    /// Adds what lies under this name below a folder of the cluster.
    fn add_remote(
        &mut self,
        folder: &FilePath,
        name: String,
        info: FileInfo,
        other: &Side,
    ) -> anyhow::Result<()> {
        if matches!(other, Side::Local(_)) && transfer::local_name(&name).is_none() {
            bail!("{folder}{name} is left out: its name cannot be that of a local file");
        }
        if !name.is_empty() && !name.ends_with('/') {
            self.files.insert(name, Item::Remote(info));
            return Ok(());
        }
        if let Some(mode) = mode_of(&info.attributes) {
            self.folder_modes.insert(name.clone(), mode);
        }
        self.folders.insert(name);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use onefold_files::mount::mode::DIRECTORY;

    use super::*;
    use crate::transfer::links::tests::{FILE, LINK, bucket_of};

    #[tokio::test]
    async fn links_are_followed_only_for_a_local_target() {
        let files = bucket_of(&[
            ("app/", DIRECTORY | 0o700, ""),
            ("app/link", LINK, "../data"),
            ("data", FILE, "1"),
        ])
        .await;
        let folder: FilePath = "/bucket/app/".parse().unwrap();
        let source = Side::Remote(folder.clone());

        let tree = source.read(&files, &Side::Local("here".into())).await.unwrap();
        assert_eq!(tree.files["link"].bytes(), 1);
        assert_eq!(tree.path_of(&folder, "link").unwrap().key(), "data");
        assert_eq!(tree.folder_modes[""], DIRECTORY | 0o700);

        let tree = source.read(&files, &remote("/bucket/copy").unwrap()).await.unwrap();
        assert_eq!(tree.path_of(&folder, "link").unwrap().key(), "app/link");
    }
}
