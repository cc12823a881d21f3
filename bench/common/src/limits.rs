//! The machine's own limits, in the same run.

use std::path::Path;
use std::time::Duration;

use crate::statistics::Summary;
use crate::{disk, loopback};
use anyhow::Result;

/// How long each limit is measured.
const DURATION: Duration = Duration::from_secs(2);

/// How long each part of [`SyncsAndTrips`] is measured in one round.
const ROUND_DURATION: Duration = Duration::from_millis(500);

/// What a replicated write of one client may be compared with: two syncs and two round trips. It is measured in
/// each round, since a machine's speed changes from minute to minute.
#[derive(Default)]
pub struct SyncsAndTrips {
    millis: Vec<f64>,
}

impl SyncsAndTrips {
    /// Measures once more.
    ///
    /// # Errors
    ///
    /// The folder cannot be written to.
    pub fn measure(&mut self, folder: &Path) -> Result<()> {
        let sync = disk::append_and_sync(folder, ROUND_DURATION)?.p50_us;
        let trip = loopback::round_trips(ROUND_DURATION)?.p50_us;
        self.millis.push((2 * (sync + trip)) as f64 / 1e3);
        Ok(())
    }

    /// Prints the median of all rounds, if there were any.
    pub fn print(&self) {
        if !self.millis.is_empty() {
            let millis = Summary::of(self.millis.iter().copied());
            println!("median of two syncs and two round trips alone: p50 {millis:.2} ms");
        }
    }
}

/// Measures and prints what the disk and the network can do.
///
/// # Errors
///
/// The folder cannot be written to.
pub fn print(folder: &Path) -> Result<()> {
    let syncs = disk::append_and_sync(folder, DURATION)?;
    println!(
        "the disk alone: {:.0} appends of 4 KiB with fdatasync per s, p50 {:.2} ms, p99 {:.2} ms",
        syncs.per_second,
        syncs.p50_us as f64 / 1e3,
        syncs.p99_us as f64 / 1e3
    );
    let trips = loopback::round_trips(DURATION)?;
    println!(
        "loopback alone: {:.0} round trips of one byte per s, p50 {:.3} ms, p99 {:.3} ms",
        trips.per_second,
        trips.p50_us as f64 / 1e3,
        trips.p99_us as f64 / 1e3
    );
    Ok(())
}
