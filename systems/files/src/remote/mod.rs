//! The file system for processes that are no nodes, such as the command line: any node does the
//! work, over the transport.

mod client;
mod direct;
mod failover;
pub mod methods;
mod mount;
mod reader;
mod reencrypt;
mod stale;
mod upload;
pub mod vouchers;
mod writer;

pub use client::RemoteFiles;
pub use mount::{MountClient, MountError, StoredBytes};
