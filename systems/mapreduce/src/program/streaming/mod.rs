//! Executables in the conventions of Hadoop Streaming: lines on standard input, lines
//! `key<TAB>value` on standard output, log and counters on standard error.
//!
//! A command runs in a process group of its own and in a fresh folder. When its first process ends,
//! or the attempt is stopped, the whole group is killed.

mod archive;
mod combiner;
mod command;
mod environment;
pub(crate) mod file_socket;
mod folder;
mod output;
mod process;
mod records;
mod reporter;
mod shared;

pub(crate) use combiner::CommandCombiner;
pub(crate) use command::{Command, Input};
pub(crate) use folder::{fetch_side_files, fresh_working_folder, working_folder};
pub(crate) use output::{LineSink, MapLines, PartLines, follow};
pub(crate) use records::{Layout, Order, Records};
pub(crate) use shared::shared_folder;
