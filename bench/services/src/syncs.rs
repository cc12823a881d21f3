//! What one disk allows when the logs of several replicas share it.

use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};

const DURATION: Duration = Duration::from_secs(1);
const RECORD_BYTES: u64 = 256;
const FILE_BYTES: u64 = 1 << 20;

/// Prints how often each of one, two and three logs can sync, with no network and no program.
pub(crate) fn print(folder: &Path) -> Result<()> {
    for logs in 1..=3 {
        let syncs = thread::scope(|scope| {
            let writers: Vec<_> = (0..logs).map(|_| scope.spawn(|| count_syncs(folder))).collect();
            let mut syncs = 0;
            for writer in writers {
                syncs += writer.join().map_err(|_| anyhow!("a writer panicked"))??;
            }
            anyhow::Ok(syncs)
        })?;
        let per_second = (syncs / logs) as f64 / DURATION.as_secs_f64();
        println!("logs that share the disk: {logs}; syncs of each per s: {per_second:.0}");
    }
    Ok(())
}

/// Writes over zeros, as a node's log does: that is the cheapest sync.
fn count_syncs(folder: &Path) -> Result<u64> {
    let file = tempfile::tempfile_in(folder)?;
    let mut record = [0; RECORD_BYTES as usize];
    for offset in (0..FILE_BYTES).step_by(record.len()) {
        file.write_all_at(&record, offset)?;
    }
    file.sync_all()?;
    record.fill(0xa5);
    let start = Instant::now();
    let mut syncs = 0;
    while start.elapsed() < DURATION {
        file.write_all_at(&record, syncs * RECORD_BYTES % FILE_BYTES)?;
        file.sync_data()?;
        syncs += 1;
    }
    Ok(syncs)
}
