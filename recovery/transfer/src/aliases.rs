//! Local links that lead to another name in the folder that is fetched into.
//!
//! A fetch writes through links. If the source has other content under that other name, each of the two files would
//! overwrite the other.

use std::path::{Path, PathBuf};

use onefold_files::{FilePath, FilesError};

use crate::paths::folder_exists;
use crate::{Error, Failures, Files, Pair, Result, links};

/// The pairs from `source` into `target` that can be written. The others are noted.
pub(crate) async fn without_clashes(
    files: &Files,
    source: &FilePath,
    target: &Path,
    pairs: Vec<Pair>,
    failures: &mut Failures,
) -> Result<Vec<Pair>> {
    let Ok(top) = target.canonicalize() else { return Ok(pairs) };
    let mut free = Vec::with_capacity(pairs.len());
    for pair in pairs {
        let name = pair.local.strip_prefix(target).unwrap_or(&pair.local);
        let real = real_path(&pair.local);
        let alias = real.strip_prefix(&top).ok().filter(|alias| *alias != name);
        let Some(alias) = alias else {
            free.push(pair);
            continue;
        };
        if agrees(files, source, &pair, name, alias).await? {
            free.push(pair);
            continue;
        }
        failures.note(Error::Unfit(format!(
            "{} is left out: a link makes it {}, which {source} has with other content or not at all; remove the link",
            pair.local.display(),
            target.join(alias).display()
        )))?;
    }
    Ok(free)
}

/// A path without the links in that part of it which exists.
fn real_path(path: &Path) -> PathBuf {
    let resolved =
        |start: &Path| Some(start.canonicalize().ok()?.join(path.strip_prefix(start).ok()?));
    let real = path.ancestors().find_map(resolved).unwrap_or_else(|| path.to_owned());
    real.components().collect()
}

/// Whether the source has the same bytes under the alias, or has no part in the place that the link leads to.
async fn agrees(
    files: &Files,
    source: &FilePath,
    pair: &Pair,
    name: &Path,
    alias: &Path,
) -> Result<bool> {
    let Some(other) = alias.to_str().and_then(|alias| source.join(alias).ok()) else {
        return Ok(true);
    };
    match links::open(files, &other).await {
        Ok(there) => {
            let own = links::open(files, &pair.remote).await?;
            Ok(own.info().etag == there.info().etag)
        }
        Err(Error::Cluster(FilesError::NoSuchKey { .. })) if alias.parent() == name.parent() => {
            Ok(true)
        }
        Err(Error::Cluster(FilesError::NoSuchKey { .. })) => {
            let folder = other.key().strip_suffix(other.file_name()).unwrap_or_default();
            Ok(!folder_exists(files, &FilePath::existing(other.bucket(), folder)).await?)
        }
        Err(Error::Unfit(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::tests::{FILE, bucket_of, no_failures};

    #[tokio::test]
    async fn a_file_is_written_through_an_inner_link_unless_that_changes_another_one() {
        let files = bucket_of(&[
            ("app/v1/changed", FILE, "1"),
            ("app/v1/same", FILE, "0"),
            ("app/current/changed", FILE, "2"),
            ("app/current/new", FILE, "3"),
            ("app/current/same", FILE, "0"),
            ("app/logs/today", FILE, "4"),
        ])
        .await;
        let here = tempfile::tempdir().unwrap();
        for (link, folder) in [("current", "v1"), ("logs", "only-here")] {
            std::fs::create_dir(here.path().join(folder)).unwrap();
            std::os::unix::fs::symlink(folder, here.path().join(link)).unwrap();
        }
        let source: FilePath = "/bucket/app/".parse().unwrap();
        let pair = |name| Pair {
            local: here.path().join(name),
            remote: source.join(name).unwrap(),
            bytes: 1,
        };
        let all = ["current/changed", "current/new", "current/same", "logs/today", "v1/changed"];
        let mut failures = no_failures();
        let free =
            without_clashes(&files, &source, here.path(), all.map(pair).into(), &mut failures);
        assert_eq!(free.await.unwrap(), ["current/same", "logs/today", "v1/changed"].map(pair));
        assert!(failures.end().unwrap_err().to_string().contains("remove the link"));
    }
}
