//! What both sides hold, in the order of the names and merged. Only a page or a folder of each is in memory.

use std::path::PathBuf;

use anyhow::anyhow;
use futures::stream::{self, LocalBoxStream};
use futures::{StreamExt, TryStreamExt};
use onefold_files::posix::mode_of;
use onefold_files::{FileInfo, FilePath};

use super::side::Side;
use crate::fs::Files;
use crate::transfer::links::{self, Entry};
use crate::transfer::{self, Failures, Fidelity, LocalEntry, LocalWalk};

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
type Listed = anyhow::Result<anyhow::Result<(String, Item)>>;

/// The items of one side, by ascending names.
pub(super) struct Listing<'a> {
    items: LocalBoxStream<'a, Listed>,
    head: Option<(String, Item)>,
}

impl<'a> Listing<'a> {
    /// Links in the cluster are followed if their files are to become local ones.
    pub(super) fn of_source(files: &'a Files, source: &'a Side, target: &'a Side) -> Self {
        let (Side::Remote(folder), Side::Local(_)) = (source, target) else {
            return Self::of_target(files, source, target);
        };
        let entries = stream::try_unfold(links::Walk::new(files, folder), async |mut walk| {
            anyhow::Ok(walk.next().await?.map(|entry| (entry, walk)))
        });
        Self::new(entries.map_ok(|entry| remote_item(entry?, target)).boxed_local())
    }

    /// What is below a side, which need not exist.
    pub(super) fn of_target(files: &'a Files, side: &'a Side, other: &'a Side) -> Self {
        Self::new(match (side, other) {
            (Side::Remote(folder), other) => {
                let entries = transfer::keys_below(files, folder).map_ok(move |(key, info)| {
                    let name = key[folder.key().len()..].to_owned();
                    let path = FilePath::existing(folder.bucket(), &key);
                    remote_item(Entry { name, path, info }, other)
                });
                entries.boxed_local()
            }
            (Side::Local(folder), Side::Remote(place)) if folder.exists() => {
                let walk = LocalWalk::new(folder, Fidelity::Plain);
                let items = walk.map(move |entry| Ok(entry.and_then(|it| local_item(it, place))));
                stream::iter(items).boxed_local()
            }
            (Side::Local(_), _) => stream::empty().boxed_local(),
        })
    }

    fn new(items: LocalBoxStream<'a, Listed>) -> Self {
        Self { items: items.fuse().boxed_local(), head: None }
    }

    /// The next name. What is wrong with those before it is noted.
    async fn peek(&mut self, failures: &mut Failures) -> anyhow::Result<Option<&str>> {
        while self.head.is_none()
            && let Some(item) = self.items.try_next().await?
        {
            match item {
                Ok(item) => self.head = Some(item),
                Err(error) => failures.note(error)?,
            }
        }
        Ok(self.head.as_ref().map(|(name, _)| name.as_str()))
    }

    fn take(&mut self, name: &str) -> Option<Item> {
        self.head.take_if(|(own, _)| own == name).map(|(_, item)| item)
    }
}

fn remote_item(entry: Entry, other: &Side) -> anyhow::Result<(String, Item)> {
    let Entry { name, path, info } = entry;
    if matches!(other, Side::Local(_)) && transfer::local_name(&name).is_none() {
        return Err(anyhow!("{path} is left out: its name cannot be that of a local file"));
    }
    if !name.is_empty() && !name.ends_with('/') {
        return Ok((name, Item::File(File::Remote { path, info })));
    }
    let folder = Folder { mode: mode_of(&info.attributes), stands_alone: true };
    Ok((name, Item::Folder(folder)))
}

fn local_item(entry: LocalEntry, place: &FilePath) -> anyhow::Result<(String, Item)> {
    entry.place_below(place)?;
    let item = if entry.metadata.is_dir() {
        let mode = Some(transfer::initial_mode(&entry.metadata));
        Item::Folder(Folder { mode, stands_alone: entry.is_empty_folder })
    } else {
        Item::File(File::Local { path: entry.path, bytes: entry.metadata.len() })
    };
    Ok((entry.name, item))
}

/// What the two sides have under one name.
pub(super) struct Pair {
    pub(super) name: String,
    pub(super) source: Option<Item>,
    pub(super) target: Option<Item>,
}

/// Both listings side by side.
///
/// The target's listing is always ahead of the last pair, so it never shows what was copied for the pairs so far.
pub(super) struct Pairs<'a> {
    source: Listing<'a>,
    target: Listing<'a>,
    /// What cannot be read in the target is in nobody's way until a file is to take its place.
    target_failures: Failures,
}

impl<'a> Pairs<'a> {
    pub(super) fn new(source: Listing<'a>, target: Listing<'a>) -> Self {
        Self { source, target, target_failures: Failures::default() }
    }

    /// What cannot be read in the source is noted in `failures`.
    pub(super) async fn next(&mut self, failures: &mut Failures) -> anyhow::Result<Option<Pair>> {
        let in_source = self.source.peek(failures).await?;
        let in_target = self.target.peek(&mut self.target_failures).await?;
        let Some(name) = in_source.into_iter().chain(in_target).min() else { return Ok(None) };
        let name = name.to_owned();
        let pair = Pair { source: self.source.take(&name), target: self.target.take(&name), name };
        self.target.peek(&mut self.target_failures).await?;
        Ok(Some(pair))
    }
}

#[cfg(test)]
mod tests {
    use onefold_files::mount::mode::DIRECTORY;

    use super::*;
    use crate::transfer::links::tests::{FILE, LINK, bucket_of};

    async fn listed(files: &Files, source: &Side, target: &Side) -> Vec<String> {
        let (from, to) =
            (Listing::of_source(files, source, target), Listing::of_target(files, target, source));
        let (mut pairs, mut lines) = (Pairs::new(from, to), Vec::new());
        while let Some(pair) = pairs.next(&mut Failures::default()).await.unwrap() {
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
}
