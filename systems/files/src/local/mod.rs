//! The file system on a node.

mod compact;
mod files;
mod image;
mod in_place;
mod mounts;
mod node;
mod service;
mod storage;
mod uploads;

pub use files::LocalFiles;
pub use node::{FilesConfig, FilesNode};
