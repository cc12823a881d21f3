//! Taking [unused](crate::unused) packs out of the indexes of backups with layers, so that a sweep removes them.
//!
//! Nothing is removed here, and no page or file data moves. A backup is whole with its former head and with its new one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::index::{Entry, Pieces};
use crate::lock::{GRACE, Lock};
use crate::outline::{Outline, entries_of};
use crate::pack::Packer;
use crate::piece::Piece;
use crate::repository::BACKUPS;
use crate::unused::Survey;
use crate::{Backup, Error, Repository};

/// A head whose write has failed may still arrive. The lock keeps other sweeps from its index for so long.
const LATE_HEAD_WAIT: Duration = if cfg!(test) { Duration::ZERO } else { GRACE };

/// Answers whether any head was replaced. `backups` are all that there are, and `lock` is that of a sweep.
pub(crate) async fn trim(
    repository: &Repository,
    lock: &Lock,
    backups: Vec<Backup>,
) -> Result<bool, Error> {
    if !backups.iter().any(|backup| backup.has_layers) {
        return Ok(false);
    }
    let mut trimmer = Trimmer {
        repository,
        survey: Survey::of(repository, &backups).await?,
        packer: Packer::new(repository),
        written: Pieces::default(),
        replacements: BTreeMap::new(),
    };
    let mut trimmed = Vec::new();
    for backup in backups {
        if backup.index.iter().any(|piece| trimmer.lists_unused(piece)) {
            trimmed.push(trimmer.trim(backup).await?);
        }
    }
    trimmer.packer.flush().await?;
    // A good head must not give way to one whose index cannot be read.
    for &piece in trimmer.written.all() {
        repository.read(piece).await?;
    }
    for backup in &trimmed {
        replace_head(repository, lock, backup).await?;
    }
    Ok(!trimmed.is_empty())
}

async fn replace_head(repository: &Repository, lock: &Lock, backup: &Backup) -> Result<(), Error> {
    // Another prune removes heads without a lock.
    repository.head(BACKUPS, backup.name).await?;
    lock.check()?;
    let written = tokio::time::timeout(GRACE, repository.write_head(BACKUPS, backup)).await;
    let written =
        written.unwrap_or_else(|late| Err(Error::of_store("write", BACKUPS, late.into())));
    if matches!(written, Err(Error::Store { .. })) {
        tokio::time::sleep(LATE_HEAD_WAIT).await;
    }
    written
}

struct Trimmer<'a> {
    repository: &'a Repository,
    survey: Survey,
    packer: Packer,
    written: Pieces,
    /// For pieces of indexes. Nothing for one that has no entry left.
    replacements: BTreeMap<Piece, Option<Piece>>,
}

impl Trimmer<'_> {
    fn lists_unused(&self, piece: &Piece) -> bool {
        self.survey.references(piece).iter().any(|listed| self.survey.unused.contains(&listed.pack))
    }

    async fn trim(&mut self, mut backup: Backup) -> Result<Backup, Error> {
        assert!(backup.has_layers, "any other backup needs all that it lists");
        let former_outline = backup.chain.as_ref().and_then(|chain| chain.outline);
        let mut index = Vec::new();
        let mut packs = BTreeSet::new();
        for piece in std::mem::take(&mut backup.index) {
            let references = self.survey.references(&piece);
            let lists_outline = former_outline.is_some_and(|outline| references.contains(&outline));
            let kept = if lists_outline || self.lists_unused(&piece) {
                self.replace(piece).await?
            } else {
                Some(piece)
            };
            index.extend(kept);
            let listed = references.into_iter().filter(|listed| Some(*listed) != former_outline);
            packs.extend(listed.chain(kept).map(|piece| piece.pack));
        }
        if let Some((chain, former)) = backup.chain.as_mut().zip(former_outline) {
            let mut outline = Outline::read(self.repository, former).await?;
            outline.replace_runs(&self.replacements, &(&packs - &self.survey.unused));
            let plain = postcard::to_allocvec(&outline).expect("a Vec takes everything");
            let piece = self.store(plain).await?;
            chain.outline = Some(piece);
            index.push(self.store(encode(&[Entry::Data(piece, Vec::new())])).await?);
        }
        backup.index = index;
        Ok(backup)
    }

    /// A piece of an index without the unused packs, and without the entry of an outline.
    async fn replace(&mut self, piece: Piece) -> Result<Option<Piece>, Error> {
        if let Some(replacement) = self.replacements.get(&piece) {
            return Ok(*replacement);
        }
        let mut entries = entries_of(self.repository, piece).await?;
        entries.retain(|entry| match entry {
            Entry::Data(data, blobs) => {
                !blobs.is_empty() && !self.survey.unused.contains(&data.pack)
            }
            _ => true,
        });
        let mut replacement = None;
        if !entries.is_empty() {
            replacement = Some(self.store(encode(&entries)).await?);
        }
        self.replacements.insert(piece, replacement);
        Ok(replacement)
    }

    async fn store(&mut self, plain: Vec<u8>) -> Result<Piece, Error> {
        let number = self.packer.add(&mut self.written, plain.into()).await?;
        Ok(self.written.get(number))
    }
}

fn encode(entries: &[Entry]) -> Vec<u8> {
    let append = |encoded, entry| postcard::to_extend(entry, encoded);
    entries.iter().try_fold(Vec::new(), append).expect("a Vec takes everything")
}
