//! What `onefold doctor` does on the operator's machine. The rules by which it judges are in `onefold_admin::doctor`.
//!
//! ```text
//! ports     what a visitor adds to the report: closed ports, and the time that its login has left
//! machine   whether this machine suits a node
//! bundle    the support bundle
//! ```
//!
//! What this crate must never do: put a secret or the name of a user's file into a bundle, or print.
//!
//! Internal to Onefold: this crate has no stable API.

pub mod bundle;
pub mod machine;
pub mod ports;
