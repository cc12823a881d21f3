//! Fair shares of what a node has once, for those who wait for it.
//!
//! A *tenant* is whoever gets a share, such as an account or a keyspace. [`FairQueue`] decides who gets
//! how much, and who comes next. `FairPool` lets tasks of any runtime wait in one. [`Window`] finds how much
//! the busy tenants may have at work without delaying the others. Where nobody waits, [`share`](crate::share)
//! is enough.
//!
//! `docs/decisions/0076-fair-shares.md` has the reasons.

#[cfg(feature = "std")]
mod pool;
mod queue;
#[cfg(test)]
mod tests;
mod window;

#[cfg(feature = "std")]
pub use pool::{FairPool, Permit};
pub use queue::{Bounds, FairQueue, Load, QueueFull, Usage, WaiterId};
pub use window::Window;
