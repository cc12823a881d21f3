//! A namespace of several groups: files and buckets go from one to another while nodes die at any step.
//!
//! ```text
//! clients, movers, leaders' work ──▶ router::Router, on nodes ──▶ namespace::NamespaceGroup, each behind a log
//! ```
//!
//! Router, state machines and sessions are the code that serves users. Modelled are Raft (which [`crate::cluster`]
//! runs), the network, and chunkservers (which [`crate::files`] runs).
//!
//! | part | what it may do |
//! | --- | --- |
//! | network | delay a command, deliver it twice, lose its answer |
//! | group | be unavailable for seconds; show a stale state to a reader who accepts one |
//! | node | die with all that it drives, and forget its routes |
//! | seal | end a chunk as early as the groups allow |
//!
//! | promise | checked by |
//! | --- | --- |
//! | puts, reads and renames across groups are linearizable | [`tokens`] |
//! | every command does what it does in a namespace of one group, and a move loses nothing | [`script`] |
//! | a command is carried out once; no chunk is collected or cut that a group refers to; an image shows no half of a transfer; no move is taken for a rollback | [`checker`] |
//! | a replay of a bucket's journal gives its listing, and stored cursors move with it | [`listener`] |
//! | in the end no pin, chunk, intent or hidden bucket is left | [`run`] |

mod checker;
mod client;
mod coverage;
mod listener;
mod node;
mod run;
mod sabotage;
mod script;
mod tokens;
mod world;

pub use coverage::{Branch, Coverage, FaultKind, Faults};
pub use run::{SIMULATION, Spread, Totals, neighbours_of_a_busy_bucket, spread};
pub use sabotage::Sabotage;
