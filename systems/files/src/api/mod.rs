//! The one seam between files and everything above it: gateways, mapreduce and the command line see
//! these types and traits, and never where or how they run.

mod follower;
mod native;
mod system;
mod versions;

pub use follower::ChangeFollower;
pub use native::NativeFiles;
pub use onefold_files_api::request::{Request, Response, WriteTarget};
pub use onefold_files_api::*;
pub use system::{FileReader, FileSystem};
pub use versions::VersionedFiles;

pub use crate::streams::{ByteStream, FileWriter, RangeSource};
