//! How long each disk takes for a probe. Whether that is slow is judged beside the disks of other nodes.

use std::path::Path;
use std::time::Duration;

use onefold_files_chunkserver::{DiskEvent, Input};

use super::Disks;
use super::list::data_dir;

/// One sample of one disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskLatency {
    /// Its folder for chunks, or else the data directory.
    pub path: String,
    /// Whether it is a disk for chunks.
    pub has_chunks: bool,
    /// Whether the log and the table are on it.
    pub has_log: bool,
    /// What a write, a sync and a read of one page take there, beyond what its load explains. None while the disk
    /// is out of service, and if the probe failed.
    pub latency: Option<Duration>,
}

impl Disks {
    /// Tells each disk whether it is slow, and samples it. Due about every second; touches no disk itself.
    pub fn probe(&self, is_slow: impl Fn(&str) -> bool) -> Vec<DiskLatency> {
        let name = |path: &Path| path.display().to_string();
        let mut samples = Vec::new();
        let state = self.state.lock();
        for slot in state.slots.values() {
            let path = name(&slot.entry.path);
            let latency = slot.disk.as_ref().and_then(|disk| {
                self.store.step(Input::Disk(disk.id, DiskEvent::Slow(is_slow(&path))));
                disk.files.probe.sample(&slot.queue, slot.entry.path.clone(), is_slow(&path))
            });
            let has_log = slot.disk.is_some() && slot.device == state.device;
            samples.push(DiskLatency { path, has_chunks: true, has_log, latency });
        }
        drop(state);
        if !samples.iter().any(|sample| sample.has_log) {
            let folder = data_dir(&self.config.default);
            let path = name(folder);
            let latency = self.log_probe.sample(&self.log_queue, folder.to_owned(), is_slow(&path));
            samples.push(DiskLatency { path, has_chunks: false, has_log: true, latency });
        }
        samples
    }
}
