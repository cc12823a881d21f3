//! An image: all that a cluster holds for its users, at one moment. Backups and standbys are made of it.
//!
//! ```text
//! Image::take ─▶ Source ─┬─ manifest   which keyspaces and buckets there are
//!                        ├─ pages      of each part: records, a keyspace, a bucket
//!                        ├─ journals   which keys of a bucket have changed since an earlier image
//!                        └─ blobs      the bytes of files, under names that never mean other bytes
//!
//! Source, and the target's own Image ─▶ plan ─▶ steps ─▶ Loader ─▶ the target's logs
//! ```
//!
//! Loading is comparing: what the target has already is not copied. So a load that was interrupted is simply run
//! again, and a standby is a load that is run again and again. The [`server`] on each node answers the
//! [`methods`]; everything else here is their client.
//!
//! This crate must never let a part that is half loaded be read, nor take a step for a loader that another one has
//! replaced.
//!
//! Internal to Onefold: this crate has no stable API.

pub mod admins;
mod blob_reader;
pub mod changes;
mod cluster;
mod copier;
mod damage;
mod error;
mod etcd_users;
mod lineage;
mod loader;
mod manifest;
pub mod methods;
pub mod metrics;
mod missing;
mod named_keys;
mod narrowed;
mod origin;
pub mod pages;
mod plan;
pub mod records;
mod restore;
mod revocations;
pub mod server;
mod take;

pub use cluster::Cluster;
pub use copier::Copier;
pub use damage::{Damage, Gaps, Keys};
pub use error::ImageError;
pub use lineage::{Lineage, Watermarks};
pub use loader::{Loader, Sink, Step};
pub use manifest::{Blob, FORMAT, KeyspaceImage, Manifest, Part, Source};
pub use missing::{Missing, MissingItem};
pub use onefold_files::image::BucketImage;
pub use origin::Origin;
pub use pages::{PAGE_BYTES_MAX, blobs};
pub use plan::{Alike, Plan, RecordLoad, has_same_bytes, is_within};
pub use restore::{At, LoadOptions, Loaded, Selection, discard_unfinished, load};
pub use take::Image;

/// The name of the keyspace that every cluster has.
pub const DEFAULT_KEYSPACE: &str = "default";
