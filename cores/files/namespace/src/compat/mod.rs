//! What exists only because replicas of earlier releases read the log, or have written it.

mod commands;

pub use commands::not_yet;
