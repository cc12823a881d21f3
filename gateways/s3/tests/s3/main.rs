//! The S3 API on a real listener over a file system in memory, driven with raw, signed requests.
#![allow(clippy::unwrap_used, missing_docs)]

mod accounts;
mod acl;
mod buckets;
mod checksums;
mod client;
mod commands;
mod cors;
mod describe;
mod encryption;
mod forms;
mod hostile;
mod lifecycle;
mod limits;
mod listing;
mod lock;
mod multipart;
mod objects;
mod policies;
mod relaxed;
mod server;
mod signatures;
mod tagging;
mod unconfigured;
mod versions;
