//! The ordered table on a node's disk, and the tests that every table has to pass.
//!
//! What a table is stands in [`onefold_table_core`].
//!
//! Internal to Onefold: this crate has no stable API.

mod buffer;
pub mod conformance;
mod fjall_table;
mod memory;
mod sealed;

pub use fjall_table::{FjallTable, TableOptions};
pub use onefold_table_core::*;
pub use sealed::SealedTable;

/// The directive for `tracing_subscriber::EnvFilter` that keeps the library beneath from telling of
/// every merge.
pub const TRACING_DIRECTIVE: &str = "lsm_tree=warn";
