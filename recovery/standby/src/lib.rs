//! A second site: a cluster that follows another one, refuses writes meanwhile, and can take its place.
//!
//! ```text
//! operator ─▶ orders ─▶ standby/order ─▶ follower, on the node that leads the system group
//!
//! a round:  image of the primary ─┐
//!           image of the standby ─┴▶ plan ─▶ stage: all steps and bytes, on the standby's disks ─▶ loader
//! ```
//!
//! A round is staged whole before its first step is taken. So whenever the primary is lost, the standby has, or can
//! complete by itself, one moment of it. All that a follower knows is in the cluster; the next one goes on.
//!
//! This crate must never copy from a cluster that is a standby itself, but for one that is giving way to it; nor
//! take writes after a planned switch before the other site refuses them and all of its data is here.
//!
//! Internal to Onefold: this crate has no stable API.

pub mod api;
mod baseline;
mod bound;
mod compact;
mod deadlock;
mod follower;
mod loss;
mod mark;
pub mod metrics;
pub mod missing;
pub mod orders;
pub mod propagation;
mod reopening;
mod second_primary;
mod server;
mod site;
mod stage;
mod succession;
mod survey;

use std::time::Duration;

use futures::future::BoxFuture;

pub use mark::standbys_not_upgraded;
pub use second_primary::SecondPrimary;
pub use server::StandbyServer;
pub use site::current_status;

/// How often the records are read.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The services of this cluster.
pub trait Services: Send + Sync {
    /// Has those that keep their state in memory answer nobody, and waits until that state is in the cluster's files;
    /// with `false`, has them answer again.
    fn halt(&self, halts: bool) -> BoxFuture<'_, Result<(), String>>;

    /// Has the services on this node answer nobody, since no standby would get what they acknowledge. With `false`,
    /// they answer again.
    fn fence(&self, is_fenced: bool);
}
