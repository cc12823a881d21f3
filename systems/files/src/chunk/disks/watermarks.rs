//! The [watermarks](crate::chunk::watermarks) of all disks that lie outside the data directory.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::{Disks, Slot};
use crate::chunk::disk::Disk;
use crate::chunk::watermarks;

impl Disks {
    /// Whether any disk in service lies outside the data directory.
    pub fn keeps_watermarks(&self) -> bool {
        !self.outside_data_dir().is_empty()
    }

    /// The watermarks that disks had when they came into service. Each is given out once.
    pub fn take_watermarks(&self) -> Vec<Vec<u8>> {
        let disks = self.outside_data_dir();
        disks.iter().filter_map(|disk| disk.found_watermarks.lock().take()).collect()
    }

    /// Has the disks replace the watermarks that were taken. It waits for none, and passes over those that are busy.
    pub fn write_watermarks(&self, content: &Bytes) {
        for disk in self.outside_data_dir() {
            if disk.queue.has_backlog() || disk.found_watermarks.lock().is_some() {
                continue;
            }
            let content = content.clone();
            let writing = disk.queue.clone().spawn(move |_| {
                // The watermarks that the disk came with may be of a rollback that was accepted since. A power loss
                // must not bring them back.
                let is_first = !disk.has_replaced_watermarks.load(Ordering::Relaxed);
                match watermarks::write(disk.files.folder(), &content, is_first) {
                    Ok(()) => disk.has_replaced_watermarks.store(true, Ordering::Relaxed),
                    Err(error) => tracing::debug!(%error, "a disk keeps its older watermarks"),
                }
            });
            drop(writing);
        }
    }

    fn outside_data_dir(&self) -> Vec<Arc<Disk>> {
        let state = self.state.lock();
        // Another file system may be mounted at the default folder.
        let is_outside =
            |slot: &&Slot| slot.entry.path != self.config.default || slot.device != state.device;
        let outside = state.slots.values().filter(is_outside);
        outside.filter_map(|slot| slot.disk.clone()).collect()
    }
}
