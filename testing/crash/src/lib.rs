//! For tests: the states in which a power loss can leave a folder.
//!
//! A [`Recording`] looks at the folder before every sync that goes through `onefold-disk`, and whenever
//! the test says that something was acknowledged. Each look is a *crash point*. What changed between two
//! looks is *pending* until its file, or for a name its folder, is synced; so a write that bypasses
//! `onefold-disk` never counts as durable. The [`History`] then builds states for every point:
//!
//! | pending | may be |
//! | --- | --- |
//! | a name that was created, removed or renamed | kept or dropped, each by itself; a rename is atomic |
//! | a sector of 512 bytes | any content that it was seen with since the file's last sync |
//! | the length of a file | any that it was seen with, or a number of whole sectors in between |
//!
//! This is the model of Pillai et al., "All File Systems Are Not Created Equal" (OSDI 2014), for the
//! weakest file system that keeps POSIX's promises. It does not cover a disk that lies about syncs or tears
//! a sector, nor a change that is made and undone between two looks.
//!
//! Internal to Onefold: this crate has no stable API.

mod history;
mod recording;
mod scan;
mod state;

pub use history::{Crash, History, Violation};
pub use recording::Recording;

/// A temporary folder, in memory where the system has such a place: what is durable is modelled, so
/// real syncs would only take time.
///
/// # Panics
/// When none can be created.
pub fn scratch_folder() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a temporary folder")
}
