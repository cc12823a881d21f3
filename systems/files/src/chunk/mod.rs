//! A node's chunkserver: carries out what [`onefold_files_chunkserver`] decides, on its `disks` (`store`) and
//! at other nodes (`server`).

mod disk;
mod disks;
mod duplicates;
mod error;
mod file;
mod files;
mod folder;
mod inspect;
mod keys;
#[cfg(test)]
mod last_append;
pub(crate) mod methods;
#[cfg(test)]
mod power_loss;
mod probe;
mod queue;
mod read_only;
mod scrub;
mod server;
mod store;
mod stored;
#[cfg(test)]
mod tests;
mod verbatim_move;
mod watermarks;

pub(crate) use disks::DisksConfig;
pub use disks::{ClusterIds, DiskLatency, Disks, TakeOver};
pub use error::StoreError;
pub use onefold_files_chunkserver::ChunkError;
pub(crate) use scrub::{Scrubber, wall_time};
pub(crate) use server::ChunkServer;
pub(crate) use store::ChunkStore;
pub use stored::StoredChunks;

/// The checksum of the blocks of a replica.
pub(crate) const CRC32C: onefold_files_chunkserver::Crc32c = file::crc32c;
