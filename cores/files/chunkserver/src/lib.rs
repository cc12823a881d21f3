//! Chunkservers: what the replicas of chunks on a node take, and what their files hold.
//!
//! ```text
//! writer ── append ──▶ primary: order ─┬─▶ own disk ────────┐
//!                                      ├─▶ secondary: disk ─┼─▶ all durable ─▶ acknowledged
//!                                      └─▶ secondary: disk ─┘
//! reader ── read ────▶ any replica: verify each block that is touched
//! leader ── create, fence, seal, copy, build, delete
//! ```
//!
//! This crate never acknowledges a byte before every in-sync replica holds it durably, never changes
//! one afterwards, and never hands one out whose checksum does not match. Which replicas count, and
//! where a chunk ends, is the namespace's decision; a replica only obeys the highest version.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

mod appends;
mod build;
mod copies;
mod demand;
mod disk;
mod disks;
mod drain;
mod duplicates;
mod error;
mod fetch;
mod format;
mod fragments;
mod free_space;
mod heartbeat;
mod image;
mod inventory;
mod medium;
mod primary;
pub mod read;
mod replica;
mod replicas;
mod request;
mod throttle;
mod watchdog;

pub use build::BuildRequest;
pub use demand::{Demand, Served};
pub use disk::{DiskId, DiskUsage};
pub use disks::DiskEvent;
pub use error::ChunkError;
pub use fetch::{around_damage, fetch};
pub use format::{CHUNK_FORMAT, Crc32c, DATA_AT, SLOT_AT};
pub use fragments::Fragments;
pub use free_space::{COMPACTION_LEFT_BYTES, Filling};
pub use heartbeat::{Heartbeat, HeartbeatAnswer, ReportPage, Reporter, Slowness};
pub use image::{Change, Image};
pub use inventory::{Inventory, InventoryRequest};
pub use medium::{Identity, Medium};
pub use primary::LEASE_MS;
pub use replica::{Answer, Operation, ReplicaReport, Summary};
pub use replicas::{Input, Output, Replicas};
pub use request::{
    At, CopyRequest, CreateRequest, DeleteRequest, FenceRequest, Order, ReadRequest, Request,
    SealRequest, WriteRequest,
};
pub use throttle::Throttle;
pub use watchdog::Watchdog;
