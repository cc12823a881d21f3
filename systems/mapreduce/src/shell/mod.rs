//! Whether a run of a user's shell command has succeeded.
//!
//! `/bin/sh` reports only the exit code of the last command of a pipeline, and not every `/bin/sh` has
//! `pipefail`. So a command line is [parsed](crate::api::command_line), each command in it is made to report its
//! own exit code, and the run is judged by all of them ([`script`]).

mod script;
#[cfg(test)]
mod tests;

pub(crate) use script::{ExitCodes, Script, Verdict};
