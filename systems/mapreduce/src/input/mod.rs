//! What map tasks read: splits, and the lines in them.
//!
//! What this module must never do: give a line to two splits, or to none.

#[cfg(test)]
mod balance_tests;
mod blocks;
mod columns;
mod decode;
mod first_table;
mod json;
pub(crate) mod layout;
mod lines;
#[cfg(test)]
mod lines_tests;
mod loaded;
mod padding;
mod parquet;
pub(crate) mod pattern;
mod plan;
mod records;
#[cfg(test)]
mod records_tests;
mod result;
mod row;
mod rows;
mod source;
mod split;
mod survey;
mod table;
mod text;

pub(crate) use columns::check_columns;
pub use decode::decompress;
pub(crate) use first_table::expect_columns;
pub(crate) use lines::LineBlock;
pub(crate) use loaded::{check_load, check_written};
pub(crate) use plan::TablePlan;
pub(crate) use records::RecordReader;
pub(crate) use result::{ResultNames, check_joinable};
pub(crate) use row::RowParser;
pub(crate) use rows::RowReader;
pub(crate) use source::RecordSource;
pub(crate) use split::{MapInput, SplitPlanner, check_splits, is_read_whole};
