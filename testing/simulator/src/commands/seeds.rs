//! Running a world seed by seed.

use std::{fmt, panic, process::ExitCode, time::Instant};

use clap::Args;
use onefold_simulator::{Failure, Report, Simulation, Summary, Trace};

use super::{PROGRESS_INTERVAL, say, seed_from_clock};

#[derive(Args)]
pub(crate) struct SeedArgs {
    /// How many seeds to run
    #[arg(
        long,
        conflicts_with_all = ["seed", "simulated_seconds"],
        value_parser = clap::value_parser!(u64).range(1..)
    )]
    seeds: Option<u64>,
    /// Run seeds until so much virtual time has passed
    #[arg(long, conflicts_with = "seed", value_parser = clap::value_parser!(u64).range(1..))]
    simulated_seconds: Option<u64>,
    /// The first seed; drawn from the clock if it is not given
    #[arg(long, conflicts_with = "seed")]
    start: Option<u64>,
    /// Run this seed alone
    #[arg(long)]
    seed: Option<u64>,
    /// Print every event
    #[arg(long, requires = "seed", conflicts_with_all = ["seeds", "simulated_seconds"])]
    trace: bool,
    /// Run each seed twice, and compare
    #[arg(long)]
    twice: bool,
}

/// Runs the seeds that are asked for. In less simulated time than `seconds_for_coverage`, a rare
/// branch may be missed by chance.
pub(crate) fn run<T: Summary, Bug: Copy>(
    world: &Simulation<T, Bug>,
    args: &SeedArgs,
    seconds_for_coverage: u64,
) -> ExitCode {
    // A failed assertion is printed with the command that replays it.
    panic::set_hook(Box::new(|_| {}));
    match args.seed {
        Some(seed) => run_one(world, seed, args),
        None => run_many(world, args, seconds_for_coverage),
    }
}

fn run_seed<T: Summary, Bug: Copy>(
    world: &Simulation<T, Bug>,
    seed: u64,
    args: &SeedArgs,
) -> Result<Report<T>, Box<Failure>> {
    if args.twice {
        return world.run_twice(seed);
    }
    world.run(seed, None, if args.trace { Trace::printed() } else { Trace::hashed() })
}

fn run_one<T: Summary, Bug: Copy>(
    world: &Simulation<T, Bug>,
    seed: u64,
    args: &SeedArgs,
) -> ExitCode {
    match run_seed(world, seed, args) {
        Ok(Report { totals, trace_hash }) => {
            say(format_args!("{totals}"));
            say(format_args!("seed {seed} holds, trace {trace_hash:016x}"));
            ExitCode::SUCCESS
        }
        Err(failure) => {
            say(format_args!("VIOLATED  {failure}"));
            ExitCode::FAILURE
        }
    }
}

fn run_many<T: Summary, Bug: Copy>(
    world: &Simulation<T, Bug>,
    args: &SeedArgs,
    seconds_for_coverage: u64,
) -> ExitCode {
    let start = args.start.unwrap_or_else(seed_from_clock);
    let seeds = args.seeds.unwrap_or(if args.simulated_seconds.is_some() { u64::MAX } else { 100 });
    let seconds = args.simulated_seconds.unwrap_or(u64::MAX);
    say(format_args!("{}: seeds from {start}", world.name));
    let began = Instant::now();
    let mut shown = began;
    let (mut totals, mut run, mut failures) = (T::default(), 0_u64, 0_u64);
    while run < seeds && totals.simulated_seconds() < seconds {
        let seed = start.wrapping_add(run);
        run += 1;
        match run_seed(world, seed, args) {
            Ok(report) => totals.add(&report.totals),
            Err(failure) => {
                failures += 1;
                say(format_args!("VIOLATED  {failure}"));
            }
        }
        if shown.elapsed() >= PROGRESS_INTERVAL {
            shown = Instant::now();
            say(format_args!(
                "{run} seeds, {} simulated seconds, {failures} violated, {:.0} s",
                totals.simulated_seconds(),
                began.elapsed().as_secs_f64()
            ));
        }
    }
    say(format_args!("\n{totals}"));
    let (missed, seconds) = (totals.missed(), totals.simulated_seconds());
    for name in &missed {
        say(format_args!("never: {name}"));
    }
    let is_long = seconds >= seconds_for_coverage;
    let passed = began.elapsed().as_secs_f64();
    say(format_args!(
        "{run} seeds from {start}, {seconds} simulated seconds, {failures} violated, {passed:.1} s, \
         {:.0} simulated seconds a second",
        seconds as f64 / passed
    ));
    let holds = failures == 0 && (missed.is_empty() || !is_long);
    if holds { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// The names of a world's bugs.
pub(crate) fn names<T, Bug: Copy + fmt::Debug>(world: &Simulation<T, Bug>) -> Vec<String> {
    world.bugs.iter().map(|bug| format!("{bug:?}")).collect()
}

/// Puts in one bug after the other, or only the one with a name, and counts the seeds until it is
/// found. Answers how many there were, and how many were missed.
pub(crate) fn find_bugs<T, Bug: Copy + fmt::Debug>(
    world: &Simulation<T, Bug>,
    seeds: u64,
    only: Option<&str>,
) -> (usize, usize) {
    panic::set_hook(Box::new(|_| {}));
    let is_wanted = |bug: &&Bug| only.is_none_or(|only| format!("{bug:?}") == only);
    let wanted: Vec<&Bug> = world.bugs.iter().filter(is_wanted).collect();
    let mut missed = 0;
    for &&bug in &wanted {
        let name = format!("{bug:?}");
        match world.find(bug, seeds) {
            Some((seeds, invariant)) => say(format_args!("{name:<28} {seeds:>5}  {invariant}")),
            None => {
                missed += 1;
                say(format_args!("{name:<28}     -  not found in {seeds} seeds"));
            }
        }
    }
    (wanted.len(), missed)
}
