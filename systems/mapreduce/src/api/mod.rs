//! What users of MapReduce see: what a job is, what is known about it, and what can be asked.

mod keys;
mod owner;
mod settings;
mod spec;
mod system;
mod timeline;
mod warnings;

pub use keys::KeySetting;
pub use onefold_mapreduce_core::api::*;
pub use settings::{InputFormat, Words};
pub use spec::{JobSpec, Program, ShippedFile};
pub use system::{JobPage, LogRequest, MapReduce, wait};
pub use timeline::{AttemptOutcome, AttemptSpan, JobTimeline};
pub use warnings::warnings;
pub(crate) use warnings::{BINARY_MATCHES, BYTES_NOT_UTF8, IGNORED_FAILURES};
