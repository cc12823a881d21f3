//! The worlds that the command line runs.

pub(crate) mod check;
pub(crate) mod seeds;

use std::{
    fmt,
    io::{self, Write},
    process::ExitCode,
    time::{Duration, SystemTime},
};

use onefold_simulator::{buckets, cluster, files, jobs, mounts, services};

/// Time between two lines of progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Puts the known bugs, or the one with a name, into the worlds that they belong to.
pub(crate) fn find_bugs(seeds: u64, only: Option<&str>) -> ExitCode {
    let found = [
        seeds::find_bugs(&cluster::SIMULATION, seeds, only),
        seeds::find_bugs(&cluster::SCENARIOS, seeds, only),
        seeds::find_bugs(&cluster::moves::SIMULATION, seeds, only),
        seeds::find_bugs(&files::SIMULATION, seeds, only),
        seeds::find_bugs(&buckets::SIMULATION, seeds, only),
        seeds::find_bugs(&mounts::SIMULATION, seeds, only),
        seeds::find_bugs(&services::SIMULATION, seeds, only),
        seeds::find_bugs(&jobs::SIMULATION, seeds, only),
    ];
    if found.iter().all(|(wanted, _)| *wanted == 0) {
        let known = [
            seeds::names(&cluster::SIMULATION),
            seeds::names(&cluster::SCENARIOS),
            seeds::names(&cluster::moves::SIMULATION),
            seeds::names(&files::SIMULATION),
            seeds::names(&buckets::SIMULATION),
            seeds::names(&mounts::SIMULATION),
            seeds::names(&services::SIMULATION),
            seeds::names(&jobs::SIMULATION),
        ];
        say(format_args!("there is no such bug; these are known: {}", known.concat().join(", ")));
        return ExitCode::from(2);
    }
    if found.iter().all(|(_, missed)| *missed == 0) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Prints a line; whoever reads it may have stopped reading.
fn say(line: fmt::Arguments<'_>) {
    let _ = writeln!(io::stdout(), "{line}");
}

fn seed_from_clock() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    since.as_micros() as u64
}
