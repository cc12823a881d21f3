//! The backups that no retention removes, because they may have the last copy of something.
//!
//! A new backup decides this about its predecessor, and passes the earlier decisions on in its head. So a hold is in
//! the target as soon as the backup is that would push the held one out, and it outlasts the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use onefold_image::{Lineage, Manifest, Missing, Source, Watermarks};
use serde::{Deserialize, Serialize};

use crate::{Backup, BackupName, Error};

/// What a head says about earlier backups.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Holds {
    /// The last backup before each loss, with that loss in words. It stays until a person removes it.
    pub(crate) before_loss: BTreeMap<BackupName, String>,
    /// The backups that may have good copies of the files which this one lacks. They stay as long as this one.
    pub(crate) before_damage: BTreeSet<BackupName>,
}

/// A backup that has expired, and stays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Held {
    /// Its name.
    pub name: BackupName,
    /// What happened after it was made.
    pub reason: String,
    /// Whether it stays until it is removed by name. Otherwise it expires with the backups that lack its files, or
    /// with a later one that is held.
    pub is_permanent: bool,
}

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, reason, .. } = self;
        write!(
            f,
            "backup {name} has expired and stays, because after it {reason}; restore what is missing from it, and \
             only then run `onefold backup remove TARGET {name}`"
        )
    }
}

/// What a new backup knows of the one before it.
#[derive(Default)]
pub(crate) struct Predecessor {
    name: Option<BackupName>,
    missing: Missing,
    holds: Holds,
}

impl Predecessor {
    /// Finds out whether the cluster has lost data since the `newest` of the `present` backups.
    pub(crate) async fn judge(
        newest: Option<&Backup>,
        present: &[BackupName],
        source: &dyn Source,
        lineage: &Lineage,
    ) -> Result<Self, Error> {
        let Some(newest) = newest else { return Ok(Self::default()) };
        let mut holds = newest.holds.clone();
        holds.before_loss.retain(|name, _| present.contains(name));
        holds.before_damage.retain(|name| present.contains(name));
        let loss = loss_since(newest, source, lineage).await?;
        let is_take_over = newest.image.cluster != source.manifest().cluster;
        // Any backup may have the good copy of what a damaged one did not give back.
        if is_take_over
            && source.origin().await?.is_some_and(|origin| origin.missing > newest.missing.count)
        {
            holds.before_damage.extend(present);
        }
        // The unreadable files may be gone now without anybody having deleted them.
        if loss.is_some() || is_take_over {
            for name in std::mem::take(&mut holds.before_damage) {
                let reason = "files became unreadable, and the cluster may have lost them";
                holds.before_loss.entry(name).or_insert_with(|| reason.to_owned());
            }
        }
        if let Some(loss) = loss {
            tracing::warn!("backup {} is held, because after it {loss}", newest.name);
            holds.before_loss.insert(newest.name, loss);
        }
        Ok(Self { name: Some(newest.name), missing: newest.missing.clone(), holds })
    }

    /// The holds of a new backup that lacks these files.
    pub(crate) fn into_holds(mut self, missing: &Missing) -> Holds {
        let known: BTreeSet<_> = self.missing.items.iter().map(|item| &item.name).collect();
        let has_new_names = missing.items.iter().any(|item| !known.contains(&item.name));
        if missing.is_empty() {
            self.holds.before_damage.clear();
        } else if has_new_names || missing.count > self.missing.count {
            self.holds.before_damage.extend(self.name);
        }
        self.holds
    }
}

/// Compares a source with the watermarks of the newest backup, if that is of its cluster.
pub(crate) async fn lineage(
    newest: Option<&Backup>,
    source: &dyn Source,
) -> Result<Lineage, Error> {
    let none = Watermarks::new();
    let own = newest.filter(|backup| backup.image.cluster == source.manifest().cluster);
    Ok(source.lineage(own.map_or(&none, |backup| &backup.watermarks)).await?)
}

async fn loss_since(
    earlier: &Backup,
    source: &dyn Source,
    lineage: &Lineage,
) -> Result<Option<String>, Error> {
    let image = source.manifest();
    if earlier.image.cluster == image.cluster {
        let noticed = source.loss_since(&earlier.image, earlier.marked).await?;
        let loss = noticed.or_else(|| lineage.loss());
        if loss.is_some() || source.shares_blobs_with(&earlier.image).await {
            return Ok(loss);
        }
    } else if !source.origin().await?.is_some_and(|origin| origin.includes(&earlier.image)) {
        return Ok(Some("a cluster took the target over that was not restored from it".to_owned()));
    }
    // No mark vouches for the time since the earlier image, so what this one lacks may not have been deleted.
    Ok(shrunk(&earlier.image, image))
}

/// Names a keyspace or a bucket that has less than before.
fn shrunk(earlier: &Manifest, later: &Manifest) -> Option<String> {
    for before in &earlier.keyspaces {
        if later.keyspace(&before.name).map_or(0, |now| now.head.keys) < before.head.keys {
            return Some(format!("the keyspace {:?} may have lost keys", before.name));
        }
    }
    for before in &earlier.buckets {
        if later.bucket(&before.name).map_or(0, |now| now.files) < before.files {
            return Some(format!("the bucket {:?} may have lost files", before.name));
        }
    }
    None
}

/// The hold that the heads of the `kept` and the `expired` backups put on one of the latter.
pub(crate) fn on(name: BackupName, kept: &[Backup], expired: &[Backup]) -> Option<Held> {
    let loss = kept.iter().chain(expired).find_map(|backup| backup.holds.before_loss.get(&name));
    if let Some(loss) = loss {
        return Some(Held { name, reason: loss.clone(), is_permanent: true });
    }
    // The retention itself may have been set back with the cluster, so the backups before a loss wait for a person.
    let is_present =
        |held: &BackupName| kept.iter().chain(expired).any(|backup| backup.name == *held);
    let mut losses = kept.iter().chain(expired).flat_map(|backup| &backup.holds.before_loss);
    if let Some((held, loss)) = losses.find(|(held, _)| name < **held && is_present(held)) {
        let reason = format!("and backup {held} {loss}");
        return Some(Held { name, reason, is_permanent: false });
    }
    let partial = kept.iter().rfind(|backup| backup.holds.before_damage.contains(&name))?;
    let reason = format!("{} could not be read", partial.missing);
    Some(Held { name, reason, is_permanent: false })
}
