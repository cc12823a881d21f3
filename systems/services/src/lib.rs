//! Services: programs that survive their machine.
//!
//! ```text
//! front        a service's port on every node: HTTP and plain connections become channels
//! router       finds the current primary from any node; a front sees it as an `upstream`
//! host         a replica: its core (`onefold-pair`), its clients, the thread that runs its program
//! supervisor   starts and ends this node's replicas as the views say, and gives each primary a backup
//! state        state outside the replicas: transfers, snapshots, saved states, the durable log
//! catalog, store   which services exist and who serves them, in the system keyspace
//! options      their options and host names, in the same place
//! outgoing     the HTTP calls of programs
//! hedged       a keyspace on other nodes, some of which may be silent
//! owner        whose rights a service has
//! maintenance  background work: snapshots and garbage collection
//! orphans      finds the clients of nodes that are gone
//! ports, admin, status   a node's ports, administrative calls, and the status of services
//! modules, bucket   modules and their machine code, and where modules and snapshots are stored
//! ```
//!
//! The protocol between the members of a pair is `onefold-pair`; this crate drives it. The caller supplies
//! the [`Engine`] that runs modules, so this crate does not depend on a WebAssembly compiler.
//!
//! Internal to Onefold: this crate has no stable API.

mod admin;
mod bucket;
mod catalog;
mod context;
pub mod front;
mod halt;
mod hedged;
mod host;
mod in_use;
mod maintenance;
mod methods;
mod modules;
mod node;
mod options;
mod orphans;
mod outgoing;
mod owner;
mod placement;
mod ports;
mod router;
mod state;
mod status;
mod store;
mod supervisor;
#[cfg(test)]
mod testing;
mod upstream;

pub use modules::{Compiled, Engine};
pub use node::{Parts, ServicesNode};
pub use outgoing::NetworkRights;
pub use placement::{Preferences, Topology};
pub use ports::{CertificateCheck, Listening};
pub use state::journal::Journals;
pub use status::{withhold_failure, withhold_problem};
pub use supervisor::SystemLeader;
pub use upstream::{Upstream, UpstreamError};
