//! Objects as files of a folder that only its owner can read.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use tempfile::NamedTempFile;

use super::{Listed, OBJECT_BYTES_MAX, Store};
use crate::Error;
use crate::repository::UNNAMED_PREFIX;

pub(super) struct Folder(PathBuf);

impl Folder {
    pub(super) fn new(path: &str) -> Result<Self, Error> {
        match Path::new(path).is_absolute() {
            true => Ok(Self(path.into())),
            false => Err(Error::Target(format!("{path:?} is no absolute path"))),
        }
    }

    async fn at<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let path = self.0.join(name);
        tokio::task::spawn_blocking(move || work(&path)).await?
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn make_folder(path: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        // Also when another writer made it, who may not have synced yet.
        _ => File::open(folder_of(path))?.sync_all(),
    }
}

/// A durable file beside `path` that goes unless it is given a name.
fn unnamed(path: &Path, content: &[u8]) -> io::Result<NamedTempFile> {
    let mut file = NamedTempFile::with_prefix_in(UNNAMED_PREFIX, folder_of(path))?;
    file.as_file_mut().write_all(content)?;
    file.as_file().sync_all()?;
    Ok(file)
}

#[async_trait]
impl Store for Folder {
    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.at(name, move |path| {
            // One level only: a target that is no longer mounted must not be made anew.
            make_folder(folder_of(path))?;
            unnamed(path, &content)?.persist(path)?;
            File::open(folder_of(path))?.sync_all()
        })
        .await
    }

    async fn put_new(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.at(name, move |path| {
            let missing: Vec<_> = path.ancestors().skip(1).take_while(|it| !it.exists()).collect();
            missing.into_iter().rev().try_for_each(make_folder)?;
            match unnamed(path, &content)?.persist_noclobber(path) {
                Err(failed) if failed.error.kind() != ErrorKind::AlreadyExists => Err(failed.error),
                _ => File::open(folder_of(path))?.sync_all(),
            }
        })
        .await
    }

    async fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        self.at(name, move |path| {
            let mut file = File::open(path)?;
            let range = range.unwrap_or(0..file.metadata()?.len());
            let length = range.end - range.start;
            if length > OBJECT_BYTES_MAX as u64 {
                return Err(ErrorKind::FileTooLarge.into());
            }
            let mut content = Vec::with_capacity(length as usize);
            file.seek(SeekFrom::Start(range.start))?;
            file.take(length).read_to_end(&mut content)?;
            Ok(content.into())
        })
        .await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<Listed>> {
        self.at(folder, |path| {
            let entries = match fs::read_dir(path) {
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
                entries => entries?,
            };
            let mut listed = Vec::new();
            for entry in entries {
                let entry = entry?;
                let about = match entry.metadata() {
                    Err(error) if error.kind() == ErrorKind::NotFound => continue,
                    about => about?,
                };
                if let Ok(name) = entry.file_name().into_string() {
                    let written_ms = about.mtime().saturating_mul(1000);
                    listed.push(Listed { name, bytes: about.len(), written_ms });
                }
            }
            Ok(listed)
        })
        .await
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.at(name, |path| match fs::remove_file(path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            // A backup must not come back after a crash when its packs are gone.
            removed => removed.and_then(|()| File::open(folder_of(path))?.sync_all()),
        })
        .await
    }
}
