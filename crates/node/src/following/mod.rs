//! Following: every node learns what the cluster has decided, and does its own part of it.
//!
//! [`records`] keeps its copies of registry and catalog current; [`registry`] and [`catalog`] act on
//! them. [`addresses`] are what each node says of itself.

pub(crate) mod addresses;
pub(crate) mod catalog;
pub(crate) mod records;
pub(crate) mod registry;
