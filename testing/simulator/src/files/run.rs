//! One seed, from the first event to the proof that the file system became whole again.

use super::{
    coverage::{Coverage, Faults},
    recovery,
    sabotage::Sabotage,
    world::{Run, SECOND, World},
};
use crate::{
    seeded::{Report, Simulation},
    totals::totals,
    trace::Trace,
    violation::Violation,
};

/// This world.
pub const SIMULATION: Simulation<Totals, Sabotage> =
    Simulation { name: "files", bugs: &Sabotage::ALL, unguarded: run_unguarded };

totals! {
    seeds: u64 = "seeds",
    simulated_seconds: u64 = "simulated seconds",
    events: u64 = "events",
    changes: u64 = "changes of the namespace",
    appends: u64 = "appends acknowledged",
    bytes: u64 = "bytes of them",
    reads: u64 = "reads compared",
}

fn run_unguarded(
    seed: u64,
    sabotage: Option<Sabotage>,
    trace: Trace,
) -> Result<Report<Totals>, Violation> {
    let world = World::new(seed, sabotage, trace);
    let duration = world.plan.duration;
    let is_plain = world.plan.settings.is_empty() && world.plan.upkeep.is_none();
    let mut run = Run::new(world);
    recovery::begin(&run.shared);
    run.until(duration)?;
    run.recover()?;
    if is_plain {
        run.drill()?;
    }
    let world = run.shared.lock();
    Ok(Report {
        trace_hash: world.trace.hash(),
        totals: Totals {
            seeds: 1,
            simulated_seconds: world.now / SECOND,
            events: world.events,
            changes: world.checker.changes,
            appends: world.checker.appends,
            bytes: world.checker.bytes,
            reads: world.checker.reads,
            faults: world.faults.clone(),
            coverage: world.coverage.clone(),
        },
    })
}
