//! MapReduce: some jobs on workers that die, stall and fail, under coordinators that die between any two steps.
//!
//! The scheduler is the code that serves users. Modelled are the election, the records in the system keyspace,
//! output files, and workers.
//!
//! | part | what it may do |
//! | --- | --- |
//! | network | lose or double a heartbeat; lose or delay its answer; fail a fetch |
//! | worker | die with its map output; work on while nobody hears it; be slow; fail an attempt |
//! | coordinator | die with all that is not on record |
//! | user | have code that fails; cancel a job; remove an attempt's file |
//!
//! [`store`] checks what becomes durable, and [`world`] that every job ends once the faults do.

mod coordinator;
mod coverage;
mod sabotage;
mod store;
mod worker;
mod world;

pub use coverage::{Branch, Coverage, FaultKind, Faults};
pub use sabotage::Sabotage;
pub use world::{SIMULATION, Totals};
