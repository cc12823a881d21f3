//! Users' shell commands: their structure, and whether a run of one has succeeded.
//!
//! `/bin/sh` reports only the exit code of the last command of a pipeline, and not every `/bin/sh` has
//! `pipefail`. So a command line is parsed ([`syntax`]), each command in it is made to report its own exit
//! code, and the run is judged by all of them ([`script`]). [`programs`] has the little that is known
//! about programs by name.

mod programs;
mod script;
mod syntax;
#[cfg(test)]
mod tests;

pub(crate) use programs::{first_program, reads_bytes};
pub(crate) use script::{ExitCodes, Script, Verdict};
