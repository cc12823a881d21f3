//! The group host: many Raft groups on one node, each with a deterministic state machine.
//!
//! ```text
//!   Group::propose ─▶ inbox ─▶ consensus thread ── entries, votes ──▶ log (one fdatasync for all)
//!   Group::read    ─▶          one Raft core     ── messages ───────▶ peers (one frame a round)
//!   other nodes    ─▶          for each group    ── committed ──────▶ apply threads ─▶ table
//!                                                                       └─ answers to proposers
//! ```
//!
//! A command is replicated once, applied on every replica in the order of the log, and answered by
//! the replica that proposed it. Sessions make retries harmless, reads are as fresh as they are
//! asked to be, and state machines see no time but the log's.
//!
//! What is decided here is decided in `onefold-replica-core`; this crate gives it threads, clocks, the
//! log and the network.
//!
//! This crate must never acknowledge what a majority does not hold durably, apply an entry that its
//! own log does not hold durably, or go on after its log or table failed: then the host stops.
//!
//! Internal to Onefold: this crate has no stable API.

mod apply;
mod change;
mod clock;
mod command;
mod driver;
mod error;
mod forward;
mod group;
mod history;
mod host;
mod leader;
mod lifecycle;
mod liveness_watch;
mod maintenance;
mod pause;
mod persist;
mod propose;
mod read;
mod revival;
mod routed;
mod salvage;
mod shared;
mod snapshot;
mod start;
mod stored;
mod wire;

pub use command::{AnswerSize, Consistency};
pub use error::{GroupError, HostError};
pub use group::Group;
pub use host::{Formation, GroupSpec, Host};
pub use liveness::{LivenessMap, PeerLiveness};
pub use liveness_watch::LivenessWatch;
pub use onefold_raft::{Membership, MembershipChange, NotRevived, Position, Revive};
pub use onefold_replica_core::metrics::{GroupMetrics, HostMetrics, NodeMetrics, SnapshotMetrics};
pub use onefold_replica_core::{
    Apply, ChangeError, GroupStatus, History, HostConfig, Limits, LogSummary, MemberProgress,
    ProgressMode, ProposeError, ReadError, ReplicaError, Role, StateMachine, TransferError,
    Watermark, divergence, liveness, replicated_time, state,
};
pub use onefold_types::{Leadership, SessionTag};
pub use pause::Pause;
pub use routed::{Route, RoutedGroup, has_caught_up};
pub use salvage::fit_to_table;
pub use state::{SESSION_ANSWERS_MAX, SESSION_IDLE_MS_MIN, SESSIONS_MAX};
pub use stored::StoredReplica;
