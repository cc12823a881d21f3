//! The table through its public interface.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod conformance;
mod disk;
mod flips;
mod folder;
mod full_disk;
mod journal;
mod large;
mod power_cut;
