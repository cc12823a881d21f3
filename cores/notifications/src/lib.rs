//! Which changes of a bucket are events, and what a webhook is sent next.
//!
//! ```text
//! events     the names that S3 and MinIO give to a change in the journal
//! rules      a bucket's notification configuration
//! delivery   the progress of one bucket's events to one webhook
//! ```
//!
//! This crate must never pass an event that was not acknowledged without owing its receiver a gap.
//! `docs/decisions/0091-notifications.md` has the reasons.
//!
//! Internal to Onefold: this crate has no stable API.

#![no_std]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod delivery;
mod events;
mod rules;

pub use delivery::{Checkpoint, Delivery, GapCause, Gaps, Step};
pub use events::{Dialect, Event, Filter, GAP_EVENT, POST, Support};
pub use rules::{InvalidRules, Rule, Rules};
