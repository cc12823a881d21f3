//! A cluster of separate node processes on this machine, for `onefold dev` and `onefold demo`.
//! `onefold torture` shares the layout and the processes.
//!
//! Internal to Onefold: this crate has no stable API.

mod cluster;
mod control;
mod layout;
mod process;
mod readiness;
mod retry;
mod signals;

pub use cluster::{ClusterOptions, LocalCluster, check_ports};
pub use control::{Action, Control, command};
pub use layout::{
    NODES_DEFAULT, NODES_MAX, NodeEntry, PORT_STRIDE, Ports, S3_ACCESS_KEY, S3_SECRET_KEY,
    claim_port_block, founders_among, free_base_port,
};
pub use process::{NodeProcess, raise_open_files_limit};
pub use readiness::StartingNode;
pub use retry::retry_for;
pub use signals::{StopSignals, interrupted};
