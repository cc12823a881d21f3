//! What users of MapReduce see: what a job is, what is known about it, and what can be asked.

mod key_options;
mod keys;
mod notes;
mod owner;
mod range;
mod settings;
mod spec;
mod system;
mod timeline;
mod warnings;

pub(crate) use keys::KeyFields;
pub use keys::KeySetting;
pub(crate) use notes::{Note, is_bookkeeping, update_status};
pub use onefold_mapreduce_core::api::*;
pub(crate) use range::{COPY, FileRange};
pub use settings::{InputFormat, Words};
pub(crate) use spec::compile_pattern;
pub use spec::{JobSpec, Program, ShippedFile};
pub use system::{JobPage, LogRequest, MapReduce, wait};
pub use timeline::{AttemptOutcome, AttemptSpan, JobTimeline};
pub use warnings::warnings;
pub(crate) use warnings::{BINARY_MATCHES, BYTES_NOT_UTF8, IGNORED_FAILURES};
