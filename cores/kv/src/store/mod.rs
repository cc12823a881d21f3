//! The state machine: commands in, answers and events out.
//!
//! All state is in the group's table; `keys` says where. Deterministic in the state and the
//! command.

pub(crate) mod auth;
pub(crate) mod batch;
mod change;
mod check;
pub(crate) mod command;
mod compact;
mod counts;
pub(crate) mod error;
mod export;
pub(crate) mod hash;
pub(crate) mod history;
mod image;
mod import;
mod invariants;
mod keys;
pub(crate) mod lease;
mod load;
mod machine;
mod observer;
mod permit;
pub mod question;
mod range;
mod retention;
mod span;
pub(crate) mod state;
pub(crate) mod stored;
mod txn;
pub(crate) mod usage;
mod versions;
mod writer;

#[cfg(test)]
mod tests;

pub use auth::AuthState;
pub use batch::{WriteBatch, WriteRequest};
pub use change::{Change, CountedLoad, Puts, Revoke};
pub use command::Answer;
pub use export::{EventsPage, Export, ExportPage, ExportPages, SettledPage};
pub use image::{StoreImage, StoredAccounts};
pub use invariants::check_invariants;
pub use machine::KvStore;
pub use observer::{LeaseChange, Observer, Position, RevisionEvents, Round};
pub use question::{Asker, Question};
pub use range::{RemainingKeys, RemainingKeysCache};
