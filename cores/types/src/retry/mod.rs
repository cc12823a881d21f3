//! Retries: how long to pause after a failure, and which error to report when no attempt has succeeded.
//!
//! This module only decides. The caller knows which errors are worth another attempt, has the deadline, and sleeps.
//!
//! Internal to Onefold: this module has no stable API.

mod doubt;
mod policy;

pub use doubt::{Doubt, FailedAttempts};
pub use policy::{Backoff, RetryPolicy};
