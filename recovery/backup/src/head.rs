//! The small object whose existence makes a backup, and finding backups by theirs.

use bytes::{Buf, Bytes};
use futures::{StreamExt, stream};
use onefold_image::{Manifest, Missing, Watermarks};
use onefold_types::{Revision, Timestamp};
use onefold_worker::blocking;
use serde::{Deserialize, Serialize};

use crate::holds::Holds;
use crate::layers::Chain;
use crate::piece::{Digest, PIECE_BYTES_MAX, Piece};
use crate::repository::{FORMAT, LAYERS_FORMAT, SPLIT_BLOBS_FORMAT};
use crate::{BackupName, Error, Repository};

const MAGIC: &str = "onefold backup ";
const HEADS_AT_ONCE: usize = 16;

/// One backup, as its head describes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Backup {
    /// Its name in the repository.
    pub name: BackupName,
    /// What it holds, of which cluster and which moment.
    pub image: Manifest,
    /// Its pages and file data, uncompressed.
    pub bytes: u64,
    /// What of that was read from the cluster.
    pub read_bytes: u64,
    /// What it added to the repository.
    pub stored_bytes: u64,
    /// How long that took.
    pub duration_ms: u64,
    /// The files that it lacks, since the cluster or its primary could not read them.
    #[serde(default, skip_serializing_if = "Missing::is_empty")]
    pub missing: Missing,
    /// The missing files that a standby had not copied. The pages show no trace of these.
    #[serde(default, skip_serializing_if = "Missing::is_empty")]
    pub uncopied: Missing,
    /// For a backup of a standby, the time until which that had copied its primary. It may be long before the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied_until: Option<Timestamp>,
    #[serde(default)]
    pub(crate) holds: Holds,
    /// The revision at which the cluster has noted its image.
    #[serde(default)]
    pub(crate) marked: Option<Revision>,
    /// By these the next backup finds out whether some group was rolled back.
    #[serde(default)]
    pub(crate) watermarks: Watermarks,
    pub(crate) index: Vec<Piece>,
    /// Nothing unless some bucket had a journal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) chain: Option<Chain>,
    /// These two decide the format that the head is written in.
    #[serde(skip)]
    pub(crate) has_split_blobs: bool,
    #[serde(skip)]
    pub(crate) has_layers: bool,
}

impl Backup {
    /// The earliest format that has all it needs, so that earlier releases read as many backups as they can.
    fn format(&self) -> u32 {
        if self.has_layers {
            return LAYERS_FORMAT;
        }
        if self.has_split_blobs { SPLIT_BLOBS_FORMAT } else { FORMAT }
    }
}

/// A backup in a listing.
#[derive(Debug)]
pub struct Found {
    /// Its name.
    pub name: BackupName,
    /// Its head, or why that is [damaged](Error::Damaged) or [too new](Error::Newer).
    pub backup: Result<Backup, Error>,
}

/// Which backup is meant.
#[derive(Clone, Copy, Debug)]
pub enum Choice {
    /// The newest. If that is damaged, no older one stands in unasked.
    Newest,
    /// This one.
    Named(BackupName),
    /// The newest that holds nothing later than this moment. If a damaged one may be that, no older one stands in.
    Before(Timestamp),
    /// The oldest whose history can include this moment; else the newest.
    Including(Timestamp),
}

impl Repository {
    /// The backups, oldest first.
    ///
    /// # Errors
    /// When the target fails.
    pub async fn backups(&self) -> Result<Vec<Found>, Error> {
        let mut heads = stream::iter(self.backup_names().await?)
            .map(|name| async move { (name, self.remaining_head(name).await) })
            .buffered(HEADS_AT_ONCE);
        let mut found = Vec::new();
        while let Some((name, backup)) = heads.next().await {
            match backup {
                // Pruned since the listing.
                Err(Error::NoBackup(_)) => {}
                Err(error @ Error::Store { .. }) => return Err(error),
                backup => found.push(Found { name, backup }),
            }
        }
        Ok(found)
    }

    /// The head of one backup.
    ///
    /// # Errors
    /// When there is no such backup, or both copies of its head are damaged.
    pub async fn choose(&self, choice: Choice) -> Result<Backup, Error> {
        let none = |which: &str| Error::NoBackup(which.to_owned());
        let name = match choice {
            Choice::Named(name) => Some(name),
            Choice::Newest => None,
            Choice::Before(moment) => {
                let is_before = |found: &Found| match &found.backup {
                    Ok(backup) => backup.image.taken <= moment,
                    Err(_) => found.name.began() <= moment,
                };
                let before = self.backups().await?.into_iter().rfind(is_before);
                let before =
                    before.ok_or_else(|| none("backup of that moment or an earlier one"))?;
                Some(before.name)
            }
            Choice::Including(moment) => {
                // The history in a later backup has that of a damaged one, or the restore says that it has not.
                let found = self.backups().await?.into_iter();
                let mut readable = found.filter_map(|found| found.backup.ok());
                readable.find(|backup| backup.image.taken >= moment).map(|backup| backup.name)
            }
        };
        let name = match name {
            Some(name) => name,
            None => self.backup_names().await?.pop().ok_or_else(|| none("whole backup yet"))?,
        };
        self.head_or_spare(name).await
    }

    /// The heads in a folder, oldest first.
    pub(crate) async fn names(&self, folder: &str) -> Result<Vec<BackupName>, Error> {
        let listed = self.list(folder).await?;
        let mut names: Vec<_> = listed.iter().filter_map(|it| it.name.parse().ok()).collect();
        names.sort_unstable();
        Ok(names)
    }

    pub(crate) async fn head(&self, folder: &str, name: BackupName) -> Result<Backup, Error> {
        let object = format!("{folder}/{name}");
        let stored = self.get(&object).await?;
        let stored = stored.ok_or_else(|| Error::NoBackup(format!("backup {name}")))?;
        let damaged = || Error::damaged(&object, "is cut off or does not match its checksum");
        let (format, rest) = split_format(stored).ok_or_else(damaged)?;
        if format > LAYERS_FORMAT {
            return Err(Error::Newer(object));
        }
        let (digest, plain_bytes, rest) = split_check(rest).ok_or_else(damaged)?;
        let codec = self.codec.clone();
        let plain = blocking(move || codec.decode(&digest, plain_bytes, rest)).await;
        let head: serde_json::Value =
            plain.and_then(|plain| serde_json::from_slice(&plain).ok()).ok_or_else(damaged)?;
        if head["image"]["format"].as_u64() > Some(onefold_image::FORMAT.into()) {
            return Err(Error::Newer(object));
        }
        let backup: Backup = serde_json::from_value(head).map_err(|_| damaged())?;
        match backup.name == name {
            true => Ok(backup),
            false => Err(Error::damaged(object, "is another backup under this name")),
        }
    }

    pub(crate) async fn write_head(&self, folder: &str, backup: &Backup) -> Result<(), Error> {
        let plain = serde_json::to_vec(backup).expect("its maps have text as keys");
        if plain.len() > PIECE_BYTES_MAX {
            let reason = "the cluster has more buckets and keyspaces than one backup can list";
            return Err(onefold_image::ImageError::Refused(reason.into()).into());
        }
        let codec = self.codec.clone();
        let format = backup.format();
        let stored = blocking(move || {
            let (line, digest) = (format!("{MAGIC}{format}\n"), codec.digest(&plain));
            let length = (plain.len() as u32).to_le_bytes();
            [line.as_bytes(), &digest, &length, &codec.encode(&digest, &plain)].concat()
        });
        self.put(&format!("{folder}/{}", backup.name), stored.await.into()).await
    }
}

fn split_format(mut stored: Bytes) -> Option<(u32, Bytes)> {
    let line = stored.split_to(stored.iter().position(|byte| *byte == b'\n')? + 1);
    let format = str::from_utf8(&line).ok()?.strip_prefix(MAGIC)?.trim_end().parse().ok()?;
    Some((format, stored))
}

fn split_check(mut stored: Bytes) -> Option<(Digest, u32, Bytes)> {
    let mut digest = Digest::default();
    stored.try_copy_to_slice(&mut digest).ok()?;
    Some((digest, stored.try_get_u32_le().ok()?, stored))
}
