//! Jobs in Python. A task starts `python3` with the runtime in `systems/mapreduce/python`, and exchanges batches with
//! it: `docs/formats/python.md`.

mod batches;
mod files;
pub(crate) mod frames;
mod order;
mod process;
mod runtime;
mod schema;

pub(crate) use batches::{arrow_stream, plain_columns};
pub(crate) use files::ParquetFiles;
pub(crate) use order::{Reads, describe_range};
pub(crate) use process::{Feed, Results, read_side_input, run};
pub use runtime::{write_python_package, write_python_runtime};
pub(crate) use schema::{check_schema, decided_schema};
