//! The write path of files: one to eight nodes with their chunkservers, writers and the leader's work.
//!
//! ```text
//!   clients ──▶ write::PieceWriter, read::ChunkReader ──▶ chunkserver::Replicas ── chunkserver::Image ── Disk
//!                      │                                    │         ▲                                × nodes
//!                      ▼              chunkserver::Reporter ▼         │ fence, seal, copy, delete
//!     namespace::Namespace behind one log ◀──────────── master::Master, on who leads
//! ```
//!
//! What is named with a module is the code in `cores/files` that serves users; [`host`] gives
//! it its exits. Modelled are the network, the disks with their folder and the kernel's cache, clocks,
//! Raft (which [`crate::cluster`] runs), and the loops that hand outputs to disk and network.
//!
//! | part | what it may do |
//! | --- | --- |
//! | network | lose and delay requests and answers; split, cut off one node, cut one direction, clog |
//! | disk | lose or tear what was not synced, undo removals, be full, fail a sync and forget it, stall, lose a bit, be wiped, be replaced while the node runs |
//! | node | be killed, lose power, all at once, be paused, and start again |
//! | namespace | have two leaders, lose answers, apply commands late and twice |
//! | clients | write small files into shared chunks and big ones into their own, append records, replace, remove, copy, rename, read slowly; change the bucket's code |
//! | operator | put nodes into zones and racks; add, drain and remove them, also by force ([`topology`]) |
//!
//! Half of the seeds have *upkeep*: that operator, the [`scrub`], [`compaction`], and a balancer that cares
//! about a few bytes. [`placement`] judges what moves there.
//!
//! After every step [`checker`] looks at what was promised. At the end [`recovery`] demands that
//! everything is whole, and that nothing is left when all files are gone. Then [`drills`] cause
//! the losses that random faults must avoid or cannot time.

mod checker;
mod chunkserver;
mod client;
mod coding;
mod compaction;
mod coverage;
mod disk;
mod drills;
mod faults;
mod host;
mod namespace;
mod node;
mod observer;
mod placement;
mod plan;
mod recovery;
mod run;
mod sabotage;
mod scrub;
mod topology;
mod world;

use crate::{counted, network, tasks};

pub use coverage::{Branch, Coverage, FaultKind, Faults};
pub use run::{SIMULATION, Totals};
pub use sabotage::Sabotage;
