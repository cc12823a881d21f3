//! Programs that are written for Onefold: they export `handle`, and return from it after each event.

mod context;
mod imports;
mod program;
mod wasi;

pub(crate) use context::EventLoan;
pub(crate) use imports::define;
pub(crate) use program::Machine;
