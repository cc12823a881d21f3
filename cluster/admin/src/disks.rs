//! Calls about the disks on which nodes keep chunks. Any node passes them on to the one that they name.

use onefold_files::DiskInfo;
use onefold_transport::methods;
use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

methods! {
    /// Lists the disks of a node.
    376 pub GetDisks "disk.list" NodeId => Vec<DiskInfo>, Monitor on Cluster;
    /// Makes a folder a disk; answers once it is in service.
    377 pub AddDisk "disk.add" DiskName => (), Administer on Cluster;
    /// As [`AddDisk`], also for the disk of another node that does not serve it. Its replicas count again. An
    /// encrypted one needs the path of a file, on the same machine, with the key of its former node.
    613 pub TakeOverDisk "disk.take_over" (DiskName, Option<String>) => (), Administer on Cluster;
    /// Begins to drain a disk or, with `true`, takes that back.
    378 pub DrainDisk "disk.drain" (DiskName, bool) => (), Administer on Cluster;
    /// Removes a disk that is drained or out of service; with `true`, any.
    379 pub RemoveDisk "disk.remove" (DiskName, bool) => (), Administer on Cluster;
}

/// Which disk is meant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DiskName {
    /// Its node.
    pub node: NodeId,
    /// Its folder on that node's machine; absolute.
    pub path: String,
}

impl DiskName {
    /// From its fields.
    pub fn new(node: NodeId, path: String) -> Self {
        Self { node, path }
    }
}
