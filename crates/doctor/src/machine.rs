//! Whether this machine suits a node.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use onefold_admin::doctor::{Machine, OpenFiles, Syncs};
use onefold_monitoring::machine::disk_of;
use onefold_types::DurationHistogram;
use rustix::process::{Resource, getrlimit};

const SYNCS_MAX: u64 = 500;
const SYNC_TIME_MAX: Duration = Duration::from_secs(3);
const WRITE_BYTES: usize = 4096;

/// Measures this machine for a node with its data in a folder. It blocks for up to three seconds.
///
/// # Errors
/// When nothing can be written there.
pub fn examine(folder: &Path) -> io::Result<Machine> {
    let syncs = time_syncs(folder)?;
    // A node raises its soft limit by itself.
    let open_files = OpenFiles { open: 0, limit: getrlimit(Resource::Nofile).maximum };
    Ok(Machine { disk: disk_of(folder), filled: None, syncs, open_files })
}

/// Writes as the log does, into room that was laid out before. The file has no name, so nothing stays.
fn time_syncs(folder: &Path) -> io::Result<Syncs> {
    let file = tempfile::tempfile_in(folder)?;
    file.write_all_at(&vec![0; SYNCS_MAX as usize * WRITE_BYTES], 0)?;
    onefold_disk::sync_all(&file, folder)?;
    let durations = DurationHistogram::default();
    let began = Instant::now();
    for number in (0..SYNCS_MAX).take_while(|_| began.elapsed() < SYNC_TIME_MAX) {
        file.write_all_at(&[1; WRITE_BYTES], number * WRITE_BYTES as u64)?;
        let asked = Instant::now();
        onefold_disk::sync_data(&file, folder)?;
        durations.add(asked.elapsed());
    }
    Ok(durations.counts().into())
}
