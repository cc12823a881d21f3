//! What map tasks read: splits, and the lines in them.
//!
//! What this crate must never do: give a line to two splits, or to none.

mod decode;
mod lines;
#[cfg(test)]
mod lines_tests;
mod notes;
pub(crate) mod pattern;
mod result;
mod split;
mod text;

pub(crate) use decode::is_splittable;
pub(crate) use lines::{LineBlock, LineBlocks};
pub(crate) use notes::{Note, is_bookkeeping, update_status};
pub(crate) use result::ResultNames;
pub(crate) use split::{COPY, FileRange, MapInput, SplitPlanner};
pub(crate) use text::Reading;
