//! Two programs change names on an exclusive mount. Then it freezes with deferred changes, while S3 tries to write.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use futures::future::try_join;
use onefold_files_api::CreateOptions;
use onefold_files_api::content::Content;
use onefold_files_api::mount::{Ino, Posix, Refusal, mode};
use onefold_files_namespace::Command;
use onefold_mount_core::{Error, HandleId, Placement};

use super::world::{BUCKET, LEASE_MS, Mount, Shared, read};
use crate::violation::{Checked, ensure};

const STEPS: usize = 80;
const FREEZES: usize = 3;
const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// A program, and what it has done in its directory.
struct Program {
    shared: Shared,
    mount: Mount,
    folder: String,
    directory: Ino,
    files: BTreeMap<&'static str, (Ino, Bytes)>,
}

pub(super) async fn play(shared: Shared) -> Checked {
    // The commands that earlier mounts have given up arrive meanwhile.
    shared.pause_ms(2 * LEASE_MS..=2 * LEASE_MS).await;
    let mount = shared.mount_exclusively().await?;
    let first = Program::start(&shared, &mount, "first".into()).await?;
    let second = Program::start(&shared, &mount, "second".into()).await?;
    try_join(first.work(), second.work()).await?;
    for number in 0..FREEZES {
        Program::start(&shared, &mount, format!("frozen{number}")).await?.freeze().await?;
    }
    Ok(())
}

impl Program {
    async fn start(shared: &Shared, mount: &Mount, folder: String) -> Result<Self, Error> {
        let posix = Posix { mode: mode::DIRECTORY, ..Posix::default() };
        let made = mount.make(Ino::ROOT, folder.as_bytes(), posix, Bytes::new()).await?;
        let directory = made.stat.ino;
        Ok(Self {
            shared: shared.clone(),
            mount: mount.clone(),
            folder,
            directory,
            files: BTreeMap::new(),
        })
    }

    fn any_name(&self) -> &'static str {
        self.shared.lock().random.pick(&NAMES)
    }

    fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.folder)
    }

    fn object(&self, name: &str) -> Option<Bytes> {
        self.shared.lock().object(&self.key(name)).ok()
    }

    /// Says whether S3 could put an object that holds its own name.
    fn put(&self, name: &'static str) -> bool {
        let put = Command::PutFile {
            bucket: BUCKET.into(),
            key: self.key(name),
            content: Content::inline(name.into()),
            etag: name.into(),
            options: CreateOptions::default(),
        };
        self.shared.lock().run(put).is_ok()
    }

    async fn create(&mut self, name: &'static str) -> Result<HandleId, Error> {
        let posix = Posix { mode: mode::FILE, ..Posix::default() };
        let (attr, handle) = self.mount.create(self.directory, name.as_bytes(), posix).await?;
        let words = self.shared.lock().random.pick(&[0, 3, 4000]);
        let bytes = Bytes::from(attr.stat.ino.0.to_be_bytes().repeat(words));
        if !bytes.is_empty() {
            self.mount.write(handle, Placement::at(0), bytes.clone()).await?;
        }
        self.files.insert(name, (attr.stat.ino, bytes));
        Ok(handle)
    }

    async fn close(&self, handle: HandleId) -> Result<(), Error> {
        let flushed = self.mount.flush(handle, 0).await;
        flushed.and(self.mount.release(handle).await)
    }

    async fn remove(&mut self, name: &str) -> Result<(), Error> {
        self.files.remove(name);
        self.mount.remove(self.directory, name.as_bytes(), false).await
    }

    async fn work(mut self) -> Checked {
        for _ in 0..STEPS {
            let name = self.any_name();
            if self.files.contains_key(name) {
                self.step().await?;
                continue;
            }
            let handle = self.create(name).await?;
            for _ in 0..self.shared.within(0..=2) {
                self.step().await?;
            }
            self.close(handle).await?;
            self.compare_with_bucket()?;
        }
        self.mount.sync_directory(self.directory).await?;
        self.compare_with_bucket()
    }

    async fn step(&mut self) -> Checked {
        let name = self.any_name();
        let other = self.any_name();
        let here = self.directory;
        let other_ino = self.files.get(other).map(|(ino, _)| *ino);
        match (self.shared.within(0..=11), self.files.get(name).cloned()) {
            (0..=3, Some(_)) => self.remove(name).await?,
            (4, Some(file)) => {
                self.mount.rename((here, name.as_bytes()), (here, other.as_bytes()), true).await?;
                if other_ino != Some(file.0) {
                    self.files.remove(name);
                    self.files.insert(other, file);
                }
            }
            (5, Some(file)) if other_ino.is_none() => {
                self.mount.link(file.0, here, other.as_bytes()).await?;
                self.files.insert(other, file);
            }
            (6, Some(_)) => self.check_refusals(name).await?,
            (7, _) => {
                let folder = format!("{}+", self.folder);
                let from = (Ino::ROOT, self.folder.as_bytes());
                self.mount.rename(from, (Ino::ROOT, folder.as_bytes()), false).await?;
                self.folder = folder;
            }
            (8, _) => self.compare_listing().await?,
            (9, _) => self.shared.pause_ms(0..=700).await,
            _ => self.compare_file(name).await?,
        }
        Ok(())
    }

    async fn check_refusals(&mut self, taken: &'static str) -> Checked {
        let removed = self.mount.remove(Ino::ROOT, self.folder.as_bytes(), true).await;
        let created = self.create(taken).await;
        let are_refused =
            removed == Err(Refusal::NotEmpty.into()) && created == Err(Refusal::Exists.into());
        ensure(are_refused, "a new file takes its name at once", || {
            format!("{removed:?}, {created:?}")
        })?;
        ensure(!self.put(taken), "nobody writes beside an exclusive mount", || self.key(taken))
    }

    async fn compare_listing(&self) -> Checked {
        let handle = self.mount.open_directory(self.directory)?;
        let mut listed = BTreeSet::new();
        self.mount.read_directory(handle, 2, |name, _, _| listed.insert(name.to_vec())).await?;
        self.mount.close_directory(handle);
        let is_right = listed.iter().eq(self.files.keys().map(|name| name.as_bytes()));
        ensure(is_right, "a mount lists what its programs have left", || format!("{listed:?}"))
    }

    async fn compare_file(&self, name: &str) -> Checked {
        let found = self.find(name).await?;
        let is_right = found.as_ref() == self.files.get(name);
        ensure(is_right, "a mount shows what its programs have done", || self.key(name))
    }

    async fn find(&self, name: &str) -> Result<Option<(Ino, Bytes)>, Error> {
        let ino = match self.mount.look_up(self.directory, name.as_bytes()).await {
            Err(Error::Refused(Refusal::NotFound)) => return Ok(None),
            found => found?.stat.ino,
        };
        let handle = self.mount.open(ino, false).await?;
        let bytes = read(&self.mount, ino, handle).await?;
        self.mount.release(handle).await?;
        Ok(Some((ino, bytes)))
    }

    fn compare_with_bucket(&self) -> Checked {
        for name in NAMES {
            let is_right =
                self.object(name).as_ref() == self.files.get(name).map(|(_, bytes)| bytes);
            ensure(is_right, "the bucket has all that was closed or synced", || self.key(name))?;
        }
        Ok(())
    }

    async fn freeze(mut self) -> Checked {
        for name in ["a", "b"] {
            let handle = self.create(name).await?;
            self.close(handle).await?;
        }
        self.remove("a").await?;
        let handle = self.create("c").await?;
        self.remove("b").await?;
        self.mount.host().freeze();
        self.shared.pause_ms(0..=2 * LEASE_MS).await;
        let written = Vec::from_iter(["b", "d"].into_iter().filter(|name| self.put(name)));
        let closed = self.close(handle).await;
        let synced = self.mount.sync_directory(self.directory).await;
        if written.is_empty() {
            closed.and(synced)?;
            return self.compare_with_bucket();
        }

        let is_stored = self.object("c").as_ref() == Some(&self.files["c"].1);
        ensure(is_stored || closed.is_err(), "`close` is durable, or fails", || self.key("c"))?;
        // In the next lease the mount defers again, and must not rely on what it knew before.
        self.shared.pause_ms(3 * LEASE_MS..=3 * LEASE_MS).await;
        let handle = self.create("e").await?;
        self.close(handle).await?;
        for name in written {
            let is_kept = self.find(name).await?.is_some_and(|(_, bytes)| bytes == name);
            ensure(is_kept, "nothing deferred or cached outlasts its lease", || self.key(name))?;
        }
        Ok(())
    }
}
