//! The calls that carry images (520 to 539). Any node answers them; they are for administrators.

use std::collections::BTreeMap;

use bytes::Bytes;
use onefold_files::Extent;
use onefold_files::image::BucketPlace;
use onefold_files::journal::ChangeCursor;
use onefold_files::storage::Storage;
use onefold_kv::StoreEntry;
use onefold_transport::methods;
use onefold_types::{ChunkId, GroupId, NodeId, Revision, SessionTag};
use serde::{Deserialize, Serialize};

use crate::changes::{Positions, Scope};
use crate::records::Unfinished;
use crate::{Blob, Lineage, Manifest, Part, Step, Watermarks};

methods! {
    /// Takes an image; the request says whether that is a round of a standby or a look of a loader.
    520 pub Take "image.take" bool => Taken, Administer on Cluster;
    /// The next pages of a part.
    521 pub Read "image.read" ReadRequest => Pages, Administer on Cluster;
    /// Has these nodes hold an image for another while, or with `false` let go of it.
    522 pub Hold "image.hold" (u64, Vec<NodeId>, bool) => (), Administer on Cluster;
    /// The bytes of a blob, in the body.
    523 pub ReadBlob "image.read_blob" Blob => (), Administer on Cluster;
    /// An epoch that is greater than all before.
    524 pub Claim "image.claim" () => u64, Administer on Cluster;
    /// Stores the body, for files to come.
    525 pub Store "image.store" () => Vec<Extent>, Administer on Cluster;
    /// Keeps what was stored in these chunks for another while.
    526 pub Keep "image.keep" Vec<ChunkId> => (), Administer on Cluster;
    /// Takes a step under an epoch, once for this tag. False if it is to be repeated.
    527 pub Apply "image.apply" (u64, SessionTag, Step) => bool, Administer on Cluster;
    /// The stamps of the buckets in the view that this node holds of a group; for the root, of all buckets.
    534 pub GetStamps "image.stamps" (u64, Holder) => Stamps, Administer on Cluster;
    /// The same for the positions of their journals.
    535 pub GetPositions "image.positions" (u64, Holder) => Positions, Administer on Cluster;
    /// The scopes of a journal's next rows, and where more follow; nothing at a gap.
    536 pub GetChanged "image.changed" (HeldBucket, ChangeCursor) => Option<(Vec<Scope>, Option<ChangeCursor>)>, Administer on Cluster;
    /// The next pages of a bucket, with only the keys in these scopes.
    537 pub ReadScopes "image.read_scopes" (HeldBucket, Vec<Scope>, Option<BucketPlace>) => Pages, Administer on Cluster;
    /// Compares the groups whose views this node holds with earlier watermarks; for the root's holder, all groups.
    538 pub GetLineage "image.lineage" (u64, NodeId, Watermarks) => Lineage, Administer on Cluster;
    /// As `Store`, in chunks of buckets with this setting.
    539 pub StoreAs "image.store_as" Storage => Vec<Extent>, Administer on Cluster;
}

/// Most rows of a journal that one call reads.
pub(crate) const CHANGED_ROWS_MAX: usize = 2048;

/// By bucket, its group and a number. A bucket that has the same in two images of a cluster is the same in both.
pub type Stamps = BTreeMap<String, (GroupId, u64)>;

/// The node that holds a group's view.
pub type Holder = (NodeId, GroupId);

/// A bucket in an image that nodes hold.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HeldBucket {
    /// The image.
    pub image: u64,
    /// Who holds the bucket, or else the root.
    pub holder: Holder,
    /// The bucket.
    pub name: String,
}

/// An image that nodes hold.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Taken {
    /// What they know it by.
    pub id: u64,
    /// What it has, hidden buckets included.
    pub manifest: Manifest,
    /// Of the records.
    pub system: Holder,
    /// Of all buckets.
    pub files: Holder,
    /// Of each keyspace.
    pub keyspaces: BTreeMap<String, Holder>,
    /// How the cluster was.
    pub condition: Condition,
}

/// How a cluster was when an image was taken.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Condition {
    /// Whether it follows another one.
    pub is_standby: bool,
    /// Whether it took no write of any kind.
    pub is_closed: bool,
    /// What was being loaded into it.
    pub unfinished: Option<Unfinished>,
    /// Whether it had jobs or services.
    pub has_work: bool,
    /// A digest of its records.
    pub records: u64,
    /// The buckets are as an index of their log has them that lies between these two.
    pub files: (u64, u64),
}

/// Asks for the next pages of a part.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReadRequest {
    /// The image.
    pub id: u64,
    /// Who holds the part.
    pub holder: Holder,
    /// The part.
    pub part: Part,
    /// Of a keyspace's keys only what came after this revision.
    pub since: Option<Revision>,
    /// Where the answer before has ended.
    pub cursor: Option<Cursor>,
}

/// A place in a part.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Cursor {
    /// After this key, as it is stored.
    Records(Bytes),
    /// After this entry.
    Keyspace(StoreEntry),
    /// At this place.
    Bucket(BucketPlace),
}

/// Some pages of a part.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Pages {
    /// In their order.
    pub pages: Vec<Bytes>,
    /// Where more may be.
    pub next: Option<Cursor>,
}
