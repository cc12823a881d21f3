//! What map tasks read: splits, and the lines in them.
//!
//! What this module must never do: give a line to two splits, or to none.

#[cfg(test)]
mod balance_tests;
mod decode;
mod lines;
#[cfg(test)]
mod lines_tests;
pub(crate) mod pattern;
mod result;
mod split;
mod text;

pub(crate) use decode::is_splittable;
pub(crate) use lines::{LineBlock, LineBlocks};
pub(crate) use result::ResultNames;
pub(crate) use split::{MapInput, SplitPlanner};
pub(crate) use text::Reading;
