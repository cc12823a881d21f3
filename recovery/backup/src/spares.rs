//! Second copies of the few bytes without which much more of a backup would be lost.
//!
//! They are the head, the index, the cluster's records, the scopes of layers, and the first page of each part, which
//! has a bucket's settings. Each is an object of its own, so no pack takes both copies with it. Only those who read a
//! backup use them: verifying still reports the damage, and new backups do not build on it.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use onefold_image::Part;
use onefold_worker::blocking;

use crate::index::Index;
use crate::piece::{Digest, Piece};
use crate::repository::{BACKUPS, PACKS, SPARES};
use crate::{Backup, BackupName, Error, Repository};

const COPIES_AT_ONCE: usize = 8;

/// The name of a piece's spare within its folder.
pub(crate) fn name_of(digest: &Digest) -> String {
    digest.map(|byte| format!("{byte:02x}")).concat()
}

/// Whether a name is that of the spare of some piece or head.
pub(crate) fn is_spare(name: &str) -> bool {
    let is_digest =
        name.len() == 2 * size_of::<Digest>() && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_digest || name.parse::<BackupName>().is_ok()
}

/// The pages of an index that get spares.
pub(crate) fn vital_pages(index: &Index) -> Vec<Piece> {
    let mut numbers = index.pages.get(&Part::Records).cloned().unwrap_or_default();
    numbers.extend(index.pages.values().filter_map(|pages| pages.first()));
    for layer in index.layers.values().flatten() {
        numbers.extend(&layer.scopes);
        numbers.extend(layer.pages.first());
    }
    numbers.into_iter().map(|number| index.pieces.get(number)).collect()
}

impl Repository {
    /// Writes the spares of a backup's head, its index and these pages, as far as the target lacks them.
    pub(crate) async fn write_spares(
        &self,
        backup: &Backup,
        mut pieces: Vec<Piece>,
    ) -> Result<(), Error> {
        self.write_head(SPARES, backup).await?;
        let listed = self.list(SPARES).await?;
        let mut present: BTreeSet<_> = listed.into_iter().map(|object| object.name).collect();
        pieces.extend(&backup.index);
        pieces.retain(|piece| present.insert(name_of(&piece.digest)));
        let copies = stream::iter(pieces).map(|piece| self.write_spare(piece));
        copies.buffer_unordered(COPIES_AT_ONCE).try_collect().await
    }

    async fn write_spare(&self, piece: Piece) -> Result<(), Error> {
        let plain = self.read(piece).await?;
        let codec = self.codec.clone();
        let stored = blocking(move || codec.encode(&piece.digest, &plain)).await;
        self.put(&format!("{SPARES}/{}", name_of(&piece.digest)), stored).await
    }

    /// Writes the damaged spares of an intact backup anew. `checked` has the digests of those that were read before.
    pub(crate) async fn repair_spares(
        &self,
        backup: &Backup,
        index: &Index,
        checked: &mut BTreeSet<Digest>,
    ) -> Result<(), Error> {
        let name = backup.name;
        if let Err(Error::Damaged { .. } | Error::Newer(_)) = self.head(SPARES, name).await {
            tracing::error!("{SPARES}/{name} is damaged, and is written anew");
            self.write_head(SPARES, backup).await?;
        }
        let mut pieces = vital_pages(index);
        pieces.extend(&backup.index);
        pieces.retain(|piece| checked.insert(piece.digest));
        for piece in pieces {
            let object = format!("{SPARES}/{}", name_of(&piece.digest));
            // Backups of releases up to 0.4.0 have no spares.
            if self.read_spare(piece).await?.is_none() && self.get(&object).await?.is_some() {
                tracing::error!("{object} is damaged, and is written anew");
                self.write_spare(piece).await?;
            }
        }
        Ok(())
    }

    /// The bytes of a piece from its spare, if it has one that is intact.
    pub(crate) async fn read_spare(&self, piece: Piece) -> Result<Option<Bytes>, Error> {
        let stored = self.get(&format!("{SPARES}/{}", name_of(&piece.digest))).await?;
        let codec = self.codec.clone();
        Ok(blocking(move || codec.decode(&piece.digest, piece.plain_bytes, stored?)).await)
    }

    /// The head of a backup, or its spare if the head is damaged or gone.
    pub(crate) async fn head_or_spare(&self, name: BackupName) -> Result<Backup, Error> {
        match self.head(BACKUPS, name).await {
            // A flipped bit can also raise the number of the format.
            Err(error @ (Error::Damaged { .. } | Error::NoBackup(_) | Error::Newer(_))) => {
                let spare = self.head(SPARES, name).await.map_err(|_| error)?;
                tracing::error!("{BACKUPS}/{name} is damaged or missing; its second copy is used");
                Ok(spare)
            }
            head => head,
        }
    }

    /// The head of a backup, or its spare if the head is gone. A damaged head is an error.
    pub(crate) async fn remaining_head(&self, name: BackupName) -> Result<Backup, Error> {
        match self.head(BACKUPS, name).await {
            Err(Error::NoBackup(_)) => self.head(SPARES, name).await,
            head => head,
        }
    }

    /// The names of all backups, oldest first. Pruning removes the spare before the head, so a lone spare is a backup
    /// that has lost its head.
    pub(crate) async fn backup_names(&self) -> Result<Vec<BackupName>, Error> {
        let mut names = self.names(BACKUPS).await?;
        let mut lone = self.names(SPARES).await?;
        lone.retain(|name| names.binary_search(name).is_err());
        if lone.is_empty() {
            return Ok(names);
        }
        let newest_head = names.last().copied();
        let packs = self.packs(PACKS).await?.sizes;
        for name in lone {
            // Releases up to 0.4.0 leave the spare when they prune an old backup and its packs.
            let is_swept =
                |backup: Backup| backup.index.iter().any(|piece| !packs.contains_key(&piece.pack));
            let is_pruned =
                Some(name) < newest_head && self.head(SPARES, name).await.is_ok_and(is_swept);
            if !is_pruned {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }
}
