//! The world of clusters with replicas that move: each group is on some of the nodes, and its replicas
//! leave nodes, retire there, and come back under the same number.
//!
//! ```text
//!   add a learner ─▶ catch up ─▶ joint change ─▶ remove the source ─▶ retire it ─▶ … add it again
//! ```
//!
//! The [`controller`](super::controller) takes the place of the operator. It stands in for the real one and moves for no reason,
//! far more often. Beside the faults of any cluster:
//!
//! | part | what it may do |
//! | --- | --- |
//! | a step of a move | be followed by a crash or partition of leader, source or target, or a power loss of all |
//! | a move | be given up; replace a node that is down, and returns with its votes and data of before |
//! | an [order to retire](super::retirement) | be lost, repeated, or so late that its node is a voter again |
//! | clients | know no routes: they ask, and retry at, replicas that were removed or have retired |

pub use super::move_coverage::{Branch, Coverage};

use super::{clock::SECOND, coverage::Faults, plan::Plan, sabotage::Sabotage, world::World};
use crate::{
    seeded::{Report, Simulation},
    totals::totals,
    trace::Trace,
    violation::Violation,
};

/// This world.
pub const SIMULATION: Simulation<Totals, Sabotage> =
    Simulation { name: "moves", bugs: Sabotage::OF_MOVES, unguarded: run_unguarded };

totals! {
    seeds: u64 = "seeds",
    simulated_seconds: u64 = "simulated seconds",
    events: u64 = "events",
    operations_checked: u64 = "operations checked",
}

fn run_unguarded(
    seed: u64,
    sabotage: Option<Sabotage>,
    trace: Trace,
) -> Result<Report<Totals>, Violation> {
    let mut world = World::new(seed, Plan::draw_moves, sabotage, trace)?;
    world.run_until(world.plan.duration)?;
    world.recover()?;
    let totals = Totals {
        seeds: 1,
        simulated_seconds: world.now / SECOND,
        events: world.events,
        operations_checked: world.history.checked + world.looked.answered as u64,
        faults: world.faults,
        coverage: world.controller.coverage,
    };
    Ok(Report { trace_hash: world.trace.hash(), totals })
}
