//! What users of MapReduce see: what a job is, and what is known about it.
//!
//! What this module must never do: import the engine or the types of [`compat`](crate::compat).

mod codec;
mod column;
pub(crate) mod command_line;
mod definition;
mod description;
pub(crate) mod key_options;
mod listing;
mod load;
mod notes;
mod owner;
#[cfg(feature = "engines")]
mod parsers;
mod property;
mod python;
mod range;
mod routes;
mod rows;
mod rules;
mod settings;
mod state;
mod steps;
mod table;
#[cfg(test)]
mod tests;
mod timeline;
pub(crate) mod variables;
mod warnings;

pub(crate) use codec::Codec;
pub(crate) use column::{Column, ColumnType, Nested, are_similar, position_of};
pub(crate) use definition::RESERVED_NAME;
pub use definition::{JobDefinition, JobProgram, ShippedFile, SideFile};
pub use description::JobDescription;
pub use listing::{JobPage, LogRequest};
pub use load::Load;
pub(crate) use notes::{Note, is_bookkeeping};
pub use onefold_mapreduce_core::api::*;
#[cfg(feature = "engines")]
pub(crate) use parsers::compile_pattern;
pub use property::Property;
pub use python::PythonStep;
pub(crate) use range::{COPY, FileRange};
pub(crate) use routes::COUNTER_GROUP;
pub use routes::{Rounds, StepRoute, StepSource};
pub(crate) use rows::RowFormat;
pub(crate) use settings::or_tab;
pub use settings::{
    Dialect, Header, InputFormat, JobSettings, OutputFormat, Parts, TableFormat, Words,
};
pub use state::JobState;
pub(crate) use state::permille;
pub use steps::StepOutline;
pub(crate) use table::OutputTable;
pub use timeline::{AttemptOutcome, AttemptSpan, JobTimeline};
