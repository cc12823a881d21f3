//! The file system on real nodes, while things break.

#![allow(clippy::unwrap_used)]

mod chaos;
mod check;
mod cluster;
mod direct_reads;
mod erasure;
mod keeping_whole;
mod lost_chunks;
mod packing;
mod records;
mod transfers;
mod whole_path;
