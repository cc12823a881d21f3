//! Whether each of the two paths of a sync is in the cluster or here.

use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use onefold_files::{FilePath, FilesError};
use onefold_transfer::paths::{as_folder, file_exists};
use onefold_transfer::sync::Side;

use crate::fs::Files;

/// What a path is as far as its form tells.
enum Form {
    Local(PathBuf),
    Remote(FilePath),
    /// `/data/in` may be in the bucket `data`, or here.
    Either(String),
}

fn form(text: &str) -> anyhow::Result<Form> {
    ensure_usage!(
        !text.is_empty(),
        "a side of the sync is empty; write . for the working directory"
    );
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
        bail!(crate::usage::WrongUsage(format!(
            "{} and {} are both here; one side is /BUCKET/FOLDER in the cluster",
            source.display(),
            target.display()
        )));
    }
    if let (Side::Remote(source), Side::Remote(target)) = &sides {
        let is_same_bucket = source.bucket() == target.bucket();
        let overlap =
            source.key().starts_with(target.key()) || target.key().starts_with(source.key());
        ensure_usage!(!(is_same_bucket && overlap), "{source} and {target} lie in each other");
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

/// Refuses a source that is missing, or is a file.
pub(super) async fn require_folder(files: &Files, source: &Side) -> anyhow::Result<()> {
    match source {
        Side::Local(folder) => {
            let metadata = std::fs::metadata(folder);
            let metadata = metadata.with_context(|| format!("cannot read {}", folder.display()))?;
            ensure!(metadata.is_dir(), "{} is a file; store it with put", folder.display());
        }
        Side::Remote(folder) if !folder.is_bucket() => {
            let file = FilePath::new(folder.bucket(), folder.key().trim_end_matches('/'))?;
            let is_folder = onefold_transfer::paths::folder_exists(files, folder).await?;
            ensure!(
                is_folder || !file_exists(files, &file).await?,
                "{file} is a file; copy it with get or cp"
            );
            ensure!(is_folder, "there is no folder {folder}");
        }
        Side::Remote(_) => {}
    }
    Ok(())
}
