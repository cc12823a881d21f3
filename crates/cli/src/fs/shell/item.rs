//! Files and folders as Hadoop's shell sees them: one tree, whose top folders are the buckets.

use anyhow::{Context, anyhow, ensure};
use onefold_files::{ErrorKind, FileInfo, FilePath, FilesError, ListRequest};
use onefold_transfer::paths::{as_folder, folder_exists};
use onefold_transfer::patterns::{expand, has_wildcards};

use super::Shell;
use crate::observer::{files_error, is_unmatched};

/// A file or folder that exists.
pub(super) struct Item {
    /// In the spelling that was typed.
    pub(super) shown: String,
    /// A folder's ends in `/`; the root has none.
    path: Option<FilePath>,
    pub(super) size: u64,
    /// A folder has none and shows the present: scripts remove folders that look old.
    pub(super) modified_ms: u64,
}

impl Item {
    fn new(shown: String, path: Option<FilePath>, info: Option<FileInfo>) -> Self {
        let now_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
        let (size, modified_ms) = info.map_or((0, now_ms), |it| (it.size, it.modified.get()));
        Self { shown, path, size, modified_ms }
    }

    pub(super) fn is_folder(&self) -> bool {
        self.path.as_ref().is_none_or(FilePath::is_directory)
    }

    pub(super) fn name(&self) -> &str {
        self.path.as_ref().map_or("", onefold_transfer::paths::name)
    }

    pub(super) fn path(&self) -> anyhow::Result<&FilePath> {
        self.path.as_ref().context("`/': name a bucket")
    }

    pub(super) fn file(&self) -> anyhow::Result<&FilePath> {
        ensure!(!self.is_folder(), "`{}': Is a directory", self.shown);
        self.path()
    }
}

pub(super) fn missing(typed: &str) -> anyhow::Error {
    anyhow!("`{typed}': No such file or directory")
}

/// `None` in place of the errors which say that nothing is there.
fn found<T>(outcome: Result<T, impl Into<anyhow::Error>>) -> anyhow::Result<Option<T>> {
    let is_absent = |error: &FilesError| {
        matches!(error.kind(), ErrorKind::NoSuchKey | ErrorKind::NoSuchBucket)
            || matches!(error, FilesError::InvalidBucketName { .. })
    };
    match outcome.map_err(Into::into) {
        Err(error)
            if is_unmatched(&error)
                || error.chain().find_map(files_error).is_some_and(is_absent) =>
        {
            Ok(None)
        }
        outcome => outcome.map(Some),
    }
}

impl Shell<'_> {
    /// What is at an absolute path, which is no pattern.
    pub(super) async fn at(&self, path: &str) -> anyhow::Result<Option<Item>> {
        let item = |found, info| Some(Item::new(path.to_owned(), found, info));
        if path == "/" {
            return Ok(item(None, None));
        }
        let Some(path) = found(path.parse::<FilePath>())? else {
            return Ok(None);
        };
        if !path.is_directory() {
            match self.files.stat(path.bucket(), path.key()).await {
                // A right to all below `home/` is none to the key `home`.
                Err(FilesError::Invalid { .. })
                    if folder_exists(&self.files, &as_folder(&path)?).await.unwrap_or(false) => {}
                stated => {
                    if let Some(info) = found(stated)? {
                        return Ok(item(Some(path), Some(info)));
                    }
                }
            }
        }
        let folder = as_folder(&path)?;
        let has_content = found(folder_exists(&self.files, &folder).await)?;
        Ok(item(Some(folder), None)
            .filter(|_| has_content.is_some_and(|has| has || path.is_bucket())))
    }

    /// All that a path or pattern means.
    pub(super) async fn matches(&self, typed: &str) -> anyhow::Result<Vec<Item>> {
        let mut paths = vec![self.home.resolve(typed)?];
        if has_wildcards(typed) {
            let matches = found(expand(&self.files, &paths[0]).await)?;
            paths = matches.iter().flatten().map(FilePath::to_string).collect();
        }
        let mut items = Vec::new();
        for path in paths {
            let shown = self.home.spell_like(typed, &path);
            items.extend(self.at(&path).await?.map(|item| Item { shown, ..item }));
        }
        Ok(items)
    }

    /// Likewise, and an error if that is nothing.
    pub(super) async fn existing(&self, typed: &str) -> anyhow::Result<Vec<Item>> {
        Some(self.matches(typed).await?).filter(|it| !it.is_empty()).ok_or_else(|| missing(typed))
    }

    /// What is in a folder, by name.
    pub(super) async fn children(&self, folder: &Item) -> anyhow::Result<Vec<Item>> {
        let mut children = Vec::new();
        let mut add = |bucket: &str, key: &str, info| {
            let mut child = Item::new(String::new(), Some(FilePath::new(bucket, key)?), info);
            child.shown = match folder.shown.strip_suffix('/').unwrap_or(&folder.shown) {
                "." => child.name().to_owned(),
                above => format!("{above}/{}", child.name()),
            };
            // A folder's marker is the folder.
            children.extend((child.path != folder.path).then_some(child));
            anyhow::Ok(())
        };
        let Some(path) = &folder.path else {
            self.files.list_buckets().await?.iter().try_for_each(|it| add(&it.name, "", None))?;
            return Ok(children);
        };
        let mut request = ListRequest {
            bucket: path.bucket().to_owned(),
            prefix: path.key().to_owned(),
            delimiter: Some("/".to_owned()),
            start_after: None,
            limit: usize::MAX,
        };
        loop {
            let page = self.files.list(request.clone()).await?;
            page.entries
                .into_iter()
                .try_for_each(|it| add(path.bucket(), &it.key, Some(it.info)))?;
            page.common_prefixes.iter().try_for_each(|key| add(path.bucket(), key, None))?;
            let Some(next) = page.next else { break };
            request.start_after = Some(next);
        }
        children.sort_by(|a, b| a.shown.cmp(&b.shown));
        Ok(children)
    }

    /// What is in a folder, or the file itself.
    pub(super) async fn content(&self, item: Item) -> anyhow::Result<Vec<Item>> {
        if item.is_folder() { self.children(&item).await } else { Ok(vec![item]) }
    }
}
