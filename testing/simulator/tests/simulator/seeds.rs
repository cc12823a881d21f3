//! Seeds for the tests of all worlds.

use std::{
    fmt::{Debug, Display},
    ops::Range,
    time::SystemTime,
};

use onefold_simulator::{Report, Simulation, Summary, Trace};

/// Seeds from the clock, as many as the variable says or else `count`.
pub(crate) fn random(world: &str, variable: &str, count: u64) -> Range<u64> {
    let count = match std::env::var(variable) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{variable} is a number of seeds")),
        Err(_) => count,
    };
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let start = since.as_micros() as u64;
    println!("{world}: {count} seeds from {start}");
    start..start + count
}

/// Runs each seed twice. All must hold, and give the same trace again.
pub(crate) fn run_all<T: Summary, Bug: Copy>(
    world: &Simulation<Report<T>, Bug>,
    seeds: Range<u64>,
) {
    sum(seeds.map(|seed| world.run_twice(seed)));
}

/// Runs each seed once, for what it reaches. All must hold.
pub(crate) fn run_once<T: Summary, Bug: Copy>(
    world: &Simulation<Report<T>, Bug>,
    seeds: Range<u64>,
) -> T {
    sum(seeds.map(|seed| world.run(seed, None, Trace::hashed())))
}

fn sum<T: Summary>(runs: impl Iterator<Item = Result<Report<T>, impl Display>>) -> T {
    let mut totals = T::default();
    for run in runs {
        totals.add(&run.unwrap_or_else(|failure| panic!("{failure}")).totals);
    }
    println!("{totals}");
    totals
}

/// Puts in one bug after the other. Each must be found within so many seeds.
/// `hints` are seeds to try first: an outdated one only costs time.
pub(crate) fn find_bugs<R, Bug: Copy + Debug + PartialEq>(
    world: &Simulation<R, Bug>,
    hints: &[(Bug, u64)],
    seeds: u64,
) {
    let is_missed = |bug: &&Bug| {
        let first = hints.iter().filter(|(of, _)| of == *bug).map(|(_, seed)| *seed);
        let finding = world.find_among(**bug, first.chain(0..seeds));
        println!("{bug:?}: {finding:?}");
        finding.is_none()
    };
    let missed: Vec<_> = world.bugs.iter().filter(is_missed).collect();
    assert!(missed.is_empty(), "not found in {seeds} seeds: {missed:?}");
}
