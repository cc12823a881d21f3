//! MapReduce on a node, and from outside.

mod local;
pub mod methods;
mod node;
mod remote;
#[cfg(test)]
mod tests;

pub use node::MapReduceNode;
pub use remote::RemoteMapReduce;
