//! The master's work on coded chunks.
//!
//! ```text
//! policy     which code a setting means here, and which nodes get the fragments
//! plan       what one coded chunk needs: the counterpart of `master::plan`
//! fragments  seals such a chunk, rebuilds and moves its fragments
//! recode     gives sealed chunks the code that they are to have
//! ```

mod fragments;
pub(super) mod plan;
pub(super) mod policy;
pub(super) mod recode;
#[cfg(test)]
mod tests;
