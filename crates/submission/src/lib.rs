//! What the machine that submits a job does for it.
//!
//! ```text
//! side_files   packs and stores the files that go along with the job
//! python       asks this machine's Python for the steps of a job
//! steps        where the results between the steps lie, and how the steps are followed as one job
//! ```
//!
//! What this crate must never do: change the files that it sends along, or print.
//!
//! Internal to Onefold: this crate has no stable API.

mod error;
pub mod python;
pub mod side_files;
pub mod steps;

pub use error::Error;
use error::Result;
