//! Deprecated: the file system without a node around it, under the names of release 0.1.0. Each item
//! passes on to a crate in `cores/files`.

mod image;
pub mod namespace;
mod replicas;
#[cfg(test)]
mod tests;
pub mod write;

/// What a chunkserver decides, and what its files are.
pub mod chunk {
    pub use onefold_files_chunkserver::{
        At, CopyRequest, CreateRequest, DATA_AT, DeleteRequest, FenceRequest, LEASE_MS, Operation,
        Order, ReadRequest, ReplicaReport, SealRequest, Summary, WriteRequest,
    };

    pub use super::image::{Blocks, Change, Image, Unreadable};
    pub use super::replicas::{Answer, Input, Output, Replicas};
}

/// What the namespace's leader decides.
pub mod master {
    pub use onefold_files_host::Grant;
    pub use onefold_files_master::compat::*;
}
