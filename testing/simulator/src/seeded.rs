//! Running a seed of whatever world.

use std::{
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
};

use crate::{trace::Trace, violation::Violation};

/// A seed that held.
#[derive(Clone, Debug)]
pub struct Report<Totals> {
    /// The seed.
    pub seed: u64,
    /// The hash of everything that happened.
    pub trace_hash: u64,
    /// What it did.
    pub totals: Totals,
}

/// A seed that did not hold.
#[derive(Clone, Debug)]
pub struct Failure {
    /// The world, as the command line calls it.
    pub world: &'static str,
    /// The seed.
    pub seed: u64,
    /// What was violated.
    pub violation: Violation,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { world, seed, violation } = self;
        writeln!(f, "seed {seed}: {violation}")?;
        write!(
            f,
            "replay with: cargo run --release --bin onefold-sim -- {world} --seed {seed} --trace"
        )
    }
}

/// A world that seeds decide. A seed that holds gives an `R`.
pub struct Simulation<R, Bug: 'static> {
    /// The verb of the command line.
    pub name: &'static str,
    /// The bugs that it must find when they are put in.
    pub bugs: &'static [Bug],
    pub(crate) unguarded: fn(u64, Option<Bug>, Trace) -> Result<R, Violation>,
}

impl<R, Bug: Copy> Simulation<R, Bug> {
    /// Runs a seed, with a bug put in on purpose if one is named.
    ///
    /// # Errors
    /// The first invariant that did not hold. An assertion of a core that failed counts as one.
    pub fn run(&self, seed: u64, bug: Option<Bug>, trace: Trace) -> Result<R, Box<Failure>> {
        let run = AssertUnwindSafe(|| (self.unguarded)(seed, bug, trace));
        let outcome = catch_unwind(run).unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().map(String::as_str);
            let text =
                text.or(panic.downcast_ref::<&str>().copied()).unwrap_or("without a message");
            Err(Violation { invariant: "assertions of the cores", detail: text.to_owned() })
        });
        outcome.map_err(|violation| Box::new(Failure { world: self.name, seed, violation }))
    }

    /// After how many seeds, and by which invariant, a bug is found; `None` if not within so many.
    pub fn find(&self, bug: Bug, seeds: u64) -> Option<(u64, &'static str)> {
        self.find_among(bug, 0..seeds)
    }

    /// Looks for a bug in these seeds, in their order; the count is one more than the seed that finds it.
    pub fn find_among(
        &self,
        bug: Bug,
        mut seeds: impl Iterator<Item = u64>,
    ) -> Option<(u64, &'static str)> {
        seeds.find_map(|seed| {
            let failure = self.run(seed, Some(bug), Trace::hashed()).err()?;
            // It must be the bug that was found.
            self.run(seed, None, Trace::hashed()).ok()?;
            Some((seed + 1, failure.violation.invariant))
        })
    }
}

impl<Totals, Bug: Copy> Simulation<Report<Totals>, Bug> {
    /// Runs a seed twice and compares what happened.
    ///
    /// # Errors
    /// The first invariant that did not hold, or that the two runs differ.
    pub fn run_twice(&self, seed: u64) -> Result<Report<Totals>, Box<Failure>> {
        let run = || self.run(seed, None, Trace::hashed());
        let (first, second) = (run()?, run()?);
        let (one, other) = (first.trace_hash, second.trace_hash);
        if one == other {
            return Ok(first);
        }
        let detail = format!("trace {one:016x}, then {other:016x}");
        let violation = Violation { invariant: "the same seed gives the same run", detail };
        Err(Box::new(Failure { world: self.name, seed, violation }))
    }
}
