//! Deciding which buckets a backup stores as a layer over the listing that the backup before it has.
//!
//! A backup with layers cannot know which file data is no longer needed, so it refers to all that its predecessor
//! does. The bounds here end such a chain with a backup of whole listings, which lets go of the rest.

use std::collections::BTreeMap;

use onefold_image::changes::{Journals, Positions, SCOPES_BYTES_MAX, Scopes};
use onefold_image::{Manifest, Part};
use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use crate::BackupName;
use crate::index::{Layer, Number};
use crate::listing::Listings;
use crate::outline::Outline;
use crate::piece::Piece;

/// Most layers of a bucket. A further one takes the place of them all.
pub(crate) const LAYERS_MAX: usize = 16;

/// How long new backups may still hold a file that was deleted.
pub(crate) const CHAIN_MS_MAX: u64 = 7 * 24 * 3_600_000;

/// A chain ends when it may hold more than one part in so many beyond what the cluster has.
const GARBAGE_SHARE: u64 = 4;

/// About the bytes of a file's entry.
const ENTRY_BYTES: u64 = 100;

/// What a backup's head tells the next backup about the backups since the last one of whole listings.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Chain {
    /// Of this backup's image.
    pub(crate) positions: Positions,
    /// When the image of the first was taken.
    began: Timestamp,
    /// The name of the first.
    first: BackupName,
    /// This backup's [`Outline`].
    pub(crate) outline: Option<Piece>,
    /// The size of the buckets in the first, and all that the others have read.
    pub(crate) held_bytes: u64,
    /// The memory that the scopes of all its layers take, at most.
    scopes_bytes: u64,
}

impl Chain {
    /// Whether pruning has passed its beginning. Its backups may then hold files that none of those left shows.
    pub(crate) fn outlives(&self, oldest_kept: BackupName) -> bool {
        oldest_kept > self.first
    }
}

/// How the buckets of one backup are stored.
pub(crate) struct Layering {
    pub(crate) chain: Chain,
    /// Those that are not read whole.
    pub(crate) buckets: BTreeMap<Part, Increment>,
    /// What is passed on from the backup before without being read.
    pub(crate) outline: Outline,
}

/// What is kept of one bucket, and what is read.
pub(crate) struct Increment {
    pub(crate) base: Vec<Number>,
    pub(crate) layers: Vec<Layer>,
    pub(crate) scopes: Scopes,
}

impl Layering {
    /// Reads every bucket whole, and so begins a chain.
    pub(crate) fn whole(name: BackupName, image: &Manifest, positions: Positions) -> Self {
        let chain = Chain {
            positions,
            began: image.taken,
            first: name,
            outline: None,
            held_bytes: size(image),
            scopes_bytes: 0,
        };
        Self { chain, buckets: BTreeMap::new(), outline: Outline::default() }
    }

    /// Continues the chain of an earlier backup, for the buckets whose journals allow it.
    pub(crate) async fn continue_from(
        &mut self,
        chain: &Chain,
        earlier: Listings<'_>,
        image: &Manifest,
        journals: &dyn Journals,
    ) {
        let is_old = image.taken.get().abs_diff(chain.began.get()) >= CHAIN_MS_MAX;
        let garbage_bytes = chain.held_bytes.saturating_sub(size(image));
        if is_old || garbage_bytes > size(image) / GARBAGE_SHARE {
            return;
        }
        let mut scopes_bytes = chain.scopes_bytes;
        let mut buckets = BTreeMap::new();
        for bucket in &image.buckets {
            let Some(since) = chain.positions.get(&bucket.name) else { continue };
            let Some(scopes) = journals.changed_since(bucket, since).await else { continue };
            scopes_bytes += scopes.bytes();
            if scopes_bytes > SCOPES_BYTES_MAX {
                return;
            }
            let part = Part::Bucket(bucket.name.clone());
            let Some(increment) = Increment::over(earlier, &part, scopes).await else { return };
            buckets.insert(part, increment);
        }
        if !buckets.is_empty() {
            self.buckets = buckets;
            self.chain.began = chain.began;
            self.chain.first = chain.first;
            self.chain.held_bytes = chain.held_bytes;
            self.chain.scopes_bytes = scopes_bytes;
        }
    }
}

impl Increment {
    /// Nothing if the earlier backup is damaged.
    async fn over(earlier: Listings<'_>, part: &Part, mut scopes: Scopes) -> Option<Self> {
        let base = earlier.index.pages.get(part)?.clone();
        let mut layers = earlier.index.layers.get(part).cloned().unwrap_or_default();
        if layers.len() >= LAYERS_MAX {
            for layer in std::mem::take(&mut layers) {
                let read = earlier.scopes(&layer).await;
                let read =
                    read.inspect_err(|error| tracing::warn!("{part} is read whole: {error}"));
                scopes = scopes.union(read.ok()?);
            }
        }
        Some(Self { base, layers, scopes })
    }
}

/// About the bytes of the listings and files of all buckets.
fn size(image: &Manifest) -> u64 {
    image.buckets.iter().map(|bucket| bucket.bytes + bucket.files * ENTRY_BYTES).sum()
}
