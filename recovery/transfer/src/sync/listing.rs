//! What both sides hold, in the order of the names and merged. Only a page or a folder of each is in memory.

use std::cell::RefCell;
use std::future::ready;
use std::path::PathBuf;

use futures::stream::{self, LocalBoxStream};
use futures::{StreamExt, TryStreamExt};
use onefold_copy::{Merge, files_below};
use onefold_files::posix::mode_of;
use onefold_files::{FileInfo, FilePath};

use super::Filter;
use super::side::Side;
use crate::fetch::local_name;
use crate::links::{self, Entry};
use crate::local::{LocalEntry, LocalWalk, initial_mode};
use crate::{Error, Failures, Fidelity, Files, Result};

/// A file on one of the sides.
#[derive(Debug)]
pub(super) enum File {
    Local {
        path: PathBuf,
        bytes: u64,
    },
    /// The path is elsewhere than its name says if a link has led to it.
    Remote {
        path: FilePath,
        info: FileInfo,
    },
}

impl File {
    pub(super) fn bytes(&self) -> u64 {
        match self {
            Self::Local { bytes, .. } => *bytes,
            Self::Remote { info, .. } => info.size,
        }
    }
}

/// A folder on one of the sides.
#[derive(Clone, Copy, Debug)]
pub(super) struct Folder {
    pub(super) mode: Option<u32>,
    /// Whether it exists apart from its files: it has a marker in the cluster, or is empty here.
    pub(super) stands_alone: bool,
}

/// What a side has under a name. The name of a folder is empty or ends in `/`.
#[derive(Debug)]
pub(super) enum Item {
    File(File),
    Folder(Folder),
}

impl Item {
    /// Whether it is copied in its own right. Other folders come about with their files.
    pub(super) fn is_copied(&self) -> bool {
        !matches!(self, Self::Folder(Folder { stands_alone: false, .. }))
    }
}

/// The inner error concerns one name, and the outer one the whole side.
type Listed = Result<Result<(String, Item)>>;

/// What the two sides have under one name.
pub(super) type Pair = onefold_copy::Pair<Item, Item>;

/// Both listings. What cannot be read in the source is noted in `failures`.
pub(super) fn side_by_side<'a>(
    files: &'a Files,
    source: &'a Side,
    target: &'a Side,
    filter: Filter<'a>,
    failures: &'a RefCell<Failures>,
) -> Merge<'a, Item, Item, Error> {
    let observer = failures.borrow().observer().clone();
    let from = match (source, target) {
        // Links in the cluster are followed if their files are to become local ones.
        (Side::Remote(folder), Side::Local(_)) => {
            let walk = links::Walk::new(files, folder, filter, observer.clone());
            let next = async |mut walk: links::Walk<'a>| {
                Ok::<_, Error>(walk.next().await?.map(|entry| (entry, walk)))
            };
            stream::try_unfold(walk, next).map_ok(|entry| remote_item(entry?, target)).boxed_local()
        }
        _ => items_below(files, source, target, filter),
    };
    let from = from.try_filter_map(|item| ready(unless_failed(item, &mut failures.borrow_mut())));
    // What cannot be read in the target is in nobody's way until a file is to take its place.
    let mut ignored = Failures::new(observer);
    let to = items_below(files, target, source, filter)
        .try_filter_map(move |item| ready(unless_failed(item, &mut ignored)));
    Merge::new(from, to)
}

fn unless_failed<T>(item: Result<T>, failures: &mut Failures) -> Result<Option<T>> {
    item.map(Some).or_else(|error| failures.note(error).map(|()| None))
}

/// What is below a side, which need not exist.
fn items_below<'a>(
    files: &'a Files,
    side: &'a Side,
    other: &'a Side,
    filter: Filter<'a>,
) -> LocalBoxStream<'a, Listed> {
    match (side, other) {
        (Side::Remote(folder), other) => {
            let entries = files_below(&**files, folder).err_into().map_ok(move |(key, info)| {
                let name = key[folder.key().len()..].to_owned();
                let path = FilePath::existing(folder.bucket(), &key);
                remote_item(Entry { name, path, info }, other)
            });
            entries.boxed_local()
        }
        (Side::Local(folder), Side::Remote(place)) if folder.exists() => {
            let walk = LocalWalk::new(folder, Fidelity::Plain, filter);
            let items = walk.map(move |entry| Ok(entry.and_then(|entry| local_item(entry, place))));
            stream::iter(items).boxed_local()
        }
        (Side::Local(_), _) => stream::empty().boxed_local(),
    }
}

fn remote_item(entry: Entry, other: &Side) -> Result<(String, Item)> {
    let Entry { name, path, info } = entry;
    if matches!(other, Side::Local(_)) && local_name(&name).is_none() {
        return Err(Error::Unfit(format!(
            "{path} is left out: its name cannot be that of a local file"
        )));
    }
    if !name.is_empty() && !name.ends_with('/') {
        return Ok((name, Item::File(File::Remote { path, info })));
    }
    let folder = Folder { mode: mode_of(&info.attributes), stands_alone: true };
    Ok((name, Item::Folder(folder)))
}

fn local_item(entry: LocalEntry, place: &FilePath) -> Result<(String, Item)> {
    entry.place_below(place)?;
    let item = if entry.metadata.is_dir() {
        let mode = Some(initial_mode(&entry.metadata));
        Item::Folder(Folder { mode, stands_alone: entry.is_empty_folder })
    } else {
        Item::File(File::Local { path: entry.path, bytes: entry.metadata.len() })
    };
    Ok((entry.name, item))
}

#[cfg(test)]
mod tests {
    use onefold_files::mount::mode::DIRECTORY;

    use super::*;
    use crate::links::tests::{FILE, LINK, bucket_of, no_failures};

    async fn listed(files: &Files, source: &Side, target: &Side) -> Vec<String> {
        let failures = RefCell::new(no_failures());
        let mut pairs = side_by_side(files, source, target, &|_| true, &failures);
        let mut lines = Vec::new();
        while let Some(pair) = pairs.next_pair().await.unwrap() {
            let stored = match &pair.source {
                Some(Item::File(File::Remote { path, .. })) => path.key(),
                _ => "-",
            };
            lines.push(format!("{} {stored} {}", pair.name, pair.target.is_some()));
        }
        lines
    }

    #[tokio::test]
    async fn both_sides_come_in_the_order_of_keys_and_links_are_followed_only_for_a_local_target() {
        let files = bucket_of(&[
            ("app/", DIRECTORY | 0o700, ""),
            ("app/link", LINK, "../data"),
            ("app/link.txt", FILE, "1"),
            ("app/link0", FILE, "2"),
            ("data/a", FILE, "3"),
        ])
        .await;
        let here = tempfile::tempdir().unwrap();
        std::fs::create_dir(here.path().join("link")).unwrap();
        for name in ["link/a", "link.txt"] {
            std::fs::write(here.path().join(name), "").unwrap();
        }
        let source = Side::Remote("/bucket/app/".parse().unwrap());
        assert_eq!(
            listed(&files, &source, &Side::Local(here.path().into())).await,
            [
                " - true",
                "link.txt app/link.txt true",
                "link/ - true",
                "link/a data/a true",
                "link0 app/link0 false"
            ]
        );
        let copy = Side::Remote("/bucket/copy/".parse().unwrap());
        assert_eq!(listed(&files, &source, &copy).await[1], "link app/link false");
    }

    #[tokio::test]
    async fn a_link_that_leads_nowhere_fails_only_if_it_takes_part() {
        let files = bucket_of(&[("app/stale", LINK, "absent")]).await;
        let source = Side::Remote("/bucket/app/".parse().unwrap());
        let here = tempfile::tempdir().unwrap();
        let target = Side::Local(here.path().into());
        for takes_part in [true, false] {
            let failures = RefCell::new(no_failures());
            let filter = |_: &str| takes_part;
            let mut pairs = side_by_side(&files, &source, &target, &filter, &failures);
            while pairs.next_pair().await.unwrap().is_some() {}
            assert_eq!(failures.borrow().is_empty(), !takes_part);
        }
    }
}
