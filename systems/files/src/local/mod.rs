//! The file system on a node.

mod check;
mod check_rounds;
mod compact;
mod copies;
mod delays;
mod files;
mod folder_quotas;
mod guards;
mod image;
mod in_place;
mod joins;
mod journal;
mod links;
mod mounts;
mod named_keys;
mod node;
mod packing;
mod quotas;
mod removed_buckets;
mod salvage;
mod sectors;
mod service;
mod settings;
mod storage;
mod uploads;

pub use files::LocalFiles;
pub use journal::JournalMetrics;
pub use mounts::MountMetrics;
pub use node::{FilesConfig, FilesNode};
pub use quotas::LedLedgers;
