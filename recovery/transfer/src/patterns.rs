//! Paths with wildcards and braces, and what they match.

use std::collections::BTreeSet;

use futures::TryStreamExt;
use globset::{GlobBuilder, GlobMatcher};
use onefold_copy::Observer;
use onefold_files::posix::is_symlink;
use onefold_files::symlinks::Followed;
use onefold_files::{FileInfo, FilePath, ListRequest};

use crate::paths::{as_folder, file_exists, folder_exists};
use crate::{Error, Files, Result, links};

/// Characters that make a pattern of a path, as for `hdfs dfs`; `**` also leads through folders.
const WILDCARDS: [char; 4] = ['*', '?', '[', '{'];

/// Most paths that the braces of one pattern stand for.
const ALTERNATIVES_MAX: usize = 1000;

/// What a pattern makes of links and special files.
#[derive(Clone, Copy)]
enum Purpose<'a> {
    /// It names them as they are, and passes through no link.
    Naming,
    /// It passes through links to folders, as a shell does. Special files are left out, which this observer is told.
    Reading(&'a dyn Observer),
}

/// Whether an argument could be a pattern.
pub fn has_wildcards(text: &str) -> bool {
    text.contains(WILDCARDS)
}

/// What an argument means: the path itself; or, if it has wildcards and nothing has just that name, all
/// that matches. Folders among these end in `/`.
///
/// # Errors
/// When it is no path or pattern, nothing matches, or the cluster fails.
pub async fn expand(files: &Files, argument: &str) -> Result<Vec<FilePath>> {
    expand_for(files, argument, Purpose::Naming).await
}

async fn expand_for(files: &Files, argument: &str, purpose: Purpose<'_>) -> Result<Vec<FilePath>> {
    let literal = argument.parse::<FilePath>();
    if !has_wildcards(argument) {
        return Ok(vec![literal?]);
    }
    if let Ok(path) = literal {
        let is_file = !path.is_directory() && file_exists(files, &path).await?;
        if is_file || folder_exists(files, &as_folder(&path)?).await? {
            return Ok(vec![path]);
        }
    }
    let mut found = BTreeSet::new();
    for pattern in alternatives(argument)? {
        found.extend(matching(files, &pattern, purpose).await?);
    }
    if found.is_empty() {
        return Err(Error::NothingMatches(argument.to_owned()));
    }
    Ok(found.into_iter().collect())
}

/// Whether a path is what an argument says, and no match of a pattern.
pub fn is_literal(path: &FilePath, argument: &str) -> bool {
    argument.parse::<FilePath>().is_ok_and(|literal| literal == *path)
}

/// What several arguments mean, each thing once.
///
/// # Errors
/// When [`expand`] fails for any argument.
pub async fn expand_all(files: &Files, arguments: &[String]) -> Result<Vec<FilePath>> {
    expand_all_for(files, arguments, Purpose::Naming).await
}

/// As [`expand_all`] for a command that reads bytes: patterns pass through links to folders, and match no special file.
///
/// # Errors
/// As there.
pub async fn expand_to_read(
    files: &Files,
    arguments: &[String],
    observer: &dyn Observer,
) -> Result<Vec<FilePath>> {
    expand_all_for(files, arguments, Purpose::Reading(observer)).await
}

async fn expand_all_for(
    files: &Files,
    arguments: &[String],
    purpose: Purpose<'_>,
) -> Result<Vec<FilePath>> {
    let mut all: Vec<FilePath> = Vec::new();
    let mut known = BTreeSet::new();
    for argument in arguments {
        let found = expand_for(files, argument, purpose).await?;
        all.extend(found.into_iter().filter(|path| known.insert(path.clone())));
    }
    Ok(all)
}

/// The paths that braces stand for: `/logs/{mon,tue}/x` means two.
///
/// # Errors
/// When they are more than 1,000.
pub fn alternatives(pattern: &str) -> Result<Vec<String>> {
    let mut open = vec![pattern.to_owned()];
    let mut done = Vec::new();
    while let Some(next) = open.pop() {
        match split_braces(&next) {
            Some(parts) => open.extend(parts.into_iter().rev()),
            None => done.push(next),
        }
        if open.len() + done.len() > ALTERNATIVES_MAX {
            let reason = format!("{pattern} stands for more than {ALTERNATIVES_MAX} paths");
            return Err(Error::Unfit(reason));
        }
    }
    Ok(done)
}

/// A pattern with each alternative of its first braces in their place.
fn split_braces(pattern: &str) -> Option<Vec<String>> {
    let mut depth = 0;
    // The places of the opening brace and of the commas.
    let mut cuts = Vec::new();
    let mut is_escaped = false;
    for (at, character) in pattern.char_indices() {
        match character {
            _ if is_escaped => {
                is_escaped = false;
                continue;
            }
            '\\' => is_escaped = true,
            '{' => {
                if depth == 0 {
                    cuts = vec![at];
                }
                depth += 1;
            }
            ',' if depth == 1 => cuts.push(at),
            '}' if depth == 1 => {
                cuts.push(at);
                let part = |cut: &[usize]| {
                    [&pattern[..cuts[0]], &pattern[cut[0] + 1..cut[1]], &pattern[at + 1..]].concat()
                };
                return Some(cuts.windows(2).map(part).collect());
            }
            '}' if depth > 1 => depth -= 1,
            _ => {}
        }
    }
    None
}

fn matcher(name: &str) -> Result<GlobMatcher> {
    let glob = GlobBuilder::new(name).backslash_escape(true).build();
    Ok(glob
        .map_err(|error| {
            Error::Unfit(format!("{name:?} is not a valid pattern: {}", error.kind()))
        })?
        .compile_matcher())
}

/// What matches a pattern without braces.
async fn matching(files: &Files, pattern: &str, purpose: Purpose<'_>) -> Result<Vec<FilePath>> {
    let Some(rest) = pattern.strip_prefix('/') else {
        return Err(Error::Unfit("a path starts with /BUCKET".to_owned()));
    };
    let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
    if !has_wildcards(bucket) {
        return below(files, bucket, key, purpose).await;
    }
    let matcher = matcher(bucket)?;
    let mut found = Vec::new();
    for bucket in files.list_buckets().await? {
        if matcher.is_match(&bucket.name) {
            found.extend(below(files, &bucket.name, key, purpose).await?);
        }
    }
    Ok(found)
}

/// What matches in one bucket.
async fn below(
    files: &Files,
    bucket: &str,
    key: &str,
    purpose: Purpose<'_>,
) -> Result<Vec<FilePath>> {
    let mut folders = vec![FilePath::new(bucket, "")?];
    let names: Vec<&str> = key.split('/').collect();
    let (last, above) = names.split_last().expect("a split has a part");
    for name in above {
        let mut next = Vec::new();
        for folder in &folders {
            next.extend(folders_in(files, folder, name, purpose).await?);
        }
        folders = next;
    }
    let mut found = Vec::new();
    for folder in folders {
        if has_wildcards(last) {
            for (path, info) in list(files, &folder, last).await? {
                match (purpose, info) {
                    (Purpose::Reading(observer), Some(info)) if links::is_special(&info) => {
                        links::leave_out(observer, &path)
                    }
                    _ => found.push(path),
                }
            }
            continue;
        }
        let path = if last.is_empty() { folder } else { folder.join(last)? };
        let is_file = !path.is_directory() && file_exists(files, &path).await?;
        let is_folder = || async { folder_exists(files, &as_folder(&path)?).await };
        if is_file || path.is_bucket() || is_folder().await? {
            found.push(path);
        }
    }
    Ok(found)
}

/// The folders that one name of a pattern leads to. `**` passes through no link, since links may form a circle.
async fn folders_in(
    files: &Files,
    folder: &FilePath,
    name: &str,
    purpose: Purpose<'_>,
) -> Result<Vec<FilePath>> {
    if name == "**" {
        return Ok(Vec::from_iter(all_folders(files, folder).await?));
    }
    let follows_links = matches!(purpose, Purpose::Reading(_));
    if !has_wildcards(name) {
        let path = folder.join(&format!("{name}/"))?;
        let linked = if follows_links {
            unless_broken(links::resolve_folders(files, &path).await)?
        } else {
            None
        };
        return Ok(vec![linked.unwrap_or(path)]);
    }
    let mut folders = Vec::new();
    for (path, info) in list(files, folder, name).await? {
        if path.is_directory() {
            folders.push(path);
        } else if follows_links
            && info.is_some_and(|info| is_symlink(&info.attributes))
            && let Some(Followed::Folder(target)) =
                unless_broken(links::follow(files, &path).await)?
        {
            folders.push(target);
        }
    }
    Ok(folders)
}

/// Nothing for a link that cannot be followed: no match lies behind it.
fn unless_broken<T>(followed: Result<T>) -> Result<Option<T>> {
    if let Err(Error::Unfit(_)) = followed { Ok(None) } else { followed.map(Some) }
}

/// Files and folders in a folder whose names match. Only files are described.
async fn list(
    files: &Files,
    folder: &FilePath,
    name: &str,
) -> Result<Vec<(FilePath, Option<FileInfo>)>> {
    let matcher = matcher(name)?;
    let start =
        &name[..name.find([WILDCARDS.as_slice(), &['\\']].concat().as_slice()).unwrap_or(0)];
    let mut found = Vec::new();
    let mut start_after = None;
    loop {
        let request = ListRequest {
            bucket: folder.bucket().to_owned(),
            prefix: format!("{}{start}", folder.key()),
            delimiter: Some("/".to_owned()),
            start_after,
            limit: usize::MAX,
        };
        let page = files.list(request).await?;
        let entries = page.entries.into_iter().map(|entry| (entry.key, Some(entry.info)));
        for (key, info) in entries.chain(page.common_prefixes.into_iter().map(|key| (key, None))) {
            let name = &key[folder.key().len()..];
            if !name.is_empty() && matcher.is_match(name.strip_suffix('/').unwrap_or(name)) {
                found.push((FilePath::new(folder.bucket(), &key)?, info));
            }
        }
        start_after = page.next;
        if start_after.is_none() {
            return Ok(found);
        }
    }
}

/// A folder and all folders below it.
async fn all_folders(files: &Files, folder: &FilePath) -> Result<BTreeSet<FilePath>> {
    let mut folders = BTreeSet::from([folder.clone()]);
    let mut keys = onefold_copy::files_below(&**files, folder);
    while let Some((key, _)) = keys.try_next().await? {
        for (slash, _) in key[folder.key().len()..].match_indices('/') {
            folders.insert(FilePath::new(folder.bucket(), &key[..=folder.key().len() + slash])?);
        }
    }
    Ok(folders)
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Arc;

    use onefold_files::testing::MemoryFiles;

    use super::*;

    pub(crate) async fn files() -> Files {
        let files: Files = Arc::new(MemoryFiles::new());
        for bucket in ["logs", "logs-old"] {
            files.create_bucket(bucket).await.unwrap();
            let keys =
                ["mon/a.log", "mon/b.gz", "tue/a.log", "tue/deep/c.log", "x[1]", "x1", "top"];
            for key in keys {
                let path = FilePath::new(bucket, key).unwrap();
                crate::upload(&files, key.as_bytes(), &path, &onefold_copy::Silent).await.unwrap();
            }
        }
        files
    }

    #[tokio::test]
    async fn patterns_mean_what_matches_and_names_themselves() {
        let files = files().await;
        for (pattern, expected) in [
            ("/logs/mon/*", "/logs/mon/a.log /logs/mon/b.gz"),
            ("/logs/*/a.log", "/logs/mon/a.log /logs/tue/a.log"),
            ("/logs/{mon/b,tue/a}.*", "/logs/mon/b.gz /logs/tue/a.log"),
            ("/logs/[!m]??", "/logs/top /logs/tue/"),
            ("/logs/t*/", "/logs/tue/"),
            ("/logs*/top", "/logs/top /logs-old/top"),
            ("/logs/**/*.log", "/logs/mon/a.log /logs/tue/a.log /logs/tue/deep/c.log"),
            ("/logs/x[1]", "/logs/x[1]"),
            ("/logs/x[0-9]", "/logs/x1"),
            ("/logs/x\\[*", "/logs/x[1]"),
            ("/logs/mon", "/logs/mon"),
        ] {
            let found = expand(&files, pattern).await.unwrap();
            let found: Vec<_> = found.iter().map(ToString::to_string).collect();
            assert_eq!(found.join(" "), expected, "{pattern}");
        }
        for nothing in ["/logs/z*", "/logs/{a,b}", "/none*/a"] {
            let error = expand(&files, nothing).await.unwrap_err().to_string();
            assert_eq!(error, format!("nothing matches {nothing}"));
        }
    }

    #[tokio::test]
    async fn only_a_reader_passes_through_links_and_leaves_pipes_out() {
        use crate::links::tests::{FILE, LINK, bucket_of};
        let files = bucket_of(&[
            ("days/1/log", FILE, "monday"),
            ("days/1/pipe", 0o010_644, ""),
            ("in/broken", LINK, "absent"),
            ("in/today", LINK, "../days/1"),
        ])
        .await;
        for pattern in ["/bucket/in/today/*", "/bucket/in/*/*", "/bucket/in/*/log"] {
            let found = expand_to_read(&files, &[pattern.into()], &onefold_copy::Silent).await;
            assert_eq!(found.unwrap(), ["/bucket/days/1/log".parse().unwrap()], "{pattern}");
            assert!(expand(&files, pattern).await.is_err(), "{pattern}");
        }
        let pipe = "/bucket/days/1/pipe".parse().unwrap();
        assert!(links::open(&files, &pipe).await.is_err());
        assert!(links::file_to_change(&files, &pipe).await.is_err());
    }
}
