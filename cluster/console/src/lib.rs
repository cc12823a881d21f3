//! The console: a web page that every node serves, and the calls that the page makes.
//!
//! ```text
//! front      which requests are heard at all, and where each goes
//!   assets   the page itself, from `page/`
//!   session  who asks                       the node answers for users and keys: `Authenticator`
//!   calls    the cluster's calls, in JSON   ─► the peer port's router, authorized as any call
//!   health   the cluster's report, judged   ─► the same
//!   keys     the key-value store            ─► the same
//!   objects  files, and links to them       ─► the S3 gateway
//!   offers   which buttons to show          ─► the authorizer
//!   ports    how clients connect
//! history    a node's last hours, for charts
//! ```
//!
//! What this crate must never do: decide who may do what (the authorizer does, as for any command), let
//! a browser run what a user has stored, or keep the port from its probes.
//!
//! Internal to Onefold: this crate has no stable API.

mod assets;
mod calls;
mod front;
mod health;
pub mod history;
mod keys;
mod objects;
mod offers;
mod ports;
mod reply;
mod session;

pub use calls::{AuditLines, ReadAudit};
pub use front::{Backend, Connection, Console};
pub use ports::{ClientPort, ClientPorts, Issuer};
pub use session::{AccessKey, Authenticator, Identity};
