//! Fair shares of what a node has once, for those who wait for it.
//!
//! A *tenant* is whoever gets a share, such as an account or a keyspace. [`FairQueue`] decides who gets
//! how much, and who comes next. `FairPool` lets tasks of any runtime wait in one. [`Window`] finds how much
//! the busy tenants may have at work without delaying the others. Where nobody waits, `share` of
//! `onefold-types` is enough. [`Pacer`] keeps a device free for urgent writes.
//!
//! [`SharedRate`] and [`Allowance`] hold a tenant to one rate on all nodes together.
//!
//! `docs/decisions/0076-fair-shares.md` and `0078-priorities.md` have the reasons.
//!
//! Internal to Onefold: this crate has no stable API.

#![cfg_attr(not(test), no_std)]

extern crate alloc;
#[cfg(feature = "std")]
extern crate std;

mod pacer;
#[cfg(any(test, feature = "std"))]
mod pool;
mod queue;
mod rate;
mod samples;
#[cfg(test)]
mod tests;
mod window;

pub use pacer::Pacer;
#[cfg(any(test, feature = "std"))]
pub use pool::{FairPool, Permit};
pub use queue::{Bounds, FairQueue, Load, QueueFull, Usage, WaiterId};
pub use rate::{Allotment, Allowance, SharedRate};
pub use samples::{LatestSamples, Sample};
pub use window::Window;
