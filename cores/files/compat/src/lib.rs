//! The one path of `onefold-files-core` that a release promised: programs name the iterator that `files::pieces`
//! returns as `onefold_files_core::content::Pieces`. Only `testing/released` depends on this crate.
//!
//! Internal to Onefold: this crate has no stable API.

#![no_std]

pub use onefold_files_api::content;
