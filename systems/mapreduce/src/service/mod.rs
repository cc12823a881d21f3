//! MapReduce on a node, and from outside.

#[cfg(feature = "engines")]
mod local;
pub mod methods;
#[cfg(feature = "engines")]
mod node;
mod remote;
mod system;
#[cfg(test)]
mod tests;

#[cfg(feature = "engines")]
pub use node::{MapReduceNode, NodeOptions};
pub use remote::RemoteMapReduce;
pub use system::{MapReduce, wait, wait_for_job};
