//! A whole cluster: one to seven nodes, each with the real cores of up to three groups.
//!
//! ```text
//!   clients ──▶ node ── Consensus ── Raft ── GroupState ── KvStore over CrashTable      × groups
//!                          │
//!                          └── Disk: one log and one sync for all groups
//! ```
//!
//! `Consensus` is the one that serves. [`host`] brings it its inputs, and [`wiring`] takes its outputs to
//! the parts below. [`crate::raft`] and [`moves`] are the same world with other [`plan`]s.
//!
//! | part | what it may do |
//! | --- | --- |
//! | network | lose, duplicate, delay and reorder packets; split, cut off one node, cut one direction, flap, clog |
//! | log | lose or tear what was not synced; stall, be full, fail a sync, lose a bit, be wiped |
//! | table | lose its newest batches since the last sync |
//! | clocks | run at wrong rates, jump; all go on for hours while the cluster is switched off |
//! | node | crash, restart, all at once, be paused; be lost for good and replaced under a new identity |
//! | members | join, be demoted, be removed, be exchanged several at once; leaders move |
//! | snapshots | travel in pieces that are lost, damaged, cut off and resumed |
//! | groups | fall quiet, and are told wrongly who is down |
//! | clients | write, compare and swap, read with every freshness; use [`store`] groups in every way; lose requests and answers, try again, give up |
//! | leases, watches | end by clocks that drift; break off with their node, and go on elsewhere |
//!
//! After every step [`checker`] looks at the invariants of Raft; [`history`] compares every answer
//! with what the log says, and searches each key's history for linearizability; those of whole
//! stores go to the checkers that judge real clusters. At the end [`recovery`] demands that the healed
//! cluster becomes whole.

mod apply;
mod bugs;
mod checker;
mod client;
mod controller;
mod coverage;
mod disk;
mod divergence;
mod event;
mod faults;
mod history;
mod host;
mod move_coverage;
mod move_scenarios;
pub mod moves;
mod node;
mod observer;
mod operator;
mod plan;
mod raft_clients;
mod recovery;
mod requests;
mod retirement;
mod run;
mod sabotage;
mod scenarios;
mod settling;
mod slowness;
mod store;
mod store_clients;
mod store_leader;
mod store_watch;
mod table;
mod time;
mod transfers;
mod wiring;
mod world;

use crate::{clock, counted, network, queue};

pub use coverage::{Branch, Coverage, FaultKind, Faults};
pub(crate) use run::run_raft;
pub use run::{SCENARIOS, SIMULATION, Totals, is_short};
pub use sabotage::Sabotage;
pub use settling::{Election, Settled, Settling};
pub use slowness::Slow;
