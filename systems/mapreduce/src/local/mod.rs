//! A job in one process, without a cluster: the same scheduler, tasks and shuffle over the files of
//! the machine.

mod compat;
mod files;
mod find;
mod layouts;
mod load;
mod output;
mod run;
mod scratch;

#[cfg(test)]
mod habits;
#[cfg(test)]
mod key_fields;
#[cfg(test)]
mod settings;
#[cfg(test)]
mod tables;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod wrong_results;

pub use compat::run_local;
pub use files::local_etag;
pub use run::{LocalOptions, run_local_job};
pub use scratch::ScratchFolder;
