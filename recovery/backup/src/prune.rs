//! Removing backups, and then the packs that no backup refers to.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use onefold_admin::Retention;
use onefold_image::Manifest;
use serde::Serialize;

use crate::index::{Entry, Index, read_entries};
use crate::lock::{GRACE, Lock, Purpose};
use crate::piece::{PackId, Piece};
use crate::repository::{BACKUPS, DAMAGED, HELD, PACKS, SPARES, UNFINISHED};
use crate::store::UNNAMED_PREFIX;
use crate::{Backup, BackupName, Error, Found, Held, Repository, holds, retention, spares};

const REMOVALS_AT_ONCE: usize = 8;

/// The most backups that stay noted as the last before the cluster shrank. A cluster whose size swings would
/// otherwise fill its target.
const SHRINKINGS_MAX: usize = 4;

/// The backups that a retention does not keep, or that a person has named.
#[derive(Debug, Default)]
pub struct Expired {
    /// The backups that can go.
    pub removable: Vec<BackupName>,
    /// The backups that stay, since they may have the last copy of something.
    pub held: Vec<Held>,
    /// The held backups that need a note in the target, so that they stay when the cluster has grown again.
    unnoted: Vec<BackupName>,
}

impl Expired {
    fn sort_out(kept: &[Backup], expired: &[Backup], before_shrinking: &[BackupName]) -> Self {
        let mut sorted = Self::default();
        for &Backup { name, .. } in expired {
            let hold = holds::on(name, kept, expired);
            if let Some(held) = hold {
                sorted.held.push(held);
            } else if before_shrinking.contains(&name) {
                let reason = "the cluster has lost more than half of its files or keys".to_owned();
                sorted.held.push(Held { name, reason, is_permanent: true });
            } else {
                sorted.removable.push(name);
            }
        }
        sorted
    }
}

/// What the backups that stay refer to.
#[derive(Default)]
struct Needed {
    packs: BTreeSet<PackId>,
    /// The names of the backups, and those that the spares of their pieces would have.
    names: BTreeSet<String>,
}

/// What came of pruning.
#[derive(Debug, Serialize)]
pub struct Pruned {
    /// The backups that are gone.
    pub removed: Vec<BackupName>,
    /// The room that was given back; none if somebody used the repository, so that it has to wait.
    pub freed_bytes: Option<u64>,
}

fn readable(Found { name, backup }: Found) -> Result<Backup, Error> {
    backup.map_err(|error| Error::Unprunable(name, error.into()))
}

/// The backups that a retention keeps, and the others.
fn split(retention: Retention, backups: Vec<Backup>) -> (Vec<Backup>, Vec<Backup>) {
    let moments: Vec<_> = backups.iter().map(|backup| backup.image.taken).collect();
    let mut fates = retention::kept(retention, &moments).into_iter();
    backups.into_iter().partition(|_| fates.next() == Some(true))
}

fn images(backups: &[Backup]) -> Vec<&Manifest> {
    backups.iter().map(|backup| &backup.image).collect()
}

impl Repository {
    /// The backups that are `named`, and those of the others that a retention does not keep.
    ///
    /// # Errors
    /// When a named one is not there, or another cannot be read.
    pub async fn expired(
        &self,
        retention: Option<Retention>,
        named: &[BackupName],
    ) -> Result<Expired, Error> {
        let (gone, others): (Vec<_>, Vec<_>) =
            self.backups().await?.into_iter().partition(|found| named.contains(&found.name));
        let gone: Vec<_> = gone.iter().map(|found| found.name).collect();
        if let Some(name) = named.iter().find(|name| !gone.contains(name)) {
            return Err(Error::NoBackup(format!("backup {name}")));
        }
        let mut expired = Expired::default();
        if let Some(retention) = retention {
            let others = others.into_iter().map(readable).collect::<Result<Vec<_>, _>>()?;
            expired = self.apply_retention(retention, others).await?;
        }
        expired.removable.extend(gone);
        expired.removable.sort_unstable();
        Ok(expired)
    }

    /// Removes the removable backups, and gives back the room of all that no other needs, including what
    /// interrupted backups left. Safe while others make, verify or restore backups.
    ///
    /// # Errors
    /// When the target fails, or a backup that stays cannot be read.
    pub async fn prune_expired(&self, expired: &Expired) -> Result<Pruned, Error> {
        self.prune_and_note(expired, None).await
    }

    #[cfg(test)]
    pub(crate) async fn prune(&self, removed: Vec<BackupName>) -> Result<Pruned, Error> {
        self.prune_beside(removed, None).await
    }

    /// Prunes by a retention while nobody watches, after the backup `made`. Answers the expired backups that stay.
    pub(crate) async fn prune_unattended(
        &self,
        retention: Retention,
        made: BackupName,
    ) -> Result<Vec<Held>, Error> {
        let expired = self.expired(Some(retention), &[]).await?;
        self.prune_and_note(&expired, Some(made)).await?;
        Ok(expired.held)
    }

    /// Notes the new holds first, so that they outlast a crash. A full target may have room for them only afterwards.
    async fn prune_and_note(
        &self,
        expired: &Expired,
        made: Option<BackupName>,
    ) -> Result<Pruned, Error> {
        let mut noted = self.note_holds(&expired.unnoted).await;
        let pruned = self.prune_beside(expired.removable.clone(), made).await;
        if noted.is_err() {
            noted = self.note_holds(&expired.unnoted).await;
        }
        let pruned = pruned?;
        noted.map(|()| pruned)
    }

    async fn note_holds(&self, names: &[BackupName]) -> Result<(), Error> {
        for name in names {
            self.put(&format!("{HELD}/{name}"), Bytes::new()).await?;
        }
        Ok(())
    }

    /// Among the held backups is one that has more than twice the files or keys of any that the retention keeps.
    async fn apply_retention(
        &self,
        retention: Retention,
        backups: Vec<Backup>,
    ) -> Result<Expired, Error> {
        let (kept, not_kept) = split(retention, backups);
        let mut before_shrinking = self.names(HELD).await?;
        let mut unnoted = Vec::new();
        for at in retention::last_before_loss(&images(&not_kept), &images(&kept)) {
            let name = not_kept[at].name;
            if before_shrinking.contains(&name) {
                continue;
            }
            if before_shrinking.len() < SHRINKINGS_MAX {
                unnoted.push(name);
            }
            before_shrinking.push(name);
        }
        let mut expired = Expired::sort_out(&kept, &not_kept, &before_shrinking);
        expired.unnoted = unnoted;
        self.hold_beside_damage(&mut expired, &kept).await?;
        Ok(expired)
    }

    /// A damaged backup pushes out no other one.
    async fn hold_beside_damage(
        &self,
        expired: &mut Expired,
        kept: &[Backup],
    ) -> Result<(), Error> {
        let Some(newest) = kept.last() else { return Ok(()) };
        if expired.removable.is_empty() || !self.is_damaged(newest).await? {
            return Ok(());
        }
        for name in expired.removable.drain(..) {
            let reason = format!("the newest backup, {}, was damaged", newest.name);
            expired.held.push(Held { name, reason, is_permanent: false });
        }
        Ok(())
    }

    /// Whether a pack of the backup is missing or cut off, or a verification has found damage in one.
    pub(crate) async fn is_damaged(&self, backup: &Backup) -> Result<bool, Error> {
        let index = match Index::of(self, backup).await {
            Err(error) if error.is_damage() => return Ok(true),
            index => index?,
        };
        let packs = self.packs(PACKS).await?;
        let damaged = self.packs(DAMAGED).await?;
        let is_lost = |piece: &Piece| {
            packs.sizes.get(&piece.pack).is_none_or(|bytes| *bytes < piece.end())
                || damaged.sizes.contains_key(&piece.pack)
        };
        Ok(index.pieces.all().iter().any(is_lost))
    }

    /// As [`prune_expired`](Self::prune_expired). The backup `known` shows whether the target's listing can be believed.
    pub(crate) async fn prune_beside(
        &self,
        removed: Vec<BackupName>,
        known: Option<BackupName>,
    ) -> Result<Pruned, Error> {
        for name in &removed {
            self.delete(&format!("{SPARES}/{name}")).await?;
            self.delete(&format!("{BACKUPS}/{name}")).await?;
        }
        let lock = Lock::write(self, Purpose::Sweep).await?;
        let freed_bytes = self.sweep(&lock, known).await;
        lock.release().await;
        Ok(Pruned { removed, freed_bytes: freed_bytes? })
    }

    async fn sweep(&self, lock: &Lock, known: Option<BackupName>) -> Result<Option<u64>, Error> {
        if !lock.others().await?.is_empty() {
            return Ok(None);
        }
        let needed = self.needed(known).await?;
        let mut freed_bytes = 0;
        for folder in [UNFINISHED, BACKUPS, PACKS, DAMAGED, SPARES, HELD] {
            // What others put here stays.
            let is_garbage = |name: &str| match folder {
                _ if name.starts_with(UNNAMED_PREFIX) => true,
                UNFINISHED => name.parse::<BackupName>().is_ok(),
                BACKUPS => false,
                SPARES | HELD => spares::is_spare(name) && !needed.names.contains(name),
                _ => PackId::parse(name).is_some_and(|pack| !needed.packs.contains(&pack)),
            };
            let mut garbage = self.list(folder).await?;
            garbage.retain(|object| is_garbage(&object.name));
            freed_bytes += garbage.iter().map(|object| object.bytes).sum::<u64>();
            let remove = |object: String| async move {
                lock.check()?;
                let removed = tokio::time::timeout(GRACE, self.delete(&object)).await;
                removed.map_err(|late| Error::of_store("remove", &object, late.into()))?
            };
            let objects: Vec<_> =
                garbage.iter().map(|it| format!("{folder}/{}", it.name)).collect();
            let removals = stream::iter(objects).map(remove).buffer_unordered(REMOVALS_AT_ONCE);
            removals.try_collect::<()>().await?;
        }
        Ok(Some(freed_bytes))
    }

    async fn needed(&self, known: Option<BackupName>) -> Result<Needed, Error> {
        let mut needed = Needed::default();
        let mut seen = BTreeSet::new();
        let listed = self.backups().await?;
        let heads = self.names(BACKUPS).await?;
        let is_listed = |name: &BackupName| {
            heads.contains(name) && listed.iter().any(|found| found.name == *name)
        };
        if let Some(name) = known.filter(|name| !is_listed(name)) {
            match self.head(BACKUPS, name).await {
                // Somebody has pruned it.
                Err(Error::NoBackup(_)) => {}
                Ok(_) => return Err(Error::Unlisted(name)),
                Err(error) => return Err(error),
            }
        }
        for found in listed {
            let mut backup = readable(found)?;
            // Backups share most pieces of their indexes, too.
            backup.index.retain(|piece| seen.insert(*piece));
            needed.names.insert(backup.name.to_string());
            needed.names.extend(backup.index.iter().map(|piece| spares::name_of(&piece.digest)));
            needed.packs.extend(backup.index.iter().map(|piece| piece.pack));
            let read = read_entries(self, &backup, |entry| {
                if let Entry::Page(page) | Entry::Scopes(page) = &entry {
                    needed.names.insert(spares::name_of(&page.digest));
                }
                needed.packs.extend(entry.piece().map(|piece| piece.pack));
                Some(())
            });
            match read.await {
                Err(error) if error.is_damage() => {
                    return Err(Error::Unprunable(backup.name, error.into()));
                }
                read => read?,
            }
        }
        Ok(needed)
    }
}
