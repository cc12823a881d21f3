//! Services: programs that survive their machine.
//!
//! ```text
//! front      a service's port on every node: HTTP and plain connections become channels
//! road       from any node to the present primary
//! host       a replica: its core (`onefold-pair`), its clients, the thread that runs its program
//! keeper     keeps the replicas on a node as the views say, and each service served by somebody
//! state      a state outside the replicas: transfers, snapshots, the durable log
//! catalog, store   which services there are and who serves them, in the system keyspace
//! owner      whose rights a service has
//! upkeep     what is done at leisure: snapshots, tidying up
//! ports, admin, status   a node's ports, what people ask, and how services are
//! library, bucket   their modules and machine code, and where modules and snapshots are
//! ```
//!
//! The protocol between the members of a pair is `onefold-pair`; this room feeds it. What runs modules
//! comes from outside ([`Engine`]), so that nothing here waits for a compiler of WebAssembly.

mod admin;
mod bucket;
mod catalog;
mod context;
pub mod front;
mod halt;
mod host;
mod keeper;
mod library;
mod methods;
mod node;
mod owner;
mod passage;
mod placement;
mod ports;
mod road;
mod state;
mod status;
mod store;
#[cfg(test)]
mod testing;
mod upkeep;

pub use keeper::{Journals, SystemLeader};
pub use library::{Compiled, Engine};
pub use node::{Parts, ServicesNode};
pub use passage::{Passage, PassageError};
pub use placement::Neighbourhood;
pub use ports::Listening;
pub use state::journal::LogKeyspace;
