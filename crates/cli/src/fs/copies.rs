//! Files and folders that are put, fetched, copied and moved. Where they go is what it is for `cp`.

use std::ffi::{OsStr, OsString};
use std::path::Path;

use anyhow::{Context, anyhow, bail, ensure};
use onefold_files::posix::is_symlink;
use onefold_files::symlinks::Followed;
use onefold_files::{Condition, CopyOptions, FilePath, FilesError};
use onefold_transfer::paths::{Target, as_folder, file_exists, folder_exists, mend_slashes, name};
use onefold_transfer::patterns::{expand_all, expand_to_read, is_literal};
use onefold_transfer::{self as transfer, Failures, Fidelity, Found, Pair, Times, folders, links};

use super::{Files, Native, uri};
use crate::observer::{self, files_error, terminal};

fn failures() -> Failures<anyhow::Error> {
    observer::failures()
}

/// The arguments before the last one, and that.
fn sources_and_target<T>(paths: &[T]) -> anyhow::Result<(&[T], &T)> {
    let (target, sources) = paths.split_last().context("a source and a target are needed")?;
    Ok((sources, target))
}

fn text(path: &OsStr) -> anyhow::Result<String> {
    let text = path.to_str().map(str::to_owned);
    text.with_context(|| format!("{} is not valid UTF-8", path.display()))
}

/// The outcome, where a file was asked for and may not be there: because it is a folder?
pub(super) async fn explain_if_folder<T>(
    files: &Files,
    path: &FilePath,
    outcome: anyhow::Result<T>,
    advice: &str,
) -> anyhow::Result<T> {
    match outcome {
        Err(error)
            if matches!(
                error.chain().find_map(files_error),
                Some(FilesError::NoSuchKey { .. })
            ) && !path.is_directory()
                && folder_exists(files, &path.join("/")?).await? =>
        {
            bail!("{path} is a folder; {advice}")
        }
        outcome => outcome,
    }
}

pub(super) async fn put(
    files: &Files,
    paths: &[OsString],
    recursive: bool,
    fidelity: Fidelity,
) -> anyhow::Result<()> {
    let (sources, target) = sources_and_target(paths)?;
    let target = Target::find(files, uri::without_scheme(&text(target)?), sources.len()).await?;
    let mut all = Found::new(fidelity, terminal());
    let mut failures = failures();
    for source in sources {
        if source == "-" {
            ensure_usage!(!target.is_folder(), "standard input has no name; give the target one");
            ensure_usage!(
                fidelity == Fidelity::Plain,
                "standard input has no mode; leave out --archive"
            );
            transfer::upload(files, tokio::io::stdin(), &target.file("")?, &*terminal()).await?;
        } else if let Err(error) =
            find_local(Path::new(source), sources.len(), &target, recursive, &mut all)
        {
            failures.note(error)?;
        }
    }
    if let Err(error) = transfer::upload_found(files, all).await {
        failures.note(error)?;
    }
    failures.end()
}

/// Adds what a local path means.
fn find_local(
    local: &Path,
    sources: usize,
    target: &Target,
    recursive: bool,
    all: &mut Found,
) -> anyhow::Result<()> {
    let shown = local.display();
    let kind = all.fidelity.metadata(local).with_context(|| format!("cannot read {shown}"))?;
    let name = || {
        // `..` has a name too, and `/` has none.
        let whole = std::fs::canonicalize(local).unwrap_or_default();
        let name = local.file_name().or_else(|| whole.file_name());
        text(name.with_context(|| format!("{shown} has no name; name what is in it"))?)
    };
    if !kind.is_dir() {
        let remote = if target.is_folder() { target.file(&name()?)? } else { target.file("")? };
        return Ok(all.add(local, remote, kind)?);
    }
    ensure!(recursive, "{shown} is a folder; store it with -r");
    // Several folders keep their names, so that their files don't replace each other.
    let below = match sources {
        1 => target.content()?,
        _ => target.folder(&name()?, sources)?,
    };
    Ok(all.add_below(local, &below)?)
}

pub(super) async fn get(files: &Files, paths: &[OsString], recursive: bool) -> anyhow::Result<()> {
    let here = OsString::from(".");
    let (sources, target) = match paths {
        [source] => (std::slice::from_ref(source), &here),
        paths => sources_and_target(paths)?,
    };
    let mut sources = sources.iter().map(|source| text(source)).collect::<Result<Vec<_>, _>>()?;
    for source in &mut sources {
        *source = uri::without_scheme(source).to_owned();
        mend_slashes(files, source).await;
    }
    let found = expand_to_read(files, &sources, &*terminal()).await?;
    // What the shell sends standard output to is open already, and not to be replaced.
    if target == "-" || target == "/dev/stdout" {
        return print(files, &found).await;
    }
    ensure_usage!(!target.is_empty(), "the target is empty; write . for the working directory");
    let local = Path::new(target);
    let is_folder = target.as_encoded_bytes().ends_with(b"/") || local.is_dir();
    ensure!(
        found.len() == 1 || is_folder,
        "{} is not a directory; for several files, end it in / to make it one",
        local.display()
    );
    // Of one folder the content is fetched, of several or of a pattern's each under its name.
    let is_named = found.len() == 1 && is_literal(&found[0], &sources[0]);
    let mut pairs = Vec::new();
    let mut failures = failures();
    let mut in_folders = observer::failures();
    for path in &found {
        let source = find_source(files, path, recursive).await;
        let outcome = match explain_if_folder(files, path, source, "fetch it with -r").await {
            Ok(Followed::File(remote, info)) => {
                let place = if is_folder { local.join(path.file_name()) } else { local.to_owned() };
                pairs.push(Pair { local: place, remote, bytes: info.size });
                Ok(())
            }
            Ok(Followed::Folder(folder)) if recursive => {
                let place = if is_named { local.to_owned() } else { local.join(name(path)) };
                let inside = transfer::pairs_in(files, &folder, &place, &mut in_folders).await;
                inside.map(|inside| pairs.extend(inside)).map_err(Into::into)
            }
            Ok(Followed::Folder(_)) => Err(anyhow!("{path} is a folder; fetch it with -r")),
            Err(error) => Err(error),
        };
        if let Err(error) = outcome {
            failures.note(error)?;
        }
    }
    if let Err(error) = transfer::fetch_pairs(files, pairs, Times::New, in_folders).await {
        failures.note(error)?;
    }
    failures.end()
}

/// What a path that is to be fetched means.
async fn find_source(files: &Files, path: &FilePath, recursive: bool) -> anyhow::Result<Followed> {
    let path = &links::resolve_folders(files, path).await?;
    if path.is_directory() {
        return Ok(Followed::Folder(path.clone()));
    }
    match files.stat(path.bucket(), path.key()).await {
        Ok(info) if is_symlink(&info.attributes) => Ok(links::follow(files, path).await?),
        Ok(info) => Ok(Followed::File(path.clone(), info)),
        Err(FilesError::NoSuchKey { .. }) if recursive => Ok(Followed::Folder(as_folder(path)?)),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn cat(files: &Files, arguments: &[String]) -> anyhow::Result<()> {
    print(files, &expand_to_read(files, arguments, &*terminal()).await?).await
}

/// Writes files to standard output, one after the other.
async fn print(files: &Files, paths: &[FilePath]) -> anyhow::Result<()> {
    let mut out = tokio::io::stdout();
    let mut failures = failures();
    for path in paths {
        let done = match path.is_directory() {
            true => Err(anyhow!("{path} is a folder; name a file in it")),
            false => transfer::download(files, path, &mut out).await.map_err(Into::into),
        };
        if let Err(error) = explain_if_folder(files, path, done, "name a file in it").await {
            // Whoever reads along may have gone, and the others would not reach him either.
            if error.chain().any(|cause| cause.is::<std::io::Error>()) {
                return Err(error);
            }
            failures.note(error)?;
        }
    }
    failures.end()
}

pub(super) async fn copy(
    files: &Files,
    native: &Native,
    paths: &[String],
    recursive: bool,
) -> anyhow::Result<()> {
    let (sources, target) = sources_and_target(paths)?;
    // As with `aws s3 cp`, one side may be here: what begins like no path of the cluster.
    let is_local = |path: &String| !path.starts_with(['/', '{']);
    let typed = || paths.iter().map(OsString::from).collect::<Vec<_>>();
    match (sources.iter().filter(|source| is_local(source)).count(), is_local(target)) {
        (0, true) => return get(files, &typed(), recursive).await,
        (local, false) if local == sources.len() => {
            return put(files, &typed(), recursive, Fidelity::Plain).await;
        }
        _ => {}
    }
    let sources = expand_all(files, sources).await?;
    let target = Target::find(files, target, sources.len()).await?;
    check_names(&sources, &target)?;
    let mut failures = failures();
    for source in &sources {
        if let Err(error) =
            copy_one(files, native, (source, sources.len()), &target, recursive).await
        {
            failures.note(error)?;
        }
    }
    failures.end()
}

pub(super) async fn copy_one(
    files: &Files,
    native: &Native,
    (source, sources): (&FilePath, usize),
    target: &Target,
    recursive: bool,
) -> anyhow::Result<()> {
    if !source.is_directory() {
        let place = target.file(source.file_name())?;
        ensure_usage!(*source != place, "{source} would be copied onto itself");
        let options = CopyOptions { condition: Condition::InTree, ..CopyOptions::default() };
        match files.copy(source, &place, options).await {
            Err(FilesError::NoSuchKey { .. }) if recursive => {}
            done => {
                let done = done.map(drop).map_err(Into::into);
                return explain_if_folder(files, source, done, "copy it with -r").await;
            }
        }
    }
    ensure!(recursive, "{source} is a folder; copy it with -r");
    let source = as_folder(source)?;
    let place = target.folder(name(&source), sources)?;
    Ok(folders::copy(files, &**native, &source, &place, terminal()).await?)
}

pub(super) async fn rename(files: &Files, paths: &[String]) -> anyhow::Result<()> {
    let (sources, target) = sources_and_target(paths)?;
    let sources = expand_all(files, sources).await?;
    let target = Target::find(files, target, sources.len()).await?;
    check_names(&sources, &target)?;
    let mut failures = failures();
    for source in &sources {
        if let Err(error) = rename_one(files, (source, sources.len()), &target).await {
            failures.note(error)?;
        }
    }
    failures.end()
}

pub(super) async fn rename_one(
    files: &Files,
    (source, sources): (&FilePath, usize),
    target: &Target,
) -> anyhow::Result<()> {
    ensure_usage!(!source.is_bucket(), "a bucket cannot be moved; move what is in it");
    if !source.is_directory() && file_exists(files, source).await? {
        let place = target.file(source.file_name())?;
        return Ok(
            folders::move_file(files, source, &place, Condition::InTree, &*terminal()).await?
        );
    }
    let folder = as_folder(source)?;
    let place = target.folder(name(source), sources)?;
    ensure!(folder_exists(files, &folder).await?, "there is no file or folder {source}");
    Ok(folders::rename(files, &folder, &place, terminal()).await?)
}

/// Refuses things of one name, as a pattern finds them in several folders: each would replace the one before.
fn check_names(sources: &[FilePath], target: &Target) -> anyhow::Result<()> {
    let place = |source| anyhow::Ok((source, target.file(name(source))?));
    let places = sources.iter().map(place).collect::<Result<Vec<_>, _>>()?;
    Ok(transfer::check_distinct(places.into_iter())?)
}
