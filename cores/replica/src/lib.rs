//! Many Raft groups on one node, as a pure state machine.
//!
//! [`consensus`] steps the Raft cores of all groups and says what is to be sent, written and applied.
//! [`state`] makes state and answers of what is committed, through a [`StateMachine`]. The threads of
//! `onefold-replica` drive both on a node that serves, and the simulator drives the same under faults.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;

pub mod checkpoints;
mod config;
pub mod consensus;
mod consistency;
pub mod divergence;
mod error;
pub mod frames;
#[cfg(test)]
mod fuzz;
mod history;
mod lease;
pub mod liveness;
pub mod metrics;
mod published;
pub mod replicated_time;
pub mod spool;
pub mod state;
mod status;

pub use config::{HostConfig, Limits};
pub use consistency::Consistency;
pub use error::{ChangeError, ProposeError, ReadError, ReplicaError, TransferError};
pub use history::{History, LogSummary, Watermark};
pub use onefold_types::SessionTag;
pub use published::Published;
pub use state::machine::{Apply, StateMachine};
pub use status::{GroupStatus, MemberProgress, ProgressMode, Role};
