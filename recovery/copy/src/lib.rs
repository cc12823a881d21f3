//! The engine that makes a target like a source: under `onefold fs import`, `export` and `sync`.
//!
//! ```text
//! schedule   the order of a run: copy, follow, verify; or one pass that changes nothing
//! merge      both listings side by side, with a page of each in memory
//! guard      whether removing what the source lacks needs a person
//! run        what the keys of a run share: options, rate, report and observer
//! report     what was done, and what could not be
//! ```
//!
//! A [`Direction`] says how its two sides are listed, and how one key is compared, copied and removed.
//!
//! What this crate must never do: hold a whole listing in memory, or print.
//!
//! Internal to Onefold: this crate has no stable API.

mod guard;
mod merge;
mod observer;
mod report;
mod run;
mod schedule;

pub use guard::{Census, Deletions};
pub use merge::{Merge, Pair, files_below};
pub use observer::{Action, Gauge, Observer, Silent, Step, Unit};
pub use report::{FINDINGS_MAX, Finding, Report, Warnings};
pub use run::{Options, Phase, Run};
pub use schedule::{Depth, Direction, Schedule, Stop, copy};
