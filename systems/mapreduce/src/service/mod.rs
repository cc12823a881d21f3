//! MapReduce on a node, and from outside.

mod local;
pub mod methods;
mod node;
mod remote;
mod system;
#[cfg(test)]
mod tests;

pub use node::{MapReduceNode, NodeOptions};
pub use remote::RemoteMapReduce;
pub use system::{MapReduce, wait, wait_for_job};
