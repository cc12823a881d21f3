//! What only the target has. It is removed last, so its names wait in a temporary file.

use std::io::{self, BufReader, ErrorKind, Seek, SeekFrom, Write};

use futures::{StreamExt, TryStreamExt, stream};
use onefold_files::Removal;
use onefold_files::limits::REMOVE_KEYS_MAX;
use tempfile::SpooledTempFile;

use super::aside::Aside;
use super::listing::{Item, Pair};
use super::obstacles::Obstacles;
use super::side::Side;
use super::{Filter, no_room};
use crate::{Error, Files, PARALLEL, Result};

/// Names beyond this go to the disk.
const MEMORY_BYTES_MAX: usize = 4 << 20;

/// A folder of the target whose names are still being listed.
struct OpenFolder {
    name: String,
    /// The source has something in it.
    is_wanted: bool,
    /// It goes unless it is wanted.
    is_removable: bool,
    /// Where the names in it begin in the file, and how many came before.
    offset: u64,
    count_before: u64,
}

/// The names to remove, each with its bytes. What is in a folder comes before the folder.
pub(super) struct Surplus<'a> {
    target: &'a Side,
    filter: Filter<'a>,
    /// The outermost comes first.
    open: Vec<OpenFolder>,
    names: SpooledTempFile,
    pub(super) count: u64,
    /// A link that stays, with files behind it that the source lacks.
    pub(super) spared_link: Option<String>,
}

impl<'a> Surplus<'a> {
    pub(super) fn new(target: &'a Side, filter: Filter<'a>) -> Self {
        let names = SpooledTempFile::new(MEMORY_BYTES_MAX);
        Self { target, filter, open: Vec::new(), names, count: 0, spared_link: None }
    }

    /// Takes the pairs in ascending order.
    pub(super) fn add(&mut self, pair: &Pair) -> io::Result<()> {
        let Pair { name, source, target, .. } = pair;
        while let Some(folder) = self.open.pop_if(|folder| !name.starts_with(&folder.name)) {
            self.close(folder)?;
        }
        let filter = self.filter;
        let takes_part = |item: &Item| item.is_copied() && filter(name);
        let is_in_target = target.as_ref().is_some_and(takes_part);
        if matches!(target, Some(Item::Folder(_))) && !name.is_empty() {
            let offset = self.names.stream_position()?;
            self.open.push(OpenFolder {
                name: name.clone(),
                is_wanted: false,
                is_removable: is_in_target,
                offset,
                count_before: self.count,
            });
        }
        if source.as_ref().is_some_and(takes_part) {
            for folder in &mut self.open {
                folder.is_wanted = true;
            }
            return Ok(());
        }
        // Local folders stay when they become empty, so they have to be named.
        if is_in_target && matches!(self.target, Side::Local(_)) {
            for folder in &mut self.open {
                folder.is_removable = true;
            }
        }
        match target {
            Some(Item::File(file)) if is_in_target => self.push(name, file.bytes()),
            _ => Ok(()),
        }
    }

    /// Is called after the last pair.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        while let Some(folder) = self.open.pop() {
            self.close(folder)?;
        }
        Ok(())
    }

    fn close(&mut self, folder: OpenFolder) -> io::Result<()> {
        let goes = folder.is_removable && !folder.is_wanted;
        let link = folder.name.trim_end_matches('/');
        if !matches!(self.target, Side::Local(top) if top.join(link).is_symlink()) {
            return if goes { self.push(&folder.name, 0) } else { Ok(()) };
        }
        // The files behind a symbolic link lie outside the target, so at most the link goes.
        if !goes && self.count > folder.count_before {
            self.spared_link = Some(link.to_owned());
        }
        self.names.set_len(folder.offset)?;
        self.names.seek(SeekFrom::Start(folder.offset))?;
        self.count = folder.count_before;
        if goes { self.push(link, 0) } else { Ok(()) }
    }

    fn push(&mut self, name: &str, bytes: u64) -> io::Result<()> {
        self.count += 1;
        self.names.write_all(&serde_json::to_vec(&(name, bytes))?)
    }

    /// Reads all names from the beginning.
    pub(super) fn read(&mut self) -> io::Result<impl Iterator<Item = io::Result<(String, u64)>>> {
        self.names.rewind()?;
        let reader = serde_json::Deserializer::from_reader(BufReader::new(&mut self.names));
        Ok(reader.into_iter().map(|entry| entry.map_err(io::Error::from)))
    }

    /// Removes the names, or `only` the obstacles, and counts them. A listing ends early if its folder is renamed
    /// meanwhile, so the source is asked once more for each name, and whether it is still there unless it `was_empty`.
    pub(super) async fn remove(
        &mut self,
        files: &Files,
        source: &Side,
        was_empty: bool,
        only: Option<&Obstacles<'_>>,
    ) -> Result<u64> {
        let target = self.target;
        let aside = only.and_then(|obstacles| obstacles.aside);
        let goes = |name: &str| only.is_none_or(|obstacles| obstacles.contains(name));
        let stays =
            |entry: &io::Result<(String, u64)>| matches!(entry, Ok((name, _)) if !goes(name));
        let mut names = self.read().map_err(no_room)?.filter(|entry| !stays(entry)).peekable();
        let mut removed = 0;
        while names.peek().is_some() {
            let some = names
                .by_ref()
                .take(REMOVE_KEYS_MAX)
                .collect::<io::Result<Vec<_>>>()
                .map_err(no_room)?;
            let some = missing_in(source, files, some).await?;
            if !was_empty && !source.exists(files).await? {
                return Err(Error::Unfit(format!(
                    "{} has vanished during the sync, so nothing more is removed; run it again",
                    source.show("")
                )));
            }
            removed += some.len() as u64;
            match target {
                Side::Remote(_) if some.is_empty() => {}
                Side::Remote(folder) => {
                    let key = |(name, _)| format!("{}{name}", folder.key());
                    let keys = Vec::from_iter(some.into_iter().map(key));
                    files.remove_many(folder.bucket(), &keys, Removal::Undoable).await?;
                }
                Side::Local(folder) => {
                    for (name, _) in some {
                        remove_local(folder, &name, aside)
                            .map_err(Error::local("remove", &folder.join(&name)))?;
                    }
                }
            }
        }
        Ok(removed)
    }
}

/// The entries under whose names a side has no file.
async fn missing_in(
    side: &Side,
    files: &Files,
    entries: Vec<(String, u64)>,
) -> Result<Vec<(String, u64)>> {
    let unless_there = async |entry: (String, u64)| {
        let is_there = side.has_file(files, &entry.0).await?;
        Ok::<_, Error>((!is_there).then_some(entry))
    };
    let answers = stream::iter(entries).map(unless_there).buffered(PARALLEL);
    Ok(answers.try_collect::<Vec<_>>().await?.into_iter().flatten().collect())
}

fn remove_local(target: &std::path::Path, name: &str, aside: Option<&Aside>) -> io::Result<()> {
    let removed = match aside {
        _ if name.ends_with('/') => std::fs::remove_dir(target.join(name)),
        Some(aside) => aside.take(name),
        None => std::fs::remove_file(target.join(name)),
    };
    match removed {
        // Something that takes no part is in it.
        Err(error) if error.kind() == ErrorKind::DirectoryNotEmpty => Ok(()),
        removed => removed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::tests::{FILE, bucket_of};

    #[tokio::test]
    async fn nothing_goes_that_the_source_has_after_all_or_whose_source_has_vanished() {
        let files = bucket_of(&[("app/listed-late", FILE, "1")]).await;
        let here = tempfile::tempdir().unwrap();
        let target = Side::Local(here.path().into());
        for (folder, removed) in [("/bucket/away/", None), ("/bucket/app/", Some(1))] {
            let mut surplus = Surplus::new(&target, &|_| true);
            for name in ["gone", "listed-late"] {
                std::fs::write(here.path().join(name), "").unwrap();
                surplus.push(name, 0).unwrap();
            }
            let source = Side::Remote(folder.parse().unwrap());
            assert_eq!(surplus.remove(&files, &source, false, None).await.ok(), removed);
            assert_eq!(here.path().join("gone").exists(), removed.is_none());
            assert!(here.path().join("listed-late").exists());
        }
    }
}
