//! What exists only because a release has promised it, or because its nodes may still run.

mod mounts;
mod requests;
mod settings;

pub use settings::Setting;
