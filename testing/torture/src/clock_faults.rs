//! Faults of the nodes' clocks. The clock of the machine that runs them is never touched.

use crate::faults::{Hit, pick};
use crate::machines::Machines;
use crate::plan::Fault;

const HOUR_SECONDS: i64 = 60 * 60;
const DAY_SECONDS: i64 = 24 * HOUR_SECONDS;

/// By how much a clock is wrong. Most errors reach beyond every lock and rule of the workloads.
pub const ERRORS_SECONDS: [i64; 6] = [
    400 * DAY_SECONDS,
    400 * DAY_SECONDS,
    7_000 * DAY_SECONDS,
    -400 * DAY_SECONDS,
    HOUR_SECONDS / 3,
    -HOUR_SECONDS / 3,
];

/// No run skips more, so that nothing that the workloads keep for months is due.
pub const SKIPPED_HOURS_MAX: u64 = 2_000;

/// Makes the victim's wall clock wrong, or those of all nodes, until `lasting` has ended.
pub async fn set_wrong(
    machines: &Machines,
    fault: Fault,
    hit: &Hit,
    lasting: impl AsyncFnOnce(&Hit),
) -> anyhow::Result<()> {
    let wrong = if fault == Fault::WrongClockAll { machines.all() } else { vec![hit.victim] };
    for id in &wrong {
        machines.controls(*id)?.set_clock_error(pick(&ERRORS_SECONDS, hit.detail >> 8))?;
    }
    lasting(hit).await;
    for id in &wrong {
        machines.controls(*id)?.set_clock_error(0)?;
    }
    Ok(())
}

/// Lets an hour pass on every machine at once, which brings on what nodes do hourly.
pub fn skip_hour(machines: &Machines) -> anyhow::Result<()> {
    for id in machines.all() {
        machines.controls(id)?.skip(HOUR_SECONDS)?;
    }
    Ok(())
}
