//! Copies between local files and the files of a cluster, several at a time.
//!
//! ```text
//! paths     what a path of the cluster is         patterns  what one with wildcards matches
//! local     what is below a local folder          upload    from there into the cluster
//! links     what is below a folder of the cluster fetch     from there to a local one
//! aliases   local links through which a fetch would change another of its files
//! folders   copies and moves within the cluster, in one step or file by file
//! sync      one folder becomes like another, on the engine in `onefold_copy`
//! failures  what went wrong with some files, while the others went on
//! ```
//!
//! What this crate must never do: write outside the folder that it was given, leave half a file under its name, or
//! print.
//!
//! Internal to Onefold: this crate has no stable API.

mod aliases;
mod error;
mod failures;
mod fetch;
pub mod folders;
pub mod links;
mod local;
mod meter;
pub mod paths;
pub mod patterns;
pub mod sync;
mod upload;

use std::collections::HashMap;
use std::fmt::Display;
use std::path::PathBuf;
use std::sync::Arc;

use onefold_files::{FilePath, FileSystem};

pub use error::Error;
use error::Result;
pub use failures::Failures;
pub use fetch::{Times, download, fetch_pairs, local_name, pairs_in};
pub use local::{Fidelity, Found};
pub use upload::{upload, upload_found, upload_until};

/// Files that are copied at the same time.
pub const PARALLEL: usize = 8;

/// The files of a cluster.
pub type Files = Arc<dyn FileSystem>;

/// A local file and where it goes or comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pair {
    /// The local file.
    pub local: PathBuf,
    /// The file in the cluster.
    pub remote: FilePath,
    /// The size of the one that is copied.
    pub bytes: u64,
}

/// Takes each source with its place.
///
/// # Errors
/// When two copies would take the same place.
pub fn check_distinct(copies: impl Iterator<Item = (impl Display, impl Display)>) -> Result<()> {
    let mut places = HashMap::new();
    for (source, place) in copies {
        if let Some(other) = places.insert(place.to_string(), source.to_string()) {
            let reason = format!(
                "{other} and {source} would both become {place}; put them into different folders"
            );
            return Err(Error::Unfit(reason));
        }
    }
    Ok(())
}
