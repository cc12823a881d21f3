//! Data directories that are full.

use onefold_types::NodeId;

use super::{Check, Finding, Severity};
use crate::words::bytes;
use crate::{FullNodes, Shortage};

/// A failure for each such node.
pub(super) fn judge(full: &FullNodes) -> Vec<Finding> {
    let finding = |(node, shortage): (&NodeId, &Shortage)| {
        let how = match *shortage {
            Shortage::Bytes { free, needed } => {
                format!("is full: {} are free, and it needs {}", bytes(free), bytes(needed))
            }
            Shortage::Inodes { free, needed } => {
                format!("is out of inodes: {free} are free, and it needs {needed}")
            }
        };
        let problem = format!("the data directory of node {node} {how}");
        let remedy = "make room on its file system, or delete files and keys; a group refuses new data \
                      unless most of its nodes have room";
        Finding::new(Severity::Failure, Check::Space, problem, remedy).at(*node)
    };
    full.iter().map(finding).collect()
}
