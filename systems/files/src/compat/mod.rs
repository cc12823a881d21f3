//! What exists only because a release has promised it, or because its nodes may still run.

// Not under test, where the harness itself would be warned of the module's tests.
#[cfg_attr(not(test), deprecated(since = "0.3.0", note = "use the crates in `cores/files`"))]
#[allow(deprecated)]
pub mod core;
pub(crate) mod heartbeat;
