//! A service on a pair of nodes: two to five nodes with the real cores of their replicas.
//!
//! ```text
//!   clients ──▶ front ──▶ driver ── pair::{Primary, Backup}       × nodes
//!                           │       pair::Service over TestProgram
//!                           ▼
//!                         Store: view, last snapshot, durable log, orders
//! ```
//!
//! | part | what it may do |
//! | --- | --- |
//! | network | lose, double, delay and reorder packets; split, cut off one node, cut one direction, clog |
//! | store | be out of reach for one node, lose questions, lose answers to changes that were made, be slow |
//! | clocks | run at different speeds, and tell different times of day |
//! | node | crash and come back before anybody noticed, both members at once, all at once; stand still |
//! | keepers | take living nodes for dead, begin the service anew although its members live |
//! | operators | move the service, give it another module |
//! | program | fail in the middle, set timers, draw random bytes, read and change the cluster |
//! | process | in every third world the program is one: it streams, lets input wait, and calls another host |
//! | clients | speak HTTP or not, repeat requests with keys elsewhere, give up, leave |
//!
//! [`history`] knows every entry that any replica ran, and looks at whatever is released. At the end
//! [`recovery`] demands that a healed service becomes whole.

mod calls;
mod client;
mod coverage;
mod driver;
mod event;
mod faults;
mod history;
mod member;
mod node;
mod plan;
mod process;
mod program;
mod recovery;
mod requests;
mod run;
mod sabotage;
mod store;
mod supervisor;
mod world;

use crate::{counted, network};

pub use coverage::{Branch, Coverage, FaultKind, Faults};
pub use run::{SIMULATION, Totals};
pub use sabotage::Sabotage;
