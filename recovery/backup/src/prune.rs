//! Removing backups, and then the packs that no backup refers to.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use onefold_admin::Retention;
use onefold_image::Manifest;
use serde::Serialize;

use crate::index::read_entries;
use crate::lock::{GRACE, Lock, Purpose};
use crate::piece::PackId;
use crate::repository::{BACKUPS, DAMAGED, PACKS, UNFINISHED};
use crate::store::UNNAMED_PREFIX;
use crate::{Backup, BackupName, Error, Found, Repository, retention};

const REMOVALS_AT_ONCE: usize = 8;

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
    ) -> Result<Vec<BackupName>, Error> {
        let (gone, others): (Vec<_>, Vec<_>) =
            self.backups().await?.into_iter().partition(|found| named.contains(&found.name));
        let mut expired: Vec<_> = gone.iter().map(|found| found.name).collect();
        if let Some(name) = named.iter().find(|name| !expired.contains(name)) {
            return Err(Error::NoBackup(format!("backup {name}")));
        }
        if let Some(retention) = retention {
            let others = others.into_iter().map(readable).collect::<Result<Vec<_>, _>>()?;
            let (_, not_kept) = split(retention, others);
            expired.extend(not_kept.iter().map(|backup| backup.name));
        }
        expired.sort_unstable();
        Ok(expired)
    }

    /// Removes these backups, and gives back the room of all that no other needs, including what
    /// interrupted backups left. Safe while others make, verify or restore backups.
    ///
    /// # Errors
    /// When the target fails, or a backup that stays cannot be read.
    pub async fn prune(&self, removed: Vec<BackupName>) -> Result<Pruned, Error> {
        self.prune_beside(removed, None).await
    }

    /// Prunes by a retention while nobody watches, after the backup `made`. Answers the expired backups that stay
    /// because they have more than twice the files or keys of any that the retention keeps.
    pub(crate) async fn prune_unattended(
        &self,
        retention: Retention,
        made: BackupName,
    ) -> Result<Vec<BackupName>, Error> {
        let backups = self.backups().await?.into_iter().map(readable);
        let (kept, mut expired) = split(retention, backups.collect::<Result<_, _>>()?);
        let held = retention::last_before_loss(&images(&expired), &images(&kept));
        let held = held.into_iter().rev().map(|at| expired.remove(at).name).collect();
        let removed = expired.iter().map(|backup| backup.name).collect();
        self.prune_beside(removed, Some(made)).await?;
        Ok(held)
    }

    /// As [`prune`](Self::prune). The backup `known` shows whether the target's listing can be believed.
    pub(crate) async fn prune_beside(
        &self,
        removed: Vec<BackupName>,
        known: Option<BackupName>,
    ) -> Result<Pruned, Error> {
        for name in &removed {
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
        let (needed, mut freed_bytes) = (self.needed_packs(known).await?, 0);
        for folder in [UNFINISHED, BACKUPS, PACKS, DAMAGED] {
            // What others put here stays.
            let is_garbage = |name: &str| match folder {
                _ if name.starts_with(UNNAMED_PREFIX) => true,
                UNFINISHED => name.parse::<BackupName>().is_ok(),
                BACKUPS => false,
                _ => PackId::parse(name).is_some_and(|pack| !needed.contains(&pack)),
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

    async fn needed_packs(&self, known: Option<BackupName>) -> Result<BTreeSet<PackId>, Error> {
        let (mut needed, mut seen) = (BTreeSet::new(), BTreeSet::new());
        let listed = self.backups().await?;
        if let Some(name) = known.filter(|name| listed.iter().all(|found| found.name != *name)) {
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
            needed.extend(backup.index.iter().map(|piece| piece.pack));
            let read = read_entries(self, &backup, |entry| {
                needed.extend(entry.piece().map(|piece| piece.pack));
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
