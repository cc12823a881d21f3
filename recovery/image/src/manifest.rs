//! What an image is made of.

use std::fmt;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use onefold_admin::KeyspaceLimits;
use onefold_files::Extent;
use onefold_files::image::BucketImage;
use onefold_kv::StoreHead;
use onefold_types::{ChunkId, ClusterId, Feature, Revision, Timestamp};
use serde::{Deserialize, Serialize};

use crate::changes::Journals;
use crate::{ImageError, Lineage, Missing, Origin, Watermarks};

/// The latest format of images: that of a cluster from level 5 on. Earlier releases would let its rotated keys work
/// for ever, and would read some of its users' names as patterns.
pub const FORMAT: u32 = 3;

/// The format of a cluster at level 4, whose records may be tagged.
const TAGGED_FORMAT: u32 = 2;

/// The format of a cluster below level 4, and the only one that releases up to 0.3.0 load.
pub(crate) const FIRST_FORMAT: u32 = 1;

/// The format of a cluster's images, by its record of its level. A damaged record may be of any level.
pub(crate) fn format_at(stored_level: Option<&[u8]>) -> u32 {
    let Some(stored) = stored_level else { return FIRST_FORMAT };
    match String::from_utf8_lossy(stored).parse::<u32>() {
        Ok(level) if !Feature::TaggedRecords.is_in(level) => FIRST_FORMAT,
        Ok(level) if !Feature::KeyRotation.is_in(level) => TAGGED_FORMAT,
        _ => FORMAT,
    }
}

/// An image, wherever it is.
#[async_trait]
pub trait Source: Send + Sync {
    /// What it has.
    fn manifest(&self) -> &Manifest;

    /// The pages of a part in their order, byte for byte as the cluster gave them.
    /// After an [`ImageError::Unreadable`] the stream goes on with the next page.
    fn pages(&self, part: &Part) -> BoxStream<'_, Result<Bytes, ImageError>>;

    /// The same of a keyspace, for who has its revisions up to this one: those may be left out.
    fn pages_since(
        &self,
        part: &Part,
        revision: Revision,
    ) -> BoxStream<'_, Result<Bytes, ImageError>> {
        let _ = revision;
        self.pages(part)
    }

    /// The journals of its buckets, if it is held by a running cluster.
    fn journals(&self) -> Option<&dyn Journals> {
        None
    }

    /// Whether the blobs of an earlier image of its cluster name the same bytes here. They do not if the cluster was
    /// set back to old disks since, and has given the numbers of its chunks anew.
    async fn shares_blobs_with(&self, earlier: &Manifest) -> bool {
        let _ = earlier;
        true
    }

    /// The revision at which its cluster has [noted](crate::Image::mark) it, if that has.
    fn marked(&self) -> Option<Revision> {
        None
    }

    /// How its cluster has lost data since an earlier image, which was `marked` so, if it knows of a loss.
    async fn loss_since(
        &self,
        earlier: &Manifest,
        marked: Option<Revision>,
    ) -> Result<Option<String>, ImageError> {
        let _ = (earlier, marked);
        Ok(None)
    }

    /// Compares it with the watermarks of an earlier image of its cluster.
    async fn lineage(&self, earlier: &Watermarks) -> Result<Lineage, ImageError> {
        let _ = earlier;
        Ok(Lineage::default())
    }

    /// What its cluster was filled from, if that is known.
    async fn origin(&self) -> Result<Option<Origin>, ImageError> {
        Ok(None)
    }

    /// The files that are absent from its pages or outdated there, since it is of a standby that could not copy them.
    async fn uncopied(&self) -> Result<Missing, ImageError> {
        Ok(Missing::default())
    }

    /// An image of a standby may lack what the primary wrote after this time, however late it was taken.
    fn copied_until(&self) -> Option<Timestamp> {
        None
    }

    /// Exactly the bytes of a blob. [`ImageError::Unreadable`] says that only this one is lost.
    async fn blob(&self, blob: Blob) -> Result<Bytes, ImageError>;
}

/// What an image has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// At most [`FORMAT`]. The level of its cluster decides.
    pub format: u32,
    /// Whose it is.
    pub cluster: ClusterId,
    /// It has all that was acknowledged before this time, by the cluster's time.
    pub taken: Timestamp,
    /// The default one first, the others by name.
    pub keyspaces: Vec<KeyspaceImage>,
    /// By name.
    pub buckets: Vec<BucketImage>,
    /// The last number that was given to a version or an ETag.
    pub last_number: u64,
}

impl Manifest {
    /// All its parts.
    pub fn parts(&self) -> Vec<Part> {
        let keyspaces = self.keyspaces.iter().map(|it| Part::Keyspace(it.name.clone()));
        let buckets = self.buckets.iter().map(|it| Part::Bucket(it.name.clone()));
        [Part::Records].into_iter().chain(keyspaces).chain(buckets).collect()
    }

    /// The keyspace of this name.
    pub fn keyspace(&self, name: &str) -> Option<&KeyspaceImage> {
        self.keyspaces.iter().find(|it| it.name == name)
    }

    /// The bucket of this name.
    pub fn bucket(&self, name: &str) -> Option<&BucketImage> {
        let place = self.buckets.binary_search_by(|it| it.name.as_str().cmp(name));
        place.ok().map(|place| &self.buckets[place])
    }

    /// Refuses one that this version cannot read.
    ///
    /// # Errors
    /// When it has another format.
    pub fn check(&self) -> Result<(), ImageError> {
        if (FIRST_FORMAT..=FORMAT).contains(&self.format) {
            return Ok(());
        }
        Err(ImageError::Refused(format!(
            "the image has format {}, and this release reads up to {FORMAT}; use the release that made it",
            self.format
        )))
    }

    /// Refuses to load all of it into the cluster whose own image is `target`, unless every release that the nodes of
    /// that cluster may go back to reads its records.
    ///
    /// # Errors
    /// When it has a later format than `target`, or as [`check`](Self::check).
    pub fn check_target(&self, target: &Self) -> Result<(), ImageError> {
        self.check()?;
        if self.format <= target.format {
            return Ok(());
        }
        let reason = "the data is of a cluster at a later format level; upgrade the nodes of this one, and run \
                      `onefold upgrade finish` here";
        Err(ImageError::Refused(reason.to_owned()))
    }
}

/// A keyspace in an image.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyspaceImage {
    /// Its name.
    pub name: String,
    /// Its own port.
    pub port: Option<u16>,
    /// What was chosen to bound it.
    pub limits: KeyspaceLimits,
    /// How it stands.
    pub head: StoreHead,
}

/// A part of an image, which is read in pages.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Part {
    /// Users and their rights, access keys, jobs and services.
    Records,
    /// A keyspace with its history, leases and users.
    Keyspace(String),
    /// A bucket's settings, files and versions. The bytes of all but the smallest are blobs.
    Bucket(String),
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Records => f.write_str("the records"),
            Self::Keyspace(name) => write!(f, "the keyspace {name:?}"),
            Self::Bucket(name) => write!(f, "the bucket {name:?}"),
        }
    }
}

/// At most 1 MiB of a file. Within one cluster it names the same bytes, [unless that is set back](Source::shares_blobs_with).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Blob {
    /// The chunk that it lies in.
    pub chunk: u64,
    /// Where it begins there.
    pub offset: u32,
    /// Its bytes.
    pub length: u32,
}

impl Blob {
    /// Those that an extent is cut into; none for zeros.
    pub fn all_of(extent: Extent) -> impl Iterator<Item = Self> + Send {
        let extents = if extent.is_zeros() { Vec::new() } else { vec![extent] };
        let (_, pieces) =
            onefold_files::pieces(onefold_files::Content::in_chunks(extents).into(), 0..u64::MAX);
        pieces.map(|Extent { chunk, offset, length }| Self { chunk: chunk.0, offset, length })
    }

    /// Where it lies.
    pub fn extent(self) -> Extent {
        Extent { chunk: ChunkId(self.chunk), offset: self.offset, length: self.length }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_level(level: &str) -> Manifest {
        Manifest {
            format: format_at(Some(level.as_bytes())),
            cluster: ClusterId(7),
            taken: Timestamp(0),
            keyspaces: Vec::new(),
            buckets: Vec::new(),
            last_number: 0,
        }
    }

    #[test]
    fn an_image_from_level_4_on_goes_into_no_cluster_below() {
        assert_eq!(format_at(None), 1);
        assert_eq!(of_level("3").format, 1, "release 0.3.0 loads no other");
        for [source, target] in [["3", "2"], ["3", "4"], ["4", "4"], ["4", "5"]] {
            assert_eq!(of_level(source).check_target(&of_level(target)), Ok(()));
        }
        assert_eq!(of_level("4").format, 2, "release 0.4.0 loads no later one");
        for [source, target] in [["4", "3"], ["5", "4"], ["damaged", "4"]] {
            let error = of_level(source).check_target(&of_level(target)).unwrap_err();
            assert!(error.to_string().contains("upgrade finish"), "{error}");
        }
    }
}
