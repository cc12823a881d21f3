//! One mount at a time opens a file, changes it and closes it, while others rename, link, replace and copy.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use onefold_files_api::{
    Condition, CreateOptions, FilePath, Removal,
    content::Content,
    mount::{Ino, Posix, Update, mode},
};
use onefold_files_namespace::Command;
use onefold_mount_core::{Error, HandleId, Placement};

use super::world::{BUCKET, Mount, Shared, read};
use crate::random::Random;
use crate::violation::{Checked, ensure};

const SESSIONS: usize = 60;

/// A folder, and a file in it.
type Name = (&'static str, &'static str);

struct Model {
    shared: Shared,
    random: Random,
    mounts: [Mount; 2],
    /// Each with the place of its inode.
    names: BTreeMap<Name, usize>,
    /// The bytes of each, and its number once a mount has seen it.
    inodes: Vec<(Vec<u8>, Option<Ino>)>,
}

pub(super) async fn play(shared: Shared) -> Checked {
    let mounts = [shared.mount().await?, shared.mount().await?];
    let random = Random::new(shared.lock().random.any());
    let mut model = Model { shared, random, mounts, names: BTreeMap::new(), inodes: Vec::new() };
    for _ in 0..SESSIONS {
        model.session().await?;
        model.compare().await?;
    }
    Ok(())
}

fn key((folder, file): Name) -> String {
    format!("{folder}/{file}")
}

fn path(name: Name) -> FilePath {
    FilePath::new(BUCKET, &key(name)).expect("the names are valid")
}

/// The directory of a name, which is made if there is none, and the name in it.
async fn place(mount: &Mount, (folder, file): Name) -> Result<(Ino, &'static [u8]), Error> {
    let (name, posix) = (folder.as_bytes(), Posix { mode: mode::DIRECTORY, ..Posix::default() });
    let found = match mount.look_up(Ino::ROOT, name).await {
        Ok(found) => found,
        Err(_) => mount.make(Ino::ROOT, name, posix, Bytes::new()).await?,
    };
    Ok((found.stat.ino, file.as_bytes()))
}

impl Model {
    fn name(&mut self) -> Name {
        (self.random.pick(&["a", "b", "c"]), self.random.pick(&["x", "y"]))
    }

    fn mount(&mut self) -> Mount {
        self.mounts[usize::from(self.random.chance(500))].clone()
    }

    /// Often near the end of the bytes that a record holds.
    fn size(&mut self) -> usize {
        let (least, most) =
            self.random.pick(&[(0, 0), (0, 50), (4090, 4100), (0, 9000), (0, 400_000)]);
        self.random.within(least..=most) as usize
    }

    fn noise(&mut self) -> Bytes {
        let word = self.random.any().to_be_bytes();
        let size = 1 + self.size();
        Bytes::from(word[..7].repeat(size / 7 + 1)).slice(..size)
    }

    fn enter(&mut self, name: Name, bytes: Vec<u8>) {
        self.names.insert(name, self.inodes.len());
        self.inodes.push((bytes, None));
    }

    async fn session(&mut self) -> Checked {
        let (mount, name) = (self.mount(), self.name());
        let (parent, file) = place(&mount, name).await?;
        let (ino, handle) = if self.names.contains_key(&name) {
            let ino = mount.look_up(parent, file).await?.stat.ino;
            (ino, mount.open(ino, true).await?)
        } else {
            self.enter(name, Vec::new());
            let (attr, handle) =
                mount.create(parent, file, Posix { mode: mode::FILE, ..Posix::default() }).await?;
            (attr.stat.ino, handle)
        };
        let inode = self.names[&name];
        for _ in 0..self.random.within(1..=12) {
            let is_right = read(&mount, ino, handle).await? == self.inodes[inode].0;
            ensure(
                is_right,
                "a file has what was closed before, and what was written since",
                || key(name),
            )?;
            match self.random.within(0..=9) {
                0 => mount.sync(handle).await?,
                1 => self.shared.pause_ms(0..=2000).await,
                2..=4 => self.change_names().await?,
                _ => self.edit(&mount, (ino, handle), inode).await?,
            }
        }
        mount.flush(handle, 0).await?;
        mount.release(handle).await?;
        self.snapshot();
        Ok(())
    }

    async fn edit(
        &mut self,
        mount: &Mount,
        (ino, handle): (Ino, HandleId),
        inode: usize,
    ) -> Result<(), Error> {
        let (at, noise) = (self.size(), self.noise());
        let (bytes, end) = (&mut self.inodes[inode].0, at + noise.len());
        let kind = self.random.within(0..=5);
        // An append passes the kernel's pages by, and Linux 6.1 leaves them as they are.
        if kind == 1 {
            let placement =
                Placement { offset: bytes.len() as u64, appends: true, is_direct: true };
            bytes.extend_from_slice(&noise);
            mount.write(handle, placement, noise).await?;
            mount.drop_stale_pages(handle).await;
            return Ok(());
        }
        mount.host().forget_pages(ino);
        match kind {
            0 => {
                bytes.resize(at, 0);
                mount.set_attributes(ino, Update::default(), Some(at as u64)).await.map(drop)
            }
            2 => {
                let size = bytes.len();
                bytes[at.min(size)..end.min(size)].fill(0);
                mount.allocate(handle, at as u64..end as u64, true).await
            }
            _ => {
                bytes.resize(end.max(bytes.len()), 0);
                bytes[at..end].copy_from_slice(&noise);
                mount.write(handle, Placement::at(at as u64), noise).await
            }
        }
    }

    fn run(&self, command: Command) -> bool {
        self.shared.lock().run(command).is_ok()
    }

    async fn change_names(&mut self) -> Result<(), Error> {
        let (mount, from, to, bucket) = (self.mount(), self.name(), self.name(), BUCKET.to_owned());
        let (source, target) = (self.names.get(&from).copied(), self.names.get(&to).copied());
        let rename = |from, to| Command::Rename {
            from: path(from),
            to: path(to),
            condition: Condition::Always,
        };
        match (self.random.within(0..=7), source) {
            (0, Some(_)) => {
                let (parent, file) = place(&mount, from).await?;
                mount.remove(parent, file, false).await?;
                self.names.remove(&from);
            }
            (1 | 2, Some(inode)) if target.is_none() => {
                let (old, new) = (place(&mount, from).await?, place(&mount, to).await?);
                mount.link(mount.look_up(old.0, old.1).await?.stat.ino, new.0, new.1).await?;
                self.names.insert(to, inode);
            }
            (3 | 4, Some(inode)) if source != target => {
                match self.random.chance(500) {
                    true => {
                        mount
                            .rename(place(&mount, from).await?, place(&mount, to).await?, true)
                            .await?
                    }
                    false => assert!(self.run(rename(from, to))),
                }
                self.names.remove(&from);
                self.names.insert(to, inode);
            }
            (5, Some(_)) if from.0 != to.0 => {
                self.run(Command::RemovePrefix {
                    bucket,
                    prefix: key((to.0, "")),
                    limit: 1,
                    removal: Removal::Undoable,
                });
                match self.random.chance(500) {
                    true => {
                        mount
                            .rename(
                                (Ino::ROOT, from.0.as_bytes()),
                                (Ino::ROOT, to.0.as_bytes()),
                                true,
                            )
                            .await?
                    }
                    false => assert!(self.run(rename((from.0, ""), (to.0, "")))),
                }
                let kept =
                    std::mem::take(&mut self.names).into_iter().filter(|(name, _)| name.0 != to.0);
                self.names = kept
                    .map(|(name, it)| (if name.0 == from.0 { (to.0, name.1) } else { name }, it))
                    .collect();
            }
            (6, _) => {
                let (noise, etag) = (self.noise(), self.random.any().to_string());
                let content = Content::in_chunks(vec![self.shared.lock().store(noise.clone())]);
                assert!(self.run(Command::PutFile {
                    bucket,
                    key: key(to),
                    content,
                    etag,
                    options: CreateOptions::default()
                }));
                self.enter(to, noise.into());
            }
            _ => {}
        }
        Ok(())
    }

    /// Where a folder's name is free.
    fn snapshot(&mut self) {
        let (from, to) = (self.name().0, self.name().0);
        if self.run(Command::Snapshot { from: path((from, "")), to: path((to, "")) }) {
            for (name, inode) in self.names.clone().into_iter().filter(|(name, _)| name.0 == from) {
                self.enter((to, name.1), self.inodes[inode].0.clone());
            }
        }
    }

    /// With what S3 reads, and with what a mount finds.
    async fn compare(&mut self) -> Checked {
        let (mount, mut numbers) = (self.mount(), BTreeSet::new());
        for (&name, &inode) in &self.names {
            let (parent, file) = place(&mount, name).await?;
            let stat = mount.look_up(parent, file).await?.stat;
            let ((bytes, ino), world) = (&mut self.inodes[inode], self.shared.lock());
            let object = world.object(&key(name)).map_err(Error::from)?;
            ensure(object == *bytes, "a closed file is an object", || key(name))?;
            let links = self.names.values().filter(|it| **it == inode).count();
            let wanted = (*ino.get_or_insert(stat.ino), bytes.len() as u64, links as u32);
            let detail = || format!("{} has {stat:?}, not {wanted:?}", key(name));
            ensure(
                (stat.ino, stat.size, stat.links) == wanted,
                "an inode keeps its number",
                detail,
            )?;
            numbers.insert(stat.ino);
        }
        let inodes = BTreeSet::from_iter(self.names.values());
        ensure(numbers.len() == inodes.len(), "no two inodes have one number", || {
            format!("{:?}", self.names)
        })
    }
}
