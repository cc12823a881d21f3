//! The disks on which nodes keep chunks.

use std::time::Duration;

use bytes::Bytes;
use onefold_admin::{AddDisk, DiskName, DrainDisk, GetDisks, RemoveDisk, TakeOverDisk};
use onefold_files::DiskInfo;
use onefold_types::NodeId;

use crate::{Client, ClientError};

/// Longer than one node waits for the change at another.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);

impl Client {
    /// The disks of a node. [`status_details`](Self::status_details) has those of all.
    ///
    /// # Errors
    /// When that node does not answer, or runs 0.2.0 or earlier.
    pub async fn disks(&self, node: NodeId) -> Result<Vec<DiskInfo>, ClientError> {
        self.ask::<GetDisks>(&node).await
    }

    /// Makes a folder a disk of a node, and returns when it is in service.
    ///
    /// # Errors
    /// When the node does not answer, or the folder is not its to use.
    pub async fn add_disk(&self, disk: DiskName) -> Result<(), ClientError> {
        self.ask_with::<AddDisk>(&disk, Bytes::new(), CHANGE_TIMEOUT).await
    }

    /// As [`add_disk`](Self::add_disk), for a disk that another node of the cluster had. Its replicas count again.
    /// For an encrypted disk, `former_key_file` is a file on the new node's machine with the former node's key.
    ///
    /// # Errors
    /// As for that; and when the other node still serves it, or its replicas cannot be read.
    pub async fn take_over_disk(
        &self,
        disk: DiskName,
        former_key_file: Option<String>,
    ) -> Result<(), ClientError> {
        self.ask_with::<TakeOverDisk>(&(disk, former_key_file), Bytes::new(), CHANGE_TIMEOUT).await
    }

    /// Begins to move all replicas off a disk; with `undo`, has it take new ones again.
    ///
    /// # Errors
    /// When the node does not answer, has no such disk, or has no other.
    pub async fn drain_disk(&self, disk: DiskName, undo: bool) -> Result<(), ClientError> {
        self.ask_with::<DrainDisk>(&(disk, undo), Bytes::new(), CHANGE_TIMEOUT).await
    }

    /// Removes a disk that is drained or out of service; with `force`, any. Its files stay on it.
    ///
    /// # Errors
    /// When the node does not answer, has no such disk, or still counts on it.
    pub async fn remove_disk(&self, disk: DiskName, force: bool) -> Result<(), ClientError> {
        self.ask_with::<RemoveDisk>(&(disk, force), Bytes::new(), CHANGE_TIMEOUT).await
    }
}
