//! Running a seed of whatever world. A world brings only its [`Simulation`].

use std::{
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
};

use crate::{trace::Trace, violation::Violation};

/// A seed that held.
#[derive(Clone, Debug)]
pub struct Report<Totals> {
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

/// A world that seeds decide.
pub struct Simulation<Totals, Bug: 'static> {
    /// The verb of the command line.
    pub name: &'static str,
    /// The bugs that it must find when they are put in.
    pub bugs: &'static [Bug],
    pub(crate) unguarded: Unguarded<Totals, Bug>,
}

/// Plays a seed from its first event to its last check. An assertion of a core that fails is a panic.
pub(crate) type Unguarded<Totals, Bug> =
    fn(u64, Option<Bug>, Trace) -> Result<Report<Totals>, Violation>;

impl<Totals, Bug: Copy> Simulation<Totals, Bug> {
    /// Runs a seed, with a bug put in on purpose if one is named.
    ///
    /// # Errors
    /// The first invariant that did not hold. An assertion of a core that failed counts as one.
    pub fn run(
        &self,
        seed: u64,
        bug: Option<Bug>,
        trace: Trace,
    ) -> Result<Report<Totals>, Box<Failure>> {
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

    /// Runs a seed twice and compares what happened.
    ///
    /// # Errors
    /// The first invariant that did not hold, or that the two runs differ.
    pub fn run_twice(&self, seed: u64) -> Result<Report<Totals>, Box<Failure>> {
        let first = self.run(seed, None, Trace::hashed())?;
        let second = self.run(seed, None, Trace::hashed())?;
        if first.trace_hash == second.trace_hash {
            return Ok(first);
        }
        let detail = format!("trace {:016x}, then {:016x}", first.trace_hash, second.trace_hash);
        let violation = Violation { invariant: "the same seed gives the same run", detail };
        Err(Box::new(Failure { world: self.name, seed, violation }))
    }
}
