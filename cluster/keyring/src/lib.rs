//! The named keys of SSE-KMS.
//!
//! ```text
//! Vault's transit key ─ wraps ─▶ a version of a named key ─ wraps ─▶ a file's key ─ encrypts ─▶ its bytes
//!     (optional)                  in the system keyspace             among its headers
//!
//! keyring   this node's copy of the keys, from which requests are served
//! changes   what administrators do to keys
//! records   the keys as the system keyspace has them
//! cache     the versions that Vault has unwrapped
//! metrics   the keys, and the calls of Vault
//! vault     the HTTP client of the transit engine
//! ```
//!
//! What this crate must never do: make a node's start wait for Vault, store a secret that Vault has unwrapped, or
//! put a secret or a token into an error.
//!
//! Internal to Onefold: this crate has no stable API.

mod cache;
mod changes;
mod keyring;
pub mod metrics;
mod records;
mod vault;

pub use keyring::{KeyringMetrics, NodeKeyring};
pub use records::{current_version, disabled, key_record, version_record};
pub use vault::{VaultClient, VaultConfig};
