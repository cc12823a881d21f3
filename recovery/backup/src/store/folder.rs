//! Objects as files of a folder that only its owner can read.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use onefold_disk::{Staged, create_private_folder};

use super::{Listed, OBJECT_BYTES_MAX, Store, UNNAMED_PREFIX};
use crate::Error;

pub(super) struct Folder(PathBuf);

impl Folder {
    pub(super) fn new(path: &str) -> Result<Self, Error> {
        match Path::new(path).is_absolute() {
            true => Ok(Self(path.into())),
            false => Err(Error::Target(format!("{path:?} is not an absolute path"))),
        }
    }

    async fn at<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let path = self.0.join(name);
        tokio::task::spawn_blocking(move || work(&path)).await?.map_err(explain_denial)
    }
}

fn explain_denial(error: io::Error) -> io::Error {
    if error.kind() != ErrorKind::PermissionDenied {
        return error;
    }
    let remedy = "a backup's files are private to whoever made it, so give the folder to one user with `chown -R`, \
                  and make all backups as that user";
    io::Error::new(error.kind(), format!("{error}; {remedy}"))
}

fn folder_of(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

fn stage(path: &Path, content: &[u8]) -> io::Result<Staged> {
    let staged = Staged::unique(path, UNNAMED_PREFIX)?;
    staged.file().write_all(content)?;
    Ok(staged)
}

#[async_trait]
impl Store for Folder {
    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.at(name, move |path| {
            // One level only: a target that is no longer mounted must not be made anew.
            create_private_folder(folder_of(path))?;
            stage(path, &content)?.commit().map(drop)
        })
        .await
    }

    async fn put_new(&self, name: &str, content: Bytes) -> io::Result<()> {
        self.at(name, move |path| {
            // The innermost folder that exists is among them: its creator may not have synced it.
            let folders = || path.ancestors().skip(1);
            let missing = folders().take_while(|it| !it.exists()).count();
            let folders: Vec<_> = folders().take(missing + 1).collect();
            folders.into_iter().rev().try_for_each(create_private_folder)?;
            stage(path, &content)?.commit_unless_present()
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
                    listed.push(Listed {
                        name,
                        bytes: about.len(),
                        written_ms,
                        is_archived: false,
                    });
                }
            }
            Ok(listed)
        })
        .await
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        // Durably: a backup must not come back after a crash when its packs are gone.
        self.at(name, onefold_disk::remove_file).await
    }
}

#[cfg(test)]
mod tests {
    use onefold_crash::{Recording, scratch_folder};

    use super::*;

    #[tokio::test]
    async fn a_power_loss_leaves_every_acknowledged_change_and_no_partial_object() {
        const NAMES: [&str; 3] = ["marker", "packs/1", "backups/1"];
        // What fills each object after each step; 0 where there is none.
        const STEPS: [[u8; 3]; 6] =
            [[0, 0, 0], [1, 0, 0], [1, 2, 0], [1, 2, 3], [1, 2, 4], [1, 2, 0]];
        let content = |byte| Bytes::from(vec![byte; 3000]);
        let root = scratch_folder();
        let recording = Recording::start(root.path());
        let store = Folder(root.path().join("new/target"));
        store.put_new("marker", content(1)).await.unwrap();
        recording.acknowledge();
        for (name, byte) in [("packs/1", 2), ("backups/1", 3), ("backups/1", 4)] {
            store.put(name, content(byte)).await.unwrap();
            recording.acknowledge();
        }
        store.delete("backups/1").await.unwrap();
        recording.acknowledge();
        let checked = recording.finish().check(|crash| {
            let found = NAMES.map(|name| fs::read(crash.root.join("new/target").join(name)).ok());
            let mut allowed = STEPS.iter().skip(crash.acknowledged).take(2);
            let objects = |step: [u8; 3]| step.map(|it| (it > 0).then(|| content(it).to_vec()));
            match allowed.any(|step| objects(*step) == found) {
                true => Ok(()),
                false => Err("the objects are those of no allowed step".into()),
            }
        });
        checked.unwrap();
    }
}
