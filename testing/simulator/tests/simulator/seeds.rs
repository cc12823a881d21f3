//! Seeds for the tests of all worlds.

use std::{fmt::Debug, ops::Range, time::SystemTime};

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
    world: &Simulation<T, Bug>,
    seeds: impl Iterator<Item = u64>,
) {
    let mut totals = T::default();
    for seed in seeds {
        totals.add(&world.run_twice(seed).unwrap_or_else(|failure| panic!("{failure}")).totals);
    }
    println!("{totals}");
}

/// Runs seeds until each of the branches was taken, which says that the world still looks where it should.
/// All must hold. The output names the seeds that were needed: put first, they make the test quick.
pub(crate) fn reach<T, Bug: Copy, Branch: Copy + Debug>(
    world: &Simulation<T, Bug>,
    seeds: impl Iterator<Item = u64>,
    branches: &[Branch],
    count: impl Fn(&Report<T>, Branch) -> u64,
) {
    let mut missed = branches.to_vec();
    for seed in seeds {
        let run = world.run(seed, None, Trace::hashed());
        let report = run.unwrap_or_else(|failure| panic!("{failure}"));
        let taken: Vec<_> = missed.extract_if(.., |branch| count(&report, *branch) > 0).collect();
        if !taken.is_empty() {
            println!("seed {seed}: {taken:?}");
        }
        if missed.is_empty() {
            return;
        }
    }
    panic!("never: {missed:?}");
}

/// Puts in one bug after the other. Each must be found by one of the seeds.
/// `hints` are seeds to try first: an outdated one only costs time.
pub(crate) fn find_bugs<T, Bug: Copy + Debug + PartialEq>(
    world: &Simulation<T, Bug>,
    hints: &[(Bug, u64)],
    seeds: impl Iterator<Item = u64> + Clone,
) {
    let is_missed = |bug: &&Bug| {
        let first = hints.iter().filter(|(of, _)| of == *bug).map(|(_, seed)| *seed);
        let finding = world.find_among(**bug, first.chain(seeds.clone()));
        if let Some((count, invariant)) = finding {
            println!("{bug:?}: seed {}, {invariant}", count - 1);
        }
        finding.is_none()
    };
    let missed: Vec<_> = world.bugs.iter().filter(is_missed).collect();
    assert!(missed.is_empty(), "not found: {missed:?}");
}
