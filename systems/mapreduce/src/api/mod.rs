//! What users of MapReduce see: what a job is, what is known about it, and what can be asked.

mod codec;
pub(crate) mod command_line;
mod configuration;
mod description;
pub(crate) mod key_options;
mod module;
mod notes;
mod owner;
mod range;
mod settings;
mod spec;
mod system;
mod table;
mod timeline;
mod warnings;

pub(crate) use codec::Codec;
pub(crate) use configuration::MARKER;
pub use configuration::Setting;
pub use description::JobDescription;

pub(crate) use notes::{Note, is_bookkeeping, update_status};
pub use onefold_mapreduce_core::api::*;
pub(crate) use range::{COPY, FileRange};
pub use settings::{InputFormat, Words};
pub use spec::{JobSpec, Program, ShippedFile};
pub(crate) use spec::{RESERVED_NAME, compile_pattern};
pub use system::{JobPage, LogRequest, MapReduce, wait};
pub(crate) use table::{Column, ColumnType, OutputTable};
pub use timeline::{AttemptOutcome, AttemptSpan, JobTimeline};
pub use warnings::warnings;
pub(crate) use warnings::{
    AMBIGUOUS_CODES, BINARY_MATCHES, BYTES_NOT_UTF8, IGNORED_FAILURES, REDUCED_NOTHING,
    REDUCER_DROPPED, REFUSED_COUNTS, RESUMED_MAPS, SKIPPED_RECORDS,
};
