//! One seed, from the first event to the proof that the service became whole again.

use super::{
    coverage::{Branch, Coverage, Faults},
    sabotage::Sabotage,
    world::World,
};
use crate::{
    clock::SECOND,
    seeded::{Report, Simulation},
    totals::totals,
    trace::Trace,
    violation::Violation,
};

/// This world.
pub const SIMULATION: Simulation<Totals, Sabotage> =
    Simulation { name: "services", bugs: &Sabotage::ALL, unguarded: run_unguarded };

totals! {
    seeds: u64 = "seeds",
    simulated_seconds: u64 = "simulated seconds",
    events: u64 = "events",
    requests: u64 = "requests",
    answers: u64 = "answers checked",
    replicas: u64 = "replicas made",
    orders: u64 = "orders carried out",
}

fn run_unguarded(
    seed: u64,
    sabotage: Option<Sabotage>,
    trace: Trace,
) -> Result<Report<Totals>, Violation> {
    let mut world = World::new(seed, sabotage, trace);
    world.run_until(world.plan.duration)?;
    world.recover()?;
    if world.store.orders_repeated > 0 {
        world.coverage.hit(Branch::OrderRepeated);
    }
    Ok(Report {
        trace_hash: world.trace.hash(),
        totals: Totals {
            seeds: 1,
            simulated_seconds: world.now / SECOND,
            events: world.events,
            requests: world.requests,
            answers: world.history.checked,
            replicas: world.members,
            orders: world.store.orders.len() as u64,
            faults: world.faults,
            coverage: world.coverage,
        },
    })
}
