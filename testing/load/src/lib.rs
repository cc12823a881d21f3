//! Load for a cluster that runs, and how it takes it: the engine of `onefold bench`.
//!
//! ```text
//! files     workloads on files
//! keys      workloads on the key-value store
//! measure   clients that repeat a call, and how long it takes them
//! ```
//!
//! What this crate must never do: touch data that it has not written, or print.
//!
//! Internal to Onefold: this crate has no stable API.

pub mod files;
pub mod keys;
mod measure;

pub use measure::{Load, Measured};
