//! A service's state outside the memory of its replicas.
//!
//! ```text
//! format     the state as bytes
//! transfer   on its way to a new backup
//! snapshots  in the cluster's files, for when all who ran the service are gone
//! journal    the durable log behind the last snapshot
//! saved      on a node's own disk, across a graceful shutdown
//! ```

pub(crate) mod format;
pub(crate) mod journal;
pub(crate) mod saved;
pub(crate) mod snapshots;
pub(crate) mod transfer;
