//! Whether this machine suits a node.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use onefold_admin::doctor::{Check, Machine, OpenFiles, Syncs, judge_machine};
use onefold_types::DurationHistogram;
use rustix::process::{Resource, getrlimit};

use super::Report;
use crate::output::bytes;

const SYNCS_MAX: u64 = 500;
const SYNC_TIME_MAX: Duration = Duration::from_secs(3);
const WRITE_BYTES: usize = 4096;

pub(super) fn examine(folder: &Path) -> anyhow::Result<Report> {
    let syncs = time_syncs(folder).with_context(|| {
        format!("cannot write in {folder:?}; name a folder on the node's disk that this user may write in")
    })?;
    let disk = onefold_node::disk_of(folder);
    // A node raises its soft limit by itself.
    let open_files = OpenFiles { open: 0, limit: getrlimit(Resource::Nofile).maximum };
    let findings =
        judge_machine("this machine", &Machine { disk, filled: None, syncs, open_files });
    let free = disk.map(|it| format!(", {} are free", bytes(it.free_bytes))).unwrap_or_default();
    let subject = format!("{folder:?}: a sync takes {:.2} ms{free}", syncs.mean_ms());
    Ok(Report::new(subject, findings, &[Check::Space, Check::Disk, Check::OpenFiles]))
}

/// Writes as the log does, into room that was laid out before. The file has no name, so nothing stays.
fn time_syncs(folder: &Path) -> io::Result<Syncs> {
    let file = tempfile::tempfile_in(folder)?;
    file.write_all_at(&vec![0; SYNCS_MAX as usize * WRITE_BYTES], 0)?;
    onefold_disk::sync_all(&file, folder)?;
    let (durations, began) = (DurationHistogram::default(), Instant::now());
    for number in (0..SYNCS_MAX).take_while(|_| began.elapsed() < SYNC_TIME_MAX) {
        file.write_all_at(&[1; WRITE_BYTES], number * WRITE_BYTES as u64)?;
        let asked = Instant::now();
        onefold_disk::sync_data(&file, folder)?;
        durations.add(asked.elapsed());
    }
    Ok(durations.counts().into())
}
